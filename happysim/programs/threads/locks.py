"""Locks and `SimpleQueue` under the scheduler. Python's other primitives are built on these.

While a program runs, the methods of these C classes are replaced, and keep their state in tables of
the run. So a lock that was created at import time, in any library, is private to each run.

A thread may be preempted before it takes a lock and after it releases one, if the user's code or an
isolated library makes that call. The locks inside frameworks only block, as do those of a library
that is declared with `locks_its_caches`.
"""

from __future__ import annotations

import _queue
import _thread
import queue
import sys
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import _base
from functools import lru_cache, partial
from types import BuiltinFunctionType, FrameType, MethodType
from typing import Any
from weakref import WeakKeyDictionary, ref

from happysim.programs.frames import callers
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.library import library_of
from happysim.programs.threads.reductions import is_needless_in_future
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import Wait
from happysim.programs.threads.tracers import locks_of_tracers
from happysim.sandbox.cpython import ClassPatches
from happysim.sandbox.intercept import here

# These modules keep real locks. The data that they guard is shared with the rest of the process,
# and they never pause while they hold one.
_REAL_IN = frozenset(
    {"asyncio.mixins", "logging", "logging.config", "warnings", "_py_warnings"}
    | {"importlib._bootstrap", "_frozen_importlib"}
    | {"coverage.collector", "coverage.sqldata", "coverage.sysmon"}
)
# A call through these counts as a call by their caller.
_TRANSPARENT = ("threading", "queue", "concurrent.futures._base", "contextlib")
# These work on the waiters of a `Condition` or a `Future`, in the middle of one operation.
_INNER = frozenset(
    {"Condition.wait", "Condition.notify", "Condition._is_owned", "Condition._release_save"}
    | {"Condition._acquire_restore", "_AcquireFutures.__enter__", "_AcquireFutures.__exit__"}
)
_WITH_CONDITION = ("Condition.__enter__", "Condition.__exit__")
# The owner of a lock that was held before the program began.
_OUTSIDE = -1
_is_really_locked = _thread.LockType.locked
_SIMPLE_QUEUE = dict(vars(_queue.SimpleQueue))


class Locks:
    """The state of all locks and simple queues in one run."""

    def __init__(self, threads: ThreadScheduler) -> None:
        self.threads = threads
        # By lock: the number of its owner, and how often that holds it. Free ones are left out.
        self.held = WeakKeyDictionary[Any, tuple[int, int]]()
        self._held_by_reference: dict[Any, tuple[int, int]] = vars(self.held)["data"]
        # By queue: its items, and the numbers of the threads that wait for one.
        self.queues = WeakKeyDictionary[Any, tuple[deque[Any], list[int]]]()
        # Called before each use of a lock or a queue.
        self.on_use: Callable[[Any], None] | None = None
        self.of_tracers = locks_of_tracers()

    def switch(self, is_release: bool = False) -> None:
        """Let another thread run here, unless a framework is using the lock or queue internally."""
        if self.threads.all and is_called_by_user(caller := sys._getframe(1)):
            method = _method_of_future(caller)
            if not (method and is_needless_in_future(method, is_release, self.threads.is_prompt)):
                self.threads.switch_at_lock()

    # -- Lock ------------------------------------------------------------------------------------

    def is_locked(self, lock: Any) -> bool:
        return not self.is_free(lock)

    def is_free(self, lock: Any) -> bool:
        # Each blocked thread asks at each switch point, so this avoids the methods of `held`.
        if (holder := self._held_by_reference.get(ref(lock))) is not None:
            return not holder[1]
        return type(lock) is not _thread.LockType or not _is_really_locked(lock)

    def acquire(self, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
        if timeout != -1 and not blocking:
            raise ValueError("can't specify a timeout for a non-blocking call")
        if timeout != -1 and timeout < 0:
            raise ValueError("timeout value must be a non-negative number")
        if self.on_use is not None:
            self.on_use(lock)
        # If it has to wait, others run anyway.
        if not blocking or self.is_free(lock):
            self.switch()
        if not self.is_free(lock):
            why = Wait.SIGNAL if sys._getframe(2).f_code is _CONDITION_WAIT else Wait.LOCK
            limit = None if timeout < 0 else timeout
            if not blocking or not self.threads.wait(partial(self.is_free, lock), limit, why):
                return False
        self.held[lock] = self.threads.number, 1
        return True

    def release(self, lock: Any, *error: object) -> None:
        if self.is_free(lock):
            # A run that is being unwound may release a lock that it never got.
            if self.threads.loop.is_over or self.threads.loop.aborted_by:
                return
            raise RuntimeError("release unlocked lock")
        if self.on_use is not None:
            self.on_use(lock)
        self.held.pop(lock, None)
        if not self.is_free(lock):
            self.held[lock] = _OUTSIDE, 0
        self.switch(is_release=True)

    # -- RLock -----------------------------------------------------------------------------------

    def depth(self, lock: Any) -> int:
        """Return how many times the running thread has acquired the reentrant `lock`."""
        owner, depth = self.held.get(lock, (_OUTSIDE, 0))
        return depth if owner == self.threads.number else 0

    def is_owned(self, lock: Any) -> bool:
        return self.depth(lock) > 0

    def acquire_again(self, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
        """Emulate `RLock.acquire`."""
        if not self.is_owned(lock):
            return self.acquire(lock, blocking, timeout)
        self.held[lock] = self.threads.number, self.depth(lock) + 1
        return True

    def release_once(self, lock: Any, *error: object) -> None:
        """Emulate `RLock.release`."""
        if self.depth(lock) > 1:
            self.held[lock] = self.threads.number, self.depth(lock) - 1
        elif self.is_owned(lock):
            self.release(lock)
        elif not (self.threads.loop.is_over or self.threads.loop.aborted_by):
            raise RuntimeError("cannot release un-acquired lock")

    def release_all(self, lock: Any) -> tuple[int, int]:
        """Emulate `RLock._release_save`, which `Condition.wait` calls."""
        if not self.is_owned(lock):
            raise RuntimeError("cannot release un-acquired lock")
        return self.held.pop(lock)

    def restore(self, lock: Any, state: tuple[int, int]) -> None:
        """Emulate `RLock._acquire_restore`, which `Condition.wait` calls."""
        self.acquire(lock)
        self.held[lock] = state

    # -- SimpleQueue -----------------------------------------------------------------------------

    def _queue(self, box: Any) -> tuple[deque[Any], list[int]]:
        if self.on_use is not None:
            self.on_use(box)
        if box not in self.queues:
            self.queues[box] = real_items(box), []
        return self.queues[box]

    def put(self, box: Any, item: Any, block: bool = True, timeout: object = None) -> None:
        self.switch()
        self._queue(box)[0].append(item)
        self.switch()

    def get(self, box: Any, block: bool = True, timeout: float | None = None) -> Any:
        if block and timeout is not None and timeout < 0:
            raise ValueError("'timeout' must be a non-negative number")
        items, waiting = self._queue(box)
        if items or not block:
            self.switch()
        place, number = 0, self.threads.number
        if block and not items:
            waiting.append(number)
            try:
                self.threads.wait(partial(_has_item, items, waiting, number), timeout)
            finally:
                place = waiting.index(number)
                del waiting[place]
        if place >= len(items):
            raise queue.Empty
        item = items[place]
        del items[place]
        if items and _caller_module() == "concurrent.futures.thread":
            self.threads.switch()  # The next job may overtake this one.
        return item

    def size(self, box: Any) -> int:
        self.switch()
        return len(self._queue(box)[0])


def real_items(box: Any) -> deque[Any]:
    """Return the items that the `SimpleQueue` `box` holds outside of any run."""
    items = deque(_SIMPLE_QUEUE["get"](box) for _ in range(_SIMPLE_QUEUE["qsize"](box)))
    for each in items:
        _SIMPLE_QUEUE["put"](box, each)
    return items


def _caller_module() -> str:
    names = (str(each.f_globals.get("__name__")) for each in callers())
    return next((each for each in names if not each.startswith("happysim.")), "")


def _has_item(items: deque[Any], waiting: list[int], number: int) -> bool:
    """Return whether one of `items` is for the thread `number`. `waiting` threads get them FIFO."""
    return number in waiting[: len(items)]


def is_called_by_user(frame: FrameType | None) -> bool:
    """Return whether the user's code, or a library that is not a framework, uses this lock.

    `frame` is the call to the lock or queue.
    """
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module in _TRANSPARENT:
            if frame.f_code.co_qualname in _INNER:
                return False
        elif not module.startswith("happysim."):
            return _switches_at_locks(module)
        frame = frame.f_back
    return False


@lru_cache(maxsize=4096)
def _switches_at_locks(module: str) -> bool:
    return is_isolated(module) and not library_of(module.partition(".")[0]).locks_its_caches


def _method_of_future(frame: FrameType | None) -> FrameType | None:
    """Return the frame of the `Future` method whose own lock is being used in `frame`, or None."""
    while frame is not None and frame.f_globals is globals():
        frame = frame.f_back
    if frame is None or frame.f_back is None or frame.f_back.f_globals is not vars(_base):
        return None
    return frame.f_back if frame.f_code.co_qualname in _WITH_CONDITION else None


_CONDITION_WAIT = threading.Condition.wait.__code__


def _method(real: Any, instead: Callable[..., Any]) -> Callable[..., Any]:
    """Return a method that calls `instead` inside a program, and `real` anywhere else."""

    def method(lock: Any, /, *args: Any, **kwargs: Any) -> Any:
        locks = getattr(here.sandbox, "locks", None)
        if locks is None or sys._getframe(1).f_globals.get("__name__") in _REAL_IN:
            return real(lock, *args, **kwargs)
        if lock in locks.of_tracers:
            return real(lock, *args, **kwargs)
        return instead(locks, lock, *args, **kwargs)

    method.__name__, method.__qualname__ = real.__name__, real.__qualname__
    return method


def _methods(kind: type, table: dict[str, Callable[..., Any]]) -> dict[str, Any]:
    """Return replacements for methods of the class `kind`, by name.

    `table` maps the space-separated aliases of a method to its emulation.
    """
    pairs = ((name, instead) for names, instead in table.items() for name in names.split())
    return {name: _method(vars(kind)[name], each) for name, each in pairs if name in vars(kind)}


def _rebound(name: str) -> property:
    """Return a property that looks up the method `name` of a `Condition`'s lock on each use.

    A `Condition` stores bound methods of its lock, which may be the unpatched ones in C.
    """
    default: Any = vars(threading.Condition).get(name)

    def get(condition: Any) -> Any:
        if name not in vars(condition):
            return MethodType(default, condition)
        held = vars(condition)[name]
        return getattr(held.__self__, name) if type(held) is BuiltinFunctionType else held

    return property(get, lambda condition, value: vars(condition).update({name: value}))


_OF_LOCK: dict[str, Callable[..., Any]] = {
    "acquire acquire_lock __enter__": Locks.acquire,
    "release release_lock __exit__": Locks.release,
    "locked locked_lock": Locks.is_locked,
}
_OF_RLOCK: dict[str, Callable[..., Any]] = {
    "acquire __enter__": Locks.acquire_again,
    "release __exit__": Locks.release_once,
    "locked": Locks.is_locked,
    "_is_owned": Locks.is_owned,
    "_recursion_count": Locks.depth,
    "_release_save": Locks.release_all,
    "_acquire_restore": Locks.restore,
}
_OF_QUEUE: dict[str, Callable[..., Any]] = {
    "put put_nowait": Locks.put,
    "get": Locks.get,
    "get_nowait": lambda locks, box: locks.get(box, False),
    "qsize": Locks.size,
    "empty": lambda locks, box: not locks.size(box),
}
_BOUND = ("acquire", "release", "_release_save", "_acquire_restore", "_is_owned")
# In force while any program runs.
SCHEDULED = ClassPatches(
    {
        _thread.LockType: _methods(_thread.LockType, _OF_LOCK),
        _thread.RLock: _methods(_thread.RLock, _OF_RLOCK),
        _queue.SimpleQueue: _methods(_queue.SimpleQueue, _OF_QUEUE),
        threading.Condition: {name: _rebound(name) for name in _BOUND},
    }
)
