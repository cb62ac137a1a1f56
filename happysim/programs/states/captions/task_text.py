"""Describes a program's tasks for counterexamples: the line of each, and its local variables."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable
from functools import partial
from types import FrameType
from typing import Any

from happysim.programs.comprehensions import COMPREHENSIONS, function_variables
from happysim.programs.frames import (
    frames_of,
    nearest_own,
    own_frame,
    ownership_in,
    package_of,
    step_name,
)
from happysim.programs.heap.isolated_modules import is_own
from happysim.programs.threads.fingerprint import paused
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox.cpython import FIELD_ATOMS, locals_of
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.stacks import variables_of

_CONTAINERS = frozenset({list, tuple, set, frozenset, dict})
_SHOWN = _CONTAINERS.union(FIELD_ATOMS)
_LENGTH_MAX = 60
# By module: the prefix that its public functions have in the standard library.
_EMULATED = {"happysim.programs.net.socket_api": "socket.", "happysim.programs.net.polling": ""}
# How Starlette keeps `app.state.sold`.
_STATE = re.compile(r"\._state(?:\['(\w+)'\])?")


def shown_frame(task: asyncio.Task[Any]) -> FrameType | None:
    """Return the program's frame in which `task` waits, or None if it has only framework code."""
    frame = None if task.done() else own_frame(task)
    return frame if frame and is_own(ownership_in(task), frame) else None


def is_shown(task: asyncio.Task[Any]) -> bool:
    """Return whether counterexamples show `task`, because it waits in the program's code."""
    return shown_frame(task) is not None


def task_text(task: asyncio.Task[Any]) -> str:
    """Describe `task` as `buy, line 12: left=1, item='pear'`.

    Return "" if it is running, or waits in framework code only.
    """
    frame = shown_frame(task)
    # A task that is running is paused with its thread.
    if frame is None or frame.f_back is not None:
        return ""
    return _frame_text(frame, partial(frames_of, task), locals_of, task.get_loop())


def task_texts(tasks: Iterable[asyncio.Task[Any]]) -> list[str]:
    """Return the sorted descriptions of those `tasks` that wait in the program's code."""
    return sorted(filter(None, map(task_text, tasks)))


def thread_texts(threads: ThreadScheduler) -> list[str]:
    """Describe each thread that is paused in the program's code, as `thread 1: like, line 7`."""
    texts = []
    for thread in paused(threads):
        if text := _thread_text(thread, threads.loop):
            texts.append(f"{thread.title}: {text}")
    return sorted(texts)


def _thread_text(thread: ProgramThread, loop: Any) -> str:
    """Describe the program's frame in which `thread` is paused. Return "" if there is none."""
    strand = thread.strand
    if strand.text is not None:
        return strand.text
    frame = nearest_own(strand.frames(), loop.config.ownership)
    if frame is None or not is_own(loop.config.ownership, frame):
        strand.text = ""
        return ""
    text = _frame_text(frame, strand.frames, variables_of, loop)
    # Another thread can change only a cell or the items of a container.
    code = frame.f_code
    has_cells = code.co_cellvars or code.co_freevars or code.co_name in COMPREHENSIONS
    if not has_cells and _CONTAINERS.isdisjoint(map(type, variables_of(frame).values())):
        strand.text = text
    return text


def thread_waits(thread: ProgramThread, ownership: Ownership) -> tuple[FrameType | None, str]:
    """Return the program's frame in which `thread` is paused, and the call that it waits in."""
    frames = thread.strand.frames()
    own = nearest_own(frames, ownership)
    if own is None or not is_own(ownership, own):
        return None, ""
    inner = reversed(frames[: frames.index(own)])
    return own, next(filter(None, map(called_in, inner)), "")


def called_in(frame: FrameType) -> str:
    """Return the name of the function in `frame`. A shim is named as the function it replaces."""
    if package_of(frame) != "happysim":
        return f"{frame.f_code.co_qualname}()"
    prefix, function = _EMULATED.get(frame.f_globals["__name__"]), frame.f_code.co_name
    if prefix is not None and not function.startswith("_"):
        return f"{prefix}{function}()"
    name = getattr(variables_of(frame).get("real"), "__qualname__", "")
    return name and f"{name.replace('__enter__', 'acquire').replace('lock.', 'Lock.')}()"


def _frame_text(
    frame: FrameType,
    stack: Callable[[], list[FrameType]],
    read: Callable[[FrameType], dict[str, Any]],
    loop: Any,
) -> str:
    """Describe `frame`, which is among those that `stack` returns. `read` returns its variables."""
    variables = read(frame)
    if frame.f_code.co_name in COMPREHENSIONS and not loop.config.has_old_names:
        frames = stack()
        variables = next(function_variables(frames[frames.index(frame) :], read), variables)
    held = [
        f"{name}={text}"
        for name, value in sorted(variables.items())
        if type(value) in _SHOWN and (text := _text(value))
    ]
    place = f"{step_name(frame, loop)}, line {frame.f_lineno}"
    return f"{place}: {', '.join(held)}" if held else place


def globals_text(changes: Iterable[tuple[str, Any]]) -> list[str]:
    """Format the short values among the changed globals, as `app.state.sold = ['pear']`."""
    found = []
    for path, value in changes:
        name = _STATE.sub(lambda match: f".{match[1]}" if match[1] else "", path).rstrip("'")
        if path.endswith("._state") and isinstance(value, dict):
            found += globals_text((f"{name}.{key}", each) for key, each in value.items())
        elif not name.startswith("app.router") and "._" not in name and (text := _text(value)):
            found.append(f"{name} = {text}")
    return list(dict.fromkeys(found))


def waits_for(task: asyncio.Task[Any]) -> str:
    """Return the call that the user's code in `task` awaits, such as `Lock.acquire()`."""
    frames, own = frames_of(task), own_frame(task)
    inner = frames[: frames.index(own)] if own in frames else frames
    names = [each.f_code.co_qualname for each in inner if not each.f_code.co_name.startswith("_")]
    if not names and inner and inner[-1].f_code.co_qualname == "Awaited.__await__":
        return "call()"
    return f"{names[-1]}()" if names else ""


def _text(value: Any, depth: int = 2) -> str:
    """Format `value` if it is small, plain data. Return "" otherwise."""
    kind = type(value)
    if kind in FIELD_ATOMS:
        is_short = kind not in (str, bytes) or len(value) <= _LENGTH_MAX
        return text if is_short and len(text := repr(value)) <= _LENGTH_MAX else ""
    if not depth or kind not in _SHOWN or len(value) >= 10:
        return ""
    parts = [_text(each, depth - 1) for each in value]
    values = [_text(each, depth - 1) for each in value.values()] if kind is dict else []
    if not all(parts) or not all(values):
        return ""
    if kind is dict:
        return f"{{{', '.join(map('{}: {}'.format, parts, values))}}}"
    if kind is list:
        return f"[{', '.join(parts)}]"
    if kind is tuple:
        return f"({', '.join(parts)}{',' if len(parts) == 1 else ''})"
    return f"{{{', '.join(sorted(parts))}}}" if parts else "set()"
