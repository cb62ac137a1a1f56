"""Says which method that waits a step continues, so that `converges` can name it and stop it."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

from happysim.content.freeze import thaw
from happysim.model.tcp.notices import Disconnected
from happysim.model.timer import BEGIN, WAKE, name_of
from happysim.model.waiting.text import is_answer
from happysim.spec.convergence.updates import classes_at
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

if TYPE_CHECKING:
    from happysim.model.waiting.waiters import Waiter


class MethodRun(NamedTuple):
    """A `waiter`, and the `callers` that wait for it in a `gather`, outermost first."""

    waiter: Waiter
    callers: tuple[Waiter, ...]

    @property
    def methods(self) -> list[str]:
        """The names of all methods that it is inside of, outermost first."""
        waiters = (*self.callers, self.waiter)
        return [place.method for waiter in waiters for place in waiter.places]

    @property
    def name(self) -> str:
        """The method by which a user would name it. `on_start` often only awaits that one."""
        own = (place.method for place in self.waiter.places)
        return next((method for method in own if method != "on_start"), "on_start")

    @property
    def is_pausing(self) -> bool:
        """True if it waits in `sleep` or `until`."""
        return self.waiter.waits_for in ("sleep", "until")

    @property
    def is_calling(self) -> bool:
        """True if it waits for an answer, or to begin an operation."""
        return self.waiter.call is not None or self.is_beginning

    @property
    def is_beginning(self) -> bool:
        """True if it is of a declared client, and waits to begin an operation."""
        return self.waiter.waits_for == "begin"

    @property
    def is_gathering(self) -> bool:
        """True if it waits for the parts of a `gather`."""
        return self.waiter.waits_for == "gather"

    @property
    def is_queued(self) -> bool:
        """True if it waits for a lock."""
        return self.waiter.waits_for == "lock"

    @property
    def holds_lock(self) -> bool:
        """True if it holds a lock, or one of its callers does."""
        return any(waiter.holds for waiter in (*self.callers, self.waiter))


class MethodRuns:
    """The runs of waiting methods in the local states of `tables`.

    Attributes:
        are_used: Whether some node has such a method.
    """

    def __init__(self, tables: Tables) -> None:
        self._tables = tables
        kinds = [kind for slot in range(len(tables.names)) for kind in classes_at(tables, slot)]
        self.are_used = any(kind.happysim_routines is not None for kind in kinds)
        self._cached_runs = cache(self._runs)

    def at(self, slot: int, state: int) -> list[MethodRun]:
        """Return the runs in the local `state` of process `slot`."""
        return self._cached_runs(slot, state) if self.are_used else []

    def continued_by(self, slot: int, state: int, cause: int | Event) -> list[MethodRun]:
        """Return the runs that `cause`, a message or an event, continues in the local `state`."""
        runs = self.at(slot, state)
        if not runs:
            return []
        if isinstance(cause, Event):
            return [run for run in runs if _has_timer(run.waiter, cause)]
        envelope = self._tables.envelopes.values[cause]
        calls = [(run, run.waiter.call) for run in runs if run.waiter.call is not None]
        kind = self.class_of(cause)
        if self.is_answer(cause):
            number = thaw(envelope.message).number
            return [run for run, call in calls if call.number == number]
        if isinstance(kind, type) and issubclass(kind, Disconnected):
            peer = self._tables.names[envelope.source]
            return [run for run, call in calls if peer in call.missing]
        return []

    def caller_of(self, message: int, state: int) -> MethodRun | None:
        """Return the run that awaits the answer to `message`, if its sender is in `state`."""
        envelope = self._tables.envelopes.values[message]
        if envelope.operation is None:
            return None
        for run in self.at(envelope.source, state):
            if run.waiter.call is not None and run.waiter.call.number == envelope.operation.number:
                return run
        return None

    def class_of(self, message: int) -> Any:
        """Return the class of `message`."""
        frozen = self._tables.envelopes.values[message].message
        return frozen[0] if type(frozen) is tuple else type(frozen)

    def is_answer(self, message: int) -> bool:
        """Return whether `message` answers the call of a node."""
        return is_answer(self.class_of(message))

    def queued(self, slot: int, state: int) -> list[str]:
        """Return the name of each run that waits for a lock in the local `state`."""
        return [run.name for run in self.at(slot, state) if run.is_queued]

    def _runs(self, slot: int, state: int) -> list[MethodRun]:
        process = self._tables.processes[slot]
        if state < 0 or not isinstance(process, NodeProcess):
            return []
        value = self._tables.states[slot].values[state]
        kind = process.at(value).kind
        if kind.happysim_routines is None:
            return []
        from happysim.model.waiting.waiters import waiters_of  # noqa: PLC0415 - few models need it

        waiters = waiters_of(kind, dict(zip(kind.happysim_fields, value.fields, strict=True)))
        return [MethodRun(waiter, _callers_of(waiter, waiters)) for waiter in waiters]


def is_wake_event(cause: int | Event) -> bool:
    """Return whether `cause` lets a handler go on that another step has started or woken."""
    return isinstance(cause, Event) and cause.kind == "fire" and name_of(cause.what) == WAKE  # type: ignore[arg-type]


def _callers_of(waiter: Waiter, waiters: list[Waiter]) -> tuple[Waiter, ...]:
    if waiter.caller is None:
        return ()
    caller = waiters[waiter.caller]
    return (*_callers_of(caller, waiters), caller)


def _has_timer(waiter: Waiter, event: Event) -> bool:
    if event.kind != "fire":
        return False
    from happysim.model.waiting import tasks  # noqa: PLC0415 - few models need it

    timer: Any = event.what
    name = name_of(timer)
    if name == WAKE:
        return bool(timer.data == waiter.wake)
    if name in (BEGIN, tasks.SLEEP, tasks.UNTIL_TIMEOUT):
        return bool(timer.data == waiter.timer)
    if name in (tasks.CALL_TIMEOUT, tasks.RESEND):
        return waiter.call is not None and timer.data == waiter.call.number
    return False
