"""The progress of the searches of a pytest session, which must not bury pytest's dots."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Self

from happysim.content.overriding import overriding
from happysim.front.plugin.terminal_output import TerminalOutput
from happysim.front.reporting.progress import ProgressHistory, ProgressLog
from happysim.front.reporting.progress_text import fitted
from happysim.sandbox.debugger import PROMPT

_LOG_COLUMNS = 80
# The seconds before the transient line appears, so that it does not flicker for quick tests.
_TRANSIENT_AFTER = 1.0


class SessionProgress:
    """Makes the progress display of each search of a session."""

    def __init__(self, output: TerminalOutput, is_quiet: bool) -> None:
        self._output = output
        self._history = ProgressHistory(is_quiet)
        self._reports = 0

    def __call__(self, title: str) -> ProgressLog:
        if self._reports != self._output.reports:  # A dot has ended the wait.
            self._reports, self._history.waited = self._output.reports, 0.0
        kind = _TransientLine if self._output.can_erase else _SessionLog
        return kind(title, self._output, self._history)


class _SessionLog(ProgressLog):
    """Logs at most one line a minute in the whole session."""

    pause_seconds = 60.0

    def __init__(self, title: str, output: TerminalOutput, history: ProgressHistory) -> None:
        width = min(_LOG_COLUMNS, output.width or _LOG_COLUMNS)
        super().__init__(title, output.write, width, history)
        self._output = output

    def __enter__(self) -> Self:
        self._output.open()
        return super().__enter__()

    def _refresh(self) -> None:
        if not self._output.is_busy:  # A poll may interrupt other output.
            super()._refresh()


class _TransientLine(_SessionLog):
    """Shows one line below pytest's, which is updated in place and then erased."""

    def __enter__(self) -> Self:
        self._exits.callback(self._output.erase)
        self._exits.enter_context(overriding(PROMPT, "free_terminal", self.paused))
        return super().__enter__()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Erase the line while other output is printed."""
        with super().paused():
            self._output.erase()
            yield

    def _show(self, seconds: float) -> None:
        if seconds >= _TRANSIENT_AFTER and self._is_redraw_due(seconds):
            # Some terminals wrap as soon as their last column is filled.
            width = min(self._output.columns, self._output.width or sys.maxsize) - 1
            self._output.show(fitted(self.title, self._describe(seconds), width))
