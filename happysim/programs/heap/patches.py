"""Monkeypatches of libraries, kept private to one run and included in its state.

Library modules and classes are too large to compare after each step. So single attributes are
tracked: those that `mock.patch` or pytest's `monkeypatch` replaces, and those that the program's
code assigns to, as in `httpx.get = fake`.
"""

from __future__ import annotations

import dis
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat
from logging import Logger
from operator import is_, itemgetter
from types import CodeType, ModuleType
from typing import Any, Protocol

from happysim.programs.frames import is_aside
from happysim.programs.heap.changes import differ
from happysim.programs.heap.places import Entries, Held, Items, Place
from happysim.sandbox.patching import ABSENT

# The opcodes, without inline caches, that `a.b.c = d` and `a.b.c += d` have in common.
_ASSIGNMENT = re.compile(
    rb"\x%02x\x%02x*[\x%02x\x%02x]"
    % itemgetter("LOAD_GLOBAL", "LOAD_ATTR", "STORE_ATTR", "COPY")(dis.opmap)
)
_PADDING = bytes([dis.opmap["CACHE"], dis.opmap["EXTENDED_ARG"]])
# Callbacks that get the owner and the name of each attribute that becomes private to a run.
WHEN_FOLLOWED: list[Callable[[Any, str], None]] = []


def _space(owner: Any) -> Any:
    """Return the attribute dict of `owner`. `sys.modules` counts as its own attribute dict."""
    return owner if owner is sys.modules else getattr(owner, "__dict__", None)


class OneAttribute(Place):
    """The attribute `name` in the `__dict__` of `owner`, which can be saved and restored."""

    def read(self) -> Held:
        space = _space(self.owner)
        return (space[self.name],) if self.name in space else ()

    def write(self, held: Held) -> None:
        if not isinstance(self.owner, type):
            space = _space(self.owner)
            space.update({self.name: held[0]}) if held else space.pop(self.name, None)
            if self.name == "level" and isinstance(self.owner, Logger):
                self.owner.manager._clear_cache()  # type: ignore[attr-defined]
        elif held:
            type.__setattr__(self.owner, self.name, held[0])
        else:
            type.__delattr__(self.owner, self.name)


class Patches:
    """The attributes and containers that one run may have monkeypatched.

    If it has not patched one, it sees what other code assigns while it is paused.
    """

    def __init__(self) -> None:
        # The content of each location outside the run, as of its latest step.
        self._unpatched: dict[Place, Held] = {}
        # The content inside the run, as of its latest pause, if that differs.
        self._patched: dict[Place, Held] = {}
        # Each run tracks several globals of modules, so those are compared all at once.
        self._spaces: list[dict[str, Any]] = []
        self._names: list[str] = []
        self._values: list[Any] = []
        self._other_places: list[Place] = []

    def follow(self, owner: Any, name: str) -> bool:
        """Track `owner.name`, so that a patch of it is undone whenever this run is paused.

        Return False if it is already tracked, or if `owner` has no attribute dict.
        """
        is_known = any(place.owner is owner and place.name == name for place in self._unpatched)
        if is_known or _space(owner) is None:
            return False
        place = OneAttribute(name, owner)
        self._unpatched[place] = place.first
        if issubclass(type(owner), ModuleType):
            self._spaces.append(vars(owner))
            self._names.append(name)
            self._values.append(vars(owner).get(name, ABSENT))
        else:
            self._other_places.append(place)
        for callback in WHEN_FOLLOWED:
            callback(owner, name)
        return True

    def follow_items(self, items: list[Any] | dict[Any, Any]) -> None:
        """Track the content of `items`, as `follow` does an attribute."""
        if not any(place.owner is items for place in self._unpatched):
            place = Entries("", items) if isinstance(items, dict) else Items("", items)
            self._unpatched[place] = place.first
            self._other_places.append(place)

    def swap_in(self) -> None:
        """Apply the patches, because the run resumes."""
        if changed := self.in_effect():
            self._unpatched.update(changed)
            self._values = list(self._globals())
        for place, held in self._patched.items():
            if differ(place.read(), held):
                place.write(held)
        self._patched = {}

    def swap_out(self) -> None:
        """Undo the patches, because the run pauses."""
        self._patched = self.in_effect()
        for place in self._patched:
            place.write(self._unpatched[place])

    def left_behind(self) -> dict[Place, Held]:
        """Return the patches that were in effect when the run last paused."""
        return self._patched

    def parts(self) -> list[Any]:
        """Return the owner, name and value of each patch that is in effect, for the fingerprint."""
        return [(place.owner, place.name, held) for place, held in self.in_effect().items()]

    def _globals(self) -> Iterator[Any]:
        return map(dict.get, self._spaces, self._names, repeat(ABSENT))

    def in_effect(self) -> dict[Place, Held]:
        """Return the content of each location that differs from the unpatched one."""
        suspects: Iterable[Place] = self._unpatched
        if all(map(is_, self._globals(), self._values)):
            suspects = self._other_places
        found = {}
        for place in suspects:
            held = place.read()
            if differ(held, self._unpatched[place]):
                found[place] = held
        return found


class _Run(Protocol):
    patches: Patches


def mock_patch(sandbox: _Run, real: Any, patcher: Any) -> Any:
    """Make the attribute that the `mock.patch` `patcher` is about to replace private to the run."""
    sandbox.patches.follow(patcher.getter(), patcher.attribute)
    return real(patcher)


def mock_start(sandbox: _Run, real: Any, patcher: Any) -> Any:
    """Intercept `patch(...).start`, so that `patch.stopall` stops only this run's patches."""
    if sandbox.patches.follow(type(patcher), "_active_patches"):
        type(patcher)._active_patches = []
    return real(patcher)


class Environment(dict[Any, Any]):
    """The `os.environ` of a run that has changed it. The process's environment is unaffected."""

    def __init__(self, first: dict[Any, Any]) -> None:
        super().__init__(first)
        self.first = first

    def parts(self) -> Any:
        """Return the environment variables that the run has set and deleted, for its fingerprint.

        The others are left out, because they differ between computers.
        """
        return sorted(self.items() - self.first.items()), sorted(self.first.keys() - self.keys())


def change_variable(sandbox: _Run, real: Any, environ: Any, name: Any, *value: Any) -> None:
    """Set the environment variable `name` for this run only, or without a `value` delete it.

    This is the shim of `os.environ.__setitem__` and `__delitem__`.
    """
    if is_aside():  # A variable that a module sets during its import is permanent.
        real(environ, name, *value)
        return
    if type(environ._data) is not Environment:
        own = Environment(environ._data)
        for each in (os.environ, getattr(os, "environb", os.environ)):
            sandbox.patches.follow(each, "_data")
            vars(each)["_data"] = own
    if value:
        environ._data[environ.encodekey(name)] = environ.encodevalue(*value)
    elif environ._data.pop(environ.encodekey(name), None) is None:
        raise KeyError(name)


def assigned_in(
    paths: Iterable[tuple[str, ...]], space: dict[str, Any], is_own: Callable[[object], bool]
) -> Iterator[tuple[Any, str]]:
    """Yield the owner and name of each library attribute among the `assigned_paths` of code.

    `space` has its globals. `is_own(module_name)` is true for the program's own modules,
    which are skipped.
    """
    for first, *path, name in paths:
        owner = space.get(first)
        for each in path:
            owner = vars(owner).get(each) if isinstance(owner, ModuleType | type) else None
        if isinstance(owner, ModuleType | type):
            module = owner.__module__ if isinstance(owner, type) else owner.__name__
            if not is_own(module):
                yield owner, name


def assigned_paths(code: CodeType) -> list[tuple[str, ...]]:
    """Return the dotted names that start at a global and that `code` assigns to."""
    found: list[tuple[str, ...]] = []
    if not _ASSIGNMENT.search(code.co_code[::2].translate(None, _PADDING)):
        return found
    path: tuple[str, ...] = ()
    is_augmented = False
    for step in dis.get_instructions(code):
        if step.opname == "LOAD_GLOBAL":
            path, is_augmented = (step.argval,), False
        elif step.opname in ("COPY", "EXTENDED_ARG"):
            is_augmented |= step.opname == "COPY"
        elif not path or not step.opname.endswith("_ATTR"):
            path = ()
        elif step.opname == "LOAD_ATTR" and not is_augmented:
            path += (step.argval,)
        else:
            found.append((*path, step.argval))
            path = ()
    return found
