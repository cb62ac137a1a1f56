"""The files of the user's code and of extensions. They cover what a walk of values cannot see."""

from __future__ import annotations

import ast
import hashlib
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from happysim.sandbox import elf_imports
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.ownership import Owner, owner_of_file

_EXTENSIONS = tuple(EXTENSION_SUFFIXES)


class Stamp(NamedTuple):
    """The size and the times of a file. On Unix, no tool can set `changed_ns` back."""

    size: int
    modified_ns: int
    changed_ns: int


class _Source(NamedTuple):
    """The `digest` of a file, and the module and member of each import outside its functions."""

    digest: str
    imports: tuple[tuple[str, str], ...]


def stamp_of(file: str) -> Stamp | None:
    """Return the stamp of `file`, or None if there is no such file."""
    try:
        status = os.stat(file)  # noqa: PTH116 - a `Path` takes longer than the call
    except (OSError, ValueError):
        return None
    changed_ns = status.st_mtime_ns if sys.platform == "win32" else status.st_ctime_ns
    return Stamp(status.st_size, status.st_mtime_ns, changed_ns)


def file_of(name: str) -> str:
    """Return the file of the loaded module `name`, or "" if it has none."""
    module = sys.modules.get(name)
    if module is None or not issubclass(type(module), ModuleType):
        return ""
    return str(namespace_of(module).get("__file__") or "")


def is_users(module: str) -> bool:
    """Return whether `module` was loaded from a file of the user."""
    file = file_of(module)
    return bool(file) and owner_of_file(file) is Owner.USER


def is_extension(module: str) -> bool:
    """Return whether `module` is a loaded extension, other than Python's and happysim's."""
    file = file_of(module)
    return file.endswith(_EXTENSIONS) and owner_of_file(file) in (Owner.USER, Owner.LIBRARY)


def digest_of(file: str) -> str:
    """Return a digest of the bytes of `file`."""
    return _source(file, stamp_of(file)).digest


def setup_files(files: Iterable[str]) -> list[str]:
    """Return the files in the folders above `files` that run without being imported by name."""
    return sorted(filter(stamp_of, {path for file in files for path in _setup_paths(file)}))


@lru_cache(maxsize=4096)
def _setup_paths(file: str) -> list[str]:
    names = ("conftest.py", "__init__.py")
    return [str(folder / name) for folder in Path(file).parents for name in names]


def with_imports(modules: Iterable[str]) -> set[str]:
    """Return `modules`, and all that the user's among them import, directly or through others."""
    found = set(modules)
    waiting = list(found)
    while waiting:
        module = waiting.pop()
        if is_users(module):
            new = set(_imported_by(module)) - found
            found |= new
            waiting += new
    return found


def _imported_by(module: str) -> Iterator[str]:
    file = file_of(module)
    package = namespace_of(sys.modules[module]).get("__package__")
    for relative, member in _source(file, stamp_of(file)).imports:
        with suppress(ImportError):  # A relative import outside a package has failed there too.
            name = resolve_name(relative, package)
            if f"{name}.{member}" in sys.modules:
                yield f"{name}.{member}"
            elif name in sys.modules:
                yield name


@lru_cache(maxsize=4096)
def _source(file: str, stamp: Stamp | None) -> _Source:
    data = Path(file).read_bytes()
    imports = tuple(_imports_in(ast.parse(data))) if file.endswith(".py") else ()
    return _Source(hashlib.blake2b(data, digest_size=16).hexdigest(), imports)


def _imports_in(node: ast.AST) -> Iterator[tuple[str, str]]:
    if isinstance(node, ast.Import):
        yield from ((alias.name, "") for alias in node.names)
    elif isinstance(node, ast.ImportFrom):
        module = "." * node.level + (node.module or "")
        yield from ((module, alias.name) for alias in node.names)
    elif not isinstance(node, ast.expr | ast.FunctionDef | ast.AsyncFunctionDef):
        for child in ast.iter_child_nodes(node):
            yield from _imports_in(child)


def loaded_extensions() -> set[str]:
    """Return the files of all loaded extensions, and on Linux of the libraries that they link."""
    modules = sys.modules.copy()
    files = set(_extension_files(tuple(modules), tuple(map(id, modules.values()))))
    if files:
        linked = (library.path for library in elf_imports.loaded_libraries())
        files.update(path for path in linked if owner_of_file(path) is Owner.USER)
    return set(filter(stamp_of, files))


@lru_cache(maxsize=1)
def _extension_files(modules: tuple[str, ...], identities: tuple[int, ...]) -> frozenset[str]:
    """Return the files of the extensions among `modules`. Each pass asks, and few load a module."""
    return frozenset(file_of(module) for module in modules if is_extension(module))
