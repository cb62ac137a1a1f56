"""The patches that a check makes to the process, and when they are in place.

A check applies them and undoes them at its end (`patched`). A single call such as `World.step`
would take longer to undo them than to run, so it leaves them until `PATCHES.release`, which pytest
calls after each test. Outside a sandbox, a patch behaves as the original.

Other tools patch the same attributes. So a patch is applied only over the original, and undone only
if it is still there. If a mock has covered it, it is undone once the mock has put it back.
"""

from __future__ import annotations

import sys
import threading
import time
from builtins import id
from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from types import FunctionType, MethodDescriptorType, MethodType
from typing import Any

from happysim.sandbox import other_tools

# The levels of patching. Each includes those before it: the clocks, to log their readings; all
# intercepted calls; and the shims of programs.
NOTHING, CLOCKS, CALLS, SHIMS = range(4)
ABSENT: Any = object()
# In a tuple, where freezegun does not replace it.
_REAL = (time.monotonic_ns,)
_STDLIB = sys.stdlib_module_names
# The replacement of each patched function by the `id` of the original, and the reverse.
REPLACED: dict[int, Any] = {}
ORIGINALS: dict[int, Any] = {}
_KEPT_ALIVE: list[Any] = []


def register(real: Any, ours: Any) -> None:
    """Record that `ours` replaces the function `real` wherever user code holds it."""
    REPLACED[id(real)], ORIGINALS[id(ours)] = ours, real
    _KEPT_ALIVE.append(ours)


class Patch:
    """One place that holds `ours` instead of `real` from `level` on."""

    def __init__(
        self,
        level: int,
        read: Callable[[], Any],
        write: Callable[[Any], object],
        real: Any,
        ours: Any,
    ) -> None:
        self.level, self.read, self.write, self.real, self.ours = level, read, write, real, ours

    def apply(self) -> None:
        if self.read() is self.real:
            self.write(self.ours)

    def undo(self) -> bool:
        """Put the original back. Return False if another tool has covered the patch."""
        if (found := self.read()) is self.ours:
            self.write(self.real)
        return found is self.ours or found is self.real


class Replacement(Patch):
    """Replaces the attribute `name` of the module or class `owner` by `make(original)`.

    A test's fake in that place is left alone, as if the test had patched over ours.
    """

    def __init__(self, level: int, owner: Any, name: str, make: Callable[[Any], Any]) -> None:
        read = partial(vars(owner).get, name, ABSENT)
        super().__init__(level, read, self._write, object(), object())
        self.owner, self.name, self._make = owner, name, make
        self._genuine: Any = None
        self._may_have_aliases = False

    def _write(self, value: Any) -> None:
        if value is ABSENT:
            delattr(self.owner, self.name)
        else:
            setattr(self.owner, self.name, value)
        if not self._may_have_aliases:
            return
        if value is self.ours:
            self._write_aliases(self._genuine, self.ours)
        else:
            self._write_aliases(self.ours, self._genuine)

    def _write_aliases(self, old: Any, new: Any) -> None:
        """Replace the method `old` under its other names: `Thread.isAlive = Thread.is_alive`."""
        for alias in [name for name, held in vars(self.owner).items() if held is old]:
            setattr(self.owner, alias, new)

    def apply(self) -> None:
        found = self.read()
        if found is self.real or self.adopt(found):
            self.write(self.ours)
        elif found is not self.ours:
            PATCHES.on_fake(found)

    def adopt(self, found: Any) -> bool:
        """Take `found` for the original and make its replacement, or return False for a fake."""
        value = getattr(self.owner, self.name, None) if found is ABSENT else found
        inner: Any = value
        while _package_of(inner) == "happysim" and hasattr(inner, "__wrapped__"):
            inner = inner.__wrapped__
        if found is self.ours or value is None or hasattr(inner, "mock_calls"):
            return False
        is_class = isinstance(self.owner, type)
        home = (self.owner.__module__ if is_class else self.owner.__name__).partition(".")[0]
        package = _package_of(inner)
        if package in (home, "happysim") or package in _STDLIB:
            if self._genuine is not None and _name_of(inner) != _name_of(self._genuine):
                return False
            self._genuine = inner
        else:
            # Such code may be there for good, as a tracer's wrapper is.
            may_last = is_class or hasattr(inner, "__wrapped__") or home not in _STDLIB
            if self._genuine is not None or not may_last:
                return False
        self.real, self.ours = found, self._make(value)
        is_shim_in_stdlib = self.level == SHIMS and is_class and home in _STDLIB
        self._may_have_aliases = is_shim_in_stdlib and self._is_own_method(self._genuine)
        if self._may_have_aliases:
            register(value, self.ours)  # It may be a patch of a lower level.
            register(self._genuine, self.ours)
        return True

    def _is_own_method(self, value: Any) -> bool:
        """Return whether `value` is a method that the class shares with no unpatched class."""
        if type(value) not in (FunctionType, MethodDescriptorType):
            return False
        return bool(value.__qualname__ == f"{self.owner.__name__}.{self.name}")


def _name_of(function: Any) -> object:
    return getattr(function, "__name__", None)


def _package_of(value: Any) -> str:
    """Return the package whose Python code runs if `value` is called, or "builtins"."""
    while isinstance(value, MethodType | staticmethod | classmethod | partial):
        value = value.func if isinstance(value, partial) else value.__func__
    if isinstance(value, type):
        return value.__module__.partition(".")[0]
    if type(value) is not FunctionType:
        value = type(value).__call__
    return str(getattr(value, "__globals__", {}).get("__name__", "builtins")).partition(".")[0]


class _Patches:
    def __init__(self) -> None:
        self.level, self.is_lifted = NOTHING, False
        # The monotonic time of the latest `release`, or 0 while clock readings are logged.
        self.released_ns = 0
        # Each adds the patches that newly imported modules need. It gets the level that follows.
        self.finders: list[Callable[[int], None]] = []
        # Gets each fake that is left in the place of a patch. It may hold the original.
        self.on_fake: Callable[[Any], None] = lambda fake: None
        # Each is called once, when the next check begins with no patch in place.
        self.resets: list[Callable[[], None]] = []
        # Each is called once, when the last check ends.
        self.at_end: list[Callable[[], None]] = []
        self._by_level: list[dict[Hashable, Patch]] = [{} for _ in range(SHIMS + 1)]
        # The patches that may be in place, in order, and what else to undo with the shims.
        self._applied: dict[Patch, None] = {}
        self._undo: list[Callable[[], None]] = []
        # The levels that last between checks.
        self._floors = [NOTHING]
        self._checks = self._level_before = self._freezes = 0
        self._thawed = ExitStack()
        self._lock = threading.RLock()

    def add(self, key: Hashable, patch: Patch) -> None:
        """Add `patch`, and apply it if its level is in place. It supersedes one with this `key`."""
        with self._lock:
            known = self._by_level[patch.level].get(key)
            if known is not None and known.read() is known.ours:
                return
            self._by_level[patch.level][key] = patch
            if patch.level <= self.level or patch.read() is patch.ours:
                self._applied[patch] = None
            if patch.level <= self.level:
                patch.apply()

    def replace(self, owner: Any, name: str, make: Callable[[Any], Any]) -> None:
        """Replace `owner.name` by `make(original)` while the shims of programs are in place."""
        patch = Replacement(SHIMS, owner, name, make)
        self.add(patch, patch)

    def undo_later(self, undo: Callable[[], None]) -> None:
        """Call `undo` once, before the shims of programs are removed."""
        self._undo.append(undo)

    def require(self, level: int) -> None:
        """Apply the patches up to `level`, until the current check ends or `release` is called."""
        if self.level < level:
            self._move_to(level)

    def keep(self, level: int) -> None:
        """Apply the patches up to `level`, and keep them between checks until `drop(level)`."""
        self._floors.append(level)
        self.released_ns = 0
        self.require(level)

    def drop(self, level: int) -> None:
        """Undo one `keep(level)`, if there is one. The patches stay until `release`."""
        if level in self._floors:
            self._floors.remove(level)

    @property
    def is_checking(self) -> bool:
        return bool(self._checks)

    def is_kept(self, level: int) -> bool:
        """Return whether `keep(level)` is in effect."""
        return level in self._floors

    def release(self, is_between_tests: bool = True) -> None:
        """Undo the patches that are not kept, unless a check is running."""
        if self._checks:
            return
        if self.level or (self._applied and max(self._floors)):
            self._move_to(max(self._floors))
        elif self._applied:  # A mock covers them, maybe for good, so skip the costly finders.
            self._undo_above(NOTHING)
        if is_between_tests:
            self.released_ns = 0 if self.level else _REAL[0]()

    def _undo_above(self, level: int) -> None:
        """Undo the patches above `level`, also those that a mock has put back since it ended."""
        with self._lock:
            for patch in reversed([*self._applied]):
                if patch.level > level and patch.undo():
                    del self._applied[patch]

    def _move_to(self, level: int) -> None:
        with self._lock:
            for find in self.finders:
                find(level)
            while self._undo and level < SHIMS:
                self._undo.pop()()
            lower = self.level = min(level, self.level)
            self._undo_above(lower)
            try:
                for self.level in range(lower + 1, level + 1):
                    for patch in [*self._by_level[self.level].values()]:
                        self._applied.pop(patch, None)
                        self._applied[patch] = None
                        patch.apply()
            except BaseException:  # After Ctrl-C, the last level is incomplete.
                self.level = lower
                raise

    @contextmanager
    def lifted(self) -> Iterator[None]:
        """Undo all patches for the block, in which another tool finds or patches the originals."""
        with self._lock:
            level, was_lifted, self.is_lifted = self.level, self.is_lifted, True
            self._move_to(NOTHING)
            self._thawed.close()
            try:
                yield
            finally:
                self.is_lifted = was_lifted
                # A freeze that began inside the check is meant for it.
                if self._checks and other_tools.freezes() <= self._freezes:
                    self._thawed.enter_context(other_tools.real_clocks())
                self._move_to(level)

    def begin_check(self) -> None:
        with self._lock:
            self._checks += 1
            if self._checks == 1:
                self._level_before, self._freezes = self.level, other_tools.freezes()
                while self.resets and not self.level:
                    self.resets.pop()()
                # A mock may have come or gone since the patches were applied.
                if self.level:
                    self._move_to(NOTHING)
                self._thawed.enter_context(other_tools.real_clocks())
            self.require(max(CALLS, self._level_before))

    def end_check(self) -> None:
        with self._lock:
            self._checks -= 1
            if not self._checks:
                while self.at_end:
                    self.at_end.pop()()
                if self._freezes:
                    self._move_to(NOTHING)
                    self._thawed.close()
                self._move_to(max(self._level_before, *self._floors))


PATCHES = _Patches()
