"""An event loop that moves only where it is told what has happened.

It is asyncio's own, with its order of callbacks, but for what comes from outside: timers and the
ends of jobs in threads are kept as `Pending`, and whoever drives the loop picks the next. Python's
documentation promises that callbacks run in the order in which they were registered, and a turn of
a real loop takes in what has arrived first and what timers are due after it; so does this one.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial
from types import FrameType
from typing import Any, NamedTuple, NoReturn

from happysim.errors import HappysimError
from happysim.programs.config import EVERYWHERE, US_PER_S, Start, seconds
from happysim.programs.errors import ProgramError, is_assertion
from happysim.programs.frames import own_caller, own_frame, package_of, place
from happysim.programs.scheduler import UNSCHEDULED, Scheduler

# How a program has looked at its clock: not at all, so that the time is no part of its states; for
# the earliest time that it can be; or so that the time is a choice.
_NEVER, _ROUGHLY, _EXACTLY = range(3)
# These look at a clock for their timeouts and statistics, at nearly every step.
_ROUGH = frozenset({"aiohttp", "anyio", "httpcore", "httpx", "redis", "uvicorn"})
_SLEEP = asyncio.sleep.__code__
# What Python 3.13 calls a task of a factory that was given no name.
_NO_NAME = "None"
OWN_LOOP = (
    "starts an event loop of its own, as asyncio.run() and uvloop do",
    "it runs on that of the checker; give program() the coroutine function, or await it",
)


class Pending(NamedTuple):
    """Something that is to happen, after `least` to `most` microseconds from when it began."""

    text: str
    least: int
    most: int
    is_timer: bool


def _hash(future: Any) -> int:
    """A number, so that a set of futures has one order in all runs.

    It is given when it is asked for: most never are, and then two ways to a state do not differ.
    """
    if not future._happysim_hash:
        future._happysim_hash = future._loop.hashed = future._loop.hashed + 1
    number: int = future._happysim_hash
    return number


class Future(asyncio.Future[Any]):
    """A future of a program."""

    _happysim_hash = 0
    __hash__ = _hash


class Task(asyncio.Task[Any]):
    """A task of a program."""

    _happysim_hash = 0
    __hash__ = _hash

    def __init__(self, loop: Any, coroutine: Any, **more: Any) -> None:
        self._happysim_number = loop.made = loop.made + 1
        more["name"] = more.get("name") or _NO_NAME
        given = more.get("context")
        self.context = more["context"] = copy_context() if given is None else given
        if loop.lists_tasks or more.get("eager_start"):
            super().__init__(coroutine, loop=loop, **more)
            hash(self)
        else:
            # For asyncio's one set of the tasks of all runs, where small numbers would collide.
            self._happysim_hash = object.__hash__(self)
            super().__init__(coroutine, loop=loop, **more)
            del self._happysim_hash
        self._log_destroy_pending = False
        loop.tasks.append(self)

    @property
    def given_name(self) -> str:
        return super().get_name()

    def get_name(self) -> str:
        return f"Task-{hash(self)}" if self.given_name == _NO_NAME else self.given_name

    def __repr__(self) -> str:
        # Libraries put it into messages, which are part of a state.
        return f"<Task {getattr(self.get_coro(), '__qualname__', '')}>"


def _eager_task(loop: Any, coroutine: Any, **more: Any) -> Task:
    return Task(loop, coroutine, **{"eager_start": True, **more})


class _Timer(asyncio.TimerHandle):
    __slots__ = ("key",)
    key: int


class Loop(asyncio.BaseEventLoop):
    """The callbacks, timers and jobs of one program."""

    _ready: Any

    def __init__(self, start: Start) -> None:
        super().__init__()
        self._debug = False
        self.start = start
        self.scheduler: Scheduler = UNSCHEDULED
        self.note = start.remarks.fixed.add
        self.looks = _NEVER
        self.pending: dict[int, tuple[Pending, asyncio.Handle]] = {}
        self.tasks: list[Task] = []
        self.made = self.hashed = self.expected = 0
        # Whether the program may ask for `all_tasks`, which shows the order they were made in.
        self.lists_tasks = False
        # Where a real loop has looked at its timers already, what arrives waits for the next turn.
        self.has_rung = False
        # Whether a timer may ring, or something arrive, before any time passes.
        self.may_ring = self.may_arrive = False
        # False between steps, when garbage may be collected; `is_over` once nobody looks any more.
        self.is_entered = self.is_over = False
        # Microseconds that the job which runs has slept; None outside of jobs.
        self.slept: int | None = None
        self.refused: HappysimError | None = None
        # What ends the program, though its main task has not raised it.
        self.failure: BaseException | None = None
        self.set_task_factory(Task)

    def refuse(self, what: str, instead: str) -> NoReturn:
        """Raise `ProgramError` with the line that calls; also where the program catches it."""
        at = place(own_caller(self.start.ownership))
        error = ProgramError(f"program {self.start.name} {what}{at and f' ({at})'}: {instead}")
        self.refused = self.refused or error
        raise error

    # -- what asyncio asks of a loop -------------------------------------------------------------

    def __del__(self) -> None:
        """A real loop warns where nobody closed it."""

    def _write_to_self(self) -> None:
        """A real loop wakes itself so, for callbacks of other threads."""

    def _check_running(self) -> None:
        self.refuse(*OWN_LOOP)

    def is_running(self) -> bool:
        return True

    def stop(self) -> None:
        self.refuse("stops its loop", "let its main coroutine return instead")

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        """As asyncio's, in one call and not five: each turn of each replay comes here."""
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

    # Each new future asks. It is always False, and no call in Python.
    get_debug = bool

    def create_future(self) -> asyncio.Future[Any]:
        return Future(loop=self)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """What a callback has raised. Tasks are looked at by `Running`, not when collected."""
        future, error = context.get("future"), context.get("exception")
        is_other = type(future) is not Task and is_assertion(error)  # as that of a `gather`
        if self.is_entered and error is not None and (future is None or is_other):
            self.unheard(error)

    def watch_other_tasks(self) -> None:
        """Hear of the end of tasks that `asyncio.Task(...)` has made, and not this loop."""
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

    def set_task_factory(self, factory: Any) -> None:
        if factory is not None and factory is getattr(asyncio, "eager_task_factory", None):
            factory = _eager_task
        super().set_task_factory(factory or Task)

    def unheard(self, error: BaseException) -> None:
        """An error that asyncio would only log. An assertion is a property, wherever it stands."""
        if is_assertion(error):
            self.failure = self.failure or error
        elif not self.is_over and not isinstance(error, asyncio.CancelledError):
            name = type(error).__name__
            self.note(f"program {self.start.name} raised {name} where nobody awaited it")
            if self.get_exception_handler():
                super().call_exception_handler({"message": name, "exception": error})

    # -- time ------------------------------------------------------------------------------------

    def time(self) -> float:
        return self.read_us(sys._getframe(1)) / US_PER_S

    def read_us(self, caller: FrameType) -> int:
        """Return the microseconds since any program first asked, for the code in `caller`.

        What asyncio reads it only adds delays to: until other code looks, it may be always 0.
        """
        package = package_of(caller)
        if package in _ROUGH:
            self.looks = max(self.looks, _ROUGHLY)
            self.note("libraries of the network found the earliest possible time on their clocks")
            return self._time_us(_ROUGHLY)
        if package != "asyncio":
            self.keep_time()
        return self._time_us(self.looks)

    def keep_time(self) -> None:
        """From now on all readings of the clock are true."""
        self.looks = _EXACTLY

    def _time_us(self, looks: int) -> int:
        now = self.scheduler.clock(looks == _EXACTLY) if looks else 0
        return now + (self.slept or 0)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        is_rough = package_of(sys._getframe(1)) in _ROUGH
        delay = when - self._time_us(_ROUGHLY if is_rough else self.looks) / US_PER_S
        if delay > 0 and self.looks:
            # Who finds that its deadline has not come, by a rounding, sets its timer again.
            delay = max(delay, 1 / US_PER_S)
        return self._timer(_Timer(when, callback, args, self, context), delay, is_sleep=False)

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        is_sleep = sys._getframe(1).f_code is _SLEEP
        now = 0 if is_sleep else self._time_us(min(self.looks, _ROUGHLY)) / US_PER_S
        return self._timer(_Timer(now + delay, callback, args, self, context), delay, is_sleep)

    def _timer(self, handle: _Timer, delay: float, is_sleep: bool) -> _Timer:
        handle.key = 0
        if delay == math.inf:
            return handle
        least = most = max(0, round(delay * US_PER_S))
        task = asyncio.current_task(self)
        frame = None if task is None else own_frame(task) or own_caller(self.start.ownership)
        # Without its line: a saved run is to find it when the file has changed elsewhere.
        inside = "" if frame is None else f", in {frame.f_code.co_name}"
        if is_sleep:
            most += self._longer()
        handle.key = self.expect(
            Pending(f"{seconds(least)} are over{inside}", least, most, True), handle
        )
        return handle

    def _longer(self) -> int:
        """How much longer the sleep that begins now may take."""
        slow, name = self.start.slow, self.start.name
        frame = own_caller(self.start.ownership) if slow else None
        function = "" if frame is None else frame.f_code.co_name
        longer = slow.get(function, slow.get(EVERYWHERE, 0))
        how = f"up to {seconds(longer)} longer than" if longer else "exactly as long as"
        self.note(f"sleeps of program {name}{function and f' in {function}'} took {how} they say")
        return longer

    def _timer_handle_cancelled(self, handle: Any) -> None:
        self.pending.pop(handle.key, None)

    # -- jobs in threads -------------------------------------------------------------------------

    def run_in_executor(self, executor: Any, function: Any, *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        return self.job(getattr(function, "__name__", "a job"), partial(function, *args))

    def job(self, name: str, function: Callable[[], Any]) -> asyncio.Future[Any]:
        """The job runs at once; that it has ended is heard later."""
        self.note(f"each job in a thread of program {self.start.name} ran at once, in one piece")
        future = self.create_future()
        outer, self.slept = self.slept, 0
        try:
            result, error = function(), None
        except Exception as raised:  # It is for whoever awaits the job.
            result, error = None, raised
        finally:
            slept, self.slept = self.slept, outer
        end = self._fail if is_assertion(error) else settle
        self.arrive(f"{name} ends in its thread", partial(end, future, result, error), slept)
        return future

    def _fail(self, future: Any, result: Any = None, error: BaseException | None = None) -> None:
        """An assertion of a job counts as that of a task that has ended."""
        if future.done():
            self.failure = self.failure or error
        settle(future, result, error)
        self.tasks.append(future)

    # -- what is still to happen -----------------------------------------------------------------

    def expect(self, what: Pending, handle: asyncio.Handle) -> int:
        """Something is still to happen; returns its key."""
        self.expected += 1
        self.pending[self.expected] = what, handle
        if not what.least:
            self.may_ring |= what.is_timer
            self.may_arrive |= not what.is_timer
        return self.expected

    def arrive(self, text: str, callback: Callable[[], None], after: int = 0) -> None:
        """Something is on its way to this program, from `after` microseconds on."""
        least, most = self.start.latency
        handle = asyncio.Handle(callback, (), self, Context())
        self.expect(Pending(text, after + least, after + most, False), handle)

    def happen(self, key: int) -> None:
        """What was pending is ready to run."""
        what, handle = self.pending.pop(key)
        self.has_rung = what.is_timer
        self._ready.append(handle)

    def turn(self) -> None:
        """Run what is ready, as one turn of a real loop does."""
        self.has_rung = False
        ready = self._ready
        for _ in range(len(ready)):
            handle = ready.popleft()
            if not handle._cancelled:
                handle._run()


def settle(
    future: asyncio.Future[Any], result: Any = None, error: BaseException | None = None
) -> None:
    """Give a future its result, or an error, unless nobody waits for it any more."""
    if future.done():
        return
    if error is None:
        future.set_result(result)
    else:
        future.set_exception(error)
