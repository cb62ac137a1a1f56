"""Limits the time for saving, shrinking and drawing a counterexample: by the cap, and by Ctrl-C."""

from __future__ import annotations

import enum
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from happysim.front.reporting.screen import Screen
from happysim.runner.time_shares import TimeShares
from happysim.sandbox.cap import CutShort
from happysim.sandbox.signals import was_sigterm
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, interruptible, suspended_watchdog
from happysim.spec.verdict import Broken, Verdict

# The seconds after Ctrl-C at which saving and drawing end. The time of each is linear in the length
# of a run, and a CI server kills a process soon after SIGTERM.
_GRACE_SECONDS = 5.0
# At a terminal, one trace and its diagram get longer, because the user can press Ctrl-C again.
_TERMINAL_GRACE_SECONDS = 60.0
# Elsewhere they get this many times `_GRACE_SECONDS`, except after SIGTERM.
_LONGER_FACTOR = 4
_T = TypeVar("_T")


class Output(enum.IntEnum):
    """What gets a longer wait after Ctrl-C, once each and in this order."""

    TRACE = 1
    DIAGRAM = 2


class TimeLimits:
    """The limits on work for the counterexamples that `screen` shows.

    Attributes:
        shares: The shares of the cap on time.
        is_interrupted: Set by Ctrl-C outside a search. Nothing is shrunk after that.
    """

    def __init__(self, screen: Screen) -> None:
        self._screen = screen
        self.shares = TimeShares()
        self.is_interrupted = False
        self._hurries_since: float | None = None
        self._may_wait_for = set(Output)

    @property
    def is_hurried(self) -> bool:
        """True after Ctrl-C."""
        return self._hurries_since is not None

    def hurry(self) -> None:
        """Limit all further work on counterexamples to a few seconds, because of Ctrl-C."""
        if self._hurries_since is None:
            self._hurries_since = time.perf_counter()

    def interrupt(self) -> None:
        """Record Ctrl-C outside a search."""
        self.is_interrupted = True
        self.hurry()

    @contextmanager
    def after_ctrl_c(self, seconds: float) -> Iterator[None]:
        """Raise `OutOfBudget` in the block once `seconds` have passed since `hurry`."""
        with suspended_watchdog():  # A search with its own budget may still be running.
            if self._hurries_since is None:
                yield
                return
            if (left := self._hurries_since + seconds - time.perf_counter()) <= 0:
                raise OutOfBudget
            with Watchdog(left, None), interruptible():
                yield

    def _takes_longer_wait(self, output: Output) -> bool:
        """Return whether `output` gets the longer wait now, and if so use that up."""
        is_urgent = was_sigterm() and not self._screen.is_terminal
        if not self.is_hurried or is_urgent or output not in self._may_wait_for:
            return False
        self._may_wait_for = {later for later in self._may_wait_for if later > output}
        return True

    def attempt(
        self,
        work: Callable[[], _T],
        verdict: Verdict | None = None,
        output: Output | None = None,
        on_longer_wait: Callable[[], None] = lambda: None,
    ) -> _T | None:
        """Return `work()`, or None if it does not end soon after Ctrl-C, or gets a second one.

        Work on the run of a `verdict` also ends at its share of the cap on time. If it makes an
        `output`, it may get the longer wait, and `on_longer_wait` is then called first.
        """
        scenario = verdict.of.scenario if isinstance(verdict, Broken) else None
        is_last_try = self.is_hurried
        is_longer = output is not None and self._takes_longer_wait(output)
        if is_longer:
            on_longer_wait()
        try:
            with self.after_ctrl_c(self._seconds(is_longer)), self.shares.phase(scenario):
                return work()
        except CutShort:
            return None
        except KeyboardInterrupt:
            self.interrupt()
        if is_longer:  # The time is up, or the user has pressed Ctrl-C again.
            self._may_wait_for.clear()
        return None if is_last_try else self.attempt(work, verdict, output, on_longer_wait)

    def _seconds(self, is_longer: bool) -> float:
        if not is_longer:
            return _GRACE_SECONDS
        if self._screen.is_terminal:
            return _TERMINAL_GRACE_SECONDS
        return _LONGER_FACTOR * _GRACE_SECONDS
