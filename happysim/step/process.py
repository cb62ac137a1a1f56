"""The transition function of one node: applies an event to its frozen local state.

The state of a process is a tuple of frozen values. `run` applies an event to it and computes every
outcome, one for each combination of results of `host.choose`. This module is independent of worlds:
`Tables` interns and caches its results.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Hashable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from operator import getitem, itemgetter
from types import MethodType
from typing import Any, NoReturn, TypeVar

from happysim.content.freeze import (
    Frozen,
    thaw,
    thaw_attributes,
)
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
from happysim.model.host import UNNAMED, Host, picks_text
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
_CHECKED_FIRST, CHECKED_EVERY = 8, 61
# Builds a named tuple from all its items in half the time of its constructor.
_new = tuple.__new__
_PLAIN_CRASH = DiskFault("crashes", 0)


@dataclass
class NodeProcess:
    """The transition function of one node: `events` lists its steps, and `run` takes one.

    `kind` is the node's class, and `made_with` holds the initial values of its fields.
    """

    name: str
    kind: type[Node]
    made_with: tuple[Frozen, ...]
    site: Site
    faults: Faults
    after_raise: AfterRaise = AfterRaise.END
    call_seconds: float | None = None

    def __post_init__(self) -> None:
        watch()
        rebind_from(self.kind)
        self._calls: dict[Hashable, int] = {}
        self._taken: set[str] = set()
        # Whether every run is checked for determinism, because a difference has been seen.
        self.is_suspect = False
        self._sandboxes: dict[str, RejectingSandbox] = {}
        handlers = self.kind.happysim_handlers
        self.site.timers = handlers.timers
        self._messages = handlers.receives
        self.disk = NodeDisk(self.kind, self.made_with, self.site, self.faults)
        # A program crashes at its own awaits, not at the syncs of the node that runs it.
        self._has_crash_points = (
            self.faults.crashes > 0 and self._may_crash and not is_program(self.kind)
        )
        kinds = [kind for name, kind in self.faults.upgrades if name == self.name]
        plain = replace(self.faults, upgrades=()) if kinds else self.faults
        self.upgrades = tuple(
            NodeProcess(
                self.name,
                kind,
                upgrade_defaults(self.name, self.kind, self.made_with, kind),
                self.site.copy(),
                plain,
                self.after_raise,
                self.call_seconds,
            )
            for kind in kinds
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

    def events(self, state: NodeState) -> Iterable[Event]:
        """Return the node's spontaneous events in `state`, in a fixed order, without faults."""
        if self.upgrades and self.at(state) is not self:
            return self.at(state).events(state)
        if state.status == NEW:
            return [Event("start")]
        actions = self.kind.happysim_handlers.actions
        if state.status != UP or not (state.timers or actions):
            return []
        events = [_new(Event, ("fire", timer, "", None, (), None, "")) for timer in state.timers]
        for action in actions.values():
            for step in self._enabled(action, state):
                events.append(_new(Event, ("act", step, "", None, (), None, "")))
        return events

    def _enabled(self, action: Action, state: NodeState) -> tuple[str, ...]:
        """Return the text of each step of `action` that is enabled in `state`, by `over=` value."""
        if not action.reads_state:
            return action.enabled(None)
        name = action.name
        try:
            ask = (self._sandboxes.get(name) or self._sandbox_of(name)).run
            steps = again = ask(action.enabled, self._thaw(state.fields))
            if self._should_rerun(action.when or action.over):
                again = run_shifted(partial(ask, action.enabled, self._thaw(state.fields)))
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

    def steps_of(self, state: NodeState, action: Action) -> list[str]:
        """Return the steps of `action` that are enabled in `state`."""
        return list(self._enabled(action, state))

    def _arguments(self, step: str, state: NodeState) -> list[Any]:
        """Return the `over=` arguments of the enabled action `step`, which may be only its text."""
        if type(step) is not BoundAction and step.endswith(")"):
            steps = self._enabled(self.kind.happysim_handlers.actions[action_name(step)], state)
            step = steps[steps.index(step)]
        return arguments_of(step)

    def _should_rerun(self, call: Hashable) -> bool:
        """Count a run of the handler or guard `call`. Return whether to rerun and compare it."""
        count = self._calls.get(call, 0)
        self._calls[call] = count + 1
        return count < _CHECKED_FIRST or count % CHECKED_EVERY == 0 or self.is_suspect

    def has_run(self, handler: str) -> bool:
        """Return whether `handler` ever ran. An action that was disabled has not."""
        is_action = handler in self.kind.happysim_handlers.actions
        return handler in (self._taken if is_action else self._calls)

    def _where(self, name: str) -> str:
        """Return the description of the handler `name` for error messages."""
        return self._sandbox_of(name).where

    def _sandbox_of(self, name: str) -> RejectingSandbox:
        """Return the sandbox in which the handler `name` runs."""
        known = self._sandboxes.get(name)
        if known is None:
            where = self.kind.happysim_where(name, self.name)
            known = self._sandboxes[name] = RejectingSandbox(where, self.site.allows)
        return known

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
            Event("restart", Version(number, each.kind.__name__))
            for number, each in enumerate(self.upgrades, 1)
            if number > state.version
        ]

    def upgraded(self, state: NodeState, number: int) -> NodeState:
        """Return the crashed `state` converted to upgrade `number`, copying durable fields by name.

        Raises `ProtocolError` if the new class's `migrate` returns a name that is not one of its
        durable fields.
        """
        old, new = self.at(state), self.upgrades[number - 1]
        fields = migrated_fields(
            old.kind, state.fields, new.kind, new.made_with, new._sandbox_of("migrate")
        )
        return new.disk.tracked(NodeState(DOWN, fields, version=number, full=state.full))

    def run(
        self, state: NodeState, event: Event, chosen: dict[str, tuple[Frozen, ...]] | None = None
    ) -> list[Outcome]:
        """Return every outcome of `event` in `state`, one for each sequence of `choose` results.

        `chosen` receives those results, under their text.
        """
        if isinstance(event.what, Version):
            state, event = self.upgraded(state, event.what.number), event._replace(what=None)
        if self.upgrades and self.at(state) is not self:
            return self.at(state).run(state, event, chosen)
        if event.kind == "deliver":
            # A frozen message begins with its class.
            name = self._messages.get(event.what[0])  # type: ignore[index]
            if name is None:
                self._check_unknown(event)
                return [Outcome(state)]
        elif event.kind == "fire" and is_searched_program(self.kind):
            name = self._handler_of(event, state) or ""
            self._calls[name] = 1
            return self._run_programs(name, outcomes_of_programs, self, state, self._where(name))
        elif event.kind in ("crash", "fill", "free"):
            return [self._after_fault(state, event)]
        else:
            if event.kind == "restart":
                state = self._before_restart(state, event)
            name = self._handler_of(event, state)
            if name is None:
                return [Outcome(state._replace(status=UP))]
        outcome, options, used = self._run_checked(state, event, name, ())
        if not options:
            return [] if outcome is DISABLED else [outcome]
        outcomes = [(used, outcome, options)]
        pending = _other_picks(0, options, used)
        while pending:
            picks = pending.pop()
            outcome, options, used = self._run_checked(state, event, name, picks)
            outcomes.append((used, outcome, options))
            pending += _other_picks(len(picks), options, used)
        outcomes.sort(key=itemgetter(0))
        for used, outcome, options in outcomes if chosen is not None else ():
            results = (each for each in map(getitem, options, used) if each != UNNAMED)
            chosen[outcome.choosing] = tuple(results)  # type: ignore[index]
        return [outcome for _, outcome, _ in outcomes if outcome is not DISABLED]

    def _before_restart(self, state: NodeState, event: Event) -> NodeState:
        """Return the crashed `state` as the restart `event` finds it."""
        if self.after_raise is AfterRaise.FREEZE:
            state = self.disk.crashed(state, _PLAIN_CRASH)
        fault = event.what
        return self.disk.restarted(state, fault) if isinstance(fault, DiskFault) else state

    def _run_programs(self, name: str, step: Callable[..., _T], *arguments: Any) -> _T:
        """Call `step`, a step of searched programs, in the sandbox of the handler `name`."""
        token = AFTER_RAISE.set(self.after_raise)
        try:
            return self._sandbox_of(name).run(step, *arguments)
        finally:
            AFTER_RAISE.reset(token)

    def _after_fault(self, state: NodeState, event: Event) -> Outcome:
        """Return the outcome of `event`, which crashes the node, or fills or frees its disk."""
        if event.kind != "crash":
            return Outcome(state._replace(full=event.kind == "fill"))
        assert isinstance(event.what, DiskFault)
        after = self.disk.crashed(state, event.what)
        # Any open call that this node made as a client becomes indeterminate.
        return Outcome(after, (), (("abandon", self.name, None),))

    def _after_exception(self, state: NodeState, raised: Raised, chosen: str) -> Outcome:
        """Return the outcome of a handler that began in `state`, has `chosen`, and has `raised`."""
        if self.after_raise is AfterRaise.END or raised.is_deadlock:
            return Outcome(None, choosing=chosen, raised=raised)
        after = self.disk.crashed(state, _PLAIN_CRASH)
        if self.after_raise is AfterRaise.FREEZE:
            after = after._replace(fields=state.fields)
        return Outcome(after, (), (("abandon", self.name, None),), chosen)

    def _check_unknown(self, event: Event) -> None:
        """Raise `ProtocolError` for an unhandled message, unless `ignores_unknown` is set."""
        if not self.faults.ignores_unknown:
            raise unknown_message(self.kind, self.name, event.what[0])  # type: ignore[index]

    def _handler_of(self, event: Event, state: NodeState) -> str | None:
        """Return the name of the handler for an `event` other than a delivery, or None."""
        if event.kind in ("start", "restart"):
            return None if self.kind.on_start is Node.on_start else "on_start"
        name = str(event.what)
        if event.kind != "fire":
            return action_name(name)
        timers = self.kind.happysim_handlers.timers
        return timers[name] if name in timers else timers[_with_data(name, state.timers).name]

    def _run_checked(
        self,
        state: NodeState,
        event: Event,
        name: str,
        picks: tuple[int, ...],
    ) -> tuple[Outcome, list[list[Frozen]], tuple[int, ...]]:
        made = self._run_once(state, event, name, picks)
        # A program's steps are cached, and have their own audit.
        if self._should_rerun(name) and not is_program(self.kind):
            again = run_shifted(partial(self._run_once, state, event, name, picks))
            if again[0] != made[0]:
                raise DeterminismError(
                    describe_difference(self._where(name), self.kind, made[0], again[0])
                )
        if event.kind == "act" and made[0] is not DISABLED:
            self._taken.add(name)
        return made

    def moments(self, progress: Progress) -> list[Moment]:
        """Run the handler of `progress` again, and return its fields at each effect and sync.

        Few handlers need this, so the first run does not pay for the copies.
        """
        log = MomentLog()
        self._run_once(progress.before, *progress.call, log)
        log.note(STOP)
        return log.moments

    def _run_once(
        self,
        state: NodeState,
        event: Event,
        name: str,
        picks: tuple[int, ...],
        log: MomentLog | None = None,
    ) -> tuple[Outcome, list[list[Frozen]], tuple[int, ...]]:
        # Unpacking is faster than reading the fields of a named tuple one by one.
        kind, what, source, operation, readings, _, drawing = event
        was, before, timers, _, bad_records, _, version, is_full, past, clock = state
        sandbox = self._sandboxes.get(name) or self._sandbox_of(name)
        where = sandbox.where
        node = self._thaw(before)
        new_host = Host if log is None else log.hosts_of(node)
        host = new_host(self.site, where, timers, picks, source or None, operation, drawing)
        carried = self._handler_arguments(host, kind, what, state) if kind != "deliver" else ()
        host._readings, host._bad_records, host._disk_is_full = readings, bad_records, is_full
        syncs: list[Sync] = []
        host._on_sync = MethodType(_sync, (self, host, node, before, syncs))
        handler, raised, fails = self.limited(getattr(node, name)), None, False
        try:
            if kind == "deliver":
                # Each run gets its own copy, because a value with freeze hooks may be mutable.
                result = sandbox.run(handler, host, source, thaw(what))
            else:
                result = sandbox.run(handler, host, *carried)
        except DiskFull:
            fails, result = True, None
        except HappysimError as error:
            return _disabled(host, kind, error)
        except (Exception, SystemExit) as error:
            raised = raised_by(where, error, getattr(self.kind, name))
            result = None
        host._closed = True
        host._on_sync = tuple  # Breaks a reference cycle, which would cost a collection.
        if result is not None or host._no_clock is not None:
            _reject(host, result, where)
        used = tuple(host._picks)
        chosen = picks_text(host._options, used) if used else ""
        if raised is not None:
            return self._after_exception(state, raised, chosen), host._options, used
        # If the handler did not catch `DiskFull`, undo its unsynced writes. A crash follows.
        fields = self._freeze(node, self.name, where, before)
        if fails:
            fields = self.disk.undone(fields, syncs[-1].fields if syncs else before)
        set_timers = tuple(sorted(host._timers)) if host._timers and not fails else ()
        status, sends = FAILING if fails else UP, tuple(host._sends)
        if self.disk.is_plain:
            after = state
            if fields != before or set_timers != timers or status != was:
                parts = status, fields, set_timers, (), (), (), version, is_full, past, clock
                after = _new(NodeState, parts)
        else:
            after = self.disk.written(state, fields, [each.fields for each in syncs])
            if status != was or set_timers != timers:
                after = after._replace(status=status, timers=set_timers)
        delays = _in_order(host._delays) if host._delays else ()
        may_stop = self._has_crash_points and (syncs or (sends and self.faults.partial_sends))
        call = event, name, used
        progress = _new(Progress, (state, tuple(syncs), call)) if may_stop or fails else None
        content = after, sends, host._events, chosen, None, delays, host._forged, progress
        return _new(Outcome, content), host._options, used

    def limited(self, handler: Callable[..., _T]) -> Callable[..., _T]:
        """Return `handler` under the limit `call_seconds`, if there is one and it applies."""
        # The step of a program is mostly our own code, which must not be interrupted.
        if self.call_seconds is None or is_program(self.kind):
            return handler
        return limited(handler, self.call_seconds)

    def _handler_arguments(
        self, host: Host, kind: str, what: Any, state: NodeState
    ) -> Iterable[Any]:
        """Return the arguments after `host` for the handler of an event of `kind` on `what`.

        They are an action's `over=` values or a timer's data. A timer that fires is also unset.
        """
        if kind != "fire":
            return self._arguments(what, state) if kind == "act" else ()
        host._timers.discard(str(what))
        return () if what in self.site.timers else (thaw(_with_data(what, state.timers).data),)

    def _thaw(self, fields: tuple[Frozen, ...]) -> Node:
        node = object.__new__(self.kind)
        values = node.__dict__
        values["name"] = self.name
        thaw_attributes(values, self.kind.happysim_fields, fields)
        return node

    _freeze = staticmethod(freeze_fields)


def _sync(call: tuple[NodeProcess, Host, Node, tuple[Frozen, ...], list[Sync]]) -> None:
    """Record a `host.sync()` of a handler `call`. Binding it is cheaper than making a closure."""
    process, host, node, before, syncs = call
    fields = process._freeze(node, process.name, host._where, before)
    syncs.append(_new(Sync, (fields, len(host._sends), len(host._events), len(host._forged))))


def _reject(host: Host, result: object, where: str) -> None:
    """Raise the `NoClock` that a handler has caught, or else the error for its `result`."""
    if host._no_clock is not None:
        raise host._no_clock
    reject_result(result, where)


def _disabled(
    host: Host, kind: str, error: HappysimError
) -> tuple[Outcome, list[list[Frozen]], tuple[int, ...]]:
    """Return the outcome `DISABLED` if an action called `choose` with no options; else raise.

    The options and the indexes of its `choose` calls so far come with it.
    """
    if kind != "act" or not isinstance(error, NothingToChoose):
        raise error
    return DISABLED, host._options, tuple(host._picks)


def _in_order(delays: dict[str, tuple[float, float]]) -> tuple[tuple[str, float, float], ...]:
    if len(delays) == 1:
        ((timer, (low, high)),) = delays.items()
        return ((timer, low, high),)
    return tuple([(timer, *delays[timer]) for timer in sorted(delays)])


def _with_data(text: Any, timers: Iterable[str]) -> DataTimer:
    """Return the `DataTimer` among the pending `timers` whose name and data read as `text`."""
    return next(each for each in timers if each == text and isinstance(each, DataTimer))


def _other_picks(
    begun: int, options: list[list[Frozen]], used: tuple[int, ...]
) -> list[tuple[int, ...]]:
    """Return the sequences of `choose` indexes still to try after a handler call that took `used`.

    `options` has the options of each `choose`. Each result repeats a prefix of `used` that is at
    least `begun` long, and then takes another option.
    """
    return [
        (*used[:at], other)
        for at in range(begun, len(options))
        for other in range(1, len(options[at]))
    ]


def reject_result(result: object, where: str) -> NoReturn:
    """Raise `ProtocolError` because a handler returned `result` instead of None."""
    if isinstance(result, Coroutine):
        result.close()
    raise ProtocolError(
        f"{where} returned a {type(result).__name__}; a handler must return None, "
        "and cannot be a generator or a coroutine"
    )


def unknown_message(kind: type[Node], name: str, message: type) -> ProtocolError:
    """Return the error for a `message` that the node's class `kind` does not handle."""
    return ProtocolError(
        f"{name} runs {kind.__name__}, which does not handle {message.__name__}; add a handler, or "
        "drop such messages with Faults(ignores_unknown=True)"
    )


Process = NodeProcess | ScriptProcess
