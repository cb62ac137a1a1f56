"""`TerminalOutput`: writes to pytest's terminal while a test runs and its output is captured.

Suspending the capture assigns `sys.stdout`, which a program in the middle of a step may have
redirected. So the output goes to a duplicate of the terminal's file descriptor.
"""

from __future__ import annotations

import os
import sys
from contextlib import nullcontext, suppress
from functools import cached_property
from typing import Any, TextIO

import pytest

from happysim.content.overriding import overriding

_ERASE_REST, _UP = "\x1b[K", "\x1b[A"


class TerminalOutput:
    """Prints lines that stay, and at most one transient line below pytest's current line.

    Attributes:
        width: The width of pytest's output, or None.
        is_busy: Whether it is in the middle of writing.
    """

    def __init__(self, config: pytest.Config, width: int | None) -> None:
        self.width, self.is_busy = width, False
        self._config = config
        self._terminal: Any = config.pluginmanager.get_plugin("terminalreporter")
        self._stream: TextIO | None = None
        # The width of pytest's line while a transient line is shown, else None.
        self._column: int | None = None

    @property
    def reports(self) -> int:
        """The number of reports that pytest has received."""
        return sum(map(len, self._terminal.stats.values())) if self._terminal else 0

    @cached_property
    def can_erase(self) -> bool:
        """Whether this is a real terminal, to which nothing but pytest writes during a test."""
        stream, config = self.open(), self._config
        if stream is None or not stream.isatty() or os.environ.get("TERM") == "dumb":
            return False
        # pytest does not enable control sequences on Windows, and other reporters move the cursor.
        if sys.platform == "win32" or type(self._terminal).__module__ != "_pytest.terminal":
            return False
        has_live_logs = config.pluginmanager.has_plugin("logging-plugin") and (
            config.getini("log_cli") or config.getoption("log_cli_level") is not None
        )
        return config.getoption("capture", "no") in ("fd", "sys") and not has_live_logs

    @property
    def columns(self) -> int:
        """The width of a real terminal now, because its window may have been resized."""
        assert self._stream is not None
        with suppress(OSError):
            if columns := os.get_terminal_size(self._stream.fileno()).columns:
                return columns
        return self.width or 80

    def open(self) -> TextIO | None:
        """Return the stream behind the capture, if there is a terminal. Call it before a search."""
        if self._stream is None and self._terminal is not None:
            self._stream = self._terminal._tw._file
            capture = self._config.pluginmanager.get_plugin("capturemanager")
            uncaptured = capture.global_and_fixture_disabled() if capture else nullcontext()
            # A stream without a descriptor is in memory, and the capture does not redirect it.
            with uncaptured, suppress(OSError, AttributeError):
                self._stream = self._duplicate(self._terminal._tw._file)
        return self._stream

    def _duplicate(self, file: TextIO) -> TextIO:
        file.flush()
        encoding = file.encoding
        stream = os.fdopen(os.dup(file.fileno()), "w", encoding=encoding, errors="backslashreplace")
        self._config.add_cleanup(stream.close)
        return stream

    def write(self, text: str) -> None:
        """Print the lines of `text`, below pytest's current line."""
        if (stream := self.open()) is None:
            return
        self.erase()
        terminal = self._terminal
        with overriding(self, "is_busy", True), overriding(terminal._tw, "_file", stream):
            terminal.ensure_newline()
            # With -q the line of dots is open, and pytest does not know.
            terminal.write_line(f"\n{text}" if terminal._tw.width_of_current_line else text)
            terminal.flush()

    def show(self, line: str) -> None:
        """Show `line` as the transient line. It must be narrower than the terminal."""
        start, column = "\r", self._terminal._tw.width_of_current_line
        if self._column != column:
            self._column = column
            start = "\n\r" if column else "\r"
        self._send(f"{start}{line}{_ERASE_REST}")

    def erase(self) -> None:
        """Erase the transient line, and put the cursor back at the end of pytest's line."""
        column, self._column = self._column, None
        # If pytest has written since, as at a breakpoint, the line is no longer the last one.
        if column is None or column != self._terminal._tw.width_of_current_line:
            return
        back = ""
        if column:
            # A long test id has wrapped. If it fills its last row, pytest goes on in the next one.
            rest = column % self.columns
            back = f"{_UP}\x1b[{rest}C" if rest else ""
        self._send(f"\r{_ERASE_REST}{back}")

    def _send(self, text: str) -> None:
        assert self._stream is not None
        with overriding(self, "is_busy", True):
            self._stream.write(text)
            self._stream.flush()
