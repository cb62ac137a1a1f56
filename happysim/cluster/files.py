"""Atomically written files of checksummed sections, through which search tasks communicate."""

from __future__ import annotations

import errno
import os
import struct
import zlib
from collections.abc import Sequence
from pathlib import Path

# A header entry for one section: its offset, length and checksum.
_ENTRY = struct.Struct("<QQI")


def write(path: Path, sections: Sequence[bytes]) -> None:
    """Write `sections` to `path` atomically. Concurrent writers must write the same data."""
    partial = path.with_name(f"{path.name}.{os.urandom(8).hex()}")  # noqa: TID251
    at = _ENTRY.size * len(sections)
    with partial.open("xb") as file:
        for each in sections:
            file.write(_ENTRY.pack(at, len(each), zlib.crc32(each, 1)))
            at += len(each)
        file.writelines(sections)
    partial.replace(path)


def read(path: Path, section: int = 0) -> bytes:
    """Return one `section` of the file. Raises `OSError` if it is missing or corrupt."""
    with path.open("rb") as file:
        file.seek(_ENTRY.size * section)
        at, length, checksum = _ENTRY.unpack(file.read(_ENTRY.size).ljust(_ENTRY.size))
        if at + length <= os.fstat(file.fileno()).st_size:
            file.seek(at)
            data = file.read(length)
            # The checksum starts from 1, so that an all-zero header is not a valid empty section.
            if zlib.crc32(data, 1) == checksum:
                return data
    raise OSError(errno.EIO, "its checksum does not match", str(path))
