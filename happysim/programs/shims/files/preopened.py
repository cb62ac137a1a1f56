"""Copies, for each run, of the files and databases that were open before a program began."""

from __future__ import annotations

import io
import os
import sqlite3
import stat
import tempfile
from collections.abc import Iterable
from contextlib import suppress
from types import BuiltinMethodType, MethodType
from typing import Any

from happysim.programs.shims.files.file_objects import LIKE_REAL
from happysim.programs.shims.files.overlay import HAS_OVERLAY, read_file, system
from happysim.programs.shims.sqlite import preopened as sqlite_preopened
from happysim.sandbox.intercept import here, sandboxed

FILE_TYPES = tuple(LIKE_REAL)
_OF_SQLITE = (sqlite3.Connection, sqlite3.Cursor)


class Preopened:
    """The open files and SQLite connections among `objects`, of which each run gets copies.

    `ids` has their ids, and those of their bound methods. `name` is the program's. Raises
    `ProgramError` if one of them cannot be copied.
    """

    def __init__(self, objects: Iterable[Any], name: str) -> None:
        objects = list(objects)
        databases = [each for each in objects if issubclass(type(each), _OF_SQLITE)]
        self._databases = sqlite_preopened.Preopened(databases, name)
        files = {id(each): _File.of(each) for each in objects if type(each) in LIKE_REAL}
        self._files = {key: each for key, each in files.items() if each is not None}
        self.ids = {*map(id, databases), *self._files}
        self._methods = [
            each
            for each in objects
            if issubclass(type(each), BuiltinMethodType) and id(each.__self__) in self.ids
        ]
        self.ids.update(map(id, self._methods))

    def copies(self) -> dict[int, Any]:
        """Return new copies of the files and connections, by the `id` of their originals."""
        made = self._databases.copies() | {key: each.copy() for key, each in self._files.items()}
        for method in self._methods:
            owner = made[id(method.__self__)]
            made[id(method)] = MethodType(getattr(type(owner), method.__name__), owner)
        return made

    def used(self, copies: dict[int, Any]) -> set[int]:
        """Return those of `ids` whose `copies` a run may have changed."""
        used = {key for key in self.ids if key in copies and _is_used(copies[key])}
        return used and used - self._databases.only_read(copies)


def _is_used(copy: Any) -> bool:
    if type(copy) is MethodType:
        return _is_used(copy.__self__)
    if issubclass(type(copy), sqlite3.Cursor):
        return _is_used(copy.connection)
    if issubclass(type(copy), sqlite3.Connection):
        return copy._opener is None or bool(copy._session.is_closed)
    return type(copy) not in _UNOPENED.values()


class _File:
    """The file object `real`, which was open before the run. `path` is empty if it has no name.

    `position` is None for a text file that is being iterated, which cannot tell it.
    """

    def __init__(self, real: Any, raw: io.FileIO) -> None:
        if real.writable():
            real.flush()
        descriptor = raw.fileno()
        self.real, self.raw = real, raw
        self.position: int | None = None
        with suppress(OSError):
            self.position = real.tell()
        self.status, self.path = system.fstat(descriptor), ""
        for name in raw.name, f"/proc/self/fd/{descriptor}":
            with suppress(OSError, TypeError):
                if os.path.samestat(system.stat(path := os.path.realpath(name)), self.status):
                    self.path = path

    @classmethod
    def of(cls, real: Any) -> _File | None:
        """Return a `_File` for the file object `real`, or None if it cannot be copied.

        A terminal, a pipe and a closed file cannot be.
        """
        with suppress(OSError, ValueError):
            buffer = getattr(real, "buffer", real)
            raw = getattr(buffer, "raw", buffer)
            is_own = type(raw) is io.FileIO and raw.fileno() > 2
            if is_own and stat.S_ISREG(system.fstat(raw.fileno()).st_mode):
                return cls(real, raw)
        return None

    def copy(self) -> Any:
        """Return a copy of this file object for the current run, which opens on first use."""
        kind: Any = _UNOPENED[type(self.real)]
        made = kind.__new__(kind)
        object.__setattr__(made, "original", self)
        return made

    def _descriptor(self) -> int:
        raw, size = self.raw, self.status.st_size
        if not self.path:
            with tempfile.TemporaryFile() as file:
                file.write(system.pread(raw.fileno(), size, 0) if raw.readable() else bytes(size))
                return os.dup(file.fileno())
        access = os.O_RDONLY if not raw.writable() else os.O_RDWR if raw.readable() else os.O_WRONLY
        descriptor = os.open(self.path, access | os.O_APPEND if "a" in raw.mode else access)
        # The declared folder may have been copied before the original was flushed.
        if raw.writable() and (known := os.lseek(descriptor, 0, os.SEEK_END)) < size:
            os.write(descriptor, sandboxed(None, read_file, self.path)[known:])
        return descriptor

    def open(self, made: Any) -> None:
        """Open the run's own file, and turn the placeholder `made` into its file object."""
        real, sandbox = self.real, vars(here)["sandbox"]
        if not HAS_OVERLAY:
            sandbox.loop.reject(
                f"uses {self.raw.name}, which was open before it began",
                "on Windows, a program can only read the files that it opens itself",
            )
        if self.position is None:
            sandbox.loop.reject(
                f"uses {self.raw.name}, which was being iterated before it began",
                "advance that file with readline() instead of next(), or open it in the program",
            )
        buffering = -1 if type(getattr(real, "buffer", real)) is not io.FileIO else 0
        file: Any = open(self._descriptor(), self.raw.mode, buffering)  # noqa: PTH123, SIM115
        getattr(file, "raw", file).name = self.path or file.fileno()
        if type(real) is io.TextIOWrapper:
            how = {"line_buffering": real.line_buffering, "write_through": real.write_through}
            file = LIKE_REAL[type(real)](file, real.encoding, real.errors, **how)
            file.mode = getattr(real, "mode", self.raw.mode)
        file.seek(self.position)
        object.__dict__["__class__"].__set__(made, type(file))
        vars(made).clear()
        vars(made).update(vars(file))
        sandbox.disk.files.discard(file)
        sandbox.disk.files.add(made)


def _unopened(like_real: type) -> type:
    def opening(self: Any, name: str) -> Any:
        if name in ("__class__", "__dict__") or here.sandbox is None:
            return object.__getattribute__(self, name)
        object.__getattribute__(self, "original").open(self)
        return getattr(self, name)

    space = {"__getattribute__": opening, "__slots__": (), "happysim_unhashed": ("original",)}
    return type(like_real)("Unopened", (like_real,), space)


_UNOPENED = {real: _unopened(each) for real, each in LIKE_REAL.items()}
