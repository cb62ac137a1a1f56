"""`TaskList`: the tasks of one node during one step, with their timers and locks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from happysim.content.error_lines import at_line
from happysim.errors import ProtocolError
from happysim.model.timer import WAKE, DataTimer, OfWait
from happysim.model.waiting.compiler import aliases
from happysim.model.waiting.misuse import SourceLine
from happysim.model.waiting.routine_table import Routines
from happysim.model.waiting.tasks import (
    CALL_TIMEOUT,
    RESEND,
    SLEEP,
    UNTIL_TIMEOUT,
    Calling,
    Frame,
    Gathering,
    Locking,
    Origin,
    Part,
    Sleeping,
    Task,
    Until,
)
from happysim.model.waiting.wait_names import aliases_for

if TYPE_CHECKING:
    from happysim.model.host import Host
    from happysim.model.waiting.waits import Wait

# `new(Task, items)` is `Task(*items)` in half the time. It needs every item.
new = tuple.__new__


class Woken(NamedTuple):
    """The `result` or the `error` with which a task can go on. The rest is as in `Ready`.

    A part of a `gather` that has not begun has its `Wait` as the result. It `is_new` if this step
    has woken it.
    """

    result: Any
    error: BaseException | None
    is_cancelled: bool
    is_new: bool
    wake: str | None


class TaskList:
    """The base of `Scheduler`. It takes the tasks out of `node`, whose handler has `host`.

    A task that runs, or has ended, is None in `_tasks`, so that the others keep their indexes.

    Attributes:
        origin: What began the running task, or the handler whose `gather` it is a part of. It is
            None while a plain handler runs.
        is_checking: Whether the function of an `until` or a `call_all` runs.
        has_run_code: Whether this step has run a handler of the user, or a part of one.
    """

    __slots__ = (
        "_callees_error",
        "_frames",
        "_host",
        "_lane",
        "_locks",
        "_must_pack",
        "_node",
        "_ready",
        "_routines",
        "_running",
        "_tasks",
        "_unawaited",
        "dropped",
        "has_run_code",
        "is_checking",
        "origin",
    )

    # Of the running task: its record from before it went on, its frames and its locks.
    _running: Task
    _frames: list[Frame]
    _locks: tuple[Any, ...]

    def __init__(self, node: Any, host: Host) -> None:
        self._node = node
        self._host = host
        self._routines: Routines = node.happysim_routines
        stored = node.awaiting
        # False while the locals of all tasks are as they were stored, and have no aliases.
        self._must_pack = bool(stored) and stored[0].is_packed
        self._tasks: list[Any] = self._load() if stored else []
        # By index, in the order in which they became ready.
        self._ready: dict[int, Woken] = {}
        # The exception that the answer of this step has brought.
        self._callees_error: BaseException | None = None
        self._unawaited: list[Wait] = []
        # For each coroutine that was dropped before it began: what is wrong, and its line.
        self.dropped: tuple[tuple[str, SourceLine], ...] = ()
        self.origin: Origin | None = None
        # The `Task.lane` of the running task, and 0 while a plain handler runs.
        self._lane = 0
        self.is_checking = False
        self.has_run_code = False

    def _load(self) -> list[Task]:
        """Take the tasks out of the node."""
        return aliases.load(self._node)

    def _waiting_for(self, kind: type) -> Iterator[tuple[int, Any]]:
        """Yield the index and the wait of each task whose wait is of this `kind`."""
        for index, task in enumerate(self._tasks):
            if task is not None and type(task.wait) is kind:
                yield index, task.wait

    def _set_wait(self, index: int, wait: Any) -> None:
        frames, _, origin, locks, _, lane = self._tasks[index]
        self._tasks[index] = new(Task, (frames, wait, origin, locks, False, lane))

    def _add(self, task: Task, wait: Wait | None = None) -> None:
        """Add a `task` that begins with its first frame or else with `wait`."""
        self._ready[len(self._tasks)] = new(Woken, (wait, None, False, True, None))
        self._tasks.append(task)

    def _wake(
        self, index: int, result: Any = None, error: BaseException | None = None, fired: str = ""
    ) -> None:
        """Let the await of task `index` return `result` or raise `error`, when it is its turn.

        This cancels the task's timers, except the one that has `fired`.
        """
        frames, wait, origin, locks, _, lane = self._tasks[index]
        kind = type(wait)
        if kind is Gathering:
            frames = frames[:-1]  # That frame has collected the results.
        self._tasks[index] = new(Task, (frames, None, origin, locks, False, lane))
        self._ready[index] = new(Woken, (result, error, False, True, None))
        if kind is Calling:
            if wait.has_timeout and not fired:
                self._host.cancel_timer(CALL_TIMEOUT, wait.number)
            if wait.resend is not None:
                self._host.cancel_timer(RESEND, wait.number)
        elif kind is Sleeping and not fired:
            self._host.cancel_timer(SLEEP, wait.timer)
        elif kind is Until and wait.timer is not None and fired != UNTIL_TIMEOUT:
            self._host.cancel_timer(UNTIL_TIMEOUT, wait.timer)
        elif kind is Locking:
            for other, queued in self._waiting_for(Locking):
                if queued.name == wait.name and queued.place > wait.place:
                    self._set_wait(other, queued._replace(place=queued.place - 1))
        if kind in (Until, Locking) and wait.wake is not None:
            self._host.cancel_timer(WAKE, wait.wake)

    def _set_own_timer(self, timer: str, seconds: Any) -> str:
        """Set `timer` for the running task. Its data is the method's name, numbered if in use."""
        used = [getattr(task.wait, "timer", None) for task in self._tasks if task is not None]
        name = self._routines.names[self._frames[0].routine]
        data = name
        number = 1
        while data in used:
            number += 1
            data = f"{name} {number}"
        self._set_timer(timer, data, seconds)
        return data

    def _set_timer(self, timer: str, data: Any, seconds: Any, task: Task | None = None) -> None:
        """Set `timer` with `data` for the waiting `task`, or else for the running one."""
        self._host.set_timer(timer, OfWait(data, self._aliases(timer, task)), seconds=seconds)

    def _aliases(self, timer: str, task: Task | None) -> tuple[str, ...]:
        frames = self._frames if task is None else list(task.frames)
        for caller in self._callers_of(task or self._running):
            frames = [*self._tasks[caller].frames, *frames]
        methods = [self._routines.names[frame.routine] for frame in frames]
        return aliases_for(timer, methods, self._host._site.receivers)

    def _renew_aliases(self) -> None:
        """Name the pending timers by the present callers of their tasks, as equal states must."""
        for task in filter(None, self._tasks):
            for name, data in _timers_of(task.wait):
                self._host._rename_timer(DataTimer(name, data, self._aliases(name, task)))

    def _caller_of(self, part: Part) -> int:
        """Return the index of the task that waits for `part`."""
        for index, task in enumerate(self._tasks):
            if (
                task is not None
                and type(task.wait) is Gathering
                and task.wait.number == part.number
            ):
                return index
        raise AssertionError("a part is detached when its caller goes on")

    def _callers_of(self, task: Task) -> Iterator[int]:
        """Yield the index of the task that waits for `task`, of the one that waits for that, ..."""
        while type(task.origin) is Part:
            index = self._caller_of(task.origin)
            yield index
            task = self._tasks[index]

    def _is_held(self, name: Any) -> bool:
        """Return whether a task other than the running one holds the lock `name`."""
        return any(task is not None and name in task.locks for task in self._tasks)

    def _acquire(self, name: Any) -> Locking | None:
        """Give the running task the lock `name`, or else return its place in the queue."""
        place = sum(queued.name == name for _, queued in self._waiting_for(Locking))
        if place or name in self._locks or self._is_held(name):
            return Locking(name, place)
        self._locks += (name,)
        return None

    def release(self, name: Any) -> None:
        """Take the lock `name` from the running task."""
        self._locks = tuple([held for held in self._locks if held != name])

    def _check(self, function: Callable[..., object], *arguments: Any) -> bool:
        """Return whether `function` is true of `arguments`. It may not use the host."""
        was_closed = self._host._closed
        self.is_checking = True
        self._host._set_closed(True)
        try:
            return bool(function(*arguments))
        finally:
            self.is_checking = False
            self._host._set_closed(was_closed)

    def _line_of(self, frame: Frame) -> SourceLine:
        """Return the line of the await at which `frame` is."""
        routine = self._routines[frame.routine]
        return SourceLine(routine.resume.__code__, routine.points[abs(frame.label)].line)

    def _misuse(self, problem: str, line: SourceLine) -> ProtocolError:
        """Return the usage error for a `problem` at that `line` of the user's code."""
        where = f"{type(self._node).__name__} on {self._node.name}"
        return at_line(ProtocolError(f"{where}: {problem} ({line})"), line.code, line.line)

    def _located(self, error: ProtocolError, frame: Frame) -> ProtocolError:
        """Add the line of the await at `frame` to `error`, whose traceback lacks that."""
        line = self._line_of(frame)
        error.args = (f"{error} ({line})",)
        return at_line(error, line.code, line.line)


def _timers_of(wait: Any) -> list[tuple[str, Any]]:
    """Return the name and the data of each timer with aliases that `wait` may have."""
    if type(wait) is Calling:
        return [(CALL_TIMEOUT, wait.number), (RESEND, wait.number)]
    if type(wait) is Sleeping:
        return [(SLEEP, wait.timer)]
    return [(UNTIL_TIMEOUT, wait.timer)] if type(wait) is Until else []
