"""The progress of a search or of shrinking: a live line on a terminal, or else a log.

A display is refreshed when the search reports its counts. While it is entered, the watchdog's polls
refresh it too, because one run or one handler may take long; see `sandbox/poll_listeners.py`.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Self

from happysim.content.overriding import overriding
from happysim.content.plain_text import plain
from happysim.front.reporting.progress_text import fitted, texts_of_counts
from happysim.front.reporting.state_count import StateCount
from happysim.kernel.contract import Exploration
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.poll_listeners import called_at_polls
from happysim.sandbox.watchdog import current_place

if TYPE_CHECKING:
    from rich.console import Console

_EVERY_SECONDS = 0.2
# The seconds before the first line of a log, and the most between two.
_FIRST_SECONDS, _SILENCE_MAX = 5.0, 300.0
# The seconds before the first line of a quiet log: longer than a search within the default budget.
_QUIET_SECONDS = 120.0
# A shorter search gets no line, however long the searches before it have taken.
_SHORT_SECONDS = 0.5
# Counts that are older look like a hang, so the line says how far the current run is instead.
_STALE_SECONDS = 5.0
_ADVICE = "; Ctrl-C stops with partial results"
# The columns of rich's spinner, and the last one, in which some terminals wrap.
_SPINNER_COLUMNS = 3


@dataclass
class ProgressHistory:
    """What the successive displays of one screen remember.

    Attributes:
        is_quiet: Whether a log reports only a search that takes unusually long.
        waited: The seconds of earlier displays, which count towards the first line.
        logged_at: The `time.perf_counter()` of the last line.
    """

    is_quiet: bool = False
    waited: float = 0.0
    logged_at: float = -math.inf


class ProgressLog:
    """Logs progress after 5 seconds, 10, 20 and so on, for output that cannot be overwritten.

    Args:
        title: The start of each line.
        write: Prints a line that stays.
        width: The most columns of a line, or None.
        history: Is shared with the other displays of the screen.
    """

    # The fewest seconds between two lines, even of different displays.
    pause_seconds = 0.0

    def __init__(
        self,
        title: str,
        write: Callable[[str], None],
        width: int | None = None,
        history: ProgressHistory | None = None,
    ) -> None:
        self.title, self.write, self.width = plain(title), write, width
        self.history = history or ProgressHistory()
        self.began = self._refreshed_at = time.perf_counter()
        self._first = _FIRST_SECONDS
        if self.history.is_quiet:
            self._first = max(_FIRST_SECONDS, _QUIET_SECONDS)
        self.next = self._first
        # Returns the progress after some seconds, in texts from the longest to the shortest.
        self._describe: Callable[[float], Sequence[str]] = _texts_before_counts
        self._runs = 0
        self._is_paused = False
        self._exits = ExitStack()

    def __enter__(self) -> Self:
        if self.history.logged_at == -math.inf:
            rest = max(_SHORT_SECONDS, self._first - self.history.waited)
            self.next = self._first = min(self._first, rest)
        self._exits.enter_context(called_at_polls(self._refresh))
        return self

    def __exit__(self, *error: object) -> None:
        self._exits.close()
        self.history.waited += time.perf_counter() - self.began

    def __call__(self, counts: Exploration) -> None:
        """Show the `counts` of a running search: states, runs, speed, depth and memory."""
        # The counts of a simulation or of a user's strategy need not be an `Exploration`.
        if isinstance(counts, Exploration):
            states = StateCount.of(counts)
            # A search of states that takes turns with runs does not count them.
            self._runs = counts.runs or self._runs
        else:
            states = StateCount(counts.worlds)
        # Holding `counts` would keep the states of a search that has ended.
        describe = partial(texts_of_counts, states, counts.steps, counts.depth, self._runs)
        self._describe = partial(_texts_unless_stale, describe, time.perf_counter() - self.began)
        self._refresh()

    def update(self, describe: Callable[[float], str]) -> None:
        """Show `describe(seconds elapsed)` from now on."""
        self._describe = lambda seconds: [describe(seconds)]
        self._refresh()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Suspend the progress display, so that other output can be printed."""
        with overriding(self, "_is_paused", True):
            yield

    def _refresh(self) -> None:
        if self._is_paused:
            return
        seconds = time.perf_counter() - self.began
        with overriding(self, "_is_paused", True):  # A poll may interrupt this method.
            self._show(seconds)

    def _show(self, seconds: float) -> None:
        """Log a line if one is due after `seconds`."""
        now = self.began + seconds
        if seconds < self.next or now < self.history.logged_at + self.pause_seconds:
            return
        texts = self._describe(seconds)
        self.write(fitted(self.title, [texts[0] + _ADVICE, *texts], self.width))
        self.next = max(_FIRST_SECONDS, seconds + min(seconds, _SILENCE_MAX))
        self.history.logged_at = now

    def _is_redraw_due(self, seconds: float) -> bool:
        """Return whether to redraw a live line after `seconds`: at most five times a second."""
        if self.began + seconds - self._refreshed_at < _EVERY_SECONDS:
            return False
        self._refreshed_at = self.began + seconds
        return True


class Progress(ProgressLog):
    """Shows progress in one line that is updated in place; without a terminal, logs to stderr."""

    def __init__(
        self,
        console: Console,
        title: str,
        width: int | None = None,
        history: ProgressHistory | None = None,
    ) -> None:
        super().__init__(title, self._print, width, history)
        self._console, self._stderr = console, sys.stderr
        self.status = None
        if console.is_terminal:
            from rich.live import Live  # noqa: PLC0415
            from rich.status import Status  # noqa: PLC0415

            from happysim.front.reporting.plain_console import cell  # noqa: PLC0415

            self.status, self._cell = Status("", console=console), cell
            self._set_status([""])
            # The status would keep a thread, and a process with threads cannot fork its workers.
            self.live = Live(self.status, console=console, auto_refresh=False, transient=True)

    def __enter__(self) -> Self:
        if self.status is not None:
            # Otherwise rich writes to `sys.stdout`, which a program may have redirected.
            self._exits.enter_context(overriding(self._console, "_file", self._console.file))
            self.live.start(refresh=True)
            self._exits.callback(self.live.stop)
            self._exits.enter_context(overriding(PROMPT, "free_terminal", self.paused))
        return super().__enter__()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Remove the live line while other output is printed."""
        with super().paused(), ExitStack() as after:
            if self.status is not None and self.live.is_started:
                self.live.stop()
                after.callback(self.live.start, refresh=True)
            yield

    def _print(self, text: str) -> None:
        print(plain(text), file=self._stderr, flush=True)

    def _show(self, seconds: float) -> None:
        if self.status is None:
            super()._show(seconds)
        elif self._is_redraw_due(seconds):
            self._set_status(self._describe(seconds))
            self.live.refresh()

    def _set_status(self, texts: Sequence[str]) -> None:
        assert self.status is not None
        line = fitted(self.title, texts, self._console.width - _SPINNER_COLUMNS)
        self.status.update(self._cell(line))


def _texts_unless_stale(
    describe: Callable[[float], list[str]], counted_at: float, seconds: float
) -> list[str]:
    """Return `describe(seconds)`, or describe the current run if `counted_at` is long ago."""
    if seconds - counted_at > _STALE_SECONDS and current_place():
        return _texts_before_counts(seconds)
    return describe(seconds)


def _texts_before_counts(seconds: float) -> list[str]:
    """Describe a search that has reported no counts after `seconds`, as in a long first run."""
    text = f"running, {seconds:.0f} s"
    place = current_place()
    return [f"{text}; {place}" if place else text]
