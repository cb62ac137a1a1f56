"""Traces the user's code in a repeated run: to stop pdb in a step, or for a post mortem."""

from __future__ import annotations

import pdb
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from importlib import import_module
from itertools import takewhile
from types import FrameType, TracebackType
from typing import Any

from happysim.content.overriding import overriding
from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.front.debugging.output_tap import OutputTap, muted
from happysim.front.debugging.repetition import Part, Repetition
from happysim.model.raised import is_deadlock
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.ownership import Owner, Ownership
from happysim.search.schedule import Run
from happysim.spec.assertions import explanation
from happysim.spec.property import Property

_Trace = Callable[[FrameType, str, Any], Any]


class NoCodeInStep(HappysimError):
    """The step in which the debugger should stop runs none of the user's code."""


class _Tracer:
    """Calls `event` for trace events in the user's frames, while a run is re-executed.

    It chains to the existing trace function, which preempts threads.
    """

    def __init__(self, run: Run, prop: Property | None, tap: OutputTap) -> None:
        self.run, self.tap, self.step, self.part = run, tap, 0, Part.HANDLER
        tables: Any = run.worlds[0].tables
        classes = [kind for each in run.worlds[0].node_classes.values() for kind in each]
        functions = () if prop is None else (prop.function, prop.scenario.function)
        self.ownership = Ownership.of(*functions, *classes)
        if tables.programs:
            for cache in tables.programs.caches.values():
                self.ownership |= cache.config.ownership

    def event(self, frame: FrameType, event: str, argument: Any) -> None:
        raise NotImplementedError

    @property
    def stops_at_breakpoints(self) -> bool:
        return False

    def is_own(self, frame: FrameType) -> bool:
        return self.ownership.of_frame(frame) in (Owner.USER, Owner.PROTOCOL)

    def during(self, step: int, part: Part) -> AbstractContextManager[None]:
        return self._tracing(step, part)

    @contextmanager
    def _tracing(self, step: int, part: Part) -> Iterator[None]:
        self.step, self.part, before = step, part, sys.gettrace()
        with self.tap.recording(step, self.stops_at_breakpoints):
            sys.settrace(self._beside(None))
            try:
                yield
            finally:
                sys.settrace(before)

    def on_thread(self) -> None:
        # The thread sets its own trace function after this call, so wait for the user's code.
        def attach(frame: FrameType, event: str, argument: Any) -> None:
            if event == "call" and self.is_own(frame):
                sys.setprofile(None)
                sys.settrace(self._beside(sys.gettrace()))
                frame.f_trace = self._beside(frame.f_trace)

        sys.setprofile(attach)

    def _beside(self, other: Any) -> _Trace:
        def trace(frame: FrameType, event: str, argument: Any) -> _Trace | None:
            inner: _Trace | None = other and other(frame, event, argument)
            if not self.is_own(frame):
                return inner
            if self.tap.is_recording:
                self.event(frame, event, argument)
            return self._beside(inner) if event == "call" else trace

        return trace


class _Debugger(pdb.Pdb):
    """A pdb whose first stop is at a line. `_Tracer` feeds it events instead of `sys.settrace`."""

    has_stopped = _continues = False
    # What to print before the next stop.
    heading = ""

    def __init__(self, is_own: Callable[[FrameType], bool]) -> None:
        super().__init__(nosigint=True)
        self._is_own = is_own
        self.reset()

    def stop_here(self, frame: FrameType) -> bool:
        return not self._continues and self._is_own(frame) and super().stop_here(frame)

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
    """Opens pdb at the first line of the user's code in the step numbered `first`."""

    def __init__(self, run: Run, prop: Property, tap: OutputTap, first: int) -> None:
        super().__init__(run, prop, tap)
        self.first, self._headed = first, -1
        self.debugger = _Debugger(self.is_own)
        # A step of a program may only make a task ready, which then runs in a later step.
        self._is_of_program = False

    def during(self, step: int, part: Part) -> AbstractContextManager[None]:
        self._is_of_program |= step == self.first and part is Part.PROGRAM
        return super().during(step, part)

    @property
    def stops_at_breakpoints(self) -> bool:
        return self.step >= self.first

    def event(self, frame: FrameType, event: str, argument: Any) -> None:
        debugger = self.debugger
        if not debugger.has_stopped:
            is_handler = self.step == self.first and self.part is Part.HANDLER
            if not (is_handler or (self._is_of_program and self.part is Part.PROGRAM)):
                return
            debugger.botframe = [each for each, _ in traceback.walk_stack(frame)][-1]
        if self._headed != self.step:
            what = self.run.schedule[self.step - 1] if self.step else "the initial state"
            self._headed, debugger.heading = self.step, plain(f"step {self.step}: {what}")
            if not debugger.has_stopped and self.step != self.first:
                debugger.heading = f"step {self.first} runs none of your code\n{debugger.heading}"
        debugger.trace_dispatch(frame, event, argument)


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
        what = run.schedule[step - 1] if step else "the initial state"
        raise NoCodeInStep(
            f"--pdb {step}: none of your code runs in step {step} ({what}); choose a step that "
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

    def event(self, frame: FrameType, event: str, argument: Any) -> None:
        if self.part is Part.PROPERTY and _explains_an_assertion(frame):
            return
        if event == "exception":
            if self.part is not Part.PROGRAM:  # A program's instance records its own exception.
                self.error = argument[1]
        # A handler or property returns last. In a program, the innermost coroutine is what waits.
        elif event == ("line" if self.part is Part.PROGRAM else "return"):
            outer = (each for each, _ in traceback.walk_stack(frame.f_back))
            self.frame = frame
            self.callers = tuple(takewhile(self.is_own, outer))


def _explains_an_assertion(frame: FrameType) -> bool:
    """Return whether `frame` runs only because we re-evaluate a failed assertion to explain it."""
    return any(each.f_globals is vars(explanation) for each, _ in traceback.walk_stack(frame))


@contextmanager
def post_mortem(run: Run, prop: Property | None) -> Iterator[TracebackType | None]:
    """Repeat `run`, and yield a traceback for pdb: None if no user code has run.

    If the run ends with an exception, that is its traceback. Otherwise it is the code that has run
    last: the property's predicate, or else a handler or program.
    """
    with repeated_failure(run, prop) as (_, found):
        yield found


@contextmanager
def repeated_failure(
    run: Run, prop: Property | None
) -> Iterator[tuple[BaseException | None, TracebackType | None]]:
    """Repeat `run`, and yield its final exception or None, and a traceback as `post_mortem`."""
    with ExitStack() as ends:
        with OutputTap() as tap:
            last = _LastFrames(run, prop, tap)
            repetition = Repetition(run, prop, last)
            ends.callback(muted()(repetition.close))
            repetition.repeat()
        programs = repetition.programs
        latest = programs and programs.latest
        error = (programs and programs.error) or last.error
        has_raised = error is not None and len(run.worlds) == len(run.schedule)
        raised_in = traceback.walk_tb(error.__traceback__) if error and has_raised else ()
        frames = [each for each in raised_in if last.is_own(each[0])]
        if not frames and last.frame is not None:
            frames = [(each, each.f_lineno) for each in (*reversed(last.callers), last.frame)]
        if is_deadlock(run.wrong or "") and latest is not None:
            shown_frame = import_module("happysim.programs.states.captions.task_text").shown_frame
            # The last line that ran may be in a task that has ended since.
            waiting = [*filter(None, map(shown_frame, latest.loop.tasks))]
            if waiting and not any(frame in waiting for frame, _ in frames):
                frames = [(waiting[0], waiting[0].f_lineno)]
        # A program's globals have their values only while it is entered.
        with latest or nullcontext(), overriding(here, "sandbox", None):
            yield error if has_raised else None, _traceback(frames)


def own_traceback(error: BaseException) -> TracebackType | None:
    """Return the user's frames in the traceback of `error`, or of its cause."""
    for each in filter(None, (error.__cause__, error)):
        frames = traceback.walk_tb(each.__traceback__)
        if own := [pair for pair in frames if Ownership().of_frame(pair[0]) is Owner.USER]:
            return _traceback(own)
    return None


def _traceback(outer_first: list[tuple[FrameType, int]]) -> TracebackType | None:
    found = None
    for frame, line in reversed(outer_first):
        found = TracebackType(found, frame, frame.f_lasti, line)
    return found
