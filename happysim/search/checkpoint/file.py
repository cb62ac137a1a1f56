"""The file format of a checkpoint.

A checkpoint is one file: a version line, a JSON head, the kernel's part (see
`kernel/native/src/checkpoint.rs`), and a checksum over all of these. Reading it runs no code. The
file is untrusted all the same, so each part is validated before it is used.
"""

from __future__ import annotations

import json
import zlib
from pathlib import Path
from typing import Any, BinaryIO

from happysim.errors import CheckpointError

_KIND = b"happysim checkpoint "
# The supported version lines, which all have the same length. The last one is written.
FIRST_LINES = (_KIND + b"1\n", _KIND + b"2\n")
_FIRST_BYTES = len(FIRST_LINES[0])
_LENGTH_BYTES, _CHECKSUM_BYTES, _BLOCK_BYTES = 8, 4, 1 << 20


def is_checkpoint(path: Path) -> bool:
    """Return whether the file at `path` starts like a checkpoint of any version."""
    with path.open("rb") as file:
        return file.read(len(_KIND)) == _KIND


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
