"""Shims for `threading.Thread`, executors and their futures. Locks are in `threads/locks.py`."""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import queue
import sys
import threading
import warnings
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.programs.errors import is_assertion
from happysim.programs.fidelity.system import COLLECTED_CYCLES
from happysim.programs.frames import is_aside, own_caller, place
from happysim.programs.heap.stable_hashes import replace_identity_hash
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.executor import WORKERS
from happysim.programs.threads.reductions import jobs_of_map, note_identity
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import Wait
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.panics import is_panic
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.stacks import keeping_on_stack

_WORKERS_TO_JOIN: Any = vars(concurrent.futures.thread)["_threads_queues"]


def _init_with_hash(
    sandbox: ProgramSandbox, real: Any, made: Any, *args: Any, **kwargs: Any
) -> None:
    """Initialize the thread or future `made`, and give it a hash that is equal in every replay."""
    if not is_aside():
        vars(made)["_happysim_hash"] = next(sandbox.loop.threads.hashes)
    real(made, *args, **kwargs)


def _hash(value: Any) -> int:
    return vars(value).get("_happysim_hash") or object.__hash__(value)


def _next_name_number(sandbox: ProgramSandbox) -> int:
    sandbox.loop.threads.named += 1
    return sandbox.loop.threads.named


# -- threads -------------------------------------------------------------------------------------


def _start(sandbox: ProgramSandbox, real: Any, face: Any) -> None:
    if is_aside():  # A thread that a module starts at import outlives the run.
        sandboxed(None, real, face)
        return
    if not face._initialized:
        raise RuntimeError("thread.__init__() not called")
    if face._started._flag:
        raise RuntimeError("threads can only be started once")
    face._ident = face._native_id = sandbox.loop.threads.start(face).ident
    face._started._flag = True
    sandbox.locks.switch()


def _ident(sandbox: ProgramSandbox, real: Any) -> int:
    note_identity(sandbox.loop, sys._getframe(1).f_back)
    return sandbox.loop.threads.ident


def _raw_ident(sandbox: ProgramSandbox, real: Any) -> int:
    """Emulate `_thread.get_ident`, but return the real identifier during an import.

    The locks of `importlib` need the real one, because a module is loaded outside the run.
    """
    if is_aside():
        return int(real())
    note_identity(sandbox.loop, sys._getframe(1).f_back)
    return sandbox.loop.threads.ident


def _native_id(sandbox: ProgramSandbox, real: Any) -> int:
    note_identity(sandbox.loop, sys._getframe(1).f_back)
    return sandbox.pid() + sandbox.loop.threads.number


def _has_ended(threads: ThreadScheduler, face: Any) -> bool:
    return threads.of(face) is None


def _is_outside(face: Any) -> bool:
    """Return whether `face` is a real thread that was started before the run."""
    return face is not threading.main_thread() and face in sandboxed(None, threading.enumerate)


def _join(sandbox: ProgramSandbox, real: Any, face: Any, timeout: float | None = None) -> None:
    threads = sandbox.loop.threads
    if not face._started._flag:
        raise RuntimeError("cannot join thread before it is started")
    if face is threading.current_thread():
        raise RuntimeError("cannot join current thread")
    if _has_ended(threads, face) and _is_outside(face):
        sandbox.reject_outside_thread(face.name)
    if timeout is not None and timeout <= 0:
        sandbox.locks.switch()
    threads.wait(partial(_has_ended, threads, face), timeout, Wait.TURN)


def _is_alive(sandbox: ProgramSandbox, real: Any, face: Any) -> bool:
    sandbox.locks.switch()
    is_real = face is threading.main_thread() or _is_outside(face)
    return is_real or not _has_ended(sandbox.loop.threads, face)


def _enumerate(sandbox: ProgramSandbox, real: Any) -> list[threading.Thread]:
    sandbox.locks.switch()
    others = (each.face for each in sandbox.loop.threads.all if each.number)
    return [threading.main_thread(), *others]


def _is_set(sandbox: ProgramSandbox, real: Any, event: Any) -> Any:
    """Let other threads run, then call `Event.is_set`, which takes no lock but may be polled."""
    sandbox.locks.switch()
    return real(event)


def _timeout_clock(real: Callable[[], float]) -> Callable[[], float]:
    """Return a replacement for the clock `real` by which `threading` and `queue` time their waits.

    It returns the caller's deadline if the wait has timed out, and otherwise 0. So a wait with a
    timeout does not make the time part of the state. If a thread has a spurious wakeup, its timeout
    starts again.
    """

    def clock() -> float:
        sandbox = here.sandbox
        if type(sandbox) is not ProgramSandbox:
            return real()
        me, deadline = sandbox.loop.threads.current, sys._getframe(1).f_locals.get("endtime")
        if me is not None and deadline is None:
            me.has_timed_out = False
        return deadline if me is not None and me.has_timed_out and deadline else 0.0

    return clock


# -- executors -----------------------------------------------------------------------------------


def _executor(
    sandbox: ProgramSandbox,
    real: Any,
    pool: Any,
    max_workers: int | None = None,
    *args: Any,
    **kwargs: Any,
) -> None:
    if is_aside():
        real(pool, max_workers, *args, **kwargs)
        return
    real(pool, WORKERS if max_workers is None else max_workers, *args, **kwargs)
    pool._happysim_is_own = True
    if pool._thread_name_prefix.startswith("ThreadPoolExecutor-"):
        pool._thread_name_prefix = f"ThreadPoolExecutor-{_next_name_number(sandbox)}"


def _submit(sandbox: ProgramSandbox, real: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    if is_aside():
        return sandboxed(None, partial(real, pool, *args, **kwargs))
    _adopt(sandbox, pool)
    future = real(pool, *args, **kwargs)
    # Or the interpreter would join them when it exits.
    for each in pool._threads:
        _WORKERS_TO_JOIN.pop(each, None)
    me = sandbox.loop.threads.current
    if me is not None and me.submits_left:
        me.submits_left -= 1
        if not me.submits_left:
            return future
    sandbox.locks.switch()
    return future


def _map(sandbox: ProgramSandbox, real: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    me = sandbox.loop.threads.current
    if me is None or kwargs or is_aside():
        return keeping_on_stack(real(pool, *args, **kwargs))
    me.submits_left = jobs_of_map(pool, args[1:], sys._getframe(2))
    try:
        return keeping_on_stack(real(pool, *args))
    finally:
        me.submits_left = 0


def _shutdown(sandbox: ProgramSandbox, real: Any, pool: Any, *args: Any, **kwargs: Any) -> None:
    _adopt(sandbox, pool)
    real(pool, *args, **kwargs)


def _adopt(sandbox: ProgramSandbox, pool: Any) -> None:
    """Give the run its own workers and job queue in `pool`, if that was created before the run."""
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
        sandbox.patches.follow(pool, name)
    vars(pool).update(fresh)


def _set_exception(sandbox: ProgramSandbox, real: Any, future: Any, exception: Any) -> None:
    if is_assertion(exception):
        sandbox.loop.threads.failed.append(future)
    elif isinstance(exception, Exception) or is_panic(exception):
        sandbox.loop.threads.unread.append(future)
        sandbox.loop.hold_failed(future)
    real(future, exception)


def _order_futures(sandbox: ProgramSandbox, real: Any, locker: Any, futures: Any) -> None:
    """Make `wait` and `as_completed` lock `futures` in the order of hashes, not of addresses."""
    locker.futures = sorted(futures, key=hash)
    sandbox.loop.threads.races.note_wait(futures)


def _retrieve(sandbox: ProgramSandbox, real: Any, future: Any, *args: Any, **kwargs: Any) -> Any:
    """Call a method that reads `future`, and record that its exception was retrieved."""
    try:
        return real(future, *args, **kwargs)
    finally:
        sandbox.loop.threads.races.note_read(future)
        for failed in sandbox.loop.threads.failed, sandbox.loop.threads.unread:
            if future._exception is not None and future in failed:
                failed.remove(future)


def _collect(sandbox: ProgramSandbox, /, *args: Any, **kwargs: Any) -> int:
    """Emulate `gc.collect`. It drops the errors of finalizers, which may be of other runs."""
    config = sandbox.loop.config
    errors = {category for action, _, category, *_ in warnings.filters if action == "error"}
    if config.is_test and errors - {DeprecationWarning}:
        config.notes.gaps.add(COLLECTED_CYCLES.note(place(own_caller(config.ownership))))
    return sandbox.loop.collect(*args, **kwargs)


# -- event loops ---------------------------------------------------------------------------------


def _new_loop(sandbox: ProgramSandbox, *args: Any, **kwargs: Any) -> Any:
    return sandbox.loop.lend()


def _get_loop(sandbox: ProgramSandbox, real: Any, policy: Any) -> Any:
    """Emulate `get_event_loop` on a thread that runs no loop."""
    loop, me = sandbox.loop, sandbox.loop.threads.current
    if me is not None and me.event_loop is not None:
        return me.event_loop
    if me is not None and (me.number or me.has_set_loop):
        raise RuntimeError(f"There is no current event loop in thread {me.face.name!r}.")
    loop.is_lent = loop.config.is_plain
    return loop


def loop_for_plugin() -> Any:
    """Return the current loop. If there is none, set the run's own, as an async plugin would."""
    if running := asyncio._get_running_loop():
        return running
    sandbox = here.sandbox
    if not isinstance(sandbox, ProgramSandbox):  # The test is repeated on stock asyncio.
        with suppress(RuntimeError):
            return asyncio.get_event_loop()
        asyncio.set_event_loop(asyncio.new_event_loop())
        return asyncio.get_event_loop()
    me = sandbox.loop.threads.current
    if me is None:
        return sandbox.loop
    if me.event_loop is None:
        sandbox.loop.is_lent = sandbox.loop.config.is_plain
        me.event_loop = sandbox.loop
    return me.event_loop


def _set_loop(sandbox: ProgramSandbox, real: Any, policy: Any, loop: Any) -> None:
    me = sandbox.loop.threads.current
    # The main thread of an async program always has its running loop.
    if me is not None and (me.number or sandbox.loop.config.is_plain):
        me.event_loop = loop
        me.has_set_loop = True
        if not me.number:
            sandbox.loop.current_loop = id(loop)


_POLICY = next(each for each in vars(asyncio.events) if each.endswith("BaseDefaultEventLoopPolicy"))
SHIMS: dict[str, Callable[..., Any]] = {
    "threading:Thread.__init__": _init_with_hash,
    "threading:Thread.start": _start,
    "threading:Thread.join": _join,
    "threading:Thread.is_alive": _is_alive,
    "threading:Event.is_set": _is_set,
    "threading:_newname": lambda sandbox, real, form: form % _next_name_number(sandbox),
    "threading:get_ident": _ident,
    "_thread:get_ident": _raw_ident,
    "threading:get_native_id": _native_id,
    "_thread:get_native_id": _native_id,
    "threading:enumerate": _enumerate,
    "threading:active_count": lambda sandbox, real: len(_enumerate(sandbox, real)),
    "concurrent.futures.thread:ThreadPoolExecutor.__init__": _executor,
    "concurrent.futures.thread:ThreadPoolExecutor.submit": _submit,
    "concurrent.futures:Executor.map": _map,
    "concurrent.futures.thread:ThreadPoolExecutor.shutdown": _shutdown,
    "concurrent.futures:Future.__init__": _init_with_hash,
    "concurrent.futures:Future.set_exception": _set_exception,
    "concurrent.futures._base:_AcquireFutures.__init__": _order_futures,
    "concurrent.futures:Future.result": _retrieve,
    "concurrent.futures:Future.exception": _retrieve,
    "gc:collect": _collect,
    "asyncio:new_event_loop": _new_loop,
    "asyncio.events:new_event_loop": _new_loop,
    f"asyncio.events:{_POLICY}.new_event_loop": _new_loop,
    f"asyncio.events:{_POLICY}.get_event_loop": _get_loop,
    f"asyncio.events:{_POLICY}.set_event_loop": _set_loop,
}
# On recent versions of Python, asyncio reads the outcome of a job with this method.
if hasattr(Future, "_get_snapshot"):
    SHIMS["concurrent.futures:Future._get_snapshot"] = _retrieve


def install() -> None:
    """Give threads and futures stable hashes, and replace the clock of timed waits, in programs."""
    for kind in (threading.Thread, Future):
        replace_identity_hash(kind, _hash)
    for module, name in (threading, "_time"), (queue, "time"):
        PATCHES.replace(module, name, _timeout_clock)
