"""Whose code is this: the user's, a library's, Python's or happysim's?

The answer decides which globals are checked for hidden state, which frames a counterexample shows,
and which lines count for coverage.

Code that is not installed is the user's. An installed package is the user's if it defines something
under test: a node class, a program's target, a scenario or a property. That depends on the check,
so each check has its own `Ownership`, and earlier checks in a process cannot change its result.
"""

from __future__ import annotations

import enum
import os
import sys
import sysconfig
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache, partial
from operator import itemgetter
from pathlib import Path
from types import FrameType, FunctionType
from typing import Any

_PACKAGE = f"{Path(__file__).parents[1]}{os.sep}"
_PROTOCOLS = (f"{_PACKAGE}protocols{os.sep}", f"{_PACKAGE}suites{os.sep}")
_SITE_FOLDERS = frozenset({"site-packages", "dist-packages"})
_STDLIB, _PURELIB, _PLATLIB = (
    f"{path}{os.sep}" for path in itemgetter("stdlib", "purelib", "platlib")(sysconfig.get_paths())
)
# Windows keeps the compiled modules of the standard library outside its folder.
_DLLS = f"{Path(sys.base_exec_prefix, 'DLLs')}{os.sep}"


class Owner(enum.Enum):
    """The owner of a piece of code."""

    USER = enum.auto()
    LIBRARY = enum.auto()  # installed, and not under test
    PYTHON = enum.auto()  # the standard library
    GENERATED = enum.auto()  # compiled from a string, such as a dataclass's `__init__`
    PROTOCOL = enum.auto()  # `happysim.protocols` and `suites`, which users subclass and step into
    ENGINE = enum.auto()  # the rest of happysim


@lru_cache(maxsize=32_768)  # A loop over more modules than this would miss every time.
def owner_of_file(file: str) -> Owner:
    """Return the owner of `file` by its location alone: anything installed is a `LIBRARY`."""
    if file.startswith(_PACKAGE):
        return Owner.PROTOCOL if file.startswith(_PROTOCOLS) else Owner.ENGINE
    if file.startswith("<frozen"):
        return Owner.PYTHON
    if file == "<string>" or (file.startswith("<") and " generated " in file):
        return Owner.GENERATED
    # Before the standard library, because without a virtual environment that holds site-packages.
    if not _SITE_FOLDERS.isdisjoint(Path(file).parts) or file.startswith((_PURELIB, _PLATLIB)):
        return Owner.LIBRARY
    return Owner.PYTHON if file.startswith((_STDLIB, _DLLS)) else Owner.USER


def package_of(frame: FrameType) -> str:
    """Return the top-level package of the code in `frame`."""
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


def is_installed(file: str) -> bool:
    """Return whether `file` belongs to Python, happysim or a library, rather than to the user."""
    return owner_of_file(file) not in (Owner.USER, Owner.GENERATED)


@dataclass(frozen=True)
class Ownership:
    """The top-level `packages` that are the user's in one check, wherever they are installed."""

    packages: frozenset[str] = frozenset()

    @classmethod
    def of(cls, *definitions: object) -> Ownership:
        """Return an `Ownership` in which the packages of `definitions` count as the user's code.

        Each definition is a module name, a class, a function or a partial.
        """
        modules = []
        for each in definitions:
            modules.append(each if isinstance(each, str) else getattr(each, "__module__", ""))
            if isinstance(each, partial):
                modules += cls.of(each.func).packages
        return cls(frozenset(filter(None, map(_top, modules))))

    def __or__(self, other: Ownership) -> Ownership:
        return Ownership(self.packages | other.packages)

    def of_module(self, name: object) -> Owner:
        """Return the owner of the module called `name`."""
        return _owner(self.packages, name, _file_of(name) or _file_of(_top(name)))

    def of_file(self, file: str) -> Owner:
        """Return the owner of the source file `file`."""
        owner = owner_of_file(file)
        if owner is not Owner.LIBRARY and self.packages.isdisjoint(sys.stdlib_module_names):
            return owner  # Its module, which is slow to find, would make no difference.
        modules = (name for name in list(sys.modules) if _top(name) in self.packages)
        return _owner(self.packages, next((n for n in modules if _file_of(n) == file), ""), file)

    def of_frame(self, frame: FrameType) -> Owner:
        """Return the owner of the code that `frame` runs."""
        file = frame.f_code.co_filename
        owner = self.by_file.get(file)
        if owner is None:
            owner = self.by_file[file] = _owner(
                self.packages, frame.f_globals.get("__name__"), file
            )
        return owner

    @cached_property
    def by_file(self) -> dict[str, Owner]:
        """A cache of `of_frame` by file name, because each timer of a program walks its frames."""
        return {}

    def of_function(self, function: FunctionType) -> Owner:
        """Return the owner of the code of `function`, even if a decorator copied `__module__`."""
        module = function.__globals__.get("__name__")
        return _owner(self.packages, module, function.__code__.co_filename)


@lru_cache(maxsize=4096)
def _owner(packages: frozenset[str], module: object, file: str) -> Owner:
    top = _top(module)
    if top in sys.stdlib_module_names:
        return Owner.PYTHON
    owner = owner_of_file(file)
    return Owner.USER if owner is Owner.LIBRARY and top in packages else owner


def _top(module: object) -> str:
    return str(module).partition(".")[0]


def _file_of(name: object) -> str:
    """Return a module's file, a namespace package's first folder, or "" if there is neither."""
    space = getattr(sys.modules.get(str(name)), "__dict__", {})
    return str(space.get("__file__") or next(iter(folders_of(space)), ""))


def folders_of(variables: Mapping[str, Any]) -> Iterable[str]:
    """Return the folders of the package with these `variables`, or none if it is a plain module."""
    path = variables.get("__path__")
    # The `__path__` of a namespace package would look up its parent, which may be unloaded.
    return getattr(path, "_path", path) or ()
