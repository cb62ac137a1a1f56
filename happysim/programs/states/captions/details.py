"""The details that a counterexample shows of a state: task names, ready tasks, await chains."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Iterator
from functools import partial
from types import AsyncGeneratorType, CoroutineType, FrameType, GeneratorType
from typing import Any

from happysim.model.raised import Details, Line, Place, Stack, lines_of
from happysim.programs.comprehensions import function_name
from happysim.programs.frames import name_of, package_of
from happysim.programs.heap.isolated_modules import is_own
from happysim.programs.states.captions.task_text import called_in, shown_frame, task_text
from happysim.programs.threads.fingerprint import paused
from happysim.programs.threads.locks import Locks
from happysim.programs.threads.thread import ProgramThread, Wait
from happysim.sandbox.ownership import Ownership

# The prefix of the attributes `_frame` and `_await`.
_PREFIXES = {CoroutineType: "cr", AsyncGeneratorType: "ag", GeneratorType: "gi"}
# These hold a coroutine or an async generator, but have no attribute for it.
_WRAPPERS = frozenset(
    {"async_generator_asend", "async_generator_athrow", "coroutine_wrapper", "anext_awaitable"}
)
_NOTHING = Details()


def details_of(loop: Any) -> Details:
    """Return the task names, ready tasks and logged errors of `loop`, for a counterexample."""
    named = ((each, name) for each in loop.tasks if (name := name_of(each)))
    names = tuple((task_text(each), name) for each, name in named)
    owners = (getattr(each._callback, "__self__", None) for each in loop._ready)
    ready = tuple(filter(None, (_caption(each) for each in owners if each is not None)))
    if names or ready or loop.logged:
        return Details(names, tuple(dict.fromkeys(ready)), tuple(loop.logged))
    return _NOTHING


def with_waits(at: str, loop: Any, locks: Locks) -> Place:
    """Return the location `at` with the stacks of blocked tasks and threads, and logged errors."""
    ownership = loop.config.ownership
    tasks = [each for each in loop.tasks if isinstance(each, asyncio.Task) and not each.done()]
    stacks = [_task_stack(each, ownership) for each in tasks]
    threads = [each for each in paused(loop.threads) if not each.is_idle]
    stacks += [_thread_stack(each, ownership, locks) for each in threads]
    blocked = [each._replace(is_blocked=True) for each in stacks if each is not None and each.lines]
    # The user's tasks come first, because a long list is cut short.
    blocked.sort(key=lambda each: not any(line.is_own for line in each.lines))
    return Place.of(at, [*loop.logged, *blocked])


def _caption(task: object) -> str:
    """Return the name of `task`, or else of its function, or "" if it runs only framework code."""
    if not issubclass(type(task), asyncio.Task):
        return ""
    frame = shown_frame(task)  # type: ignore[arg-type]
    return "" if frame is None else name_of(task) or function_name(frame)


def _title(task: asyncio.Task[Any]) -> str:
    if name := name_of(task):
        return f"task {name!r}"
    frame = getattr(task.get_coro(), "cr_frame", None)
    # The task of a test begins in a wrapper of ours, whose name would mean nothing to the user.
    if frame is not None and package_of(frame) == "happysim" and (own := shown_frame(task)):
        return f"task {function_name(own)}()"
    return f"task {getattr(task.get_coro(), '__name__', '')}()"


def _task_stack(task: Any, ownership: Ownership) -> Stack | None:
    waiter = task._fut_waiter
    if waiter is None:  # It is running, so it is blocked with its thread.
        return None
    awaited = waiter._children if type(waiter).__name__ == "_GatheringFuture" else [waiter]
    others = [
        _title(each) for each in awaited if isinstance(each, asyncio.Task) and not each.done()
    ]
    ending = f"waits for {', '.join(others)}" if others else ""
    return Stack(
        f"{_title(task)} is blocked", _lines([*chain_of(task.get_coro())], ownership), ending
    )


def chain_of(awaited: Any) -> Iterator[FrameType]:
    """Yield the frames of a suspended awaitable, outermost first, also in async generators."""
    while awaited is not None:
        kind = type(awaited)
        if kind.__name__ in _WRAPPERS:
            awaited = next(iter(gc.get_referents(awaited)), None)
            continue
        prefix = _PREFIXES.get(kind)
        frame = getattr(awaited, f"{prefix}_frame") if prefix else None
        # The awaited object of a running frame cannot be read safely.
        if frame is None or frame.f_back is not None:
            return
        yield frame
        awaited = awaited.gi_yieldfrom if prefix == "gi" else getattr(awaited, f"{prefix}_await")


def thread_name(thread: ProgramThread) -> str:
    """Return the name that the program gave `thread`, or an empty text."""
    name: str = vars(thread.face).get("_name", "")
    is_named = thread.number and not name.startswith(("Thread-", "ThreadPoolExecutor-", "asyncio_"))
    return name if is_named else ""


def holder_for(thread: ProgramThread, locks: Locks) -> ProgramThread | None:
    """Return the thread that holds the lock for which `thread` waits, if it does."""
    if thread.why is not Wait.LOCK or not isinstance(thread.is_ready, partial):
        return None
    lock = thread.is_ready.args[0]
    number = next((owner for each, (owner, _) in locks.held.items() if each is lock), None)
    return next((each for each in locks.threads.all if each.number == number), None)


def _thread_stack(thread: ProgramThread, ownership: Ownership, locks: Locks) -> Stack | None:
    frames = thread.strand.frames()[::-1]
    if not any(is_own(ownership, each) for each in frames):
        return None
    last = max(at for at, each in enumerate(frames) if package_of(each) != "happysim")
    primitive = next(filter(None, map(called_in, frames[last + 1 :])), "")
    title = f"{thread.title} ({name!r})" if (name := thread_name(thread)) else thread.title
    holder = holder_for(thread, locks)
    ending = primitive and f"in {primitive}" + (f", which {holder.title} holds" if holder else "")
    return Stack(f"{title} is blocked", _lines(frames, ownership), ending)


def _lines(frames: list[FrameType], ownership: Ownership) -> tuple[Line, ...]:
    return lines_of(((each, each.f_lineno) for each in frames), ownership)
