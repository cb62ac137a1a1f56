"""An event loop that runs only when its scheduler delivers an event.

It is asyncio's own loop with its order of callbacks. A turn is one iteration. As in a real loop, it
runs the callbacks that are ready, then those for arrived data, then those of timers. Other threads
may run between two callbacks.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Any, NoReturn, cast
from weakref import ref

from happysim.errors import HappysimError, memory_error_in
from happysim.model.note import approximation, doubt
from happysim.model.raised import Stack
from happysim.model.uncaught import UNCAUGHT, Fate
from happysim.programs.between_callbacks import CallbackStops
from happysim.programs.caught_assertions import watch_programs
from happysim.programs.config import ProgramConfig
from happysim.programs.errors import ProgramError, is_assertion
from happysim.programs.frames import logged_stack, own_caller, place
from happysim.programs.internal_errors import own_error, rejection
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import PACES, STEPWISE
from happysim.programs.tasks import Future, Task, awaited_together, eager_task, fate_of
from happysim.programs.threads.executor import TransientWorkers
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import ProgramThread
from happysim.programs.timers import TimedLoop
from happysim.programs.uncaught import ADDRESS, add_advice, is_failure, note_uncaught
from happysim.programs.unseen_states import RUNS_LOOP
from happysim.sandbox.cpython import names_in
from happysim.sandbox.ownership import Owner

__all__ = ["OWN_LOOP", "Future", "Loop", "Pending", "Task", "settle"]

OWN_LOOP = (
    "replaces or re-enters its event loop, as uvloop and a nested asyncio.run() do",
    "it has to run on happysim's loop; pass the coroutine function to program(), or await it",
)
# Sort keys in `TimedLoop.due`: events from during a turn precede the timers that were set in it.
_ARRIVED, _FIRED = -math.inf, -1e300
_LOGGED_MAX = 5
_PROCESS_POOL = doubt(
    approximation(
        "the jobs of a process pool ran in threads, so they shared their program's objects",
        "process pools run in threads",
    ),
    waiver="process-pools",
    place="program",
)
# On recent versions of Python, the `await` of a job that has ended already does not suspend.
# A search follows the running Python, and so differs between versions: trying that order on all
# would report races that cannot happen, and trying it on none would miss real ones.
_SEES_ENDED_JOBS = "_get_running_loop" in names_in(vars(asyncio.futures)["_chain_future"].__code__)


class Loop(TimedLoop):
    """The event loop of one program: its callbacks and tasks, run one iteration at a time."""

    _stopping: bool

    def __init__(self, config: ProgramConfig) -> None:
        super().__init__(config)
        self.threads = ThreadScheduler(self)
        self.tasks: list[Any] = []
        # Tasks whose exception has not been retrieved yet.
        self.failed: list[Any] = []
        # By the `id` of a failed task or job: that object, and the step at which it failed.
        self._held_since: dict[int, tuple[ref[Any], int]] = {}
        self._is_collecting = False
        self.made = self.hashed = 0
        # Whether the program may ask for `all_tasks`, which shows the order they were made in.
        self.lists_tasks = False
        # The names that the program's code uses.
        self.words: Collection[str] = ()
        # Whether the program may notice the idle workers of the default executor.
        self.keeps_workers = True
        # Whether a timer has fired for the coming turn. A real loop would have polled its sockets
        # before that, so an arrival waits for the next turn.
        self.has_fired_timer = False
        # How many callbacks are left of a turn that has stopped for a thread or for properties.
        self.left = 0
        # Whether a callback has run after the end of the first of `tasks`, which is the main one.
        self.has_outlasted_main = False
        # If a turn also stops for properties: the object that decides after which callbacks.
        self.stops: CallbackStops | None = None
        # Whether a turn stops for a thread that can run.
        self.yields = False
        # True while no thread is free to run a turn.
        self.is_blocked = config.is_plain
        # True if a thread has scheduled a callback, and has not woken the loop.
        self.is_asleep = False
        # Whether `new_event_loop` has given this loop to a plain function.
        self.is_lent = False
        # The `id` of each unclosed loop from `new_event_loop`, and of the one that the main thread
        # has passed to `set_event_loop`. No step depends on them.
        self.open_loops: set[int] = set()
        self.current_loop = 0
        # `is_entered` is False between steps, when garbage may be collected. `is_over` is True once
        # the run is discarded.
        self.is_entered = self.is_over = False
        # The error that ends this step even if the program catches it: a call that cannot be
        # checked, a diverging replay, or `StartAgain`.
        self.aborted_by: HappysimError | None = None
        # An error that ends the program although its main task has not raised it.
        self.failure: BaseException | None = None
        # An exception that nothing retrieves, and its logged traceback. It ends the program too,
        # unless that has failed otherwise in the same step.
        self.uncaught: tuple[BaseException, Stack] | None = None
        # Whether the `submit=` of a suite has answered a request.
        self.has_answered = False
        # The last errors that asyncio or `threading` would have logged, with their tracebacks.
        self.logged: deque[Stack] = deque(maxlen=_LOGGED_MAX)
        # The failed assertions that may yet turn out to be caught; see `caught_assertions.py`.
        self.assertions: list[AssertionError] = []
        watch_programs()
        self.set_task_factory(Task)

    def reject(self, what: str, instead: str) -> NoReturn:
        """Raise `ProgramError`, because the program does `what`, which cannot be checked.

        `instead` is the advice. The step fails even if the program catches the error.
        """
        at = place(own_caller(self.config.ownership))
        error = ProgramError(f"program {self.config.name} {what}{at and f' ({at})'}: {instead}")
        self.aborted_by = self.aborted_by or error
        raise error

    # -- asyncio's event loop interface ----------------------------------------------------------

    def __del__(self) -> None:
        """Do nothing. A real loop would warn that it was not closed."""

    def _write_to_self(self) -> None:
        """Do nothing. A real loop wakes its selector here for the callbacks of other threads."""

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        """Schedule `callback` as asyncio does, but inlined: every turn of a replay calls this."""
        handle: Any = object.__new__(asyncio.Handle)
        handle._callback, handle._args, handle._loop, handle._cancelled = (
            callback,
            args,
            self,
            False,
        )
        handle._context = copy_context() if context is None else context
        handle._repr = handle._source_traceback = None
        self._ready.append(handle)
        return handle  # type: ignore[no-any-return]

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        self.threads.switch_before_callback()
        handle = self.call_soon(callback, *args, context=context)
        self.is_asleep = False
        self.threads.switch_after_callback()
        return handle

    def set_debug(self, enabled: bool) -> None:
        """Ignore `enabled`: debug mode would put tracebacks and real durations into the state."""
        self._debug = False

    # Each new future calls this. `bool()` returns False without the cost of a Python call.
    get_debug = bool

    def create_future(self) -> asyncio.Future[Any]:
        return Future(loop=self)

    def set_task_factory(self, factory: Any) -> None:
        if factory is not None and factory is getattr(asyncio, "eager_task_factory", None):
            factory = eager_task
        super().set_task_factory(factory or Task)

    def get_task_factory(self) -> Any:
        factory: Any = super().get_task_factory()
        return None if factory is Task else factory

    def run_in_executor(self, executor: Any, function: Any, *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        if type(executor).__module__ == "concurrent.futures.process":
            self.note(_PROCESS_POOL)
            executor = None
        if executor is None:
            self._check_default_executor()  # type: ignore[attr-defined]
            if vars(self)["_default_executor"] is None:
                vars(self)["_default_executor"] = (
                    ThreadPoolExecutor(thread_name_prefix="asyncio")
                    if self.keeps_workers
                    else TransientWorkers()
                )
        job = (executor or vars(self)["_default_executor"]).submit(function, *args)
        if _SEES_ENDED_JOBS and self.yields and self.scheduler.choose(PACES) == STEPWISE:
            self.threads.switch()
        future: Any = self.create_future()
        # First, because newer versions of Python pass on the result of an ended job at once.
        future.is_of_job = True
        asyncio.futures._chain_future(job, future)  # type: ignore[attr-defined]
        self.threads.switch_after_submit()
        return cast("asyncio.Future[Any]", future)

    def watch_other_tasks(self) -> None:
        """Detect the end of tasks created by `asyncio.Task(...)` instead of by this loop."""
        call_soon = self.call_soon

        def watching(callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
            task = getattr(callback, "__self__", None)
            if isinstance(task, asyncio.Task) and type(task) is not Task and not task.done():
                task.remove_done_callback(self._ended)
                task.add_done_callback(self._ended)
            return call_soon(callback, *args, context=context)

        self.call_soon = watching  # type: ignore[method-assign]

    def _ended(self, task: Any) -> None:
        self.tasks.append(task)

    # -- errors that asyncio only logs -----------------------------------------------------------

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report `context`, unless it comes from the finalizer of one of our tasks.

        `Instance` reports those when they end, because the collector may get to them late.
        """
        is_ours = self._is_collecting or type(context.get("future")) is not Task
        if self.is_entered and not self.is_over and is_ours:
            # A supervisor of jobs has retrieved the exception itself, and only reports it.
            caller = self.config.ownership.of_frame(sys._getframe(1))
            is_handled = "future" not in context and caller in (Owner.USER, Owner.LIBRARY)
            self.report(context, is_handled)

    def collect(self, real: Callable[..., int], *args: Any, **how: Any) -> int:
        """Call `real`, which is `gc.collect`, so that it can free the program's finished tasks."""
        lists = self.tasks, self.failed
        held = [[ref(each) if each.done() else each for each in tasks] for tasks in lists]
        self._is_collecting = True
        try:
            for tasks in lists:
                tasks.clear()
            return real(*args, **how)
        finally:
            self._is_collecting = False
            for tasks, old in zip(lists, held, strict=True):
                tasks[:0] = filter(None, (each() if type(each) is ref else each for each in old))

    def report(self, context: dict[str, Any], is_handled: bool = False) -> None:
        """Pass `context` to the loop's exception handler. `is_handled`: its error was retrieved."""
        error, message = context.get("exception"), context.get("message")
        if isinstance(message, str):
            message = ADDRESS.sub("0x0", message)
            context = {**context, "message": message}
        if isinstance(error, BaseException):
            fate = _fate_in(context.get("future"))
            task = context.get("future") or context.get("task")
            has_handler = self.get_exception_handler() is not None
            if fate is not None and (is_handled or has_handler):
                fate = Fate.REPORTED
            self.log_error(error, str(message), fate, task)
        if not is_assertion(error):
            super().call_exception_handler(context)

    def log_error(
        self, error: BaseException, message: str, fate: Fate | None, task: object = None
    ) -> None:
        """Record an error that Python would only log. A failed assertion fails the program.

        So may any other error with a `fate`, which says what it has ended; see `uncaught.py`.
        """
        if not self.is_over and (own := own_error(error)) is not None:
            self.aborted_by = self.aborted_by or rejection(self.config.name, own)
        elif not self.is_over and isinstance(error, ProgramError):
            self.aborted_by = self.aborted_by or error
        elif is_assertion(error) or memory_error_in(error):
            self.failure = self.failure or error
        elif not self.is_over and not isinstance(error, asyncio.CancelledError):
            stack = logged_stack(message, error, self, task)
            self.logged.append(stack)
            if fate is None:
                return
            if is_failure(self.config, error, fate):
                add_advice(self.config, error, fate)
                self.uncaught = self.uncaught or (error, stack)
            else:
                note_uncaught(self.config, error, fate)

    def take_uncaught(self) -> BaseException | None:
        """Return the `uncaught` exception to report it, so that it counts as logged no more."""
        if self.uncaught is None:
            return None
        error, stack = self.uncaught
        if stack in self.logged:
            self.logged.remove(stack)
        return error

    def hold_failed(self, future: Any) -> None:
        """Note that the program holds the failed task or job `future`, for `note_held`."""
        UNCAUGHT.holding[self.config.name] = self
        known = self._held_since.get(id(future))
        if known is None or known[0]() is not future:
            self._held_since[id(future)] = ref(future), UNCAUGHT.steps

    def note_held(self, step: int) -> None:
        """Record the failed tasks and jobs that have been unread since `step` of `UNCAUGHT`.

        A program that has to end is left out, because it may read them until then.
        """
        if self.is_over or not self.may_stay:
            return
        old = {key for key, (_, since) in self._held_since.items() if since <= step}
        old -= self.about_to_read()
        for task in self.failed:
            if task._log_traceback and id(task) in old:
                note_uncaught(self.config, task._exception, fate_of(task))
        for future in self.threads.unread:
            if id(future) in old:
                note_uncaught(self.config, future._exception, self.threads.races.fate_of(future))

    def about_to_read(self) -> set[int]:
        """Return the `id` of each future for which a task is waiting in `gather` or `wait`."""
        return {id(future) for task in self.tasks for future in awaited_together(task)}

    @property
    def may_stay(self) -> bool:
        """True if the program need not end."""
        return self.config.daemon or self.config.is_app or self.is_listening

    @property
    def is_listening(self) -> bool:
        """True if the program waits for connections or messages, which this class cannot."""
        return False

    # -- a loop that a plain function runs -------------------------------------------------------

    def is_running(self) -> bool:
        return not self.config.is_plain or self.threads.host is not None

    def _check_running(self) -> None:
        if self.is_running():
            self.reject(*OWN_LOOP)

    def run_forever(self) -> None:
        self._check_running()
        self.config.notes.facts.add((self.config.name, RUNS_LOOP))
        self.serve()

    def stop(self) -> None:
        if not self.config.is_plain:
            self.reject("stops its loop", "return from the main coroutine instead")
        self._stopping = True

    def close(self) -> None:
        if self.is_running():
            raise RuntimeError("Cannot close a running event loop")
        for key, (_, payload) in list(self.pending.items()):
            if type(payload) is list:
                self.take(key)
        self._ready.clear()
        self.due.clear()
        self.open_loops.discard(id(self))
        state = vars(self)
        if (executor := state["_default_executor"]) is not None:
            executor.shutdown(wait=False)
        state.update(_default_executor=None, _executor_shutdown_called=False, is_lent=False)

    def serve(self) -> None:
        """Run the event loop on the calling thread of the program, until it is stopped."""
        threads = self.threads
        me: Any = threads.current
        threads.host = me
        asyncio._set_running_loop(self)
        try:
            while not self._stopping:
                self.is_blocked = False
                # Between turns this thread is not part of the state, so it must not keep any.
                me.preempted, me.is_fresh, me.owes_delay, me.has_timed_out = 0, False, False, False
                me.strand.pause()
                self.is_blocked = True
                self._turn()
        finally:
            self.is_blocked, self._stopping, threads.host = True, False, None
            asyncio._set_running_loop(None)

    # -- turns -----------------------------------------------------------------------------------

    @property
    def has_work(self) -> bool:
        """True if an iteration of the loop would run a callback now."""
        return bool(self._ready or self.due) and not (self.is_blocked or self.is_asleep)

    def happen(self, key: int) -> bool:
        """Fire the pending timer, job or thread `key`. Return True if it ran a thread."""
        what, payload = self.take(key)
        if type(payload) is ProgramThread:
            self._run_thread(payload)
            return True
        self.is_asleep = False
        handles = self.in_firing_order(payload) if payload else ()
        if self.left or self.is_blocked:
            self.due += [(_FIRED if what.is_timer else _ARRIVED, each) for each in handles]
        else:
            self.has_fired_timer = what.is_timer and bool(handles)
            self._ready.extend(handles)
        return False

    def _run_thread(self, thread: ProgramThread) -> None:
        """Resume `thread`, and log an error if it schedules a callback without waking the loop.

        An idle loop stays in its selector until `call_soon_threadsafe`.
        """
        was_asleep, self.is_asleep = self.is_asleep, not (self.has_work or self.is_blocked)
        self.threads.resume(thread)
        self.is_asleep &= bool(self._ready or self.due)
        if self.is_asleep and not was_asleep:
            message = f"{thread.title.capitalize()} did not wake the event loop"
            error = RuntimeError("asyncio is not thread-safe; use loop.call_soon_threadsafe()")
            self.log_error(error, message, None)

    def between_turns(self, arrival: Callable[[Any], None], what: Any) -> None:
        """Call `arrival(what)` to deliver an external event, such as a packet.

        If a loop iteration is in progress, the callbacks that this schedules wait for the next one.
        """
        count = len(self._ready)
        arrival(what)
        self.is_asleep &= len(self._ready) == count
        if self.left or self.is_blocked:
            late = [self._ready.pop() for _ in range(len(self._ready) - count)]
            self.due += [(_ARRIVED, each) for each in reversed(late)]

    def turn(self) -> None:
        """Run one iteration of the loop, or the rest of one that was interrupted."""
        host = self.threads.host
        if host is None:
            self._turn()
        else:
            self.threads.resume(host)

    def _turn(self) -> None:
        ready, threads = self._ready, self.threads
        stops = self.stops
        count, self.left = self.left, 0
        if not count:
            self.has_fired_timer = False
            if "time" in self.__dict__:
                self.follow_patched_clock()
            if self.due:
                self.take_due()
            count = len(ready)
        while count:
            count -= 1
            handle = ready.popleft()
            if not handle._cancelled:
                if self.tasks and self.tasks[0].done():
                    self.has_outlasted_main = True
                if stops is None:
                    handle._run()
                else:
                    stops.run(handle)
                yields = threads.all and threads.interrupts(self.yields and not self._stopping)
                if yields or (stops is not None and stops.has_ended_step):
                    self.left = count
                    return


def settle(future: asyncio.Future[Any], result: Any = None) -> None:
    """Set the `result` of `future`, unless it is already done or cancelled."""
    if not future.done():
        future.set_result(result)


def _fate_in(future: object) -> Fate | None:
    """Return the fate of an exception that nothing has read from `future`, which may be None.

    Correct code leaves one in a plain future, as when it fails all pending requests.
    """
    if future is None or isinstance(future, asyncio.Task):
        return Fate.TASK
    if getattr(future, "is_of_job", False):
        return Fate.JOB
    return Fate.GATHERED if type(future).__name__ == "_GatheringFuture" else None
