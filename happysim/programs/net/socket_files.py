"""The file of a Unix socket, and `socket.makefile`, with buffers in Python that can be hashed."""

from __future__ import annotations

import errno
import importlib
import io
import os
import socket
import stat
from typing import Any

from happysim.programs.net.addresses import error_of
from happysim.programs.threads.thread import Wait
from happysim.sandbox.intercept import here, sandboxed

_PYIO: Any = importlib.import_module("_pyio")


class _RawFile(socket.SocketIO):
    happysim_unhashed = ("_mode",)

    _sock: Any
    readline, readlines, __next__ = (
        _PYIO.IOBase.readline,
        _PYIO.IOBase.readlines,
        _PYIO.IOBase.__next__,
    )

    def read(self, size: int | None = -1, /) -> Any:
        """Read up to `size` bytes.

        The inherited `RawIOBase.read` would block in C with an uninitialized buffer.
        """
        if size is None or size < 0:
            return self.readall()
        self._checkClosed()
        if vars(self)["_timeout_occurred"]:
            raise OSError("cannot read from timed out object")
        try:
            return self._sock.recv(size)
        except TimeoutError:
            self._timeout_occurred = True
            raise
        except BlockingIOError:
            return None

    def readall(self) -> Any:
        data = b""
        while more := self.read(io.DEFAULT_BUFFER_SIZE):
            data += more
        return data or more

    def write(self, b: Any) -> int | None:
        # The buffer of a discarded run is flushed when it is collected.
        loop = self._sock and self._sock.network.loop
        return len(b) if loop and (loop.is_over or not loop.is_entered) else super().write(b)


class _BufferLock:
    """The lock of a socket file's buffer. Taking it while it is free switches no threads."""

    def __init__(self, loop: Any) -> None:
        self.loop, self.is_held = loop, False

    def is_free(self) -> bool:
        return not self.is_held or self.loop.is_over

    def __enter__(self) -> None:
        if self.is_held:
            self.loop.threads.wait(self.is_free, None, Wait.LOCK)
        self.is_held = True

    def __exit__(self, *error: object) -> None:
        self.is_held = False


def create_socket_file(path: str, was_bound: bool) -> None:
    """Create the file of a Unix socket on the virtual disk, unless its folder is missing.

    An existing file raises EADDRINUSE only if `was_bound` says that this run has bound `path`.
    Otherwise it may be a fixture's real socket.
    """
    try:
        os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o755))
    except FileExistsError:
        if was_bound:
            raise error_of(errno.EADDRINUSE) from None
        return
    except OSError:  # The folders of a deployment seldom exist on the machine that runs the check.
        return
    sandboxed(None, _show_as_socket, vars(here.sandbox)["disk"], path)


def _show_as_socket(disk: Any, path: str) -> None:
    disk.node_at(disk.resolve(path)).mode = stat.S_IFSOCK | 0o755
    disk.changed()


def open_file(sock: Any, mode: str, buffering: int | None, text: dict[str, Any]) -> Any:
    """Return `sock.makefile(mode, buffering, **text)`."""
    if not set(mode) <= set("rwb"):
        raise ValueError(f"invalid mode {mode!r} (only r, w, b allowed)")
    writes = "w" in mode
    reads = "r" in mode or not writes
    access = ("r" if reads else "") + ("w" if writes else "")
    raw = _RawFile(sock, access)  # type: ignore[arg-type]
    sock._io_refs += 1
    if buffering == 0:
        if "b" not in mode:
            raise ValueError("unbuffered streams must be binary")
        return raw
    size = io.DEFAULT_BUFFER_SIZE if buffering is None or buffering < 0 else buffering
    if reads and writes:
        made = _PYIO.BufferedRWPair(raw, raw, size)
        parts = [made.reader, made.writer]
    else:
        made = (_PYIO.BufferedReader if reads else _PYIO.BufferedWriter)(raw, size)
        parts = [made]
    for part in parts:
        name = "_read_lock" if isinstance(part, _PYIO.BufferedReader) else "_write_lock"
        setattr(part, name, _BufferLock(sock.network.loop))
    if "b" not in mode:
        made = _PYIO.TextIOWrapper(made, **text | {"encoding": text.get("encoding") or "utf-8"})
        made.mode = mode
    return made
