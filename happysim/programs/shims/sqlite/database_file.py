"""The committed content of a SQLite file, read without a connection and so without locks.

The format is at https://www.sqlite.org/fileformat2.html.
"""

from __future__ import annotations

import struct

from happysim.programs.shims.files.overlay import read_file, status_of

# The files that SQLite keeps beside a database.
BESIDE = ("-journal", "-wal", "-shm")
_MAGIC = b"SQLite format 3\0"
_LOG_HEADER_BYTES, _FRAME_HEADER_BYTES = 32, 24


def committed(real: str) -> bytes:
    """Return the committed content of the database file `real`, including its write-ahead log."""
    data = bytearray(read_file(real))
    if data.startswith(_MAGIC) and status_of(f"{real}-wal") is not None:
        _apply_log(data, read_file(f"{real}-wal"))
    return without_counters(data)


def without_counters(data: bytearray) -> bytes:
    """Return the database file `data` with its commit counters zeroed, to compare it by content."""
    if data.startswith(_MAGIC):
        data[24:28] = data[92:96] = bytes(4)
    return bytes(data)


def _apply_log(data: bytearray, log: bytes) -> None:
    if len(log) < _LOG_HEADER_BYTES:
        return
    page_bytes, salt = int.from_bytes(log[8:12]), log[16:24]
    frame_bytes = _FRAME_HEADER_BYTES + page_bytes
    pages: dict[int, bytes] = {}
    for at in range(_LOG_HEADER_BYTES, len(log) - frame_bytes + 1, frame_bytes):
        number, pages_after_commit, frame_salt = struct.unpack_from(">II8s", log, at)
        if frame_salt != salt:
            return
        pages[number] = log[at + _FRAME_HEADER_BYTES : at + frame_bytes]
        if pages_after_commit:
            size = pages_after_commit * page_bytes
            data += bytes(max(0, size - len(data)))
            for number, page in pages.items():
                data[(number - 1) * page_bytes : number * page_bytes] = page
            del data[size:]
            pages.clear()
