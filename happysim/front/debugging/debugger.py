"""Traces the user's code in a repeated run: to stop pdb in a step, or for a post mortem."""

from __future__ import annotations

import pdb
import sys
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from importlib import import_module
from itertools import takewhile
from types import FrameType, TracebackType
from typing import Any, NamedTuple

from happysim.content.overriding import overriding
from happysim.content.plain_text import plain, unescaped
from happysim.errors import HappysimError
from happysim.front.debugging.output_tap import OutputTap, muted
from happysim.front.debugging.repetition import Part, Repetition
from happysim.model.assertions import text as assertion_text
from happysim.model.raised import is_deadlock
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.ownership import Owner, Ownership
from happysim.search.schedule import Run
from happysim.spec.property import Property

# A function for `sys.settrace`. It returns the trace function for the rest of the frame, or None.
_Trace = Callable[[FrameType, Any, Any], Any]
# Frames with their line numbers, the outermost first.
_Stack = list[tuple[FrameType, int]]


class NoCodeInStep(HappysimError):
    """The step in which the debugger should stop runs none of the user's code."""


class _Tracer:
    """An `Observer` of a repeated run that calls `on_event` for trace events in the user's frames.

    `step` and `part` say what is running.
    """

    def __init__(self, run: Run, prop: Property | None, tap: OutputTap) -> None:
        self.run = run
        self.tap = tap
        self.step = 0
        self.part = Part.HANDLER
        self.ownership = _ownership_in(run, prop)

    def on_event(self, frame: FrameType, event: str, argument: Any) -> None:
        """Handle an event of `sys.settrace` in a `frame` of the user's code."""
        raise NotImplementedError

    @property
    def stops_at_breakpoints(self) -> bool:
        return False

    def is_user_frame(self, frame: FrameType) -> bool:
        return self.ownership.of_frame(frame) in (Owner.USER, Owner.PROTOCOL)

    def during(self, step: int, part: Part) -> AbstractContextManager[None]:
        return self._tracing(step, part)

    @contextmanager
    def _tracing(self, step: int, part: Part) -> Iterator[None]:
        self.step, self.part = step, part
        previous_trace = sys.gettrace()
        with self.tap.recording(step, self.stops_at_breakpoints):
            sys.settrace(self._trace_function(chained=None))
            try:
                yield
            finally:
                sys.settrace(previous_trace)

    def on_thread(self) -> None:
        """Trace the calling thread of a program, from its first call of the user's code on.

        After this returns, the thread installs the trace function that preempts it, which would
        replace ours. So a profile function, which is independent of it, waits to install ours.
        """

        def install_in_user_code(frame: FrameType, event: str, argument: Any) -> None:
            if event == "call" and self.is_user_frame(frame):
                sys.setprofile(None)
                sys.settrace(self._trace_function(chained=sys.gettrace()))
                # `settrace` affects only later calls, and this frame has begun already.
                frame.f_trace = self._trace_function(chained=frame.f_trace)

        sys.setprofile(install_in_user_code)

    def _trace_function(self, chained: _Trace | None) -> _Trace:
        """Return a trace function that passes each event to `chained`, and then to `on_event`.

        Python has one trace function for a thread and one for each frame, and the scheduler needs
        both to preempt a program's threads. So ours must call the one that it replaces.
        """

        def trace(frame: FrameType, event: str, argument: Any) -> _Trace | None:
            chained_for_frame: _Trace | None = None
            if chained is not None:
                chained_for_frame = chained(frame, event, argument)
            if not self.is_user_frame(frame):
                return chained_for_frame
            if self.tap.is_recording:
                self.on_event(frame, event, argument)
            if event == "call":
                return self._trace_function(chained=chained_for_frame)
            return trace

        return trace


def _ownership_in(run: Run, prop: Property | None) -> Ownership:
    """Return which code counts as the user's in `run`: that of `prop`, its nodes and programs."""
    world = run.worlds[0]
    node_classes = [kind for classes in world.node_classes.values() for kind in classes]
    functions = () if prop is None else (prop.function, prop.scenario.function)
    ownership = Ownership.of(*functions, *node_classes)
    programs: Any = world.tables.programs
    if programs:
        for cache in programs.caches.values():
            ownership |= cache.config.ownership
    return ownership


class _Debugger(pdb.Pdb):
    """A pdb whose first stop is at a line. `_Tracer` feeds it events instead of `sys.settrace`."""

    has_stopped = _continues = False
    # What to print before the next stop.
    heading = ""

    def __init__(self, is_user_frame: Callable[[FrameType], bool]) -> None:
        super().__init__(nosigint=True)
        self._is_user_frame = is_user_frame
        self.reset()

    def stop_here(self, frame: FrameType) -> bool:
        return not self._continues and self._is_user_frame(frame) and super().stop_here(frame)

    def set_continue(self) -> None:
        self.set_step()  # Forgets the frame of an earlier `next`.
        self._continues = True

    def user_call(self, frame: FrameType, argument_list: Any) -> None:
        if self.has_stopped:
            super().user_call(frame, argument_list)

    def user_exception(self, frame: FrameType, exc_info: Any) -> None:
        if self.has_stopped:
            super().user_exception(frame, exc_info)

    def interaction(self, frame: Any, traceback: Any) -> None:
        if self.heading:
            sandboxed(None, self.message, self.heading)
        self.has_stopped, self._continues, self.heading = True, False, ""
        super().interaction(frame, traceback)


class _Stop(_Tracer):
    """Opens pdb at the first line of the user's code in the step numbered `target`.

    From then on pdb gets every event, so the user can go on into later steps.
    """

    def __init__(self, run: Run, prop: Property, tap: OutputTap, target: int) -> None:
        super().__init__(run, prop, tap)
        self.target = target
        self.debugger = _Debugger(self.is_user_frame)
        self._step_of_heading: int | None = None
        # False until the target step has begun.
        self._target_runs_program = False

    def during(self, step: int, part: Part) -> AbstractContextManager[None]:
        if step == self.target and part is Part.PROGRAM:
            self._target_runs_program = True
        return super().during(step, part)

    @property
    def stops_at_breakpoints(self) -> bool:
        return self.step >= self.target

    def on_event(self, frame: FrameType, event: str, argument: Any) -> None:
        if not self.debugger.has_stopped:
            if not self._has_reached_target():
                return
            # pdb shows the stack down to `botframe`. It would guess that from the first call event.
            self.debugger.botframe = _outermost(frame)
        if self._step_of_heading != self.step:
            self._step_of_heading = self.step
            self.debugger.heading = self._heading()
        self.debugger.trace_dispatch(frame, event, argument)

    def _has_reached_target(self) -> bool:
        """Return whether the first stop belongs in the code that is running."""
        if self.part is Part.PROGRAM:
            # The target step may only make a task ready, which then runs in a later step.
            return self._target_runs_program
        return self.part is Part.HANDLER and self.step == self.target

    def _heading(self) -> str:
        heading = plain(f"step {self.step}: {unescaped(_step_text(self.run, self.step))}")
        if not self.debugger.has_stopped and self.step != self.target:
            return f"step {self.target} runs none of your code\n{heading}"
        return heading


def _outermost(frame: FrameType) -> FrameType:
    while frame.f_back is not None:
        frame = frame.f_back
    return frame


def _step_text(run: Run, step: int) -> str:
    return str(run.schedule[step - 1]) if step else "the initial state"


def debug_step(run: Run, prop: Property, tap: OutputTap, step: int) -> None:
    """Repeat `run`, and open pdb at the first line of the user's code in `step`.

    `prop` is checked on the way, and `tap` intercepts the output. Raises `NoCodeInStep` if there is
    no such line, and `DebuggerQuit` if the user quits.
    """
    stop = _Stop(run, prop, tap, step)
    with closing(Repetition(run, prop, stop)) as repetition:
        repetition.repeat()
    tap.take()
    if not stop.debugger.has_stopped:
        text = _step_text(run, step)
        raise NoCodeInStep(
            f"--pdb {step}: none of your code runs in step {step} ({text}); choose a step that "
            "calls a handler or resumes a script or program"
        )


class _LastFrames(_Tracer):
    """Records the last stack of the user's code that ran, and the last exception in it."""

    frame: FrameType | None = None
    callers: tuple[FrameType, ...] = ()
    error: BaseException | None = None

    def during(self, step: int, part: Part) -> AbstractContextManager[None]:
        self.error = None
        return super().during(step, part)

    def on_event(self, frame: FrameType, event: str, argument: Any) -> None:
        if self.part is Part.PROPERTY and _explains_an_assertion(frame):
            return
        is_program = self.part is Part.PROGRAM
        # A program's instance records its own exception.
        if event == "exception" and not is_program:
            _, self.error, _ = argument
        # A handler or property returns last. In a program, the innermost coroutine is what waits.
        elif event == ("line" if is_program else "return"):
            callers = (caller for caller, _ in traceback.walk_stack(frame.f_back))
            self.frame = frame
            self.callers = tuple(takewhile(self.is_user_frame, callers))

    def stack(self) -> _Stack:
        """Return the recorded stack, which is empty if none of the user's code has run."""
        if self.frame is None:
            return []
        return [(frame, frame.f_lineno) for frame in (*reversed(self.callers), self.frame)]


def _explains_an_assertion(frame: FrameType) -> bool:
    """Return whether `frame` runs only because we re-evaluate a failed assertion to explain it."""
    stack = traceback.walk_stack(frame)
    return any(caller.f_globals is vars(assertion_text) for caller, _ in stack)


class Failure(NamedTuple):
    """How a run ended: its final exception, if any, and the `traceback` of `post_mortem`."""

    error: BaseException | None
    traceback: TracebackType | None


@contextmanager
def post_mortem(run: Run, prop: Property | None) -> Iterator[TracebackType | None]:
    """Repeat `run`, and yield a traceback for pdb: None if no user code has run.

    If the run ends with an exception, that is its traceback. Otherwise it is the code that has run
    last: the property's predicate, or else a handler or program.
    """
    with repeated_failure(run, prop) as failure:
        yield failure.traceback


@contextmanager
def repeated_failure(run: Run, prop: Property | None) -> Iterator[Failure]:
    """Repeat `run` without output, and yield its `Failure`.

    Its programs and scripts stay alive until the block ends, so that their frames can be inspected.
    """
    with ExitStack() as cleanup:
        with OutputTap() as tap:
            last_frames = _LastFrames(run, prop, tap)
            repetition = Repetition(run, prop, last_frames)
            # Closing runs the user's `finally` blocks, which may print.
            close_silently = muted()(repetition.close)
            cleanup.callback(close_silently)
            repetition.repeat()
        programs = repetition.programs
        last_program = programs.latest if programs else None
        error = _final_error(repetition, last_frames)
        stack = _raising_stack(error, last_frames.is_user_frame) or last_frames.stack()
        if last_program is not None and is_deadlock(run.wrong or ""):
            stack = _deadlocked_stack(last_program.loop.tasks, stack)
        # A program's globals have their values only while it is entered.
        with last_program or nullcontext(), overriding(here, "sandbox", None):
            yield Failure(error, _traceback(stack))


def _final_error(repetition: Repetition, last_frames: _LastFrames) -> BaseException | None:
    """Return the exception that the last step of the repeated run has raised, if any."""
    run, programs = repetition.run, repetition.programs
    # A step that raises leads to no world. In any other run, the exceptions were caught.
    if len(run.worlds) != len(run.schedule):
        return None
    program_error: BaseException | None = programs.error if programs else None
    return program_error or last_frames.error


def _raising_stack(error: BaseException | None, keeps: Callable[[FrameType], bool]) -> _Stack:
    """Return those frames in the traceback of `error` that `keeps` accepts."""
    if error is None:
        return []
    return [(frame, line) for frame, line in traceback.walk_tb(error.__traceback__) if keeps(frame)]


def _deadlocked_stack(tasks: Iterable[Any], last_stack: _Stack) -> _Stack:
    """Return `last_stack` if one of `tasks` waits in it, or else the frame of the first that waits.

    The last line that ran may be in a task that has ended since.
    """
    shown_frame = import_module("happysim.programs.states.captions.task_text").shown_frame
    waiting = [frame for frame in map(shown_frame, tasks) if frame is not None]
    if not waiting or any(frame in waiting for frame, _ in last_stack):
        return last_stack
    return [(waiting[0], waiting[0].f_lineno)]


def own_traceback(error: BaseException) -> TracebackType | None:
    """Return the user's frames in the traceback of the cause of `error`, or else in its own."""

    def is_user_frame(frame: FrameType) -> bool:
        return Ownership().of_frame(frame) is Owner.USER

    stack = _raising_stack(error.__cause__, is_user_frame) or _raising_stack(error, is_user_frame)
    return _traceback(stack)


def _traceback(stack: _Stack) -> TracebackType | None:
    inner = None
    for frame, line in reversed(stack):
        inner = TracebackType(inner, frame, frame.f_lasti, line)
    return inner
