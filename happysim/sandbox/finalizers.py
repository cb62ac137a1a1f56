"""Keeps the finalizers of a run's objects off the real network and files outside its steps.

Python does not record which code created an object, so a thread is cut off from the network
whenever such a finalizer may run on it, and `real_files.py` then looks at each change to a file:

- while it discards a run;
- while it runs the collector, until a full collection has removed the garbage of all runs;
- after it has finished as a thread of a program;
- after the `atexit` functions, when the interpreter destroys whatever is left.

Until then, a finalizer's change to a file is stopped only if a program uses the object's class.
"""

from __future__ import annotations

import atexit
import gc
import sys
import threading
import time
import weakref
from _thread import get_ident
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NoReturn

from happysim.sandbox.intercept import BEFORE_NETWORK, intercept_io, sandboxed
from happysim.sandbox.patching import CALLS, PATCHES

_OLDEST_GENERATION = 2
_WAITS_MAX, _WAIT_SECONDS = 500, 0.002
_THREADING: Any = threading


class CutOff(BaseException):
    """Ends a finalizer that uses the network or a file. A driver would retry after an `OSError`."""


class _Silence:
    """An unraisable hook that drops the errors of finalizers that were cut off."""

    def __init__(self, is_once: bool = False) -> None:
        self._outer, sys.unraisablehook, self._is_once = sys.unraisablehook, self, is_once

    def __call__(self, unraisable: Any) -> None:
        if self._is_once:
            self.end()
        is_dropped = unraisable.exc_type is CutOff or FINALIZERS.is_cut_off()
        if not is_dropped or unraisable.exc_type is KeyboardInterrupt:  # `signals.py` repeats it.
            self._outer(unraisable)

    def end(self) -> None:
        if sys.unraisablehook is self:
            sys.unraisablehook = self._outer


class _Anchor:
    """Puts an object in a cycle, so that only the collector frees it. A copy is empty."""

    happysim_unhashed = ("held",)

    def __init__(self, held: object) -> None:
        self.held = held

    def __reduce__(self) -> tuple[Any, ...]:
        return tuple, ()


class _Finalizers:
    def __init__(self) -> None:
        # Each blocks the network for C extensions, and returns the function that undoes this.
        self.of_compiled_code: list[Callable[[], Callable[[], None]]] = []
        # Each is called when a collection starts, and may keep objects from it.
        self.before_collection: list[Callable[[], None]] = []
        # How often the collector has started since the first step of a program.
        self.collections = 0
        # The identifiers of finished threads of programs.
        self.finished: set[int] = set()
        # Those that were waited for once, and may never end.
        self._blocked: set[int] = set()
        self._discarding: list[int] = []
        self._collecting: int | None = None
        self._interrupted: FrameType | None = None
        self._undo: list[Callable[[], None]] = []
        self._undo_io: Callable[[], None] = lambda: None
        self._watched: dict[int, weakref.ref[Any]] = {}
        self._is_installed = self._has_garbage = False

    def expect_garbage(self) -> None:
        """Record that a run may have left garbage, so that collections must block the network."""
        self._has_garbage = True
        if not self._is_installed:
            self._is_installed = True
            gc.callbacks.append(ON_COLLECTION)
            BEFORE_NETWORK.append(self.check)
            atexit.register(intercept_io)
            PATCHES.finders.append(self._wait_for_threads)

    def _wait_for_threads(self, level: int) -> None:
        """Let finished threads end the finalizers of their locals, before the patches go."""
        if not (self.finished and level < CALLS <= PATCHES.level):
            return
        for _ in range(_WAITS_MAX):
            busy = set(filter(self._is_finished, sys._current_frames())) - self._blocked
            if not busy - {get_ident()}:
                return
            sandboxed(None, time.sleep, _WAIT_SECONDS)
        self._blocked |= busy

    def _is_finished(self, ident: int) -> bool:
        # A later thread may have got the same identifier.
        thread = _THREADING._active.get(ident)
        is_unlisted = thread is None or isinstance(thread, _THREADING._DummyThread)
        return ident in self.finished and is_unlisted

    def watch(self, holder: object) -> None:
        """Once `holder` is collected, block the network for the finalizers of its objects.

        Python calls weak reference callbacks before it runs finalizers.
        """
        reference = weakref.ref(holder, self._on_death)
        self._watched[id(reference)] = reference

    def anchor(self, holder: object) -> None:
        """Like `watch`, for an object that is in no cycle, such as an error with its traceback."""
        anchor = vars(holder)["happysim_anchor"] = _Anchor(holder)
        self.watch(anchor)

    def _on_death(self, reference: weakref.ref[Any]) -> None:
        del self._watched[id(reference)]
        self._has_garbage = True
        if self._collecting == get_ident():
            self._cut_collector_off()

    def on_collection(self, phase: str, details: dict[str, int]) -> None:
        """Block the network for this thread while it collects garbage. This is a `gc` callback."""
        if phase == "start":
            self._collecting, self._interrupted = get_ident(), sys._getframe().f_back
            # Always, because a run may have left an object in state that all runs share.
            self._undo_io = intercept_io()
            if self._has_garbage:
                self._cut_collector_off()
            self.collections += 1
            for prepare in self.before_collection:
                prepare()
            return
        self._undo_io()
        self._collecting = self._interrupted = None
        while self._undo:
            self._undo.pop()()
        if details["generation"] == _OLDEST_GENERATION:
            self._has_garbage = False

    def _cut_collector_off(self) -> None:
        if not self._undo:
            self._undo = self._cut()

    def _cut(self) -> list[Callable[[], None]]:
        return [_Silence().end, intercept_io(), *(each() for each in self.of_compiled_code)]

    @contextmanager
    def discarding(self) -> Iterator[None]:
        """Block the network for this thread while it discards a run, and drop finalizer errors."""
        undo = self._cut()
        self._discarding.append(get_ident())
        try:
            yield
        finally:
            self._discarding.remove(get_ident())
            for each in undo:
                each()

    def is_cut_off(self) -> bool:
        """Return whether this thread may be running a finalizer of a run, outside of its steps."""
        me = get_ident()
        if me in self._discarding or (me == self._collecting and self._undo):
            return True
        if me in self.finished:
            return self._is_finished(me)
        return self._is_installed and sys.is_finalizing()

    def interrupted(self) -> FrameType | None:
        """Return the frame that the collector has interrupted, if this thread is collecting."""
        return self._interrupted if self._collecting == get_ident() else None

    def check(self) -> None:
        """Raise `CutOff` if this thread must not use the real network now."""
        if self.is_cut_off():
            self.stop()

    def stop(self) -> NoReturn:
        """Raise `CutOff` in the running finalizer, and keep Python from printing it."""
        if not isinstance(sys.unraisablehook, _Silence):
            _Silence(is_once=not sys.is_finalizing())
        raise CutOff


FINALIZERS = _Finalizers()
ON_COLLECTION = FINALIZERS.on_collection
