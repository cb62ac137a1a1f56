"""The files by which the tasks of a search speak: sections with checksums, there whole or not."""

from __future__ import annotations

import errno
import os
import struct
import zlib
from collections.abc import Sequence
from pathlib import Path

# Of each section, at the head of the file: where it begins, its length, its checksum.
_ENTRY = struct.Struct("<QQI")


def write(path: Path, sections: Sequence[bytes]) -> None:
    """Two workers may write one file at a time: they write the same."""
    partial = path.with_name(f"{path.name}.{os.urandom(8).hex()}")  # noqa: TID251
    at = _ENTRY.size * len(sections)
    with partial.open("xb") as file:
        for each in sections:
            file.write(_ENTRY.pack(at, len(each), zlib.crc32(each, 1)))
            at += len(each)
        file.writelines(sections)
    partial.replace(path)


def read(path: Path, section: int = 0) -> bytes:
    """One section. Raises `OSError`, also for one that is not as it was written."""
    with path.open("rb") as file:
        file.seek(_ENTRY.size * section)
        at, length, checksum = _ENTRY.unpack(file.read(_ENTRY.size).ljust(_ENTRY.size))
        if at + length <= os.fstat(file.fileno()).st_size:
            file.seek(at)
            data = file.read(length)
            # From 1, so that a head of zeros is no empty section.
            if zlib.crc32(data, 1) == checksum:
                return data
    raise OSError(errno.EIO, "its checksum does not match", str(path))
