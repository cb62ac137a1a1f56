"""Words the notes on steps that may be writes: a doubt, and the assumption of each pass."""

from __future__ import annotations

from functools import cache
from types import FunctionType

from happysim.model.client_role import Role
from happysim.model.note import REPAIRS, Note, assumption, doubt, unexplored
from happysim.spec.convergence.prompt_run import PromptRun
from happysim.spec.convergence.repairs import Repairs, RepairSteps
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.updates import Source, classes_at, names_of
from happysim.spec.convergence.writes import until_given_up
from happysim.step.local_step import Event

# The rounds within which the step that undoes an agreement is looked for.
_UNDOING_ROUNDS = 32


class Advice:
    """Names the steps of `replicas` that their `repairs` lack, and shows the `updates=` to give."""

    def __init__(self, replicas: Replicas, repairs: Repairs) -> None:
        self._replicas = replicas
        self._repairs = repairs
        self._turns = cache(self._turns_at)
        self._remedy = cache(self._remedy_for)
        self.about_undoing = cache(self._about_undoing)

    def notes_on_repairs(self, name: str) -> list[Note]:
        """Return what a pass of the property `name` assumes of the steps that may repair.

        An action is a doubt, because it may stand for a user, who need not act again. But
        `updates=[]` says that nothing writes.
        """
        listed = self._repairs.steps.listed_sources()
        updates = self._replicas.updates
        actions = []
        if updates is not None and updates.given:
            actions = [source for source in listed if source.kind == "action"]
        sources = [source for source in listed if source not in actions]
        names = [f"`{it}`" for it in self._names(sources)]
        steps = [*dict.fromkeys(f"the {it.kind} `{self._names([it])[0]}`" for it in sources)]
        text = (
            f"{name} takes {_joined([*steps, 'the deliveries of messages'])} for repairs; "
            "if one of them makes a new write, add its name, or that of its request, to updates="
        )
        brief = f"{_joined([*names, 'deliveries'])} only repair (name each write in updates=)"
        notes = [assumption(text, brief, name, REPAIRS)]
        for action in self._names([it for it in actions if not self._is_switched_off(it)]):
            note = unexplored(f"{name} takes the action `{action}` for a repair", subject=name)
            answer = f'if it may write, add "{action}" to updates='
            notes.append(doubt(note, answer, waiver=f"repairs:{action}"))
        return notes

    def _is_switched_off(self, action: Source) -> bool:
        """Return whether the guard of `action` is `lambda self: False`."""
        for kind in classes_at(self._replicas.tables, action.slot):
            declared = kind.happysim_handlers.actions.get(action.what)
            if declared is not None and not _is_always_false(declared.when):
                return False
        return True

    def about(self, point: Point, end: Point) -> str:
        """Return the advice for `point`, whose repairs have led to `end` without an agreement."""
        arrival = _WatchedRun(self._replicas, point, self._repairs.steps)
        with until_given_up():
            arrival.drain()
        runs = [arrival, *self._turns(end)]
        return f"they stay different without {self._remedy(_omitted_in(runs))}"

    def about_unfinished(self, writer: Source) -> str:
        """Return the advice for a state that fails if `writer` stops there."""
        [name] = self._names([writer])
        text = (
            f"they stay different if `{name}` stops, but it may be in the middle of a write, "
            "between two attempts or two replicas"
        )
        if writer.kind == "method":
            text += "; if so, move that wait to a method that updates= does not name"
        return text

    def _about_undoing(self, point: Point) -> str:
        """Return the advice for the agreement at `point`, which does not last; or ""."""
        lasting = self._repairs.agreement.lasting or self._repairs.agreement
        runs: list[_WatchedRun] = []
        with until_given_up():
            for _ in range(_UNDOING_ROUNDS):
                for slot, event in PromptRun(lasting.replicas, point).next_round():
                    runs.append(_WatchedRun(lasting.replicas, point, self._repairs.steps))
                    runs[-1].take_turn(slot, event)
                    point = runs[-1].point
                if any(run.changing for run in runs):
                    break
        omitted = _omitted_in(runs)
        return (
            f"they become equal, but do not stay so with {self._remedy(omitted)}" if omitted else ""
        )

    def _turns_at(self, point: Point) -> list[_WatchedRun]:
        runs = []
        for slot, event in PromptRun(self._replicas, point).next_round():
            runs.append(_WatchedRun(self._replicas, point, self._repairs.steps))
            with until_given_up():
                runs[-1].take_turn(slot, event)
        return runs

    def _remedy_for(self, omitted: tuple[Source, ...]) -> str:
        """Name the first of the `omitted` sources, and say what to declare."""
        replicas = self._replicas
        step = self._description(omitted[0]) if omitted else "a step"
        named = []
        writers = [source for source in omitted if source not in replicas.steps.sources]
        if replicas.updates is not None:
            named = replicas.updates.names(replicas.tables, replicas.steps.is_replica)
            if omitted and not writers:
                return (
                    f"{step}, which is named as a write but does not "
                    "stop; let it sleep between two writes, or leave its repairs to another method"
                )
        elif self._repairs.writers.sources:
            writers = list(self._repairs.writers.sources)
        names = [*dict.fromkeys([*named, *sorted(self._names(writers))])]
        argument = ", ".join(f'"{name}"' for name in names)
        if len(names) != 1:
            argument = f"[{argument}]"
        naming = f"name the steps that write, as in updates={argument}"
        is_own_timer = bool(omitted) and self._is_timer_of_service(omitted[0])
        if is_own_timer and named:
            naming = f'if it is one, add "{self._names(writers)[0]}" to updates='
        text = f"{step}, which may be a write; {naming}"
        if replicas.updates is not None and omitted and self._may_be_relay(omitted[0]):
            text += "; if that node is part of the service, give its class client=False"
        elif omitted and self._is_of_client_replica(omitted[0]):
            text += "; if that step only repairs, remove client=True from the replica's class"
        elif is_own_timer:
            [name] = self._names([omitted[0]])
            text += (
                "; if it is part of the service, as an expiry is, "
                f'pass allows=["repairs:{name}"] to World.of'
            )
        return text

    def _is_timer_of_service(self, source: Source) -> bool:
        """Return whether `source` is a timer or a method that may be declared a repair."""
        if source.kind not in ("timer", "method") or source.slot in self._repairs.steps.silent:
            return False
        return not (source in self._replicas.steps.sources or self._is_of_client_replica(source))

    def _may_be_relay(self, source: Source) -> bool:
        return source.kind == "client" and source.what not in self._replicas.tables.clients

    def _is_of_client_replica(self, source: Source) -> bool:
        tables = self._replicas.tables
        if source.kind != "method" or source.slot not in self._replicas.steps.replicas:
            return False
        return tables.clients.roles[tables.names[source.slot]] is Role.DECLARED

    def _description(self, source: Source) -> str:
        [name] = self._names([source])
        if self._may_be_relay(source):
            return f"the next message of `{name}`"
        return f"the {source.kind} `{name}`"

    def _names(self, sources: list[Source]) -> list[str]:
        return names_of(sources, self._replicas.tables, self._replicas.steps.is_replica)


def _omitted_in(runs: list[_WatchedRun]) -> tuple[Source, ...]:
    """Return the sources of `runs` that are not repairs: those that change a value, if any do."""
    changing = [source for run in runs for source in run.changing]
    omitted = changing or [source for run in runs for source in run.omitted]
    # A request only carries a write, so its source says more.
    omitted.sort(key=lambda source: source.kind == "request")
    return tuple(dict.fromkeys(omitted))


def _is_always_false(guard: object) -> bool:
    if not isinstance(guard, FunctionType):
        return False
    code = guard.__code__
    off = (lambda _: False).__code__
    return (code.co_code, code.co_consts) == (off.co_code, off.co_consts)


def _joined(items: list[str]) -> str:
    *others, last = items
    return f"{', '.join(others)} and {last}" if others else last


class _WatchedRun(PromptRun):
    """A run that notes the source of each of its steps that `repairs` lack.

    Attributes:
        omitted: Those sources.
        changing: Those of them after which a value has changed.
    """

    def __init__(self, replicas: Replicas, point: Point, repairs: RepairSteps) -> None:
        super().__init__(replicas, point)
        self.watch_values()
        self._repairs = repairs
        self.omitted: list[Source] = []
        self.changing: list[Source] = []

    def _take(self, slot: int, cause: int | Event, waiting: tuple[int, ...] = ()) -> None:
        state = self.states[slot]
        count = len(self.flight)
        changes = self.changes
        super()._take(slot, cause, waiting)
        if not self.omitted:  # The later steps may be only its consequences.
            sent = self.flight[count:]
            source = self._repairs.objection(slot, state, cause)
            source = source or self._repairs.objection_to_sending(slot, state, cause, sent)
            self.omitted += [source] if source else []
        if self.changes > changes:
            self.changing = self.omitted
