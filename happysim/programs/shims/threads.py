"""Shims for `threading.Thread`, executors and their futures. Locks are in `threads/locks.py`."""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import queue
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

from happysim.programs.errors import is_assertion
from happysim.programs.frames import is_aside
from happysim.programs.heap.stable_hashes import replace_identity_hash
from happysim.programs.shims.time_and_random import ProgramSandbox as Around
from happysim.programs.threads.executor import WORKERS
from happysim.programs.threads.reductions import jobs_of_map, note_identity
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import Wait
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.stacks import keeping_on_stack

_WORKERS_TO_JOIN: Any = vars(concurrent.futures.thread)["_threads_queues"]


def _number(around: Around, real: Any, made: Any, *args: Any, **how: Any) -> None:
    """Give a thread or a future a hash that is the same in all equal runs."""
    if not is_aside():
        vars(made)["_happysim_hash"] = next(around.loop.threads.hashes)
    real(made, *args, **how)


def _hash(value: Any) -> int:
    return vars(value).get("_happysim_hash") or object.__hash__(value)


def _serial(around: Around) -> int:
    around.loop.threads.named += 1
    return around.loop.threads.named


# -- threads -------------------------------------------------------------------------------------


def _start(around: Around, real: Any, face: Any) -> None:
    if is_aside():  # What a module starts when it is imported outlives the run.
        sandboxed(None, real, face)
        return
    if not face._initialized:
        raise RuntimeError("thread.__init__() not called")
    if face._started._flag:
        raise RuntimeError("threads can only be started once")
    face._ident = face._native_id = around.loop.threads.start(face).ident
    face._started._flag = True
    around.locks.switch()


def _ident(around: Around, real: Any) -> int:
    note_identity(around.loop, sys._getframe(1).f_back)
    return around.loop.threads.ident


def _raw_ident(around: Around, real: Any) -> int:
    """The locks of `importlib` need the real one, because a module is loaded outside the run."""
    if is_aside():
        return int(real())
    note_identity(around.loop, sys._getframe(1).f_back)
    return around.loop.threads.ident


def _native_id(around: Around, real: Any) -> int:
    note_identity(around.loop, sys._getframe(1).f_back)
    return around.pid() + around.loop.threads.number


def _has_ended(threads: ThreadScheduler, face: Any) -> bool:
    return threads.of(face) is None


def _is_outside(face: Any) -> bool:
    """Return whether `face` is a real thread that was started before the run."""
    return face is not threading.main_thread() and face in sandboxed(None, threading.enumerate)


def _join(around: Around, real: Any, face: Any, timeout: float | None = None) -> None:
    threads = around.loop.threads
    if not face._started._flag:
        raise RuntimeError("cannot join thread before it is started")
    if face is threading.current_thread():
        raise RuntimeError("cannot join current thread")
    if _has_ended(threads, face) and _is_outside(face):
        around.reject_outside_thread(face)
    if timeout is not None and timeout <= 0:
        around.locks.switch()
    threads.wait(partial(_has_ended, threads, face), timeout, Wait.TURN)


def _is_alive(around: Around, real: Any, face: Any) -> bool:
    around.locks.switch()
    is_real = face is threading.main_thread() or _is_outside(face)
    return is_real or not _has_ended(around.loop.threads, face)


def _enumerate(around: Around, real: Any) -> list[threading.Thread]:
    around.locks.switch()
    others = (each.face for each in around.loop.threads.all if each.number)
    return [threading.main_thread(), *others]


def _peek(around: Around, real: Any, event: Any) -> Any:
    """`Event.is_set` takes no lock, but a thread may poll it."""
    around.locks.switch()
    return real(event)


def _timeout_clock(real: Callable[[], float]) -> Callable[[], float]:
    """Return the clock of `threading` and `queue`, which only asks whether a wait has timed out.

    So a wait with a timeout does not make the time part of the state. If a thread has a spurious
    wakeup, its timeout starts again.
    """

    def clock() -> float:
        around = here.sandbox
        if type(around) is not Around:
            return real()
        me, deadline = around.loop.threads.current, sys._getframe(1).f_locals.get("endtime")
        if me is not None and deadline is None:
            me.has_timed_out = False
        return deadline if me is not None and me.has_timed_out and deadline else 0.0

    return clock


# -- executors -----------------------------------------------------------------------------------


def _executor(
    around: Around, real: Any, pool: Any, max_workers: int | None = None, *args: Any, **how: Any
) -> None:
    if is_aside():
        real(pool, max_workers, *args, **how)
        return
    real(pool, WORKERS if max_workers is None else max_workers, *args, **how)
    pool._happysim_is_own = True
    if pool._thread_name_prefix.startswith("ThreadPoolExecutor-"):
        pool._thread_name_prefix = f"ThreadPoolExecutor-{_serial(around)}"


def _submit(around: Around, real: Any, pool: Any, /, *args: Any, **how: Any) -> Any:
    if is_aside():
        return sandboxed(None, partial(real, pool, *args, **how))
    _adopt(around, pool)
    future = real(pool, *args, **how)
    # Or the interpreter would join them when it exits.
    for each in pool._threads:
        _WORKERS_TO_JOIN.pop(each, None)
    me = around.loop.threads.current
    if me is not None and me.submits_left:
        me.submits_left -= 1
        if not me.submits_left:
            return future
    around.locks.switch()
    return future


def _map(around: Around, real: Any, pool: Any, /, *args: Any, **how: Any) -> Any:
    me = around.loop.threads.current
    if me is None or how or is_aside():
        return keeping_on_stack(real(pool, *args, **how))
    me.submits_left = jobs_of_map(pool, args[1:], sys._getframe(2))
    try:
        return keeping_on_stack(real(pool, *args))
    finally:
        me.submits_left = 0


def _shutdown(around: Around, real: Any, pool: Any, *args: Any, **how: Any) -> None:
    _adopt(around, pool)
    real(pool, *args, **how)


def _adopt(around: Around, pool: Any) -> None:
    """Give the run its own workers in a pool that was created before it."""
    if "_happysim_is_own" in vars(pool):
        return
    fresh = {
        "_happysim_is_own": True,
        "_threads": set(),
        "_idle_semaphore": threading.Semaphore(0),
        "_work_queue": queue.SimpleQueue(),
        "_shutdown": pool._shutdown,
    }
    for name in fresh:
        around.patches.follow(pool, name)
    vars(pool).update(fresh)


def _set_exception(around: Around, real: Any, future: Any, exception: Any) -> None:
    if is_assertion(exception):
        around.loop.threads.failed.append(future)
    elif isinstance(exception, Exception):
        around.loop.threads.unread.append(future)
    real(future, exception)


def _lock_order(around: Around, real: Any, locker: Any, futures: Any) -> None:
    """`wait` and `as_completed` lock futures in the order of their addresses."""
    locker.futures = sorted(futures, key=hash)


def _retrieve(around: Around, real: Any, future: Any, *args: Any, **how: Any) -> Any:
    try:
        return real(future, *args, **how)
    finally:
        for failed in around.loop.threads.failed, around.loop.threads.unread:
            if future._exception is not None and future in failed:
                failed.remove(future)


# -- event loops ---------------------------------------------------------------------------------


def _new_loop(around: Around, *args: Any, **how: Any) -> Any:
    return around.loop.lend()


def _get_loop(around: Around, real: Any, policy: Any) -> Any:
    """Emulate `get_event_loop` on a thread that runs no loop."""
    loop, me = around.loop, around.loop.threads.current
    if me is not None and me.event_loop is not None:
        return me.event_loop
    if me is not None and me.number:
        raise RuntimeError(f"There is no current event loop in thread {me.face.name!r}.")
    loop.is_lent = loop.config.is_plain
    return loop


def _set_loop(around: Around, real: Any, policy: Any, loop: Any) -> None:
    me = around.loop.threads.current
    # The main thread of an async program always has its running loop.
    if me is not None and (me.number or around.loop.config.is_plain):
        me.event_loop = loop


_POLICY = next(each for each in vars(asyncio.events) if each.endswith("BaseDefaultEventLoopPolicy"))
SHIMS: dict[str, Callable[..., Any]] = {
    "threading:Thread.__init__": _number,
    "threading:Thread.start": _start,
    "threading:Thread.join": _join,
    "threading:Thread.is_alive": _is_alive,
    "threading:Event.is_set": _peek,
    "threading:_newname": lambda around, real, form: form % _serial(around),
    "threading:get_ident": _ident,
    "_thread:get_ident": _raw_ident,
    "threading:get_native_id": _native_id,
    "_thread:get_native_id": _native_id,
    "threading:enumerate": _enumerate,
    "threading:active_count": lambda around, real: len(_enumerate(around, real)),
    "concurrent.futures.thread:ThreadPoolExecutor.__init__": _executor,
    "concurrent.futures.thread:ThreadPoolExecutor.submit": _submit,
    "concurrent.futures:Executor.map": _map,
    "concurrent.futures.thread:ThreadPoolExecutor.shutdown": _shutdown,
    "concurrent.futures:Future.__init__": _number,
    "concurrent.futures:Future.set_exception": _set_exception,
    "concurrent.futures._base:_AcquireFutures.__init__": _lock_order,
    "concurrent.futures:Future.result": _retrieve,
    "concurrent.futures:Future.exception": _retrieve,
    "gc:collect": lambda around, *args, **how: around.loop.collect(*args, **how),
    "asyncio:new_event_loop": _new_loop,
    "asyncio.events:new_event_loop": _new_loop,
    f"asyncio.events:{_POLICY}.new_event_loop": _new_loop,
    f"asyncio.events:{_POLICY}.get_event_loop": _get_loop,
    f"asyncio.events:{_POLICY}.set_event_loop": _set_loop,
}


def install() -> None:
    """Make the changes that are not shims. Outside a program they have no effect."""
    for kind in (threading.Thread, Future):
        replace_identity_hash(kind, _hash)
    for module, name in (threading, "_time"), (queue, "time"):
        setattr(module, name, _timeout_clock(getattr(module, name)))
