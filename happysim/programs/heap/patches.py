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
from collections.abc import Callable, Iterator
from functools import lru_cache
from logging import Logger
from operator import itemgetter
from types import CodeType, ModuleType
from typing import Any, Protocol

from happysim.programs.frames import is_aside
from happysim.programs.heap.changes import differ
from happysim.programs.heap.places import Entries, Held, Items, Place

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


class Patches(dict[Place, Held | None]):
    """The attributes that one run has monkeypatched, each mapped to the value that is swapped out.

    While the run executes, that is the unpatched value. While it is paused, that is the patch, or
    None if there is no patch, so that the run sees what other code assigns meanwhile.
    """

    def follow(self, owner: Any, name: str) -> bool:
        """Track `owner.name`, so that a patch of it is undone whenever this run is paused.

        Return False if it is already tracked, or if `owner` has no attribute dict.
        """
        is_new = not any(each.owner is owner and each.name == name for each in self)
        if is_new := is_new and _space(owner) is not None:
            place = OneAttribute(name, owner)
            self[place] = place.first
            for each in WHEN_FOLLOWED:
                each(owner, name)
        return is_new

    def follow_items(self, items: list[Any] | dict[Any, Any]) -> None:
        """Track the content of `items`, as `follow` does an attribute."""
        if not any(each.owner is items for each in self):
            place = Entries("", items) if isinstance(items, dict) else Items("", items)
            self[place] = place.first

    def swap(self, is_pausing: bool) -> None:
        """Swap the patched and unpatched values of attributes, when the run resumes or pauses."""
        for place, other in self.items():
            self[place] = now = place.read()
            if other is not None and differ(now, other):
                place.write(other)
            elif is_pausing:
                self[place] = None

    def parts(self) -> list[Any]:
        """Return the owner, name and value of each patch that is in effect, for the fingerprint."""
        return [
            (place.owner, place.name, now)
            for place, other in self.items()
            if other is not None and differ(now := place.read(), other)
        ]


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
    code: CodeType, space: dict[str, Any], is_own: Callable[[object], bool]
) -> Iterator[tuple[Any, str]]:
    """Yield the owner and name of each library attribute that `code` assigns, as in `a.b = c`.

    `space` is the globals of `code`. `is_own(module_name)` is true for the program's own modules,
    which are skipped.
    """
    for first, *path, name in _assigned_paths(code):
        owner = space.get(first)
        for each in path:
            owner = vars(owner).get(each) if isinstance(owner, ModuleType | type) else None
        if isinstance(owner, ModuleType | type):
            module = owner.__module__ if isinstance(owner, type) else owner.__name__
            if not is_own(module):
                yield owner, name


@lru_cache(maxsize=1 << 14)
def _assigned_paths(code: CodeType) -> list[tuple[str, ...]]:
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
