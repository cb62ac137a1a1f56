"""Finds the threads that were running before a check, and the data that they share with it.

No search schedules such a thread. It would act on the made-up states of runs, and a run that
waits for it would block forever. So shared data that either side may change is an error before the
first step.
"""

from __future__ import annotations

import sys
import threading
import traceback
from collections.abc import Hashable, Iterable
from functools import lru_cache
from types import FrameType
from typing import Any, NamedTuple

from happysim.sandbox.footprint import CHANNELS, TOOLS, Footprint
from happysim.sandbox.ownership import Owner, Ownership, package_of

_POOL = "concurrent.futures.thread"
_WATCHDOG = "happysim.sandbox.watchdog"
# The attributes in which a `Thread` and a `Timer` keep their call.
_CALLS = ("_target", "_args", "_kwargs", "function", "args", "kwargs")
# Any thread passes through these, as in a patched `time.sleep`.
_PATCHES = ("happysim.sandbox.", "happysim.programs.shims.", "happysim.programs.threads.locks")


class OlderThread(NamedTuple):
    """A running thread's `name`, and what it can reach.

    It may be the worker of an executor, or that of a `QueueListener`, which has only its queue.
    """

    name: str
    footprint: Footprint
    is_pooled: bool = False
    is_listener: bool = False


def older_threads(ownership: Ownership) -> list[OlderThread]:
    """Return the running threads, without those of tools and the idle workers of executors.

    The main thread is left out too: if it does not run the check, it waits for it.
    """
    faces = {thread.ident: thread for thread in threading.enumerate()}
    tops = sys._current_frames()
    # First, because this frame would otherwise hold itself in a cycle.
    del tops[threading.get_ident()]
    tops.pop(threading.main_thread().ident or 0, None)
    found = []
    for ident, top in tops.items():
        frames = [frame for frame, _ in traceback.walk_stack(top)]
        face = faces.get(ident)
        name = face.name if face else frames[-1].f_code.co_name
        if (listener := _listener_of(face)) is not None:
            footprint = Footprint(ownership, is_of_thread=True)
            footprint.add("queue", listener.queue)
            footprint.walk()
            found.append(OlderThread(name, footprint, is_listener=True))
        elif not _is_harmless(frames):
            is_pooled = any(_module_of(frame) == _POOL for frame in frames)
            found.append(OlderThread(name, _footprint_of(face, frames, ownership), is_pooled))
    return sorted(found, key=lambda thread: thread.name)


def _listener_of(face: threading.Thread | None) -> Any:
    """Return the `QueueListener` that the thread `face` runs, or None."""
    owner = getattr(getattr(face, "_target", None), "__self__", None)
    handlers = sys.modules.get("logging.handlers")
    return owner if handlers and issubclass(type(owner), handlers.QueueListener) else None


def has_older_reader(queue: object) -> bool:
    """Return whether a thread that no search schedules holds `queue`."""
    running = tuple(threading.enumerate())
    return len(running) > 1 and isinstance(queue, Hashable) and _is_held(queue, running)


@lru_cache(maxsize=8)
def _is_held(queue: object, running: tuple[threading.Thread, ...]) -> bool:
    """Compute `has_older_reader`. The answer is cached until other threads are `running`."""
    return any(id(queue) in thread.footprint.held for thread in older_threads(Ownership()))


def _is_harmless(frames: list[FrameType]) -> bool:
    """Return whether the stack `frames`, innermost first, is idle, a tool's or in a check."""
    if any(_module_of(frame) == _WATCHDOG for frame in frames):
        return True
    frames = [frame for frame in frames if not _module_of(frame).startswith(_PATCHES)]
    if not frames or any(package_of(frame) == "happysim" for frame in frames):
        return True
    if _module_of(frames[0]) == _POOL and frames[0].f_code.co_name == "_worker":
        return True
    packages = map(package_of, reversed(frames))
    starters = (name for name in packages if name in TOOLS or name not in sys.stdlib_module_names)
    return next(starters, "") in TOOLS


def _module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _footprint_of(face: Any, frames: list[FrameType], ownership: Ownership) -> Footprint:
    footprint = Footprint(ownership, is_of_thread=True)
    for frame in frames:
        if package_of(frame) not in TOOLS:
            footprint.add_frame(frame)
    if face is not None:
        footprint.add("run", type(face).run)
        owner = ownership.of_module(type(face).__module__)
        # The code of a subclass says which of its other attributes it uses.
        names = _CALLS if owner is Owner.USER else [*vars(face)]
        for name in names:
            footprint.add(name, vars(face).get(name), is_direct=owner is not Owner.LIBRARY)
    footprint.walk()
    return footprint


def footprint_of(roots: Iterable[tuple[str, Any]], ownership: Ownership) -> Footprint:
    """Return the footprint of checked code, which begins at the named `roots`."""
    footprint = Footprint(ownership)
    for title, root in roots:
        footprint.add(title, root)
    footprint.walk()
    return footprint


def describe_sharing(checked: Footprint, threads: Iterable[OlderThread]) -> str:
    """Describe the first data that `checked` code shares with one of `threads`, or return ""."""
    for thread in threads:
        if not thread.is_listener and (title := _shared(checked, thread.footprint)):
            return sharing_text(title, thread.name)
    return ""


def possible_sharing(checked: Footprint, threads: Iterable[OlderThread]) -> str:
    """Describe an object that `checked` code may share with a thread by a computed name, or ""."""
    for thread in threads:
        if checked.may_compute_names or thread.footprint.may_compute_names:
            for address, (title, _) in checked.namespaces.items():
                if address in thread.footprint.namespaces:
                    return f"may share a part of `{title}` with the thread {thread.name!r}"
    return ""


def sharing_text(data: str, thread: str) -> str:
    """Return the middle of an error's sentence, which goes on with what `thread` came before."""
    return f"shares `{data}` with the thread {thread!r}, which was started before"


def _shared(checked: Footprint, other: Footprint) -> str:
    """Return the title of data that both footprints have, and that one of them may change."""
    for address, title in checked.data.items():
        if address in other.held:
            is_channel = issubclass(type(other.held[address]), CHANNELS)
            if is_channel or checked.may_change(address) or other.may_change(address):
                return title
    for variable, title in checked.variables.items():
        may_change = checked.may_assign(variable) or other.may_assign(variable)
        if may_change and variable in other.variables:
            return title
    return ""
