"""The progress of a search or of shrinking: a live line on a terminal, or else a log."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Self

from happysim.content.plain_text import plain
from happysim.kernel.contract import Exploration
from happysim.kernel.memory import used_mib
from happysim.sandbox.debugger import PROMPT

if TYPE_CHECKING:
    from rich.console import Console

_EVERY_SECONDS = 0.2
# The seconds before the first line of a log, and the most between two.
_FIRST_SECONDS, _SILENCE_MAX = 5.0, 300.0


class ProgressLog:
    """Logs progress after 5 seconds, 10, 20 and so on, for output that cannot be overwritten."""

    def __init__(self, title: str, write: Callable[[str], None]) -> None:
        self.title, self.write = plain(title), write
        self.began = time.perf_counter()
        self.next = _FIRST_SECONDS

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        pass

    def __call__(self, counts: Exploration) -> None:
        """Show the `counts` of a running search: states, speed, depth and memory."""

        def describe(seconds: float) -> str:
            return (
                f"{counts.worlds:,} states, {counts.steps / seconds:,.0f} transitions/s, "
                f"depth {counts.depth}, {used_mib():,.0f} MiB, {seconds:.0f} s"
            )

        self.update(describe)

    def update(self, describe: Callable[[float], str]) -> None:
        """Log `describe(seconds elapsed)` if the next line is due."""
        seconds = time.perf_counter() - self.began
        if seconds >= self.next:
            self.next = seconds + min(seconds, _SILENCE_MAX)
            self.write(f"{self.title}: {describe(seconds)}; Ctrl-C stops with partial results")

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Suspend the progress display, so that other output can be printed."""
        yield


class Progress(ProgressLog):
    """Shows progress in one line that is updated in place; without a terminal, logs to stderr."""

    def __init__(self, console: Console, title: str) -> None:
        super().__init__(title, lambda text: print(plain(text), file=sys.stderr, flush=True))
        self.updated_at = self.began
        self.status = None
        if console.is_terminal:
            from rich.live import Live  # noqa: PLC0415
            from rich.status import Status  # noqa: PLC0415

            from happysim.front.reporting.plain_console import cell  # noqa: PLC0415

            self.status, self._cell = Status(cell(title), console=console), cell
            # The status would keep a thread, and a process with threads cannot fork its workers.
            self.live = Live(self.status, console=console, auto_refresh=False, transient=True)

    def __enter__(self) -> Self:
        if self.status is not None:
            self.live.start(refresh=True)
            self._outer, PROMPT.free_terminal = PROMPT.free_terminal, self.paused
        return self

    def __exit__(self, *error: object) -> None:
        if self.status is not None:
            PROMPT.free_terminal = self._outer
            self.live.stop()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Remove the live line while other output is printed."""
        if self.status is None or not self.live.is_started:
            yield
            return
        self.live.stop()
        try:
            yield
        finally:
            self.live.start(refresh=True)

    def update(self, describe: Callable[[float], str]) -> None:
        """Redraw the live line with `describe(seconds elapsed)`, at most five times a second."""
        if self.status is None:
            super().update(describe)
            return
        now = time.perf_counter()
        if now - self.updated_at >= _EVERY_SECONDS:
            self.updated_at = now
            self.status.update(self._cell(f"{self.title}: {describe(now - self.began)}"))
            self.live.refresh()
