"""The file format of a checkpoint.

A checkpoint is one file: a version line, a JSON head, the kernel's part (see
`kernel/native/src/checkpoint.rs`), and a checksum over all of these. Reading it runs no code. The
file is untrusted all the same, so each part is validated before it is used.
"""

from __future__ import annotations

import json
import os
import zlib
from pathlib import Path
from typing import Any, BinaryIO

from happysim.errors import CheckpointError

_KIND = b"happysim checkpoint "
# The supported version lines, which all have the same length. The last one is written.
FIRST_LINES = (_KIND + b"1\n", _KIND + b"2\n")
_FIRST_BYTES = len(FIRST_LINES[0])
_LENGTH_BYTES, _CHECKSUM_BYTES, _BLOCK_BYTES = 8, 4, 1 << 20


def check_writable(path: str) -> None:
    """Raise `CheckpointError` if no checkpoint can be written at `path`. Keep any existing one.

    A search calls this before it starts, because it may write its first checkpoint hours later.
    """
    why, place = "", Path(path)
    try:
        place = place.resolve()
        # The kernel writes this file, and renames it when it is complete.
        part = place.with_name(f"{place.name}.part")
        if place.exists() and not place.is_file():
            why = "a folder has that name" if place.is_dir() else "that is not a regular file"
        elif not place.parent.is_dir():
            why = f"there is no folder {place.parent}"
        elif part.exists() and not part.is_file():
            why = f"Is a directory: {part}" if part.is_dir() else f"{part} is not a regular file"
        else:
            _try_to_write(part)
    except OSError as error:
        why = error.strerror or str(error)
    except (RuntimeError, ValueError) as error:  # a symlink loop, or a NUL in the name
        why = str(error)
    if why:
        raise CheckpointError(
            f"{path}: no checkpoint can be written there: {why}; "
            "name a file in an existing folder, on a disk with free space"
        )


def _try_to_write(part: Path) -> None:
    """Write 1 MiB to the temporary file `part` to check that the disk has room, then delete it."""
    try:
        with part.open("wb") as file:
            file.write(bytes(_BLOCK_BYTES))
            file.flush()
            os.fsync(file.fileno())
    finally:
        if part.is_file():
            part.unlink()


def read_head(path: str) -> tuple[dict[str, Any], int]:
    """Verify the checkpoint at `path`. Return its JSON header and the offset of its states.

    Raises `CheckpointError` if the file is not a checkpoint, has an unknown version, or is damaged.
    """
    try:
        with Path(path).open("rb") as file:
            return _read(path, file)
    except OSError as error:
        raise CheckpointError(f"{path}: cannot be read: {error.strerror}") from None


def _read(path: str, file: BinaryIO) -> tuple[dict[str, Any], int]:
    first = file.read(_FIRST_BYTES)
    if not first.startswith(_KIND[: max(1, len(first))]):
        raise CheckpointError(f"{path}: this is not a happysim checkpoint")
    if first not in FIRST_LINES:
        version = first[len(_KIND) :].decode("ascii", "replace").strip()
        raise CheckpointError(
            f"{path}: a checkpoint of version {version or '?'}; this happysim reads 1 and 2"
        )
    file.seek(0, 2)
    left = file.tell() - _CHECKSUM_BYTES
    if left < _FIRST_BYTES + _LENGTH_BYTES or _checksum(file, left) != file.read():
        raise CheckpointError(f"{path}: the file is damaged, or the end of it is missing")
    file.seek(_FIRST_BYTES)
    length = int.from_bytes(file.read(_LENGTH_BYTES), "little")
    start = _FIRST_BYTES + _LENGTH_BYTES + length
    if start > left:
        raise CheckpointError(f"{path}: its header is longer than the file")
    try:
        head = json.loads(file.read(length))
    except (ValueError, RecursionError):
        head = None
    if not isinstance(head, dict) or not isinstance(head.get("search"), dict):
        raise CheckpointError(f"{path}: its header cannot be read")
    return head, start


def _checksum(file: BinaryIO, length: int) -> bytes:
    """Return the CRC-32 of the first `length` bytes of `file`, encoded as in a checkpoint."""
    file.seek(0)
    made = 0
    while length > 0:
        block = file.read(min(length, _BLOCK_BYTES))
        if not block:
            break
        made = zlib.crc32(block, made)
        length -= len(block)
    return made.to_bytes(_CHECKSUM_BYTES, "little")
