"""Notes a failed write to stdout or stderr, such as on a full disk, instead of raising an error.

Otherwise a `print` in checked code would look like a bug of that code, argparse would hide the
error, and a check would end before it has saved its traces.
"""

from __future__ import annotations

import errno
import io
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TextIO

_STDERR = 2


class WatchedOutput:
    """Keeps the first `error` of the file below `stream`, and discards the output after it.

    A reader that leaves early, as in `| head`, is not an error.
    """

    def __init__(self, stream: TextIO) -> None:
        self.error: OSError | None = None
        self._stream = stream
        self._is_discarding = False
        buffer: Any = getattr(stream, "buffer", None)
        self._file: Any = getattr(buffer, "raw", buffer)
        self._is_watched = isinstance(self._file, io.FileIO)
        if self._is_watched:
            # The stream itself stays, because other code holds it already.
            self._write_some: Callable[[memoryview], int | None] = self._file.write
            self._file.write = self._write

    def flush(self) -> None:
        """Write what the stream has buffered, so that `error` is up to date."""
        with suppress(ValueError):  # Checked code may have closed it.
            self._stream.flush()

    def release(self) -> None:
        """Let the stream raise its errors again."""
        if self._is_watched:
            vars(self._file).pop("write", None)

    def _write(self, data: bytes) -> int:
        rest = memoryview(data)
        try:
            while rest and not self._is_discarding:
                written = self._write_some(rest)
                if written is None:
                    raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
                rest = rest[written:]
        except OSError as error:
            self._is_discarding = True
            if not _is_closed_pipe(error):
                self.error = error
        return len(data)


def replace_closed_stderr() -> None:
    """Open the null device as stderr if that is closed, or the next file would get its number."""
    if sys.stderr is None:
        os.dup2(os.open(os.devnull, os.O_WRONLY), _STDERR)
        sys.stderr = os.fdopen(_STDERR, "w", encoding="utf-8", errors="backslashreplace")


def _is_closed_pipe(error: OSError) -> bool:
    if sys.platform == "win32" and error.errno == errno.EINVAL:
        return True
    return isinstance(error, BrokenPipeError)
