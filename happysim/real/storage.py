"""The durable fields of one node, in a file of SQLite: all of a write is there, or nothing.

Each row is an edit of one field, with a checksum: "at this path, from here on, these parts". So a
log that grows by an entry costs that entry. Once the edits of a field outweigh it, it is written
whole in their place.
"""

from __future__ import annotations

import json
import os
import sqlite3
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from happysim.content.freeze import Frozen, thaw
from happysim.errors import DiskFull
from happysim.real.encoding import Encoding
from happysim.real.errors import SpawnError

_FORMAT = 1
_SLACK_BYTES = 1 << 16
# A path, the place from which parts are replaced (None: the value itself is), and the new parts.
_Edit = tuple[tuple[int, ...], int | None, tuple[Frozen, ...]]


class Storage:
    """`fields` is what is on the disk. Raises `SpawnError` for a file in use, or a damaged one."""

    def __init__(self, path: Path, encoding: Encoding) -> None:
        self.path, self._encoding = path, encoding
        self.fields: dict[str, Frozen] = {}
        # By field: how many bytes of edits may come before it is written whole again.
        self._room: dict[str, int] = {}
        try:
            _make_folder(path.absolute().parent)
            self._file = sqlite3.connect(path, timeout=0)
        except (OSError, sqlite3.Error) as error:
            raise SpawnError(f"{path} cannot be opened: {error}; give another folder") from None
        try:
            self._read()
        except Exception as error:
            self.close()
            if getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_BUSY:
                raise SpawnError(f"{path} is in use: this node runs already") from None
            raise SpawnError(
                f"{path} cannot be read: {error}. It is damaged, or holds classes that have "
                "changed since; restore it, or remove it to begin with an empty disk"
            ) from error

    def _read(self) -> None:
        run = self._file.execute
        run("PRAGMA locking_mode=EXCLUSIVE")
        if run("PRAGMA user_version").fetchone()[0] > _FORMAT:
            raise ValueError("a later version of happysim has written it")
        for each in ("journal_mode=WAL", "synchronous=FULL", "fullfsync=ON"):
            run(f"PRAGMA {each}")
        run(f"PRAGMA user_version={_FORMAT}")
        run("CREATE TABLE IF NOT EXISTS edits (number INTEGER PRIMARY KEY, field, edit, checksum)")
        rows = run("SELECT field, edit, checksum FROM edits ORDER BY number").fetchall()
        for name, text, checksum in rows:
            if _checksum(name, text) != checksum:
                raise ValueError(f"the checksum of the field {name} fails")
            path, start, written = json.loads(text)
            parts = tuple(map(self._encoding.read, written))
            self.fields[name] = _edited(self.fields.get(name), path, start, parts)
        for value in self.fields.values():
            thaw(value)

    def write(self, fields: dict[str, Frozen]) -> None:
        """Return once these are on the disk. Raises `DiskFull`, and `SpawnError` for all else."""
        try:
            with self._file:
                for name, value in fields.items():
                    if name not in self.fields or value != self.fields[name]:
                        self._write(name, value)
        except sqlite3.Error as error:
            if error.sqlite_errorcode == sqlite3.SQLITE_FULL:
                raise DiskFull(f"{self.path}: the disk is full") from None
            raise SpawnError(f"{self.path} cannot be written: {error}") from None
        self.fields.update(fields)

    def _write(self, name: str, value: Frozen) -> None:
        if name in self.fields and self._room.get(name, 0) > 0:
            self._room[name] -= sum(
                self._add(name, one) for one in _edits(self.fields[name], value)
            )
        else:
            self._file.execute("DELETE FROM edits WHERE field = ?", (name,))
            self._room[name] = self._add(name, ((), None, (value,))) + _SLACK_BYTES

    def _add(self, name: str, edit: _Edit) -> int:
        text = json.dumps([*edit[:2], list(map(self._encoding.written, edit[2]))])
        row = name, text, _checksum(name, text)
        self._file.execute("INSERT INTO edits VALUES (NULL, ?, ?, ?)", row)
        return len(text)

    def close(self) -> None:
        self._file.close()


def _make_folder(folder: Path) -> None:
    """Make a folder that is still there after a loss of power."""
    if folder.is_dir():
        return
    _make_folder(folder.parent)
    folder.mkdir(exist_ok=True)
    if os.name == "posix":
        parent = os.open(folder.parent, os.O_RDONLY)
        try:
            os.fsync(parent)
        finally:
            os.close(parent)


def _checksum(name: str, text: str) -> int:
    return zlib.crc32(f"{name} {text}".encode())


def _edits(old: Any, new: Any, path: tuple[int, ...] = ()) -> Iterator[_Edit]:
    if type(old) is not tuple or type(new) is not tuple or old[0] is not new[0]:
        yield path, None, (new,)
        return
    common = min(len(old), len(new))
    if old[:common] != new[:common]:
        for at in range(1, common):
            if old[at] != new[at]:
                if len(old) != len(new):
                    common = at
                    break
                yield from _edits(old[at], new[at], (*path, at))
    if len(old) != len(new):
        yield path, common, new[common:]


def _edited(value: Any, path: list[int], start: int | None, parts: tuple[Frozen, ...]) -> Frozen:
    if path:
        at = path[0]
        return *value[:at], _edited(value[at], path[1:], start, parts), *value[at + 1 :]
    return parts[0] if start is None else (*value[:start], *parts)
