"""Words the notes on steps that may be writes: a doubt, and the assumption of each pass."""

from __future__ import annotations

from collections.abc import Container
from functools import cache
from types import FunctionType
from typing import NamedTuple

from happysim.model.client_role import Role
from happysim.model.note import REPAIRS, Note, assumption, doubt, unexplored
from happysim.spec.convergence.prompt_run import PromptRun
from happysim.spec.convergence.repairs import Repairs, RepairSteps
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.updates import Source, classes_at, names_of
from happysim.spec.convergence.writes import until_given_up
from happysim.spec.coverage.goals import home_of_handler
from happysim.step.local_step import Event

# The rounds within which the step that undoes an agreement is looked for.
_UNDOING_ROUNDS = 32
# The same for an expiry. One round may have to write, and one to fill a cache.
_EXPIRY_ROUNDS = 3


class _Change(NamedTuple):
    """A step has changed the value at `slot`. `old` and `new` are numbers of values."""

    slot: int
    old: int
    new: int


class Advice:
    """Names the steps of `replicas` that their `repairs` lack, and shows the `updates=` to give."""

    def __init__(self, replicas: Replicas, repairs: Repairs) -> None:
        self._replicas = replicas
        self._repairs = repairs
        self._turns = cache(self._turns_at)
        self._expiries = cache(self._expiries_after)
        self._remedy = cache(self._remedy_for)
        self.about_undoing = cache(self._about_undoing)
        self.about_refills = cache(self._about_refills)

    def notes_on_repairs(self, name: str, idle: Container[str]) -> list[Note]:
        """Return what a pass of the property `name` assumes of the steps that may repair.

        An action is a doubt, because it may stand for a user, who need not act again. But
        `updates=[]` says that nothing writes. `idle` has the titles of handlers that never run.
        """
        listed = [it for it in self._repairs.steps.listed_sources() if not self._is_unset(it, idle)]
        updates = self._replicas.updates
        actions = []
        if updates is not None and updates.given:
            actions = [source for source in listed if source.kind == "action"]
        sources = [source for source in listed if source not in actions]
        steps = [*dict.fromkeys(f"the {it.kind} `{self._names([it])[0]}`" for it in sources)]
        text = (
            f"{name} takes {_joined([*steps, 'the deliveries of messages'])} for repairs; "
            "if one of them makes a new write, add its name, or that of its request, to updates="
        )
        notes = [assumption(text, subject=name, detail=REPAIRS)]
        for action in self._names([it for it in actions if not self._is_switched_off(it)]):
            note = unexplored(f"{name} takes the action `{action}` for a repair", subject=name)
            answer = f'if it may write, add "{action}" to updates='
            notes.append(doubt(note, answer, waiver=f"repairs:{action}"))
        return notes

    def _is_unset(self, source: Source, idle: Container[str]) -> bool:
        """Return whether `source` is a timer whose handlers are all `idle`."""
        if source.kind != "timer":
            return False
        for kind in classes_at(self._replicas.tables, source.slot):
            handler = kind.happysim_handlers.timers.get(source.what)
            if handler is not None and home_of_handler(kind, handler)[0] not in idle:
                return False
        return True

    def _is_switched_off(self, action: Source) -> bool:
        """Return whether the guard of `action` is `lambda self: False`."""
        for kind in classes_at(self._replicas.tables, action.slot):
            declared = kind.happysim_handlers.actions.get(action.what)
            if declared is not None and not _is_always_false(declared.when):
                return False
        return True

    def about(self, point: Point, end: Point, would_pass: bool) -> str:
        """Return the advice for `point`, whose repairs have led to `end` without an agreement.

        It `would_pass` if each step that `updates=` leaves counted as a repair.
        """
        arrival = _WatchedRun(self._replicas, point, self._repairs.steps)
        with until_given_up():
            arrival.drain()
        runs = [arrival, *self._turns(end)]
        if self._replicas.updates is None:
            # An expiry is seen to write, but to name it in `updates=` would accuse the design.
            runs = self._expiries(arrival.point) or runs
        return f"they stay different without {self._remedy_in(runs, would_pass)}"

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
        runs = self._turns_until_change(point)
        if not _omitted_in(runs):
            return ""
        return f"they become equal, but do not stay so with {self._remedy_in(runs, False)}"

    def _about_refills(self, point: Point) -> str:
        """Return the advice if the values after `point` change only as caches do; or ""."""
        replicas = self._replicas
        changes = _changes_in(self._turns_until_change(point))
        for slot, old, new in changes:
            if replicas.is_of_cache(old) or not self._has_other_class(slot):
                return ""
            if not (replicas.has_lost_entries(old, new) or replicas.has_lost_entries(new, old)):
                return ""
        if not changes:
            return ""
        line = self._caches_line([change.slot for change in changes])
        return f"a replica keeps losing its entries; if it is a cache, {line}"

    def _turns_until_change(self, point: Point) -> list[_WatchedRun]:
        """Return the turns from `point`, up to a round in which an omitted step changes a value."""
        lasting = self._repairs.agreement.lasting or self._repairs.agreement
        runs: list[_WatchedRun] = []
        with until_given_up():
            for _ in range(_UNDOING_ROUNDS):
                point = self._take_round(lasting.replicas, point, runs)
                if any(run.changing for run in runs):
                    break
        return runs

    def _expiries_after(self, point: Point) -> list[_WatchedRun]:
        """Return the first turns after `point` in which an omitted timer removes entries."""
        runs: list[_WatchedRun] = []
        with until_given_up():
            for _ in range(_EXPIRY_ROUNDS):
                point = self._take_round(self._replicas, point, runs)
        of_timers = [it for it in runs if it.changing and self._is_timer_of_service(it.changing[0])]
        return [run for run in of_timers if self._emptied_in([run])]

    def _take_round(self, replicas: Replicas, point: Point, runs: list[_WatchedRun]) -> Point:
        """Append the turns of a round from `point` to `runs`, and return the state after it."""
        for slot, event in PromptRun(replicas, point).next_round():
            runs.append(_WatchedRun(replicas, point, self._repairs.steps))
            runs[-1].take_turn(slot, event)
            point = runs[-1].point
        return point

    def _emptied_in(self, runs: list[_WatchedRun]) -> list[int]:
        """Return the slots that lose entries in `runs`, and are not yet known to be caches."""
        replicas = self._replicas
        return [
            slot
            for slot, old, new in _changes_in(runs)
            if replicas.has_lost_entries(old, new) and not replicas.is_of_cache(old)
        ]

    def _turns_at(self, point: Point) -> list[_WatchedRun]:
        runs = []
        for slot, event in PromptRun(self._replicas, point).next_round():
            runs.append(_WatchedRun(self._replicas, point, self._repairs.steps))
            with until_given_up():
                runs[-1].take_turn(slot, event)
        return runs

    def _remedy_in(self, runs: list[_WatchedRun], would_pass: bool) -> str:
        """Return the remedy for the steps that `runs` have omitted; see `about`."""
        omitted = _omitted_in(runs)
        text = self._remedy(omitted)
        if not (omitted and self._is_timer_of_service(omitted[0])):
            return text
        of_step = [run for run in runs if omitted[0] in run.changing]
        if emptied := self._emptied_in(of_step):
            step = self._description(omitted[0])
            if would_pass:
                expiry = f"if it is an expiry, {self._repairs_line(omitted[0])}"
            else:
                expiry = f"if it empties a cache, {self._caches_line(emptied)}"
            return f"{step}; {expiry}; if it is a write, {self._naming(omitted)}"
        slots = [
            slot
            for slot, old, _ in _changes_in(of_step)
            if self._has_other_class(slot) and not self._replicas.is_of_cache(old)
        ]
        if slots and not would_pass:
            line = self._caches_line(slots)
            text += f"; but if it empties a cache, {line}, with a value= that is then None"
        return text

    def _has_other_class(self, slot: int) -> bool:
        """Return whether some replica has another class than that at `slot`, as an origin has."""
        tables = self._replicas.tables
        own = classes_at(tables, slot)[0]
        return any(classes_at(tables, it)[0] is not own for it in self._replicas.steps.replicas)

    def _caches_line(self, slots: list[int]) -> str:
        kinds = (kind for slot in slots for kind in classes_at(self._replicas.tables, slot))
        names = sorted({kind.__name__ for kind in kinds})
        argument = names[0] if len(names) == 1 else f"({', '.join(names)})"
        return f"pass caches={argument} to converges"

    def _repairs_line(self, source: Source) -> str:
        [name] = self._names([source])
        return f'pass allows=["repairs:{name}"] to World.of'

    def _naming(self, omitted: tuple[Source, ...]) -> str:
        """Say how `updates=` names the `omitted` sources as writes."""
        replicas = self._replicas
        named = []
        writers = [source for source in omitted if source not in replicas.steps.sources]
        if replicas.updates is not None:
            named = replicas.updates.names(replicas.tables, replicas.steps.is_replica)
        elif self._repairs.writers.sources:
            writers = list(self._repairs.writers.sources)
        if named and omitted and self._is_timer_of_service(omitted[0]):
            return f'add "{self._names(writers)[0]}" to updates='
        names = [*dict.fromkeys([*named, *sorted(self._names(writers))])]
        argument = ", ".join(f'"{name}"' for name in names)
        if len(names) != 1:
            argument = f"[{argument}]"
        return f"name the steps that write, as in updates={argument}"

    def _remedy_for(self, omitted: tuple[Source, ...]) -> str:
        """Name the first of the `omitted` sources, and say what to declare."""
        replicas = self._replicas
        step = self._description(omitted[0]) if omitted else "a step"
        if replicas.updates is not None and omitted and replicas.steps.sources.issuperset(omitted):
            return (
                f"{step}, which is named as a write but does not "
                "stop; let it sleep between two writes, or leave its repairs to another method"
            )
        is_own_timer = bool(omitted) and self._is_timer_of_service(omitted[0])
        condition = "if it is one, " if is_own_timer else ""
        text = f"{step}, which may be a write; {condition}{self._naming(omitted)}"
        if replicas.updates is not None and omitted and self._may_be_relay(omitted[0]):
            text += "; if that node is part of the service, give its class client=False"
        elif omitted and self._is_of_client_replica(omitted[0]):
            text += "; if that step only repairs, remove client=True from the replica's class"
        elif is_own_timer:
            text += f"; if it is part of the service, {self._repairs_line(omitted[0])}"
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


def _changes_in(runs: list[_WatchedRun]) -> list[_Change]:
    return [change for run in runs for change in run.value_changes]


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
        value_changes: Each change of a value, by any step.
    """

    def __init__(self, replicas: Replicas, point: Point, repairs: RepairSteps) -> None:
        super().__init__(replicas, point)
        self.watch_values()
        self._repairs = repairs
        self.omitted: list[Source] = []
        self.changing: list[Source] = []
        self.value_changes: list[_Change] = []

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

    def _set_value(self, slot: int, value: int) -> None:
        self.value_changes.append(_Change(slot, self.values[slot], value))
        super()._set_value(slot, value)
