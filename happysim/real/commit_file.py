"""The file `NAME.commit`, which records the last acknowledged write of a node.

SQLite treats a damaged or truncated write-ahead log as the end of the log, and an empty file as a
new database. Only a record outside the database can distinguish that from a crash. The record is
overwritten in place, and is far smaller than a sector, so a crash leaves the old one or the new
one.
"""

from __future__ import annotations

import os
import struct
import sys
import zlib
from pathlib import Path
from typing import NamedTuple

from happysim._files import write_file

_MAGIC = b"happysim"
_RECORD = struct.Struct("<8sqI")


class Commit(NamedTuple):
    """Identifies a database write by its `number`, from 1, and the `checksum` of its row."""

    number: int
    checksum: int = 0

    def packed(self) -> bytes:
        record = _RECORD.pack(_MAGIC, *self)
        return record + zlib.crc32(record).to_bytes(4, "little")


# The records before the first write: for a new node, and for a database in format 1.
NEW, MIGRATING = Commit(-1), Commit(0)


def read_commit(path: Path) -> Commit | None:
    """Return the record in the file at `path`, or None if the file is damaged."""
    data = path.read_bytes()
    if len(data) < _RECORD.size:
        return None
    commit = Commit(*_RECORD.unpack_from(data)[1:])
    return commit if commit.packed() == data else None


def create_commit(path: Path, commit: Commit) -> None:
    """Atomically create the file at `path` with the record `commit`."""
    write_file(path, [commit.packed()], sync=True)
    sync_folder(path.parent)


def write_commit(path: Path, commit: Commit) -> None:
    """Overwrite the record in the file at `path` with `commit`, and fsync it."""
    with path.open("r+b", buffering=0) as file:
        data = commit.packed()
        if file.write(data) != len(data):
            raise OSError(f"{path.name} was written only in part")
        if sys.platform == "linux":
            os.fdatasync(file.fileno())
        else:
            os.fsync(file.fileno())


def make_folder(folder: Path) -> None:
    """Create `folder` durably, so that it survives a power loss."""
    if not folder.is_dir():
        make_folder(folder.parent)
        folder.mkdir(exist_ok=True)
        sync_folder(folder.parent)


def sync_folder(folder: Path) -> None:
    """Fsync the directory `folder`, so that files created or renamed in it are durable."""
    if os.name == "posix":
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
