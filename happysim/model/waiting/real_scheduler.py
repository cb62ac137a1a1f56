"""`RealScheduler`: the scheduler with the user's own coroutines in the place of compiled methods.

The compiler, the source text and the packing of locals play no part in it. Calls, locks, `gather`
and timers are those of `Scheduler`. `worlds/real_steps` uses it to confirm the compiled steps.

A task has a frame for each method that it is in, as usual. Each of them has the label `_WAITING`,
and saves its coroutine and the function of the wait.
"""

from __future__ import annotations

import ctypes
from collections.abc import Generator
from contextlib import suppress
from types import CoroutineType
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.caught_errors import Unwind, runs_step
from happysim.model.host import Host
from happysim.model.waiting.compiler.intrinsics import ERRORS
from happysim.model.waiting.host import Misuse
from happysim.model.waiting.misuse import SourceLine, not_awaitable
from happysim.model.waiting.scheduler import Scheduler
from happysim.model.waiting.tasks import Frame, Task, Waiting
from happysim.model.waiting.waits import Lock, Wait

_WAITING = 1
# Each `finally` that waits takes one more attempt to close a coroutine.
_CLOSES_MAX = 8


class _Awaitable:
    """Pauses the coroutine that awaits it, and gives the scheduler the `awaited` wait or lock."""

    def __init__(self, awaited: Wait | Lock) -> None:
        self.awaited = awaited

    def __await__(self) -> Generator[Wait | Lock, Any, Any]:
        return (yield self.awaited)


class _RealLock:
    """The `lock` of the node that has `host`, as a context manager."""

    def __init__(self, lock: Lock, host: Host) -> None:
        self._lock = lock
        self._host = host

    def __aenter__(self) -> _Awaitable:
        return _Awaitable(self._lock)

    async def __aexit__(self, *error: object) -> None:
        self._host._release(self._lock)


class RealScheduler(Scheduler):
    """Runs the tasks that its `CoroutineHost` keeps between steps."""

    __slots__ = ()

    _host: CoroutineHost

    def _load(self) -> list[Task]:
        self._node.awaiting = ()
        return list(self._host.tasks)

    def _store(self, tasks: tuple[Task, ...]) -> bool:
        """Keep `tasks` in the host, and put them into the node without their coroutines."""
        self._host.tasks = tasks
        plain = []
        for task in tasks:
            frames = [Frame(routine, label, ()) for routine, label, _ in task.frames]
            plain.append(task._replace(frames=tuple(frames)))
        self._node.awaiting = tuple(plain)
        return True

    def wait(self, method: str, function: Any, *arguments: Any) -> Any:
        return _Awaitable(super().wait(method, function, *arguments))

    def lock(self, name: Any) -> Any:
        return _RealLock(super().lock(name), self._host)

    def parts(self, awaitables: tuple[Any, ...]) -> list[Frame | Wait]:
        unwrapped = [part.awaited if type(part) is _Awaitable else part for part in awaitables]
        return super().parts(tuple(unwrapped))

    def reject_unawaited(self, error: BaseException | None = None) -> None:
        """Only close the calls that `error` has cut short. The compiled step has been checked."""
        if error is not None:
            self._unawaited_locals(error)

    def _first_frame(self, coroutine: Any, method: str = "") -> Frame:
        index = self._index_of(coroutine) if _is_open(coroutine) else None
        if index is None:
            raise Misuse(f"{self._host._where}: {not_awaitable(coroutine, method)}")
        self._host.coroutines.append(coroutine)
        return Frame(index, 0, (coroutine, None))

    def _index_of(self, coroutine: Any) -> int | None:
        code = coroutine.cr_code
        return self._routines.index_of(
            code, coroutine.cr_frame.f_locals if code.co_freevars else {}
        )

    def _saved_function(self, wait: Wait, routine: int) -> tuple[Any, ...]:
        return () if wait.function is None else (None, wait.function)

    def _function_of(self, frame: Frame) -> Any:
        return frame.saved[1]

    def _can_make_function(self, frame: Frame) -> bool:
        return True

    def _line_of(self, frame: Frame) -> SourceLine:
        if frame.label > 0 and _is_open(coroutine := frame.saved[0]):
            return SourceLine(coroutine.cr_code, coroutine.cr_frame.f_lineno)
        code = self._routines.functions[frame.routine].__code__
        return SourceLine(code, code.co_firstlineno)

    def _advance(
        self, result: Any, error: BaseException | None
    ) -> tuple[Waiting | None, Any, BaseException | None]:
        if self._frames[0].label < 0:  # A part of a `gather` that is only a wait runs no method.
            return super()._advance(result, error)
        coroutine, _ = self._frames[0].saved
        self._host.resumed_at = _line_of_await(coroutine)
        while True:
            try:
                awaited = coroutine.send(result) if error is None else coroutine.throw(error)
            except StopIteration as stop:
                return None, stop.value, None
            except ProtocolError:
                raise
            except ERRORS as raised:
                return None, None, raised
            if type(awaited) not in (Wait, Lock):
                raise Misuse(f"{self._host._where}: {not_awaitable(awaited, '')}")
            self._frames[:] = self._frames_of(coroutine, getattr(awaited, "function", None))
            error = None
            try:
                wait, result = self._begin(awaited)
            except ProtocolError:
                raise
            except ERRORS as raised:
                error = raised
                continue
            if wait is not None:
                return wait, None, None

    def _frames_of(self, coroutine: Any, function: Any) -> list[Frame]:
        """Return a frame for each method in which `coroutine` waits, with the wait's `function`."""
        frames = []
        for inner in _chain(coroutine):
            if (index := self._index_of(inner)) is not None:
                frames.append(Frame(index, _WAITING, (inner, function)))
        return frames


class CoroutineHost(Host):
    """A host that serves all steps of one node. Its owner fills the slots of `Host` before each.

    Attributes:
        tasks: The tasks of the node, with their coroutines.
        coroutines: The outermost coroutine of each task that it has ever had.
        resumed_at: The line from which the last coroutine went on.
    """

    _scheduler_class = RealScheduler

    def __init__(self) -> None:
        self.tasks: tuple[Task, ...] = ()
        self.coroutines: list[Any] = []
        self.resumed_at: SourceLine | None = None

    def waiting_lines(self) -> list[SourceLine]:
        """Return the line of the await of each task that has a coroutine."""
        return [_line_of_await(coroutine) for coroutine in filter(_is_open, self.coroutines)]

    @runs_step("self")  # So a loop that catches one error of this host after the other is ended.
    def close_coroutines(self, node: Any) -> None:
        """End all coroutines. Python runs their `finally` blocks, so that spoils `node`."""
        self._closed = False
        node.awaiting = ()
        self._scheduler = RealScheduler(node, self)
        for coroutine in filter(_is_open, self.coroutines):
            for _ in range(_CLOSES_MAX):
                # The model has no such step, so nothing that happens in it means anything.
                with suppress(*ERRORS, SystemExit, Unwind):
                    coroutine.close()
            if _is_open(coroutine):
                # It has a bare `except` in a loop. If it were ever collected, even at the exit, its
                # host would reject each wait, and that loop would never end.
                ctypes.pythonapi.Py_IncRef(ctypes.py_object(coroutine))
        self._scheduler = None
        self.tasks = ()


def _is_open(value: Any) -> bool:
    return type(value) is CoroutineType and value.cr_frame is not None


def _chain(coroutine: Any) -> list[Any]:
    """Return `coroutine` and those that it awaits, innermost last."""
    found = []
    while _is_open(coroutine):
        found.append(coroutine)
        coroutine = coroutine.cr_await
    return found


def _line_of_await(coroutine: Any) -> SourceLine:
    innermost = _chain(coroutine)[-1]
    return SourceLine(innermost.cr_code, innermost.cr_frame.f_lineno)
