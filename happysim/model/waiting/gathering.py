"""`Gatherer`: runs the arguments of `gather` as tasks of their own, and cancels tasks.

The rules are those of `asyncio.gather`. The caller's last frame collects the results.
"""

from __future__ import annotations

from asyncio import CancelledError
from typing import Any

from happysim.errors import HappysimError
from happysim.model.waiting.calls import ErrorClass, NodeCall
from happysim.model.waiting.compiler.intrinsics import UNBOUND
from happysim.model.waiting.compiler.outline import caught_at
from happysim.model.waiting.conditions import saved_function
from happysim.model.waiting.host import Misuse
from happysim.model.waiting.misuse import SourceLine
from happysim.model.waiting.task_list import TaskList, Woken, new
from happysim.model.waiting.tasks import Frame, Gathering, Origin, Part, Task
from happysim.model.waiting.waits import Wait


class Gatherer(TaskList):
    """The part of `Scheduler` for `gather` and `cancel`."""

    __slots__ = ()

    def _begin_gather(self, parts: list[Frame | Wait], return_exceptions: bool) -> Gathering | None:
        """Add a task for each of `parts`. Return None if there is nothing to wait for."""
        if not parts:
            return None
        used = [wait.number for _, wait in self._waiting_for(Gathering)]
        number = min({*range(len(used) + 1)}.difference(used))
        routine, label, _ = self._frames[-1]
        label = -abs(label)
        for position, part in enumerate(parts):
            origin = new(Part, (number, position, ()))
            if isinstance(part, Wait):
                frame = Frame(routine, label, self._saved_function(part, routine))
                self._add(new(Task, ((frame,), None, origin, (), False, -abs(self._lane))), part)
            else:
                self._add(new(Task, ((part,), None, origin, (), False, -abs(self._lane))))
        self._frames.append(new(Frame, (routine, label, (UNBOUND,) * len(parts))))
        return new(Gathering, (number, return_exceptions, False))

    def _saved_function(self, wait: Wait, routine: int) -> tuple[Any, ...]:
        if wait.function is None:
            return ()
        saved = saved_function(wait.function, routine, self._routines, self._node, self._host)
        if saved is None:
            raise self._misuse(
                f"the function of this host.{wait.method} cannot be stored; write it as a lambda "
                "in the method that awaits host.gather",
                SourceLine(wait.code, wait.line),
            )
        return saved

    def _parts_of(self, wait: Gathering) -> list[int]:
        """Return the indexes of the parts for which `wait` still waits, in order of position."""
        positions = {
            task.origin.position: index
            for index, task in enumerate(self._tasks)
            if task is not None and type(task.origin) is Part and task.origin.number == wait.number
        }
        return [positions[position] for position in sorted(positions)]

    def _end_part(self, part: Part, result: Any, error: BaseException | None) -> None:
        """Pass the `result` or the `error` of `part` to its caller."""
        index = self._caller_of(part)
        frames, wait, origin, locks, _, lane = self._tasks[index]
        if error is not None and not wait.return_exceptions:
            # Only this step has the frames that show a misuse. The caller may catch it in the next.
            if not isinstance(error, AssertionError | OSError):
                self._host._log_error(error, is_returned=True)
            self._detach(index, error)
            self._wake(index, error=error)
            return
        if error is not None:
            self._host._log_error(error, is_returned=True)
        routine, label, saved = frames[-1]
        results = list(saved)
        results[part.position] = result if error is None else error
        for outcome in results:
            if outcome is UNBOUND:
                frames = (*frames[:-1], new(Frame, (routine, label, tuple(results))))
                self._tasks[index] = new(Task, (frames, wait, origin, locks, False, lane))
                return
        self._wake(index, tuple(results), CancelledError() if wait.is_cancelled else None)

    def _detach(self, index: int, error: BaseException) -> None:
        """Let the parts for which task `index` waits go on without it, as it gets `error`."""
        parts = self._parts_of(self._tasks[index].wait)
        if not parts:
            return
        *_, root = index, *self._callers_of(self._tasks[index])
        origin = self._tasks[root].origin or Origin()
        if origin.remote is None and type(origin.operation) is NodeCall:
            # Several tasks have the call now, so that it may get several answers.
            origin = origin._replace(operation=origin.operation.kept(self._node.name))
            self._tasks[root] = self._tasks[root]._replace(origin=origin)
        expects = self._expected_by(index, error)
        for part in parts:
            own = self._tasks[part].origin.expects
            detached = origin._replace(action=None, is_detached=True, expects=expects + own)
            self._tasks[part] = self._tasks[part]._replace(origin=detached)
        self._renew_aliases()

    def _expected_by(self, index: int, error: BaseException) -> tuple[ErrorClass, ...]:
        """Return the class of `error`, and those that task `index` or its callers catch by name."""
        kinds = [type(error)]
        for caller in index, *self._callers_of(self._tasks[index]):
            for frame in self._tasks[caller].frames:
                if frame.label > 0:
                    clauses = self._routines[frame.routine].except_clauses
                    function = self._routines.functions[frame.routine]
                    kinds += caught_at(self._line_of(frame).line, clauses, function)
        return tuple(map(ErrorClass, dict.fromkeys(kinds)))

    def _expecting(self, origin: Any, error: BaseException) -> Any:
        """Return the `origin` of a task that has got `error` from a callee, and may pass it on."""
        is_part = type(origin) is Part or (origin is not None and origin.is_detached)
        kind = ErrorClass(type(error))
        if not is_part or type(error).__module__ != "builtins" or kind in origin.expects:
            return origin
        return origin._replace(expects=(*origin.expects, kind))

    def _is_expected(self, error: BaseException, origin: Origin) -> bool:
        """Return whether `error`, of a detached part with this `origin`, is dropped as in asyncio.

        Any other exception is a bug that nobody would ever see, and so a violation.
        """
        if isinstance(error, AssertionError | HappysimError):
            return False
        if error is self._callees_error:
            return True
        kinds: list[type[BaseException]] = [TimeoutError, ConnectionError]
        kinds += [expected.kind for expected in origin.expects]
        kinds += self._node.happysim_raises.get(origin.remote, ())
        # A part may have waited between getting a callee's exception and passing it on. A built-in
        # class counts only if it did get one, because that is as likely to come from a bug.
        for handlers in filter(None, self._host._site.receivers.values()):
            for request in handlers.messages:
                declared = getattr(request, "happysim_raises", ())
                kinds += [kind for kind in declared if kind.__module__ != "builtins"]
        return isinstance(error, tuple(kinds))

    def cancel(self, method: Any) -> None:
        """Cancel the tasks that run `method`, except the running one and those that wait for it."""
        routines = self._routines.indexes_of(method, self._node.__class__)
        if not routines or not callable(method):
            raise Misuse(
                f"{self._host._use('cancel')}: pass an `async def` method of this node without "
                "calling it, as in host.cancel(self.renew)"
            )
        spared = [] if self.origin is None else [*self._callers_of(self._running)]
        for index, task in enumerate(self._tasks):
            if task is None or index in spared:
                continue
            if any(frame.routine in routines and frame.label >= 0 for frame in task.frames):
                self._cancel(index)

    def _cancel(self, index: int) -> None:
        wait = self._tasks[index].wait
        if type(wait) is not Gathering:
            if wait is not None:
                self._wake(index)
            woken = self._ready[index]
            if isinstance(woken.error, AssertionError):  # The cancellation takes its place.
                self._host._log_error(woken.error, is_returned=True)
            self._ready[index] = Woken(None, CancelledError(), True, True, woken.wake)
            return
        self._set_wait(index, wait._replace(is_cancelled=True))
        for part in self._parts_of(wait):
            self._cancel(part)
