"""The progress line of a search: states, steps per second, depth, memory and time."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import TracebackType

from rich.console import Console
from rich.live import Live
from rich.status import Status

from happysim.content.plain_text import plain
from happysim.front.reporting.plain_console import cell
from happysim.kernel.contract import Exploration
from happysim.kernel.memory import used_mib
from happysim.sandbox.debugger import PROMPT

_EVERY_SECONDS = 0.2
_FIRST_SECONDS = 10.0


class ProgressLog:
    """Writes how far a search is after 10 seconds, 20, 40 and so on: for where each line stays.

    A search without end would else say nothing for ever.
    """

    def __init__(self, title: str, write: Callable[[str], None]) -> None:
        self.title, self.write = plain(title), write
        self.began = time.perf_counter()
        self.next = _FIRST_SECONDS

    def __call__(self, found: Exploration) -> None:
        seconds = time.perf_counter() - self.began
        if seconds >= self.next:
            self.next = 2 * seconds
            self.write(
                f"{_progress_text(self.title, found, seconds)}; Ctrl-C stops with partial results"
            )


class Progress:
    """A line that shows how far a search is; where the output is no terminal, a log on stderr."""

    def __init__(self, console: Console, title: str) -> None:
        self.title = title
        self.began = self.updated_at = time.perf_counter()
        self.status = Status(cell(title), console=console) if console.is_terminal else None
        # The status would keep a thread, and where there is one, no worker can be forked.
        self.live = Live(self.status, console=console, auto_refresh=False, transient=True)
        self.log = ProgressLog(title, lambda text: print(text, file=sys.stderr, flush=True))

    def __enter__(self) -> Progress:
        if self.status is not None:
            self.live.start(refresh=True)
            self._outer, PROMPT.free_terminal = PROMPT.free_terminal, self.paused
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self.status is not None:
            PROMPT.free_terminal = self._outer
            self.live.stop()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """While something else is printed."""
        if not self.live.is_started:
            yield
            return
        self.live.stop()
        try:
            yield
        finally:
            self.live.start(refresh=True)

    def __call__(self, found: Exploration) -> None:
        if self.status is None:
            self.log(found)
            return
        now = time.perf_counter()
        if now - self.updated_at >= _EVERY_SECONDS:
            self.updated_at = now
            self.status.update(cell(_progress_text(self.title, found, now - self.began)))
            self.live.refresh()


def _progress_text(title: str, found: Exploration, seconds: float) -> str:
    return (
        f"{title}: {found.worlds:,} states, {found.steps / seconds:,.0f} transitions/s, "
        f"depth {found.depth}, {used_mib():,.0f} MiB, {seconds:.0f} s"
    )
