"""The transition function of one node: applies an event to its frozen local state.

To *freeze* a node is to turn its fields into hashable values, and to *thaw* it is to build a fresh
node from those. `NodeProcess.run` takes a step like this:

1. Find the handler for the event. A fault has none, and only changes the state.
2. Thaw the node, and call the handler with a new `Host`, which collects its effects.
3. Freeze the node. The new state and the effects are one `Outcome`.
4. If the handler called `host.choose`, repeat 2 and 3 for each other combination of options.

Some calls are made twice, to detect a nondeterministic handler. This module is independent of
worlds: `Tables` numbers and caches its results.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from operator import attrgetter
from types import MethodType
from typing import Any, TypeVar

from happysim.content.freeze import Frozen, thaw, thaw_attributes
from happysim.errors import (
    DeterminismError,
    DiskFull,
    HappysimError,
    NothingToChoose,
    ProtocolError,
)
from happysim.model.actions import Action, BoundAction, action_name, arguments_of
from happysim.model.adopted import assumed_of
from happysim.model.choice import Faults
from happysim.model.disk import DiskFault
from happysim.model.host import Host, picks_text
from happysim.model.node import Node
from happysim.model.program_node import is_program, is_searched_program
from happysim.model.raised import AFTER_RAISE, AfterRaise, Raised
from happysim.model.site import Site
from happysim.model.timer import DataTimer
from happysim.sandbox.determinism import run_shifted
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.step.announcements import STOP, Moment, MomentLog
from happysim.step.call_limit import limited
from happysim.step.guard_error import GuardError
from happysim.step.handler_result import HandlerResult, Picks, other_picks, reject_result
from happysim.step.local_step import (
    ADVICE,
    DISABLED,
    DOWN,
    FAILING,
    NEW,
    UP,
    Event,
    NodeState,
    Outcome,
    Progress,
    Sync,
    Version,
    raised_by,
)
from happysim.step.node_disk import NodeDisk
from happysim.step.node_fields import freeze_fields
from happysim.step.nondeterminism import describe_difference
from happysim.step.program_steps import outcomes_of_programs
from happysim.step.script_process import ScriptProcess
from happysim.step.upgrade import migrated_fields, upgrade_defaults

_T = TypeVar("_T")
# A handler's first runs are all checked for determinism, then one in `CHECKED_EVERY`.
_CHECKED_FIRST = 8
CHECKED_EVERY = 61
# `_new(Outcome, items)` is `Outcome(*items)` in half the time. It needs every item.
_new = tuple.__new__
_PLAIN_CRASH = DiskFault("crashes", 0)


@dataclass
class NodeProcess:
    """The transition function of one node: `events` lists its steps, and `run` takes one.

    Attributes:
        name: The node's name.
        kind: The node's class.
        made_with: The initial values of its fields.
        site: What its host knows about the world, such as its peers.
        faults: The scenario's fault budgets.
        after_raise: Whether an exception in a handler ends the run, or only crashes the node.
        call_seconds: The time limit for one call of a handler, if any.
    """

    name: str
    kind: type[Node]
    made_with: tuple[Frozen, ...]
    site: Site
    faults: Faults
    after_raise: AfterRaise = AfterRaise.END
    call_seconds: float | None = None

    def __post_init__(self) -> None:
        # Intercept clocks, randomness and I/O, even if the class has imported such a function.
        watch()
        rebind_from(self.kind)
        # How often each handler or guard has run, and the actions that have been taken.
        self._calls: dict[Hashable, int] = {}
        self._taken: set[str] = set()
        # Whether every run is checked for determinism, because a difference has been seen.
        self.is_suspect = False
        self._sandboxes: dict[str, RejectingSandbox] = {}
        handlers = self.kind.happysim_handlers
        self.site.timers = handlers.timers
        # The name of the handler for each class of messages.
        self._messages = handlers.receives
        self.disk = NodeDisk(self.kind, self.made_with, self.site, self.faults)
        # A program crashes at its own awaits, not at the syncs of the node that runs it.
        self._has_crash_points = (
            self.faults.crashes > 0 and self._may_crash and not is_program(self.kind)
        )
        # A process for each class that the node may restart as; see `Faults.upgrades`.
        self.upgrades = tuple(
            self._process_for(kind) for name, kind in self.faults.upgrades if name == self.name
        )

    def _process_for(self, new_kind: type[Node]) -> NodeProcess:
        """Return the process of this node after an upgrade to the class `new_kind`."""
        return NodeProcess(
            name=self.name,
            kind=new_kind,
            made_with=upgrade_defaults(self.name, self.kind, self.made_with, new_kind),
            site=self.site.copy(),
            faults=replace(self.faults, upgrades=()),
            after_raise=self.after_raise,
            call_seconds=self.call_seconds,
        )

    def at(self, state: NodeState) -> NodeProcess:
        """Return the process for the node's class in `state`: itself, unless it was upgraded."""
        return self.upgrades[state.version - 1] if self.upgrades and state.version else self

    @property
    def assumed(self) -> set[str]:
        """The texts of the assumptions made so far for this node's `adopt`ed objects.

        An example is the randomness that they draw, which no search varies.
        """
        return {*assumed_of(self.made_with), *self.site.assumed}

    def initial(self) -> NodeState:
        """Return the node's state before it starts."""
        return self.disk.tracked(NodeState(NEW, self.made_with))

    # -- which steps are enabled -----------------------------------------------------------------

    def events(self, state: NodeState) -> Iterable[Event]:
        """Return the node's spontaneous events in `state`, in a fixed order, without faults."""
        if self.upgrades and self.at(state) is not self:
            return self.at(state).events(state)
        if state.status == NEW:
            return [Event("start")]
        actions = self.kind.happysim_handlers.actions
        if state.status != UP or not (state.timers or actions):
            return []
        events = [Event("fire", timer) for timer in state.timers]
        for action in actions.values():
            for step in self._enabled(action, state):
                events.append(Event("act", step))
        return events

    def steps_of(self, state: NodeState, action: Action) -> list[str]:
        """Return the steps of `action` that are enabled in `state`."""
        return list(self._enabled(action, state))

    def _enabled(self, action: Action, state: NodeState) -> tuple[str, ...]:
        """Return the text of each step of `action` that is enabled in `state`, by `over=` value."""
        if not action.reads_state:
            return action.enabled(None)
        name = action.name
        try:
            sandbox = self._sandboxes.get(name) or self._sandbox_of(name)
            steps = sandbox.run(action.enabled, self._thaw(state.fields))
            if not self._should_rerun(action.when or action.over):
                return steps
            again = run_shifted(partial(sandbox.run, action.enabled, self._thaw(state.fields)))
        except DeterminismError:
            raise
        except (Exception, SystemExit) as error:
            raise GuardError.of(self._where(name), action, error) from error
        if again != steps:
            part = "guard" if action.over is None else "over= or its guard"
            raise DeterminismError(
                f"{self._where(name)}: its {part} is not deterministic; {ADVICE}"
            )
        return steps

    def crashes(self, state: NodeState) -> Iterable[Event]:
        """Return each way in which this node can crash in `state`; see `NodeDisk.crashes`."""
        if self.at(state) is not self:
            return self.at(state).crashes(state)
        if state.status == FAILING or (state.status == UP and self._may_crash):
            return [Event("crash", fault) for fault in self.disk.crashes(state)]
        return []

    @property
    def _may_crash(self) -> bool:
        return not self.faults.crashable or self.name in self.faults.crashable

    @property
    def may_restart(self) -> bool:
        """False if only an exception can take it down, because the scenario spares it crashes."""
        return self._may_crash or self.after_raise is AfterRaise.END

    def disk_fills(self, state: NodeState) -> Iterable[Event]:
        """Return the event that fills this node's disk, or that frees it if it is full."""
        if state.full:
            return [Event("free")]
        return [Event("fill")] if state.status == UP and self._may_crash else []

    def restarts(self, state: NodeState) -> Iterable[Event]:
        """Return the possible restarts in `state`: plain, with a disk fault, or as an upgrade."""
        if state.status != DOWN or not self.may_restart:
            return []
        if self.at(state) is not self:
            return [*self.at(state).restarts(state), *self._upgrades(state)]
        faulty = [Event("restart", fault) for fault in self.disk.restarts(state)]
        return [Event("restart"), *faulty, *self._upgrades(state)]

    def _upgrades(self, state: NodeState) -> list[Event]:
        return [
            Event("restart", Version(number, upgrade.kind.__name__))
            for number, upgrade in enumerate(self.upgrades, 1)
            if number > state.version
        ]

    # -- taking a step ---------------------------------------------------------------------------

    def run(
        self, state: NodeState, event: Event, chosen: dict[str, tuple[Frozen, ...]] | None = None
    ) -> list[Outcome]:
        """Return every outcome of `event` in `state`, one for each sequence of `choose` results.

        If `chosen` is given, those results are added to it, under their text.
        """
        if isinstance(event.what, Version):
            # An upgrade is a change of class, and then a plain restart.
            state = self.upgraded(state, event.what.number)
            event = event._replace(what=None)
        if self.upgrades and self.at(state) is not self:
            return self.at(state).run(state, event, chosen)

        if event.kind == "deliver":
            # A frozen message begins with its class.
            name = self._messages.get(event.what[0])  # type: ignore[index]
            if name is None:
                self._check_unknown(event)
                return [Outcome(state)]
        elif event.kind == "fire" and is_searched_program(self.kind):
            return self._step_programs(state, event)
        elif event.kind in ("crash", "fill", "free"):
            return [self._after_fault(state, event)]
        else:
            if event.kind == "restart":
                state = self._before_restart(state, event)
            name = self._handler_of(event, state)
            if name is None:  # The node has no `on_start`.
                return [Outcome(state._replace(status=UP))]

        first = self._run_checked(state, event, name, ())
        if not first.options:
            return [] if first.outcome is DISABLED else [first.outcome]
        runs = self._all_runs(state, event, name, first)
        if chosen is not None:
            chosen.update((run.outcome.choosing, run.chosen_values()) for run in runs)
        return [run.outcome for run in runs if run.outcome is not DISABLED]

    def _all_runs(
        self, state: NodeState, event: Event, name: str, first: HandlerResult
    ) -> list[HandlerResult]:
        """Return `first`, and a run of the handler `name` for each other result of its choices."""
        runs = [first]
        pending = other_picks(first.options, first.picks, 0)
        while pending:
            picks = pending.pop()
            run = self._run_checked(state, event, name, picks)
            runs.append(run)
            pending += other_picks(run.options, run.picks, len(picks))
        runs.sort(key=attrgetter("picks"))
        return runs

    def _handler_of(self, event: Event, state: NodeState) -> str | None:
        """Return the name of the handler for an `event` other than a delivery, or None."""
        if event.kind in ("start", "restart"):
            return None if self.kind.on_start is Node.on_start else "on_start"
        name = str(event.what)
        if event.kind != "fire":
            return action_name(name)
        timers = self.kind.happysim_handlers.timers
        return timers[name] if name in timers else timers[_with_data(name, state.timers).name]

    def _check_unknown(self, event: Event) -> None:
        """Raise `ProtocolError` for an unhandled message, unless `ignores_unknown` is set."""
        if not self.faults.ignores_unknown:
            raise unknown_message(self.kind, self.name, event.what[0])  # type: ignore[index]

    def _after_fault(self, state: NodeState, event: Event) -> Outcome:
        """Return the outcome of `event`, which crashes the node, or fills or frees its disk."""
        if event.kind != "crash":
            return Outcome(state._replace(full=event.kind == "fill"))
        assert isinstance(event.what, DiskFault)
        return self._crash_outcome(self.disk.crashed(state, event.what))

    def _crash_outcome(self, after: NodeState, choosing: str = "") -> Outcome:
        """Return the outcome of a crash that leaves the node in the state `after`."""
        # Any open call that this node made as a client becomes indeterminate.
        return Outcome(after, records=(("abandon", self.name, None),), choosing=choosing)

    def _before_restart(self, state: NodeState, event: Event) -> NodeState:
        """Return the crashed `state` as the restart `event` finds it."""
        if self.after_raise is AfterRaise.FREEZE:
            state = self.disk.crashed(state, _PLAIN_CRASH)
        fault = event.what
        return self.disk.restarted(state, fault) if isinstance(fault, DiskFault) else state

    def upgraded(self, state: NodeState, number: int) -> NodeState:
        """Return the crashed `state` converted to upgrade `number`, copying durable fields by name.

        Raises `ProtocolError` if the new class's `migrate` returns a name that is not one of its
        durable fields.
        """
        old = self.at(state)
        new = self.upgrades[number - 1]
        fields = migrated_fields(
            old.kind, state.fields, new.kind, new.made_with, new._sandbox_of("migrate")
        )
        return new.disk.tracked(NodeState(DOWN, fields, version=number, full=state.full))

    def _step_programs(self, state: NodeState, event: Event) -> list[Outcome]:
        """Return the next steps of the programs that this node runs. Its timer stands for them."""
        name = self._handler_of(event, state) or ""
        self._calls[name] = 1
        return self._run_programs(name, outcomes_of_programs, self, state, self._where(name))

    def _run_programs(self, name: str, step: Callable[..., _T], *arguments: Any) -> _T:
        """Call `step`, a step of searched programs, in the sandbox of the handler `name`."""
        token = AFTER_RAISE.set(self.after_raise)
        try:
            return self._sandbox_of(name).run(step, *arguments)
        finally:
            AFTER_RAISE.reset(token)

    # -- calling one handler ---------------------------------------------------------------------

    def _run_checked(
        self, state: NodeState, event: Event, name: str, picks: Picks
    ) -> HandlerResult:
        """Call the handler `name`, and sometimes again to check that it is deterministic."""
        run = self._run_once(state, event, name, picks)
        # A program's steps are cached, and have their own audit.
        if self._should_rerun(name) and not is_program(self.kind):
            # Under `run_shifted`, `id` and the hashes of strings give other results.
            again = run_shifted(partial(self._run_once, state, event, name, picks))
            if again.outcome != run.outcome:
                raise DeterminismError(
                    describe_difference(self._where(name), self.kind, run.outcome, again.outcome)
                )
        if event.kind == "act" and run.outcome is not DISABLED:
            self._taken.add(name)
        return run

    def _should_rerun(self, call: Hashable) -> bool:
        """Count a run of the handler or guard `call`. Return whether to rerun and compare it."""
        count = self._calls.get(call, 0)
        self._calls[call] = count + 1
        return count < _CHECKED_FIRST or count % CHECKED_EVERY == 0 or self.is_suspect

    def _run_once(
        self,
        state: NodeState,
        event: Event,
        name: str,
        picks: Picks,
        log: MomentLog | None = None,
    ) -> HandlerResult:
        """Call the handler `name` for `event`, on a node that is thawed from `state`.

        Its first calls of `choose` take the options `picks`, and any further ones the first option.
        """
        kind, what, source, operation, readings, _, drawing = event
        sandbox = self._sandboxes.get(name) or self._sandbox_of(name)
        where = sandbox.where
        node = self._thaw(state.fields)
        handler = self.limited(getattr(node, name))

        new_host = Host if log is None else log.hosts_of(node)
        host = new_host(self.site, where, state.timers, picks, source or None, operation, drawing)
        host._readings = readings
        host._bad_records = state.bad_records
        host._disk_is_full = state.full
        syncs: list[Sync] = []
        host._on_sync = MethodType(_record_sync, (self, host, node, state.fields, syncs))

        arguments = () if kind == "deliver" else self._handler_arguments(host, kind, what, state)
        result = raised = None
        status = UP
        try:
            if kind == "deliver":
                # Each run gets its own copy, because a value with freeze hooks may be mutable.
                result = sandbox.run(handler, host, source, thaw(what))
            else:
                result = sandbox.run(handler, host, *arguments)
        except DiskFull:
            status = FAILING
        except HappysimError as error:
            if kind == "act" and isinstance(error, NothingToChoose):
                return HandlerResult(DISABLED, host._options, tuple(host._picks))
            raise
        except (Exception, SystemExit) as error:
            raised = raised_by(where, error, getattr(self.kind, name))

        host._closed = True
        host._on_sync = tuple  # Breaks a reference cycle, which would cost a collection.
        if host._no_clock is not None:  # The handler has caught this error.
            raise host._no_clock
        if result is not None:
            reject_result(result, where)

        picks = tuple(host._picks)
        choosing = picks_text(host._options, picks) if picks else ""
        if raised is None:
            call = event, name, picks
            outcome = self._after_handler(state, node, host, status, syncs, call, choosing)
        else:
            outcome = self._after_exception(state, raised, choosing)
        return _new(HandlerResult, (outcome, host._options, picks))

    def _after_handler(
        self,
        state: NodeState,
        node: Node,
        host: Host,
        status: str,
        syncs: list[Sync],
        call: tuple[Event, str, Picks],
        choosing: str,
    ) -> Outcome:
        """Return the outcome of the handler `call`, which began in `state` and has changed `node`.

        `status` is `UP` if it has returned, and `FAILING` if it has not caught `DiskFull`.
        """
        old_status, old_fields, old_timers, _, _, _, version, full, past, clock = state
        fields = self._freeze(node, self.name, host._where, old_fields)
        timers = tuple(sorted(host._timers)) if host._timers else ()
        if status == FAILING:
            # Its unsynced writes are undone, and a crash follows.
            fields = self.disk.undone(fields, syncs[-1].fields if syncs else old_fields)
            timers = ()

        if not self.disk.is_plain:
            after = self.disk.written(state, fields, [sync.fields for sync in syncs])
            if status != old_status or timers != old_timers:
                after = after._replace(status=status, timers=timers)
        elif fields != old_fields or timers != old_timers or status != old_status:
            # A plain disk has no older images and no damaged records.
            parts = status, fields, timers, (), (), (), version, full, past, clock
            after = _new(NodeState, parts)
        else:
            after = state

        sends = tuple(host._sends)
        delays = _sorted_delays(host._delays) if host._delays else ()
        # From its progress, `crash_points.py` derives the steps that crash inside this handler.
        may_crash = self._has_crash_points and (syncs or (sends and self.faults.partial_sends))
        progress = None
        if may_crash or status == FAILING:
            progress = _new(Progress, (state, tuple(syncs), call))
        items = after, sends, host._events, choosing, None, delays, host._forged, progress
        return _new(Outcome, items)

    def _after_exception(self, state: NodeState, raised: Raised, choosing: str) -> Outcome:
        """Return the outcome of a handler that began in `state` and has `raised`."""
        if self.after_raise is AfterRaise.END or raised.is_deadlock:
            return Outcome(None, choosing=choosing, raised=raised)
        after = self.disk.crashed(state, _PLAIN_CRASH)
        if self.after_raise is AfterRaise.FREEZE:
            # Properties still see its fields, until `_before_restart` erases them.
            after = after._replace(fields=state.fields)
        return self._crash_outcome(after, choosing)

    def _handler_arguments(
        self, host: Host, kind: str, what: Any, state: NodeState
    ) -> Iterable[Any]:
        """Return the arguments after `host` for the handler of an event of `kind` on `what`.

        They are an action's `over=` values or a timer's data. A timer that fires is also unset.
        """
        if kind == "act":
            return self._arguments(what, state)
        if kind == "fire":
            host._timers.discard(str(what))
            if what not in self.site.timers:
                return (thaw(_with_data(what, state.timers).data),)
        return ()

    def _arguments(self, step: str, state: NodeState) -> list[Any]:
        """Return the `over=` arguments of the enabled action `step`, which may be only its text."""
        if type(step) is not BoundAction and step.endswith(")"):
            steps = self._enabled(self.kind.happysim_handlers.actions[action_name(step)], state)
            step = steps[steps.index(step)]
        return arguments_of(step)

    def moments(self, progress: Progress) -> list[Moment]:
        """Run the handler of `progress` again, and return its fields at each effect and sync.

        Few handlers need this, so the first run does not pay for the copies.
        """
        log = MomentLog()
        self._run_once(progress.before, *progress.call, log)
        log.note(STOP)
        return log.moments

    def limited(self, handler: Callable[..., _T]) -> Callable[..., _T]:
        """Return `handler` under the limit `call_seconds`, if there is one and it applies."""
        # The step of a program is mostly our own code, which must not be interrupted.
        if self.call_seconds is None or is_program(self.kind):
            return handler
        return limited(handler, self.call_seconds)

    def has_run(self, handler: str) -> bool:
        """Return whether `handler` ever ran. An action that was disabled has not."""
        is_action = handler in self.kind.happysim_handlers.actions
        return handler in (self._taken if is_action else self._calls)

    def _where(self, name: str) -> str:
        """Return the description of the handler `name` for error messages."""
        return self._sandbox_of(name).where

    def _sandbox_of(self, name: str) -> RejectingSandbox:
        """Return the sandbox in which the handler `name` runs."""
        sandbox = self._sandboxes.get(name)
        if sandbox is None:
            where = self.kind.happysim_where(name, self.name)
            sandbox = self._sandboxes[name] = RejectingSandbox(where, self.site.allows)
        return sandbox

    # `FieldCache` and `HandlerReads` replace these two, to see which fields a handler reads.

    def _thaw(self, fields: tuple[Frozen, ...]) -> Node:
        node = object.__new__(self.kind)
        values = node.__dict__
        values["name"] = self.name
        thaw_attributes(values, self.kind.happysim_fields, fields)
        return node

    _freeze = staticmethod(freeze_fields)


def _record_sync(call: tuple[NodeProcess, Host, Node, tuple[Frozen, ...], list[Sync]]) -> None:
    """Record a `host.sync()` of a handler `call`. Binding it is cheaper than making a closure."""
    process, host, node, old_fields, syncs = call
    fields = process._freeze(node, process.name, host._where, old_fields)
    syncs.append(_new(Sync, (fields, len(host._sends), len(host._events), len(host._forged))))


def _sorted_delays(delays: dict[str, tuple[float, float]]) -> tuple[tuple[str, float, float], ...]:
    """Return (timer, least seconds, most seconds) for each of `delays`, in the order of names."""
    if len(delays) == 1:
        ((timer, (low, high)),) = delays.items()
        return ((timer, low, high),)
    return tuple([(timer, *delays[timer]) for timer in sorted(delays)])


def _with_data(text: Any, timers: Iterable[str]) -> DataTimer:
    """Return the `DataTimer` among the pending `timers` whose name and data read as `text`."""
    return next(timer for timer in timers if timer == text and isinstance(timer, DataTimer))


def unknown_message(kind: type[Node], name: str, message: type) -> ProtocolError:
    """Return the error for a `message` that the node's class `kind` does not handle."""
    return ProtocolError(
        f"{name} runs {kind.__name__}, which does not handle {message.__name__}; add a handler, or "
        "drop such messages with Faults(ignores_unknown=True)"
    )


Process = NodeProcess | ScriptProcess
