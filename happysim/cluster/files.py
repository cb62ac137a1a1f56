"""Atomically written files of checksummed sections, through which search tasks communicate."""

from __future__ import annotations

import errno
import os
import struct
import zlib
from collections.abc import Sequence
from pathlib import Path

from happysim._files import write_file

# A header entry for one section: its offset, length and checksum.
_ENTRY = struct.Struct("<QQI")


def write(path: Path, sections: Sequence[bytes]) -> None:
    """Write `sections` to `path` atomically. Concurrent writers must write the same data."""
    entries = []
    at = _ENTRY.size * len(sections)
    for section in sections:
        entries.append(_ENTRY.pack(at, len(section), zlib.crc32(section, 1)))
        at += len(section)
    write_file(path, [*entries, *sections])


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
