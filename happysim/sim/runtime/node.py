"""A simulated node, which stays alive between its handlers.

It runs the same handlers as a search, one at a time. A handler acts through its host (`host.py`) on
messages (`route.py`), timers (`timers.py`) and its disk (`disk.py`); none of these knows the node.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, freeze_attributes, thaw, thaw_attributes
from happysim.content.prng import Random
from happysim.errors import (
    DeterminismError,
    DiskFull,
    HappysimError,
    NothingToChoose,
    ProtocolError,
    is_error,
)
from happysim.model.actions import Action, action_name, arguments_of, chose_too_late
from happysim.model.caught_errors import Unwind, runs_step
from happysim.model.choice import Kind
from happysim.model.crash_point import RETURN
from happysim.model.node import may_share_values
from happysim.model.program_node import ProgramNode, is_program
from happysim.model.raised import AfterRaise
from happysim.model.script import Operation
from happysim.model.timer import DataTimer
from happysim.model.waiting.text import is_answer
from happysim.sandbox.code_observer import CodeObserver
from happysim.sandbox.panics import exception_or_panic
from happysim.sim.runtime.disk import Disk, LiveDisk
from happysim.sim.runtime.event_queue import NS, EventQueue, LivelockDetector
from happysim.sim.runtime.held_effects import Ghosts, HeldEffects
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.sockets import Sockets
from happysim.sim.runtime.stable_fields import FieldsWithSets
from happysim.step.announcements import STOP, Announced, announced
from happysim.step.guard_error import GuardError
from happysim.step.handler_result import reject_result
from happysim.step.local_step import (
    DOWN,
    FAILING,
    NEW,
    UP,
    Event,
    NodeState,
    hidden_error,
    raised_in_handler,
)
from happysim.step.node_fields import check_fields, freeze_fields
from happysim.step.process import NodeProcess, ignore_unknown

# Called after each step with its kind, process, sender, message or name, and operation.
Observer = Callable[[Kind, Any, str, Any, Operation | None], None]
# The same details of a step, without the process.
StepDetails = tuple[Kind, str, Any, Operation | None]
# Called after a handler, before its effects are applied. Returns True if it has crashed the node
# inside that handler.
Interrupt = Callable[["LiveNode", StepDetails], bool]
# Called before a delivery. Returns False if the node does not handle the message now.
Gate = Callable[[Route, Any, Operation | None, int], bool]
# Cached, because looking up an enum member takes longer than a typical send.
_DELIVER, _FIRE = Kind.DELIVER, Kind.FIRE
# On Python 3.11, an observed handler takes twice as long.
_OBSERVED_CALLS = 2000


class LiveNode:
    """One node of a simulation: runs its handlers, and tracks whether it is up, paused or busy."""

    __slots__ = (
        "__weakref__",
        "_audit_at",
        "_disabled",
        "_fields_with_sets",
        "_livelock_detector",
        "_stable_fields",
        "aborted_step",
        "actions",
        "borrows_disk",
        "calls",
        "code_observer",
        "crashing",
        "event_queue",
        "fail",
        "gate",
        "guards",
        "handlers",
        "holds",
        "host",
        "interrupt",
        "is_busy",
        "is_paused",
        "kind",
        "life",
        "name",
        "node",
        "observe",
        "original_process",
        "process",
        "raised",
        "sent_in",
        "slot",
        "sockets",
        "status",
        "taken",
        "timer_handlers",
        "timers",
        "values",
        "version",
        "waiting",
    )

    def __init__(
        self,
        process: NodeProcess,
        event_queue: EventQueue,
        host: LiveHost,
        slot: int,
        fields_with_sets: FieldsWithSets,
    ) -> None:
        self.name, self.slot = process.name, slot
        self.event_queue, self.host, self.timers = event_queue, host, host.timers
        self.timers.on_timer_event = self.on_timer_event
        self._fields_with_sets = fields_with_sets
        # The process of its original class, which lists the possible upgrades.
        self.original_process = process
        self.status, self.version = NEW, 0
        self.gate: Gate | None = self._drop_while_down
        self.observe: Observer | None = None
        self.sockets: Sockets | None = None
        self.raised: Any = None
        self.aborted_step: StepDetails | None = None
        # Called to crash this node after an uncaught `DiskFull`.
        self.fail: Callable[[str], None] | None = None
        self.interrupt: Interrupt | None = None
        self.borrows_disk = False
        # The text of the crash point, while a step with a crash inside it is observed.
        self.crashing = ""
        # What it announced in a handler that was cut short, until `LivePasts` has seen that.
        self.sent_in: Announced | None = None
        self.calls = 0
        # If set, it sees the code that the first `_OBSERVED_CALLS` handlers run, or all of them.
        self.code_observer: CodeObserver | None = None
        self._audit_at = 1
        self._livelock_detector = LivelockDetector()
        # The actions in the event queue.
        self.actions: set[str] = set()
        # The actions that it has taken, each with the class that it had then.
        self.taken: set[tuple[type, str]] = set()
        # A value of `calls`, and the actions that had nothing to choose from in that state.
        self._disabled: tuple[int, set[str]] = -1, set()
        # The calls that wait while the node is paused or busy, in order.
        self.waiting: deque[tuple[Callable[[Any, Any, Any], None], Any, Any, Any]] = deque()
        self.is_paused = self.is_busy = False
        # Incremented by each crash, which invalidates the events scheduled before it.
        self.life = 0
        # The holds of the faults that keep it down or paused. A restart or resume clears them.
        self.holds: list[Any] = []
        self._instantiate(process, process.made_with)

    def _instantiate(self, process: NodeProcess, fields: tuple[Frozen, ...]) -> None:
        """Create the user's node object from the class of `process` and the frozen `fields`."""
        self.process = process
        self.kind = kind = process.kind
        node = object.__new__(kind)
        self.node, self.values = node, vars(node)
        self.values["name"] = self.name
        self.set_fields(fields)
        handlers = kind.happysim_handlers
        self.handlers: dict[type, Callable[[Any, str, Any], Any]] = {
            each: self._wrapped(getattr(node, name)) for each, name in handlers.receives.items()
        }
        self.timer_handlers: dict[str, Callable[..., Any]] = {
            each: getattr(node, name) for each, name in handlers.timers.items()
        }
        self.guards = dict(handlers.actions)
        if isinstance(node, ProgramNode):
            node.happysim_go_live(self._now)
            self._stable_fields = None  # Its fields hold no sets.
        else:
            self._stable_fields = self._fields_with_sets.of(kind, self.values)

    def _wrapped(self, handler: Callable[..., Any]) -> Callable[..., Any]:
        """Return `handler` under its time limit, and watched if its writes may be torn."""
        process = self.process
        handler = process.limited(handler)
        if process.write_order is None:
            return handler
        return process.write_order.watching(handler, self.node, self.host, process.site.assumed)

    def _now(self) -> int:
        now, clock = self.event_queue.now, self.timers.clock
        return now if clock is None else clock.read(now)

    def set_fields(self, fields: tuple[Frozen, ...]) -> None:
        """Set every field to a thawed copy of its value in `fields`."""
        thaw_attributes(self.values, self.kind.happysim_fields, fields, may_share_values(self.kind))

    def fields(self) -> tuple[Frozen, ...]:
        """Return the frozen fields, as a search stores them."""
        return freeze_fields(self.node, self.name, self.name)

    def state_text(self) -> str:
        """Describe its state. That of a program is hidden, so its next deadline stands for it."""
        if is_program(self.kind):
            return f"{self.name} {sorted(self.timers.deadlines.items())}"
        return f"{self.name} {describe((tuple, *self.fields()))}"

    @property
    def is_up(self) -> bool:
        return self.status == UP

    # -- steps -----------------------------------------------------------------------------------

    def _drop_while_down(
        self, route: Route, message: Any, operation: Operation | None, epoch: int
    ) -> bool:
        """Drop a message that arrives while the node is down. Return False: no handler runs."""
        route.traffic.missed += 1
        route.linger(message)
        if route.ordered and route.log is not None:
            route.log.missed(route)
        return False

    @staticmethod
    @runs_step("host")
    def receive(route: Route, message: Any, operation: Operation | None, epoch: int) -> None:
        """Run the handler for `message`, unless it was lost in flight.

        This is the hot path of a simulation, so it calls the handler directly.
        """
        live: LiveNode = route.target
        if epoch != route.epoch:
            route.note_severed(message)
            return
        if live.gate is not None and not live.gate(route, message, operation, epoch):
            return
        route.delivered += 1
        kind = type(message)
        try:
            try:
                handler = live.handlers[kind]
            except KeyError:
                handler = live._handler_of_unknown(kind)
            host, source = live.host, route.source
            host._sender, host._operation, host.is_open = source, operation, True
            if host.was_used:
                host.forget()
            try:
                if live.code_observer is None:
                    result = handler(host, source, message)
                else:
                    result = live._observed(handler, host, source, message)
            except (exception_or_panic(), SystemExit, Unwind) as error:
                live._handle_exception(error, live.kind.happysim_handlers.handler_of(kind) or "")
                result = None
            if host._errors:
                live._handle_exception(None, live.kind.happysim_handlers.handler_of(kind) or "")
            host.is_open = False
            live.calls = calls = live.calls + 1
            if result is not None or calls == live._audit_at:
                live._audit(result, live.kind.happysim_handlers.handler_of(kind) or "")
            fields = live._stable_fields
            if fields is not None:
                stabilise = fields.stabilise
                stabilise()
        except ProtocolError:
            live.aborted_step = _DELIVER, route.source, message, operation
            raise
        if live.guards or host.is_slow or live.observe is not None:
            live._finish_step(_DELIVER, source, message, operation)

    def receive_notice(self, route: Route, notice: Any, is_seen: bool) -> None:
        """Take the step for a `notice` of `tcp()`. If it `is_seen`, run its handler, if any."""
        if is_seen and type(notice) in self.handlers:
            self.receive(route, notice, None, route.epoch)
            return
        route.delivered += 1
        self.host.forget()
        if self.observe is not None:
            self.observe(_DELIVER, self, route.source, notice, None)

    def _handler_of_unknown(self, message: type) -> Callable[[Any, str, Any], Any]:
        """Return the handler for the message class `message`, which `handlers` has not cached.

        A program accepts any class. One that only another version of the node handles is an error,
        or is ignored with `Faults(ignores_unknown=True)`.
        """
        if name := self.kind.happysim_handlers.handler_of(message):
            return self.handlers.setdefault(message, getattr(self.node, name))
        if not is_answer(message):
            self.host.forget()  # the last handler's choices are not part of this step
            process = self.process
            ignore_unknown(self.kind, process.site, message, process.faults.ignores_unknown)
        return lambda host, sender, message: None

    @runs_step("host")
    def run(self, kind: Kind, what: str, call: Callable[[Any], Any]) -> None:
        """Run the handler `call` of a timer, an action or `on_start`.

        `kind` and `what` are the fields of the `Choice` that describes this step.
        """
        host = self.host
        host._sender, host._operation, host.is_open = None, None, True
        if host.was_used:
            host.forget()
        if self.sockets is not None:
            self.sockets.begin_step()
        if self.process.call_seconds is not None or self.process.write_order is not None:
            call = self._wrapped(call)
        try:
            try:
                result = call(host) if self.code_observer is None else self._observed(call, host)
            except (exception_or_panic(), SystemExit, Unwind) as error:
                self._handle_exception(error, self._name_of(kind, what, call), kind)
                result = None
            # As in `receive`.
            if host._errors:
                self._handle_exception(None, self._name_of(kind, what, call), kind)
            host.is_open = False
            self.calls = calls = self.calls + 1
            if result is not None or calls == self._audit_at:
                self._audit(result, self._name_of(kind, what, call))
            fields = self._stable_fields
            if fields is not None:
                stabilise = fields.stabilise
                stabilise()
        except ProtocolError:
            self.aborted_step = kind, "", what, None
            raise
        if self.guards or host.is_slow or self.observe is not None:
            self._finish_step(kind, "", what, None)

    def _observed(self, handler: Callable[..., Any], *arguments: Any) -> Any:
        observer = self.code_observer
        assert observer is not None
        if self.calls >= _OBSERVED_CALLS and not observer.is_needed_throughout:
            self.code_observer = None
        return observer.run(handler, *arguments)

    def _name_of(self, kind: Kind, what: str, call: Callable[[Any], Any]) -> str:
        """Return the name of the handler for these arguments of `run`."""
        # The handlers of a connected object's timers all have one function name.
        timers = self.kind.happysim_handlers.timers if kind is _FIRE else {}
        return timers.get(what, getattr(call, "__name__", ""))

    def on_timer_event(self, name: str, entry: int, _: None) -> None:
        """Process the event queue's `entry` for timer `name`, and fire it if it is due."""
        timers = self.timers
        if timers.entries.get(name) != entry:
            return
        if self.gate is not None:
            # Paused, busy or about to crash: fire late, after the events that already wait.
            self.waiting.append((self.on_timer_event, name, entry, None))
        elif timers.take(name):
            self.run_timer(name)

    def run_timer(self, timer: str) -> None:
        """Run the handler of `timer`, passing its data if it has any."""
        try:
            handler = self.timer_handlers[timer]
        except KeyError:
            handler = self._with_data(timer)
        self.run(_FIRE, timer, handler)

    def _with_data(self, timer: str) -> Callable[[Any], Any]:
        assert isinstance(timer, DataTimer)
        handler, data = self.timer_handlers[timer.name], timer.data

        def call(host: Any) -> Any:
            return handler(host, thaw(data))

        call.__name__ = handler.__name__
        return call

    def _finish_step(self, kind: Kind, source: str, what: Any, operation: Operation | None) -> None:
        """Finish the step whose handler has returned, and report it to the observer.

        This applies its buffered effects or a crash inside it, schedules the enabled actions, and
        keeps a slow node busy. `kind`, `source` and `what` are as in a `Choice`.
        """
        held = self.host.held
        if held is not None:
            interrupt, is_whole = self.interrupt, self.raised is None and self.status == UP
            if interrupt and is_whole and interrupt(self, (kind, source, what, operation)):
                return
            held.release()
        if self.guards and self.raised is None and self.status != DOWN:
            try:
                self._plan_actions()
            except GuardError:
                if self.observe is not None:  # The step itself completed before the guard failed.
                    self.observe(kind, self, source, what, operation)
                self.host.forget()
                raise
        if self.host.is_slow:
            self._stay_busy()
        if self.observe is not None:
            self.observe(kind, self, source, what, operation)

    def enabled(self) -> list[str]:
        """Return the enabled actions as texts, except those found to have no `choose` option."""
        steps = [step for action in self.guards.values() for step in self._steps(action)]
        calls, disabled = self._disabled
        return [step for step in steps if step not in disabled] if calls == self.calls else steps

    def _steps(self, action: Action) -> tuple[str, ...]:
        try:
            return action.enabled(self.node)
        except DeterminismError:
            raise
        except (exception_or_panic(), SystemExit) as error:
            self.aborted_step = Kind.ACT, "", action.name, None
            where = self.kind.happysim_where(action.name, self.name)
            raise GuardError.of(where, action, error) from error

    def _plan_actions(self) -> None:
        """Schedule each enabled action at a random time within the next second."""
        for step in self.enabled():
            if step not in self.actions:
                self.actions.add(step)
                self.event_queue.at(self._time_of(step), self.act, step, self.life)

    def _time_of(self, step: str) -> int:
        return self.event_queue.now + 1 + int(self.timers.draw() * NS)

    def act(self, step: str, life: int, _: None) -> None:
        """Take the scheduled action `step`, if it is still enabled.

        `life` is the node's count of crashes when it was scheduled. A later crash cancels it.
        """
        if life != self.life or step not in self.actions:
            return
        self.actions.discard(step)
        if self.gate is not None:
            return  # Paused or busy: it is planned again when the node resumes.
        if not (step in self._steps(self.guards[action_name(step)]) and self.run_action(step)):
            self._plan_actions()

    def run_action(self, step: str) -> bool:
        """Run a `step` that `enabled` has returned. Undo it if it has nothing to choose from."""
        method, arguments = getattr(self.node, action_name(step)), arguments_of(step)
        fields = freeze_attributes(self.values, self.kind.happysim_fields)
        effects = self.host.effects_so_far()

        def call(host: LiveHost) -> Any:
            return method(host, *arguments)

        call.__name__ = action_name(step)
        try:
            self.run(Kind.ACT, step, call)
        except NothingToChoose:
            self.host.is_open = False
            if fields is None or effects != self.host.effects_so_far():
                raise chose_too_late(self.kind.happysim_where(call.__name__, self.name)) from None
            self.aborted_step = None
            if fields != freeze_attributes(self.values, self.kind.happysim_fields):
                self.set_fields(fields)
            if not (self.host.picks and self.has_outcome(step)):
                calls, disabled = self._disabled
                self._disabled = self.calls, {step, *(disabled if calls == self.calls else ())}
            return False
        self.taken.add((self.kind, call.__name__))
        return True

    def has_outcome(self, step: str) -> bool:
        """Return False if every branch of the action `step` ends in an empty `Host.choose`."""
        state = NodeState(UP, self.fields(), tuple(sorted(self.timers.deadlines)))
        try:
            return bool(self.process.run(self.process.disk.tracked(state), Event("act", step)))
        except HappysimError:
            return True  # It needs a clock, say. Taking the step reports any real error.

    def _handle_exception(
        self, error: BaseException | None, name: str, kind: Kind = _DELIVER
    ) -> None:
        """Deal with an error that the handler `name` has caught, or else with its own `error`.

        `kind` is that of its step.
        """
        where = self.kind.happysim_where(name, self.name)
        self.host.is_open = False
        error = hidden_error(self.host, where, self.kind) or error
        if error is None:
            return
        if isinstance(error, DiskFull) and self.host.disk is not None and not self.borrows_disk:
            # A crash follows at once; until then nothing else happens here.
            self.cut_short(RETURN)
            self.host.disk.undo()
            self._await_crash()
            return
        if is_error(error) or (kind is Kind.ACT and isinstance(error, NothingToChoose)):
            raise error
        raised = raised_in_handler(where, error, self.kind, name)
        if self._crashes_on_raise and not raised.is_deadlock:
            self._crash_before_handler()
        else:
            self.raised = raised
            self.event_queue.stopped = True

    @property
    def _crashes_on_raise(self) -> bool:
        return self.process.after_raise is not AfterRaise.END

    def _crash_before_handler(self) -> None:
        """Take back all that the running handler has done, and crash; see `AfterRaise`."""
        held, disk = self.host.held, self.host.disk
        assert held is not None
        assert disk is not None
        self.values.update((name, thaw(each)) for name, each in held.discard())
        disk.discard()
        self.host._record("abandon", self.name, None)
        self.crash()
        disk.crash("")

    def _prepare_for_exceptions(self) -> None:
        """Hold back the effects of each handler, if an exception takes them back."""
        if self._crashes_on_raise and self.host.held is None:
            self.watch(None)

    @property
    def livelock_text(self) -> str:
        """A description of the node's livelock, or "" if time is advancing."""
        return self._livelock_detector.text(self.name, self.calls, self.event_queue.now)

    def _audit(self, result: Any, name: str) -> None:
        """Validate the node's fields, and `result`, the return value of its handler `name`.

        A search does this at every step. It is slow, so here it follows calls 1, 2, 4, 8 and so on.
        """
        where = f"{self.kind.__name__} {self.name}, after {self.calls} handler calls"
        if result is not None:
            handler = getattr(self.kind, name, None)
            reject_result(result, self.kind.happysim_where(name, self.name), handler)
        self._audit_at *= 2
        if not self.waiting:  # otherwise it is catching up after a pause
            self._livelock_detector.check(self.name, self.calls, self.event_queue.now)
        if self.raised is None:
            check_fields(self.node, self.name, where)
        if self._stable_fields is not None:
            self._stable_fields.stabilise_all()
        self.host.audit(self.calls + 1 == self._audit_at)

    # -- starting and crashing -------------------------------------------------------------------

    def start(self, kind: Kind = Kind.START, what: str = "") -> None:
        """Bring the node up and run `on_start`. `what` describes a disk fault or an upgrade."""
        self.status = UP
        self.gate = None
        self.holds.clear()
        self._prepare_for_exceptions()
        if self.sockets is not None:
            self.sockets.listen()
        self.run(kind, what, self.node.on_start)

    def resume_as(self, state: NodeState) -> None:
        """Restore the node to `state`, if the simulation starts from a world in mid-run."""
        if state.version:
            self.upgrade(state.version)
        self.set_fields(state.fields)
        self.status = state.status
        self.gate = None if state.status == UP else self._drop_while_down
        self._prepare_for_exceptions()
        if state.status == FAILING:
            self._await_crash()

    def resume_actions(self) -> None:
        """Schedule the enabled actions, after `resume_as`."""
        if self.guards and self.gate is None:
            self._plan_actions()

    def cut_short(self, sync: int, surviving: Collection[int] | None = None) -> None:
        """Take back the ghost writes of the last handler after its `sync`, and set `sent_in`.

        `surviving` has the indexes of the sends that left, by default all.
        """
        host = self.host
        host.note_moment(STOP)
        self.sent_in = announced(host.moments, sync, surviving) if host.moments else None
        if host.held is not None and sync != RETURN:
            self.values.update((name, thaw(each)) for name, each in host.held.ghosts_at(sync))

    def _ghosts(self) -> Ghosts:
        names = sorted(self.kind.happysim_ghosts)
        return tuple((name, freeze(self.values[name], f"{self.name}.{name}")) for name in names)

    def crash(self) -> None:
        """Crash the node, which loses its timers and all fields except durable and ghost ones."""
        self.status = DOWN
        self.gate = self._drop_while_down
        self.timers.clear()
        self.actions.clear()
        for route, message, _, _ in self.waiting_messages():
            if not route.ordered:
                route.linger(message)
        self.waiting.clear()
        self.holds.clear()
        self.is_paused = self.is_busy = False
        self.life += 1
        if self.sockets is not None:
            self.sockets.crash()
        kind, made_with = self.kind, self.process.made_with
        for name, keep, made in zip(
            kind.happysim_fields, kind.happysim_durable, made_with, strict=True
        ):
            if not keep and name not in kind.happysim_ghosts:
                self.values[name] = thaw(made)

    # -- upgrades, disks and pauses --------------------------------------------------------------

    @property
    def upgrades_left(self) -> tuple[NodeProcess, ...]:
        """The `NodeProcess` of each class that the node can still be upgraded to, in order."""
        return self.original_process.upgrades[self.version :]

    def upgrade(self, number: int) -> None:
        """Change the class of the crashed node to the `number`th of its upgrades, from 1."""
        backups = () if self.host.disk is None else self.host.disk.backups
        state = NodeState(DOWN, self.fields(), version=self.version, backups=backups)
        after = self.original_process.upgraded(state, number)
        self.version = number
        self._instantiate(self.original_process.upgrades[number - 1], after.fields)
        self.host.serve(self.process)
        if self.host.disk is not None:
            self.host.disk.serve(self.process, self.values, after)

    def mount(self, policy: Disk, random: Random) -> LiveDisk:
        """Give the node a simulated disk, and return it."""
        self.host.disk = LiveDisk(self.process, self.values, policy, random)
        self.host.take_time(True)
        return self.host.disk

    def watch(self, interrupt: Interrupt | None, is_ordered: bool = False) -> None:
        """Call `interrupt` after each handler, to crash the node inside it; None removes the hook.

        A node without a disk borrows one that cannot fail, to track what its handlers sync.
        `is_ordered` says whether the network is FIFO.
        """
        host, self.interrupt = self.host, interrupt
        holds_back = interrupt is not None or self._crashes_on_raise
        host.held = HeldEffects(self.name, is_ordered, self._ghosts) if holds_back else None
        if holds_back and host.disk is None:
            self.mount(Disk(), Random(0)).adopt(NodeState(self.status, self.fields()))
            self.borrows_disk = True
        elif not holds_back and self.borrows_disk:
            host.disk, self.borrows_disk = None, False
            host.take_time(host.lag > 0)

    def pause(self) -> None:
        """Pause the node: messages and timers wait."""
        self.is_paused = True
        self.gate = self._queue_while_blocked

    def resume(self) -> None:
        """Resume the node, and handle the waiting messages and timers in order."""
        self.is_paused = False
        self.holds.clear()
        self._drain_waiting()

    def _await_crash(self) -> None:
        """Schedule an immediate crash, after a handler has failed on a full disk.

        Until then the volatile fields are half updated, and properties must not be checked.
        """
        self.status = FAILING
        self.gate = self._queue_while_blocked
        self.event_queue.at(self.event_queue.now, self._fail, self.life)

    def _fail(self, life: int, *_: Any) -> None:
        if life == self.life and self.fail is not None:
            self.fail(self.name)

    def _stay_busy(self) -> None:
        """Keep the node busy for as long as the handler that has just run takes."""
        if self.host.disk is not None and self.raised is None:
            self.host.disk.written()
        busy = self.host.spent + self.host.lag
        if busy and self.status == UP:
            self.is_busy = True
            self.gate = self._queue_while_blocked
            self.event_queue.at(self.event_queue.now + busy, self._finish_handler, self.life)

    def _finish_handler(self, life: int, *_: Any) -> None:
        if life == self.life:
            self.is_busy = False
            self._drain_waiting()

    def _queue_while_blocked(
        self, route: Route, message: Any, operation: Operation | None, epoch: int
    ) -> bool:
        """Queue a message while the node is paused or busy. Return False: no handler runs yet."""
        self.waiting.append((route.arrive, message, operation, epoch))
        return False

    def waiting_messages(self) -> Iterator[tuple[Route, Any, Operation | None, int]]:
        """Yield (route, message, call, epoch) for the arrivals at this paused or busy node."""
        for call, message, operation, epoch in self.waiting:
            route = getattr(call, "__self__", None)
            if isinstance(route, Route):
                yield route, message, operation, epoch

    def _drain_waiting(self) -> None:
        """Handle the waiting events in order, until the node is paused, busy or down again."""
        if self.is_paused or self.is_busy or self.status != UP:
            return
        self.gate = None
        while self.waiting and self.gate is None and not self.event_queue.stopped:
            call, first, second, third = self.waiting.popleft()
            call(first, second, third)
        if self.guards and self.gate is None:
            self._plan_actions()
