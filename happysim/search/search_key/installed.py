"""The code that is keyed by its files and its patches: Python, happysim and a few libraries.

Such code is *trusted*: its globals are taken to be constants and caches, which differ with the
tests that ran earlier. Any other library is keyed by its files and also by value, as the user's
code is, because its globals may be settings.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache, lru_cache, partial, partialmethod
from importlib.util import find_spec
from operator import is_
from types import FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple, TypeVar

from happysim.content.describe import digest
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.own_definitions import IMPORTED_AT_NS, changed_definitions, is_recorded
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.search.search_key.outside_data import CannotKey

_T = TypeVar("_T")
# Libraries for values, logs, metrics and tests. They are too large to walk for each search.
_TRUSTED_LIBRARIES = (
    *("attr.", "attrs.", "cryptography.", "google.protobuf.", "google._upb.", "msgspec.", "numpy."),
    *("pydantic.", "pydantic_core.", "pydantic_settings.", "typing_extensions."),
    *("loguru.", "structlog.", "opentelemetry.", "prometheus_client."),
    *("_pytest.", "pytest.", "pluggy."),
)


def package_name(module: str) -> str:
    """Return the top-level package of the module called `module`."""
    return module.partition(".")[0]


def module_owner(name: str) -> Owner:
    """Return the owner of the module `name` by its file, because a user's may shadow Python's."""
    for candidate in (name, package_name(name)):
        module = sys.modules.get(candidate)
        # cffi has objects that only claim to be modules.
        if module is not None and issubclass(type(module), ModuleType):
            namespace = namespace_of(module)
            file = namespace.get("__file__") or _first_folder(namespace.get("__path__", ()))
            if file:
                return owner_of_file(file)
    if package_name(name) in sys.stdlib_module_names:
        return Owner.PYTHON
    return Owner.USER


def _first_folder(path: Iterable[str]) -> str | None:
    # Iterating over the path of a namespace package may search all of `sys.path` again.
    return next(iter(getattr(path, "_path", path)), None)


def is_trusted(module: str) -> bool:
    """Return whether the module called `module` is keyed only by its files and its patches."""
    if f"{module}.".startswith(_TRUSTED_LIBRARIES):
        return True
    return module_owner(module) in (Owner.PYTHON, Owner.ENGINE)


def is_trusted_function(function: FunctionType) -> bool:
    """Return whether the code of `function` is from the file of a trusted module."""
    owner = owner_of_file(function.__code__.co_filename)
    if owner is Owner.LIBRARY:
        return is_trusted(str(function.__globals__.get("__name__")))
    return owner in (Owner.PYTHON, Owner.ENGINE)


# -- files ---------------------------------------------------------------------------------------


@cache
def files_digest(package: str) -> str:
    """Return a digest of the names, sizes and times of the files of the top-level `package`.

    It is cached, as the imported code is. Reading the files would take longer than all the rest.
    """
    try:
        spec = find_spec(package)
    except ValueError:  # The module was not imported from a file.
        spec = None
    if spec is None:
        return ""
    paths = []
    if spec.has_location and spec.origin:
        paths.append(spec.origin)
    for folder in spec.submodule_search_locations or ():
        paths += _files_in(folder)
    lines = []
    for path in sorted(paths):
        status = os.stat(path)  # noqa: PTH116 - a `Path` takes longer than the call
        if package == "happysim" and status.st_ctime_ns > IMPORTED_AT_NS:
            raise CannotKey("happysim has changed since it was imported")
        lines.append(f"{path!a} {status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}")
    return digest("\n".join(lines))


def _files_in(folder: str) -> list[str]:
    with os.scandir(folder) as listing:
        entries = {entry.name: entry for entry in listing}
    if "CACHEDIR.TAG" in entries:  # such as Cargo's build folder
        return []
    files = []
    for name, entry in entries.items():
        if name == "__pycache__" or name.startswith("."):
            continue
        if entry.is_dir():
            files += _files_in(entry.path)
        else:
            files.append(entry.path)
    return files


def distributions() -> list[str]:
    """Return the name and version of all that is installed, because libraries use each other."""
    found: set[str] = set()
    for folder in map(str, sys.path):
        if owner_of_file(folder + os.sep) is Owner.LIBRARY and os.path.isdir(folder):  # noqa: PTH112
            found.update(_distributions_in(folder))
    return sorted(found)


@cache
def _distributions_in(folder: str) -> list[str]:
    with os.scandir(folder) as listing:
        return [entry.name for entry in listing if entry.name.endswith("-info")]


# -- patches -------------------------------------------------------------------------------------


class _SharedScans:
    """Reuses the results of scans while it `is_on`. Whoever turns it on calls `clear` when due."""

    def __init__(self) -> None:
        self.is_on = False
        self._results: dict[object, Any] = {}

    def clear(self) -> None:
        """Drop all results, because code has run that may have made or undone a patch."""
        self._results.clear()

    def result(self, scan: Callable[..., _T], *args: object) -> _T:
        """Return `scan(*args)`, or its earlier result."""
        if not self.is_on:
            return scan(*args)
        call = (scan, args, len(sys.modules))  # An import may patch too.
        if call not in self._results:
            self._results[call] = scan(*args)
        found: _T = self._results[call]
        return found


SHARED_SCANS = _SharedScans()


def patches_of_happysim() -> dict[str, Any]:
    """Return the constants and functions of happysim that have been replaced, by name."""
    found = {}
    for owner, name, value in changed_definitions():
        if name.isupper() or _is_users_code(value):
            found[f"{owner}.{name}"] = value
    return found


def patches_of(packages: Collection[str]) -> dict[str, Any]:
    """Return the user's functions and mocks in the trusted modules of `packages`, by name."""
    found: dict[str, Any] = {}
    for name in _modules_in(frozenset(packages), tuple(sys.modules)):
        module = sys.modules[name]
        if issubclass(type(module), ModuleType):
            scan = _scan_of(name, namespace_of(module))
            found.update(scan.patches)
            for class_name, kind in scan.classes.items():
                found.update(_scan_of(class_name, vars(kind)).patches)
    return found


@lru_cache(maxsize=64)
def _modules_in(packages: frozenset[str], loaded: tuple[str, ...]) -> list[str]:
    names = [name for name in loaded if package_name(name) in packages]
    return [name for name in names if not is_recorded(name) and is_trusted(name)]


class _Scan(NamedTuple):
    """The `values` in a namespace, and the `patches` and own `classes` among them, by name."""

    values: list[Any]
    patches: dict[str, Any]
    classes: dict[str, type]


_SCANS: dict[str, _Scan] = {}


def _scan_of(owner: str, namespace: Mapping[str, Any]) -> _Scan:
    """Scan the `namespace` of the module or class `owner`, unless it still has the same objects."""
    scan = _SCANS.get(owner)
    values = list(namespace.values())
    if scan is not None and len(values) == len(scan.values) and all(map(is_, values, scan.values)):
        return scan
    scan = _Scan(values, {}, {})
    for attribute, value in list(namespace.items()):
        if _is_users_code(value):
            scan.patches[f"{owner}.{attribute}"] = value
        elif issubclass(type(value), type) and value.__module__ == owner:
            scan.classes[f"{owner}.{attribute}"] = value
    _SCANS[owner] = scan
    return scan


def _is_users_code(value: Any) -> bool:
    kind = type(value)
    if kind is FunctionType:
        is_mock = "mock_calls" in vars(value)  # from `autospec=True`
        return is_mock or owner_of_file(value.__code__.co_filename) is Owner.USER
    if kind in (staticmethod, classmethod, MethodType):
        return _is_users_code(value.__func__)
    if kind is type(files_digest):  # `functools.cache`
        return _is_users_code(value.__wrapped__)
    if kind is property:
        return _is_users_code(value.fget)
    if kind in (partial, partialmethod):
        return _is_users_code(value.func)
    if not callable(value):
        return False
    if issubclass(kind, type):
        return _is_users_module(str(value.__module__))
    return hasattr(kind, "assert_called") or _is_users_module(str(kind.__module__))


def _is_users_module(name: str) -> bool:
    if name == "builtins" or getattr(sys.modules.get(name), "__file__", None) is None:
        return False
    return module_owner(name) is Owner.USER
