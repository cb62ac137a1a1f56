"""Thread scheduling: blocks and preempts threads, and makes each runnable one a pending event.

So the schedulers order threads as they order timers and packets. A thread that starts or is
notified takes up to half of the program's `latency` to run, and so does a result that it hands to
the event loop. Everything else that threads do takes no virtual time.

The event loop runs on the checker's own thread, which is faster. If it has to pause inside a
callback, `NeedsThread` makes the checker repeat the run with a thread for the loop.
"""

from __future__ import annotations

import asyncio
import math
import sys
import threading
from builtins import id
from collections import Counter
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from itertools import count
from operator import attrgetter
from types import FrameType
from typing import Any

from happysim.content.plain_text import count_of
from happysim.model.note import FEWER_ORDERS, assumption, sampled
from happysim.model.program_form import (
    EVERY_LINE,
    INSIDE_LINES,
    PREEMPTIONS,
    SEVERAL_PREEMPTIONS,
    Untried,
)
from happysim.model.program_node import NO_PREEMPTIONS, Preemptions
from happysim.model.uncaught import Fate
from happysim.programs.config import seconds
from happysim.programs.errors import ProgramError, StartAgain, is_assertion
from happysim.programs.frames import (
    callers,
    is_aside,
    is_in_logger,
    nearest_own,
    outer_callers,
    own_caller,
    place,
    step_name,
)
from happysim.programs.heap.isolated_modules import is_isolated, is_own
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.tasks import eager_task
from happysim.programs.threads.inside_lines import (
    Callee,
    callee_of,
    points_of,
    starts_operator,
    trace_points,
)
from happysim.programs.threads.job_races import JobRaces
from happysim.programs.threads.shared_lines import SharedLines
from happysim.programs.threads.strand import HANG_SECONDS, Gone, Hangs
from happysim.programs.threads.thread import ProgramThread, Wait, ident_of, job_name
from happysim.programs.threads.traced_code import (
    COPYING_MODULES,
    is_between_rounds,
    is_container_method,
    is_job,
    is_never_traced,
    is_of_command_line,
)
from happysim.programs.threads.tracers import start_tracer
from happysim.sandbox.cpython import awaits_next, local_values
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.ownership import Owner, package_of
from happysim.sandbox.rejecting_sandbox import LOGGING_PACKAGES, is_free

# The two options of the choice whether a thread is preempted before a line. Traces save them.
NEXT_LINE, PREEMPTED = "next line", "preempted"
# The brief form of the note on a program whose threads switch only at calls.
NO_PREEMPTION = "no preemption between lines"
# A thread that is preempted this many times in a row may be polling, so time may pass. The same
# goes for one that runs a line this many times, if lines are traced.
_POLLING_AFTER = 16
# The same for a line, unless the user has asked for preemptions. The search without them has ended,
# so most loops only compute, and must not take so much time that a timeout fires.
_SPINNING_AFTER = 10_000
_LATE_ROUNDS = sampled(
    f"a thread was preempted only in the first {_POLLING_AFTER} rounds of a loop; "
    f"{PREEMPTIONS}=1 tries all",
    detail=FEWER_ORDERS,
)
_INSIDE_LOGGING = sampled(
    "no thread was preempted in your code that logging or `warnings` calls, such as a filter",
    detail=FEWER_ORDERS,
)
_ONLY_BETWEEN_LINES = assumption(
    "no thread was preempted inside a line",
    "no preemption inside lines",
    detail=Untried(INSIDE_LINES),
)
_NO_MONITORING = sampled(
    "no thread was preempted inside a line, because other tools use all of `sys.monitoring`",
    detail=FEWER_ORDERS,
)
# Python 3.11 is slow to look up a member of an enum.
_SIGNAL = Wait.SIGNAL
_TURN = Wait.TURN
_WAKE = attrgetter("wake")
_TIMER = attrgetter("timer")
_ACTIVE: dict[int, threading.Thread] = vars(threading)["_active"]


class NeedsThread(StartAgain):
    """Restarts a run with a thread for its event loop, which has to pause inside a callback."""


def _always() -> bool:
    return True


def _never() -> bool:
    return False


class ThreadScheduler:
    """Runs the threads of one run of a program, one at a time.

    `current` is the one that is running, or None while the checker's own thread is.
    """

    def __init__(self, loop: Any) -> None:
        self.loop = loop
        # Called first on each new thread.
        self.prepare: Callable[[], None] | None = None
        self.all: list[ProgramThread] = []
        self.current: ProgramThread | None = None
        # The thread that runs the event loop, unless that is the checker's.
        self.host: ProgramThread | None = None
        # The futures of jobs whose failed assertion has not been retrieved.
        self.failed: list[Any] = []
        # The same for all other exceptions.
        self.unread: list[Any] = []
        self.races = JobRaces()
        # How many preemptions between lines were used, and how many default thread names were made.
        self.preemptions = self.named = 0
        self.hashes = count(1)
        # Set in a random run, whose scheduler wants to know where a preemption may matter.
        self.shared_lines: SharedLines | None = None
        # Set by `exit_program`, until `resume` raises it.
        self._exit: SystemExit | None = None
        # How often the running thread has run each line since it was resumed. The key has the `id`
        # of the code, whose hash takes longer the more lines it has.
        self._lines = Counter[tuple[int, int]]()
        # Whether a second search has given the program its preemption.
        self._is_by_default = PREEMPTIONS in loop.config.left_out
        self._repeats_max = _SPINNING_AFTER if self._is_by_default else _POLLING_AFTER
        self._preempts_inside_lines = self._is_by_default or (
            INSIDE_LINES in loop.config.finer_options
        )
        # By `id`: the frames that are making a call before a point; see `inside_lines.py`.
        self._calling: dict[int, Callee] = {}
        least, most = loop.config.latency
        self._delay = least // 2, most // 2
        # Whether a thread that is notified may go on at once.
        self.is_prompt = not self._delay[0]

    @property
    def number(self) -> int:
        """The number of the thread that is running."""
        return 0 if self.current is None else self.current.number

    @property
    def ident(self) -> int:
        return ident_of(self.number)

    @property
    def is_between_lines(self) -> bool:
        """True if a thread is preempted between two lines, although no user has asked for that."""
        return self._is_by_default and any(thread.traced is not None for thread in self.all)

    @property
    def ends_run(self) -> bool:
        """True if a thread has stopped only so that properties see its line."""
        return self.is_between_lines and EVERY_LINE in self.loop.config.finer_options

    @property
    def default_preemptions(self) -> Preemptions:
        """The preemptions so far, unless a user has asked for them."""
        if not (self._is_by_default and self.preemptions):
            return NO_PREEMPTIONS
        paused = [thread for thread in self.all if thread.traced is not None]
        return Preemptions(self.preemptions, sum(thread.why is _TURN for thread in paused))

    @property
    def _shows_each_line(self) -> bool:
        """True if properties are to see each line, even if nothing else could run there."""
        if not self._is_by_default:
            return False
        options = self.loop.config.finer_options
        return EVERY_LINE in options or (SEVERAL_PREEMPTIONS in options and self.preemptions > 0)

    def of(self, face: threading.Thread) -> ProgramThread | None:
        """Return the live `ProgramThread` whose `threading.Thread` object is `face`, or None."""
        return next((each for each in self.all if each.face is face), None)

    # -- starting and ending ---------------------------------------------------------------------

    def start(self, face: threading.Thread) -> ProgramThread:
        """Add a thread that calls `run` of the `threading.Thread` `face` once it is scheduled."""
        taken = {each.number for each in self.all}
        number = next(each for each in count(1) if each not in taken)
        made = ProgramThread(number, face, partial(self._thread_main, partial(self._run, face)))
        made.is_ready, made.why, made.text = _always, Wait.SIGNAL, f"{made.title} begins"
        self.all.append(made)
        self._note()
        return made

    def start_main(self, body: Callable[[], None], known: list[threading.local]) -> None:
        """Start the program's main thread, and run `body` on it until it pauses.

        It gets the calling thread's values of the `known` thread-local objects.
        """
        values = local_values(known)
        face = threading.main_thread()
        made = ProgramThread(
            0, face, partial(self._thread_main, body, partial(_set_locals, known, values))
        )
        self.all.append(made)
        self.resume(made)

    def copy_locals(self, known: list[threading.local]) -> None:
        """Copy the main thread's values of the `known` thread-locals to the checker's thread."""
        if known and not self.all[0].number:
            _set_locals(known, self.all[0].strand.ask(partial(local_values, known)))

    def _thread_main(self, body: Callable[[], None], first: Callable[[], object] = _always) -> None:
        assert self.prepare is not None
        first()
        del first
        self.prepare()
        me: Any = self.current
        me.is_ready, me.text, me.is_fresh, me.owes_delay = None, "", True, True
        if self.loop.config.preemptions:
            sys.settrace(self._trace_call)
        else:
            sandboxed(None, start_tracer)
        try:
            body()
        finally:
            sys.settrace(None)
            here.sandbox = None
            asyncio._set_running_loop(None)

    def _run(self, face: threading.Thread) -> None:
        try:
            context = vars(face).get("_context")  # Python 3.14
            face.run() if context is None else context.run(face.run)
        except Gone:
            pass
        except SystemExit as error:
            if self.loop.config.is_test:  # Python's own hook ignores it, but that of pytest warns.
                self._call_hook(face, error)
        except BaseException as error:
            self._report(face, error)
        finally:
            vars(face)["_is_stopped"] = True

    def _report(self, face: threading.Thread, error: BaseException) -> None:
        """Log the uncaught `error` of the thread `face`, and call the user's `excepthook`."""
        if self.loop.is_over:
            return
        is_reported = not is_assertion(error) and self._call_hook(face, error)
        fate = Fate.REPORTED if is_reported else Fate.THREAD
        self.loop.log_error(error, f"Exception in thread {self.number}", fate)

    def _call_hook(self, face: threading.Thread, error: BaseException) -> bool:
        """Pass `error` to `threading.excepthook` if that is the user's. Return whether it is."""
        hook = threading.excepthook
        if self.loop.is_over or not is_isolated(getattr(hook, "__module__", "threading")):
            return False
        hook(threading.ExceptHookArgs((type(error), error, error.__traceback__, face)))
        return True

    def close(self) -> None:
        """End all threads, by raising `Gone` in each."""
        while self.all:
            thread = self.all[-1]
            self._hand_over(thread, thread.strand.close)
            self.all.remove(thread)
            if thread.number:  # It may never have begun, and a finalizer may ask if it is alive.
                vars(thread.face)["_is_stopped"] = True

    # -- called by the scheduler -----------------------------------------------------------------

    def interrupts(self, may_yield: bool) -> bool:
        """Return whether the event loop should stop after a callback, so that a thread can run.

        It should if `may_yield` is true and a thread is runnable without delay.
        """
        self.refresh()
        pending = self.loop.pending
        return may_yield and any(each.wake and not pending[each.wake][0].least for each in self.all)

    def resume(self, thread: ProgramThread) -> None:
        """Run `thread` until it pauses or ends. Raises `SystemExit` if it ends the program."""
        self._forget(thread)
        self._lines.clear()
        thread.last_step = ""
        try:
            self._hand_over(thread, thread.strand.resume)
        except Hangs as hangs:
            own = nearest_own(hangs.frames, self.loop.config.ownership)
            at = place(own or next(iter(hangs.frames), None))
            raise ProgramError(
                f"program {self.loop.config.name}: {thread.title} has not reached a switch point "
                f"for {HANG_SECONDS:g} s ({at}). If it polls a variable, give the program "
                "preemptions=1; if it computes, give it a cheaper input or a stub. "
                "It cannot wait for anything real"
            ) from None
        finally:
            if thread.strand.is_done:
                self.all.remove(thread)
        if (error := self._exit) is not None:
            self._exit = None
            raise error
        self.refresh()

    def _hand_over(self, thread: ProgramThread, run: Callable[[], None]) -> None:
        self.current = thread
        # So that `threading.current_thread` works, wherever it was imported.
        ident = ident_of(thread.number)
        _ACTIVE.setdefault(ident, thread.face)
        try:
            run()
        finally:
            self.current = None
            if thread.number:
                del _ACTIVE[ident]

    def _forget(self, thread: ProgramThread) -> None:
        self.loop.pending.pop(thread.wake, None)
        self.loop.pending.pop(thread.timer, None)
        thread.wake = thread.timer = 0

    def refresh(self) -> None:
        """Update the loop's pending events, so that exactly the runnable threads have one."""
        for thread in self.all:
            is_ready = thread.is_ready
            if is_ready is None or not is_ready():
                if thread.wake:
                    self.loop.pending.pop(thread.wake, None)
                    thread.wake = 0
            elif not thread.wake:
                delay = (0, 0)
                if thread.why is _SIGNAL:
                    self._forget(thread)
                    delay = self._delay
                thread.wake = self.loop.expect(Pending(thread.text, *delay, False, True), thread)

    # -- called by the program's threads ---------------------------------------------------------

    def wait(
        self,
        is_ready: Callable[[], object],
        timeout: float | None = None,
        why: Wait = Wait.SIGNAL,
        text: str = "",
    ) -> bool:
        """Block the running thread until `is_ready()`. Return False after `timeout` seconds.

        `is_ready` must not take a lock, and the objects that it refers to are part of the state.
        `why` decides whether waking up takes virtual time. `text` names the timeout in traces.
        """
        if is_ready() or (timeout is not None and timeout <= 0):
            return bool(is_ready())
        # A thread that has paused while it formats a record holds the lock of that handler.
        me = self._pausable(may_be_aside=not (why is Wait.LOCK and is_in_logger()))
        function = self._in_function()
        if timeout is not None and timeout != math.inf:
            least = self.loop.clock.delay_us(timeout)
            most = least + (self.loop.longer_sleep() if is_ready is _never else 0)
            text = text or f"{seconds(least)} are over for {me.title}{function}"
            me.timer = self.loop.expect(Pending(text, least, most, False), me)
        me.preempted, me.is_fresh, me.owes_delay, me.has_timed_out = 0, False, False, False
        self._pause(me, is_ready, why, f"{me.title} goes on{function}")
        me.is_fresh, me.owes_delay, me.has_timed_out = why is _SIGNAL, True, not is_ready()
        return not me.has_timed_out

    def exit_program(self, error: SystemExit) -> None:
        """End the program with `error`. No stack is unwound until the run is discarded."""
        me = self._pausable()
        self._exit = error
        me.strand.pause()

    def sleep(self, duration: float) -> None:
        """Emulate `time.sleep`."""
        if duration < 0:
            raise ValueError("sleep length must be non-negative")
        if duration and self.current is self.host:
            config = self.loop.config
            at = place(own_caller(config.ownership))
            self.loop.note(f"time.sleep() blocked the event loop of program {config.name} ({at})")
        if duration:
            self.stall(duration)
        else:
            self.switch()

    def stall(self, duration: float) -> None:
        """Block the current thread for `duration` seconds."""
        self.wait(_never, duration, Wait.TURN)

    def switch(self, why: Wait = Wait.TURN) -> None:
        """Mark a switch point: pause the running thread if another thread or an event could run.

        `why` decides whether waking up takes virtual time.
        """
        if self.all and self._has_other_work() and not is_aside():
            self._preempt(why)

    def switch_at_lock(self) -> None:
        """Mark a switch point at a lock or a queue, unless it is skipped; see `skips_switches`.

        Skipped ones count as preemptions, so that time passes for a thread that spins on a lock.
        """
        loop, me = self.loop, self.current
        may_skip = loop.config.skips_switches and not (loop.may_fire or loop.has_work)
        if may_skip and me is not None and me.preempted < _POLLING_AFTER - 1:
            self.refresh()
            if any(map(_WAKE, self.all)):
                self.switch_for_packets()
            elif loop.scheduler is not UNSCHEDULED:
                me.preempted += 1
        else:
            self.switch()

    def _preempt(self, why: Wait) -> None:
        """Pause the running thread, which is not in an import or a log handler."""
        me = self._pausable(may_be_aside=False)
        me.preempted = (me.preempted + 1) % _POLLING_AFTER
        self._pause(me, _always, why if me.preempted else Wait.SIGNAL)
        me.is_fresh = False

    def switch_for_packets(self) -> None:
        """Pause the running thread even if no other can run, so that packets can arrive."""
        if self.loop.scheduler is not UNSCHEDULED and not self.loop.aborted_by and not is_aside():
            self._preempt(Wait.TURN)

    def switch_before_io(self) -> None:
        """Mark a switch point before a file operation, an SQL statement or a request.

        It is skipped if the thread is a library's worker that has done nothing since it woke up.
        """
        me = self.current
        if me is None or not me.is_fresh or self._is_in_own_code():
            self.switch()
        else:
            me.is_fresh = False

    def switch_before_callback(self) -> None:
        """Mark a switch point before a thread schedules a callback on the event loop.

        The first callback since the thread woke up is treated as delivering an executor job's
        result, and may take virtual time.
        """
        me = self.current
        if me is None or me is self.host:
            return
        if not me.owes_delay:
            self.switch()
            return
        me.owes_delay = False
        if (self._has_other_work() or self.loop.clock.is_read) and not is_aside():
            name = "" if self._is_in_own_code() else job_name([*callers()])
            self._pause(
                self._pausable(), _always, Wait.SIGNAL, name and f"{name} ends in its thread"
            )

    def switch_after_callback(self) -> None:
        """Mark a switch point after a thread of the user's code has scheduled a callback."""
        if self.current is not None and self.current is not self.host and self._is_in_own_code():
            self.switch()

    def switch_after_submit(self) -> None:
        """Mark a switch point after `run_in_executor`, unless the task only awaits the result next.

        The task does more if that `await` delivers a cancellation, or returns to the creator of an
        eager task.
        """
        loop, caller = self.loop, sys._getframe(2)
        is_eager = eager_task is not None and loop.get_task_factory() is eager_task
        does_more = is_eager or getattr(asyncio.current_task(loop), "_must_cancel", False)
        if does_more or (is_own(loop.config.ownership, caller) and not awaits_next(caller)):
            self.switch()

    def _has_other_work(self) -> bool:
        """Return whether another thread or an event could run if the running thread paused."""
        loop, me = self.loop, self.current
        if loop.scheduler is UNSCHEDULED or loop.aborted_by:
            return False
        self.refresh()
        if any(map(_WAKE, self.all)) or any(map(_TIMER, self.all)):
            return True
        if me is None or me is self.host:
            return False
        config = loop.config
        if config.faults.crashes or config.cancels or loop.pending or loop.has_work:
            return True
        is_alone = len(self.all) == 1 and loop.is_blocked
        return not is_alone and bool(config.names[1:] or config.others or loop.network.ends)

    def _pausable(self, may_be_aside: bool = True) -> ProgramThread:
        """Return the running thread. Reject or restart the run if that thread cannot pause here."""
        loop, me = self.loop, self.current
        is_property = loop.scheduler is UNSCHEDULED and me is None and not loop.is_over
        if (loop.is_over or loop.aborted_by) and not is_property:
            if me is not None:
                me.strand.pause()  # until the run is closed, when its unwinding has no effects
            raise Gone
        if loop.scheduler is UNSCHEDULED:
            loop.reject(
                "is blocked in a property, which waits for one of its threads",
                "read the fields without the lock in the property, or make it `quiescent`",
            )
        if may_be_aside and is_aside():
            loop.reject("blocks in an import or a log handler", "move the blocking call elsewhere")
        if me is None:
            loop.aborted_by = NeedsThread()
            raise Gone
        return me

    def _is_in_own_code(self) -> bool:
        return any(is_own(self.loop.config.ownership, frame) for frame in outer_callers())

    def _in_function(self) -> str:
        frame = own_caller(self.loop.config.ownership)
        if frame is None or not is_own(self.loop.config.ownership, frame):
            return ""
        return f", in {step_name(frame, self.loop)}"

    def _pause(
        self, me: ProgramThread, is_ready: Callable[[], object], why: Wait, text: str = ""
    ) -> None:
        me.is_ready, me.why = is_ready, why
        me.text = text or f"{me.title} goes on{self._in_function()}"
        me.context, me.handled = copy_context(), sys.exception()
        self.loop.rest()
        me.strand.pause()
        me.is_ready = me.context = me.handled = None
        me.why, me.text = _TURN, ""

    # -- preemption between lines ----------------------------------------------------------------

    def _trace_call(self, frame: FrameType, event: str, argument: object) -> Any:
        # This runs at every call, and reading `f_code` is slow because it calls the audit hook.
        module = frame.f_globals.get("__name__")
        if not is_never_traced(module):
            is_traced = is_own(self.loop.config.ownership, frame) or is_container_method(frame)
            if is_traced or is_of_command_line(frame):
                return self._trace_line
        if self.preemptions < self.loop.config.preemptions:
            caller = frame.f_back
            is_inside_line = caller is not None and caller.f_trace is not None
            if caller is not None and is_inside_line:
                self._trace_operator(frame, caller)
            if module in COPYING_MODULES and (is_inside_line or is_job(frame)):
                return self._trace_round
        return None

    def _trace_round(self, frame: FrameType, event: str, argument: object) -> Any:
        """Let the scheduler preempt a loop in `COPYING_MODULES`, inside its caller's line."""
        me = self.current
        if me is None or event != "line" or not is_between_rounds(frame):
            return self._trace_round
        if self._preempts_inside_lines:
            self._stop_before_line(frame, me, may_poll=False)
        elif INSIDE_LINES in self.loop.config.left_out and self._may_preempt():
            self.loop.note(_ONLY_BETWEEN_LINES)
        return self._trace_round

    def _trace_operator(self, frame: FrameType, caller: FrameType) -> None:
        """Let the scheduler preempt `caller`, if `frame` is the first call of an operator in it."""
        me = self.current
        if me is None or not starts_operator(frame, caller):
            return
        place = id(caller), caller.f_lasti
        if place == me.last_operator:
            return
        me.last_operator = place
        if not self._preempts_inside_lines:
            if INSIDE_LINES in self.loop.config.left_out and self._may_preempt():
                self.loop.note(_ONLY_BETWEEN_LINES)
        elif self._is_preempted_inside_line(caller):
            me.is_at_operator = True
            self._pause_inside_line(caller, me)
            me.is_at_operator = False

    def _pause_inside_line(self, frame: FrameType, me: ProgramThread) -> None:
        me.traced, me.is_inside_line = frame, True
        self._pause(me, _always, Wait.TURN)
        me.traced, me.is_inside_line = None, False

    def _trace_line(self, frame: FrameType, event: str, argument: object) -> Any:
        me = self.current
        if me is None:
            return self._trace_line
        if event != "line":
            if event == "opcode":
                self._trace_instruction(frame, me)
            elif event == "return" and self._calling:
                self._trace_return(frame)
            return self._trace_line
        me.last_operator = None
        if self._preempts_inside_lines:
            self._watch_calls(frame)
        self._stop_before_line(frame, me, may_poll=True)
        return self._trace_line

    def _stop_before_line(self, frame: FrameType, me: ProgramThread, may_poll: bool) -> None:
        why = self._preemption(frame, may_poll)
        if self.shared_lines is not None:
            self.shared_lines.see(frame, me)
        if why:
            me.traced = frame
            self._pause(me, _always, why)
            me.traced = None
            if why is Wait.SIGNAL and self.loop.config.parks_spinners:
                # So a loop pauses at the same line each time, and an idle one in the same state.
                self._lines[id(frame.f_code), frame.f_lineno] = 1

    def _watch_calls(self, frame: FrameType) -> None:
        """Trace the points of the line that `frame` begins, if they can matter."""
        if self._calling:
            self._calling.pop(id(frame), None)
        if self.preemptions == self.loop.config.preemptions:
            if frame.f_trace_opcodes:
                frame.f_trace_opcodes = False
        elif not trace_points(frame, ThreadScheduler._trace_line):
            self.loop.config.notes.gaps.add(_NO_MONITORING)

    def _trace_return(self, frame: FrameType) -> None:
        """Drop the point after the call of `frame`, unless that has come through C."""
        self._calling.pop(id(frame), None)
        caller = id(frame.f_back)
        if self._calling.get(caller) is Callee.FUNCTION:
            del self._calling[caller]

    def _trace_instruction(self, frame: FrameType, me: ProgramThread) -> None:
        """Let the scheduler preempt the thread `me`, if a call before a point has just returned."""
        if not self._preempts_inside_lines:
            return
        points, offset = points_of(frame), frame.f_lasti
        if offset in points.after_calls:
            callee = self._calling.pop(id(frame), Callee.SUSPENDED)
            if callee is not Callee.SUSPENDED and self._is_preempted_inside_line(frame):
                self._pause_inside_line(frame, me)
        if offset in points.calls:
            self._calling[id(frame)] = callee_of(frame)

    def _is_preempted_inside_line(self, frame: FrameType) -> bool:
        if self.preemptions == self.loop.config.preemptions or not self._may_preempt():
            return False
        is_late = self._lines[id(frame.f_code), frame.f_lineno] > _POLLING_AFTER
        return not is_late and self._chooses_preemption()

    def _may_preempt(self) -> bool:
        """Return whether something else could run, and the running code is scheduled."""
        if self.loop.is_over or not self._is_worth_a_stop():
            return False
        return not any(is_free(each) and not is_container_method(each) for each in callers())

    def _note_hook_of_logging(self, frame: FrameType) -> None:
        """Record a gap if logging, which holds real locks, has called the user's `frame`."""
        config = self.loop.config
        if self.loop.is_over or config.ownership.of_frame(frame) is not Owner.USER:
            return
        if self._is_worth_a_stop() and any(package_of(f) in LOGGING_PACKAGES for f in callers()):
            config.notes.gaps.add(_INSIDE_LOGGING)

    def _is_worth_a_stop(self) -> bool:
        """Return whether another thread, or a search of `finer_states.py`, can use a pause."""
        if self._shows_each_line:
            return self.loop.scheduler is not UNSCHEDULED and not self.loop.aborted_by
        return self._has_other_work()

    def _chooses_preemption(self) -> bool:
        # A third one only shows two threads halfway, after both have passed a check.
        is_third = self._is_by_default and self.preemptions == 2
        if is_third and not self.default_preemptions.ongoing:
            return False
        if self.loop.scheduler.choose((NEXT_LINE, PREEMPTED)) == NEXT_LINE:
            return False
        self.preemptions += 1
        return True

    def _preemption(self, frame: FrameType, may_poll: bool) -> Wait | None:
        """Decide whether to preempt the running thread before the line in `frame`.

        Return the kind of wait that it then enters, or None if it goes on. If the line `may_poll`,
        time passes after many rounds.
        """
        if not self._may_preempt():
            self._note_hook_of_logging(frame)
            return None
        line = id(frame.f_code), frame.f_lineno
        self._lines[line] += 1
        if may_poll and self._lines[line] > self._repeats_max:
            return Wait.SIGNAL
        if self.preemptions == self.loop.config.preemptions:
            return None
        if self._is_by_default and self._lines[line] > _POLLING_AFTER:
            self.loop.config.notes.gaps.add(_LATE_ROUNDS)
            return None
        is_untried = not self._preempts_inside_lines and INSIDE_LINES in self.loop.config.left_out
        if is_untried and frame.f_lineno in points_of(frame).lines:
            self.loop.note(_ONLY_BETWEEN_LINES)
        return Wait.TURN if self._chooses_preemption() else None

    def _note(self) -> None:
        """Record, as an assumption of the verdict, at which points threads switch."""
        config = self.loop.config
        is_untried = self._is_by_default and not config.preemptions
        # By default, the later preemptions only stop threads for an invariant.
        times = min(config.preemptions, 1) if self._is_by_default else config.preemptions
        lines = (
            f"and up to {count_of(times, 'time')} between lines, but in the standard library only "
            "in its containers, copies and JSON"
            if config.preemptions
            else "but not between other lines (set preemptions=1 to check that)"
        )
        self.loop.note(
            assumption(
                f"threads of program {config.name} switched at locks, queues, sleeps, sockets, "
                f"file operations, SQL statements and calls into the event loop, "
                f"{lines}",
                f"preemptions={times} in {config.name}" if times else NO_PREEMPTION,
                detail=Untried(PREEMPTIONS) if is_untried else PREEMPTIONS,
            )
        )


def _set_locals(objects: list[threading.local], values: list[dict[str, Any]]) -> None:
    """Replace the calling thread's attributes of the thread-local `objects` by `values`."""
    for each, held in zip(objects, values, strict=True):
        if held or local_values([each])[0]:
            space = threading.local.__getattribute__(each, "__dict__")
            space.clear()
            space.update(held)
