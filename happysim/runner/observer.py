"""`Observer`: all that the runner tells a front end, and all that it asks of one."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, Protocol

from happysim.sandbox.outside_reads import ReadObserver
from happysim.search.checked_search import Progress
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Verdict

if TYPE_CHECKING:
    from happysim.runner.queued_search import QueuedSearch
    from happysim.runner.seeded_jobs import Job
    from happysim.runner.series import Series
    from happysim.runner.time_shares import TimeShares


class Display(Protocol):
    """A line that shows the progress of the current work."""

    def update(self, describe: Callable[[float], str]) -> None:
        """Show `describe(seconds elapsed)`, if a new text is due."""

    def paused(self) -> AbstractContextManager[None]:
        """Return a context in which other output can be printed."""


class _NoDisplay:
    def update(self, describe: Callable[[float], str]) -> None:
        pass

    def paused(self) -> AbstractContextManager[None]:
        return nullcontext()


class Observer:
    """The base class of a front end. It shows nothing, and raises the error of a search.

    Each event is about one search, which is of the front end's own subclass of `QueuedSearch`.

    Attributes:
        time_shares: If the front end shows failures, it gets the time of each search here.
    """

    time_shares: TimeShares | None = None

    @property
    def is_interrupted(self) -> bool:
        """Whether Ctrl-C has arrived while the front end was working."""
        return False

    def display(self, title: str) -> AbstractContextManager[Display]:
        """Return a context that shows the progress of the work that is called `title`."""
        return nullcontext(_NoDisplay())

    def timed(self, queued: QueuedSearch) -> AbstractContextManager[None]:
        """Return a context for one part of the search `queued`, which opens its account."""
        if self.time_shares is None:
            return nullcontext()
        search = queued.search
        return self.time_shares.searching(
            search.scenario, search.budget, search.has_budget, queued.replay_seconds
        )

    def listener(self, queued: Any, scenario: Scenario, display: Any, /) -> Progress | None:
        """Return the `progress` of one turn of `queued`, which searches this copy `scenario`."""
        return None

    def known_verdicts(self, queued: Any, /) -> dict[Property, Verdict]:
        """Return the verdicts on the properties of `queued` that get no search."""
        return {}

    def report_of_turn(self, queued: Any, take_turn: Callable[[], Report], /) -> Report:
        """Return `take_turn()`, or a report on `queued` that makes its next turn needless."""
        return take_turn()

    def is_known_failure(self, queued: Any, prop: Property, kind: str, /) -> bool:
        """Return whether a trace from before a long check shows this `kind` of failure."""
        return False

    def may_fail(self, queued: Any, prop: Property, /) -> bool:
        """Return whether a violation of `prop` in `queued` is expected, and so stops nothing."""
        return prop.must_break

    def suits_workers(self, queued: Any, /) -> bool:
        """Return whether a worker may make the search `queued`, even before it is due."""
        return False

    def reads_of(self, queued: Any, /) -> ReadObserver | None:
        """Return the observer of outside data under which a worker must make `queued`, if any."""
        return None

    def on_turn(self, queued: Any, report: Report, scenario: Scenario, /) -> None:
        """Take the `report` of a turn in the copy `scenario`. It may have `stopped == "turn"`."""

    def on_overrun(self, queued: Any, text: str, /) -> None:
        """Show the `text` that says why `queued` goes on after its budget, and how to limit it."""

    def on_end(self, queued: Any, /) -> None:
        """Take note that `queued` has its report. The observer may replace that."""

    def on_error(self, queued: Any, error: Exception, /) -> None:
        """Take the `error` that has ended `queued`. Unless this raises, the others go on."""
        raise error

    def on_jobs(self, queued: Any, series: Series, job: Job | None, /) -> None:
        """Take the `series` of `queued` before any job, and after each `job` that brings news."""

    def on_interrupt(self) -> None:
        """Take note that Ctrl-C or SIGTERM has arrived, so that no further work starts."""
