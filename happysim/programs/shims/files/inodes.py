"""The virtual metadata of files: inodes, open file descriptions, and the result of `stat`."""

from __future__ import annotations

import os
import stat
from dataclasses import dataclass, field
from typing import Any

_BLOCK_BYTES, _NS_PER_S = 4096, 10**9


@dataclass(eq=False)
class Node:
    """The virtual inode of a file. `times` are those of access, modification and change, in ns."""

    number: int
    times: tuple[int, int, int]
    # Only for a folder that also exists outside the overlay: the mode that the program sees, and
    # the times and mode of the real one.
    mode: int | None = None
    first: Any = None
    is_database: bool = False
    # Its content and the hash of that, until it is written.
    cached: tuple[bytes, str] | None = None
    # Its contents since the last sync, except the latest; and the one that was synced before.
    unsynced: list[bytes] = field(default_factory=list)
    older: bytes | None = None
    # Its permissions since the last sync, except the latest.
    unsynced_modes: list[int] = field(default_factory=list)


@dataclass(eq=False)
class OpenFile:
    """An open file description, which `dup` shares among descriptors.

    `real` is its real descriptor. Without a virtual inode (`node`), it reads the unchanged real
    file at `path`.
    """

    real: int
    flags: int
    path: str
    node: Node | None
    # `LOCK_SH` or `LOCK_EX`, if it holds a lock of `flock`.
    lock: int = 0
    # Of a pipe: the unread bytes, which both ends share.
    pipe: bytearray | None = None


def virtual_status(status: os.stat_result, node: Node) -> os.stat_result:
    """Return the real `status`, with the fields that vary between runs taken from `node`."""
    mode = node.mode or status.st_mode
    links, size = (2, _BLOCK_BYTES) if stat.S_ISDIR(mode) else (status.st_nlink, status.st_size)
    accessed, modified, changed = node.times
    more = {
        "st_blksize": _BLOCK_BYTES,
        "st_blocks": -(-size // 512),
        "st_atime": accessed / _NS_PER_S,
        "st_mtime": modified / _NS_PER_S,
        "st_ctime": changed / _NS_PER_S,
        "st_atime_ns": accessed,
        "st_mtime_ns": modified,
        "st_ctime_ns": changed,
    }
    seconds = accessed // _NS_PER_S, modified // _NS_PER_S, changed // _NS_PER_S
    number = 0 if stat.S_ISFIFO(mode) else node.number
    fields = mode, number, 1, links, status.st_uid, status.st_gid, size
    return os.stat_result(fields + seconds, more)
