"""`NamingScheduler`: a call is named by its content, and one timer stands for those of all waits.

The number of a call is that of its name, so a retry has the number of the attempt before it. An
answer may serve any task that waits for that number and that callee.

Why no run is lost: no code sees the number. So give each call of a real run its name, deliver the
answers that the real run accepts, and never deliver the others. Any naming will do, and decides
only how many stale answers are accepted.
"""

from __future__ import annotations

import enum
from collections.abc import Hashable, Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.node import own_fields
from happysim.model.timer import WAKE, DataTimer, name_of
from happysim.model.waiting.calling import Requests
from happysim.model.waiting.calls import Answer
from happysim.model.waiting.retries.rules import IN_STEP, Ghost, Naming, RetryRules, name_of_call
from happysim.model.waiting.scheduler import Scheduler
from happysim.model.waiting.tasks import (
    CALL_TIMEOUT,
    RESEND,
    SLEEP,
    UNTIL_TIMEOUT,
    Calling,
    Locking,
    Ready,
    Sleeping,
    Task,
    Until,
)
from happysim.model.waiting.turns import Wakes

if TYPE_CHECKING:
    from happysim.model.host import Host

# The real timers of waits. `BEGIN` stays, because its names do not multiply with the retries.
WAIT_TIMERS = frozenset({SLEEP, UNTIL_TIMEOUT, CALL_TIMEOUT, RESEND, WAKE})
# Replaces the data of those timers, which depends on the other tasks. No method has this name.
_ANY = "-"
_ANY_WAIT = DataTimer(SLEEP, freeze(_ANY))


class Cause(enum.Enum):
    """What a task can go on with, other than an answer."""

    TURN = enum.auto()
    TIMEOUT = enum.auto()
    RESEND = enum.auto()


class Event(NamedTuple):
    """The real timer for that `cause` fires, of the task with this index."""

    task: int
    cause: Cause


def accepts(wait: Any, sender: str, answer: Answer) -> bool:
    """Return whether `answer`, from `sender`, may serve a task that has this `wait`."""
    if type(wait) is not Calling or wait.number != answer.number:
        return False
    return wait.quorum is None or (answer.kept_by or sender) in wait.quorum.missing


class NamingScheduler(Scheduler):
    """Takes each step that `Scheduler` takes, and those in which a stale answer serves a retry."""

    __slots__ = ("_chosen", "_ghost", "_lowering")

    def __init__(self, node: Any, host: Host) -> None:
        super().__init__(node, host)
        self._lowering: RetryRules = host._site.lowering
        self._ghost = Ghost.of(node.call_numbers)
        node.call_numbers = Ghost(self._ghost.restarts, IN_STEP).numbers
        # The task whose call this step is about. Several may have its number.
        self._chosen: int | None = None

    # -- calls -----------------------------------------------------------------------------------

    def _take_number(self, requests: Requests) -> int:
        name: Hashable = self._node.name
        # Any name is sound, and the step goes on to deal with a value that is not plain data.
        with suppress(FreezeError):
            frozen = [(to, freeze(request)) for to, request in requests]
            name = name_of_call(self._node.name, frozen)
            if self._lowering.naming is Naming.STATE:
                name = name, freeze(self._context())
        return self._lowering.number_of_call(name)

    def _context(self) -> list[Any]:
        """Return what distinguishes two calls of the same requests under `Naming.STATE`."""
        node = self._node
        fields = [getattr(node, name) for name in own_fields(node)]
        return [self._frames, self.origin, fields, self._ghost.restarts]

    def _release_number(self, number: int) -> None:
        """Do nothing, because a name is always in use."""

    def _index_of_call(self, number: int) -> int | None:
        if self._chosen is None:  # An initial state has real timers.
            return super()._index_of_call(number)
        return self._chosen

    def receive(self, sender: str, answer: Answer) -> None:
        self._pass_answer(range(len(self._tasks)), sender, answer)

    def _pass_answer(self, indexes: Iterable[int], sender: str, answer: Answer) -> None:
        """Pass `answer` to any one of the tasks with these `indexes` that waits for it."""
        waiting = [index for index in indexes if accepts(self._tasks[index].wait, sender, answer)]
        if waiting:
            self._chosen = self._host.choose(waiting)
            super().receive(sender, answer)

    # -- timers ----------------------------------------------------------------------------------

    def fire(self, timer: str, data: str) -> None:
        if data != _ANY:
            super().fire(timer, data)
            return
        events = []
        for index, task in enumerate(self._tasks):
            events += [Event(index, cause) for cause in timed_causes(task.wait)]
            if self._has_wake_timer(index):
                events.append(Event(index, Cause.TURN))
        self._take_any(events)

    def _has_wake_timer(self, index: int) -> bool:
        if index in self._ready:
            return self._ready[index].wake is not None
        return getattr(self._tasks[index].wait, "wake", None) is not None

    def _take_any(self, events: list[Event]) -> None:
        """Do what the real timer of any one of `events` does."""
        index, cause = events[self._host.choose(range(len(events)))]
        wait = self._tasks[index].wait
        if cause is Cause.TURN:
            self.has_run_code = True
            self.is_unprompted = False
            if index in self._ready or self._wake_polled(index):
                self._run_woken(index)
        elif type(wait) is not Calling:
            self._end_timed_wait(index)
        else:
            self._chosen = index
            if cause is Cause.TIMEOUT:
                self.time_out(wait.number)
            else:
                self.resend(wait.number)

    def _set_wake_timers(self, wakes: Wakes) -> None:
        """Do nothing, because `finish` sets one timer for all."""

    # -- the end of the step ---------------------------------------------------------------------

    def finish(self) -> None:
        super().finish()
        node = self._node
        host = self._host
        tasks = self._to_keep([_without_timer_data(task) for task in node.awaiting])
        node.awaiting = tuple(tasks)
        node.call_numbers = Ghost(self._ghost.restarts).numbers
        for timer in [timer for timer in host._timers if name_of(timer) in WAIT_TIMERS]:
            host._timers.remove(timer)
            host._delays.pop(timer, None)
        if any(_has_timer(task.wait) for task in tasks):
            host._timers.add(_ANY_WAIT)

    def _to_keep(self, tasks: list[Task]) -> list[Task]:
        """Return those of the stored `tasks` that stay in the node."""
        return tasks


def timed_causes(wait: Any) -> Iterator[Cause]:
    """Yield the cause of each timer with a delay that `wait` has."""
    kind = type(wait)
    if kind is Calling and wait.resend is not None:
        yield Cause.RESEND
    if kind is Calling and wait.has_timeout:
        yield Cause.TIMEOUT
    if kind is Sleeping or (kind is Until and wait.timer is not None):
        yield Cause.TIMEOUT


def _has_timer(wait: Any) -> bool:
    return any(timed_causes(wait)) or getattr(wait, "wake", None) is not None


def _without_timer_data(task: Task) -> Task:
    wait: Any = task.wait
    kind = type(wait)
    if kind in (Sleeping, Until) and wait.timer is not None:
        wait = wait._replace(timer=_ANY)
    if kind in (Until, Locking, Ready) and wait.wake is not None:
        wait = wait._replace(wake=_ANY)
    return task if wait is task.wait else task._replace(wait=wait)
