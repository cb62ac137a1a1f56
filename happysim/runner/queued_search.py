"""`QueuedSearch`: a search in the runner's queue, with all that its turns have found."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field, replace

from happysim.runner.worker_searches import Search
from happysim.spec.budget import Overrun
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.run_log import RunLog
from happysim.spec.scenario import Scenario
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Verdict


@dataclass(eq=False)
class QueuedSearch:
    """A `search` and its progress. A front end may subclass it, to add its own fields.

    Attributes:
        report: Its result, once it has ended.
        error: The exception that has ended it instead.
        is_skipped: Whether the front end has no more use for it.
        is_preflighted: Whether its first steps have been tried.
        known: The verdicts that it had before its first turn, or None until then.
        replay_seconds: The time that those took, which counts for its cap on time.
        is_waiting: Whether it has gone on after its default budget, and may never end.
        overrun: The last reason to go on that the user was given.
        turns: The number of turns that it has had.
        last_report: The report of the last of them.
        log: The runs that it has made, if it was paused.
    """

    search: Search
    report: Report | None = field(default=None, init=False)
    error: Exception | None = field(default=None, init=False)
    is_skipped: bool = field(default=False, init=False)
    is_preflighted: bool = field(default=False, init=False)
    known: dict[Property, Verdict] | None = field(default=None, init=False)
    replay_seconds: float = field(default=0.0, init=False)
    is_waiting: bool = field(default=False, init=False)
    overrun: Overrun | None = field(default=None, init=False)
    turns: int = field(default=0, init=False)
    last_report: Report | None = field(default=None, init=False)
    log: RunLog | None = field(default=None, init=False)
    # By `place_of`: the violations of all turns. A turn starts over, and may not get as far.
    _violations: dict[int, tuple[Property, Verdict]] = field(default_factory=dict, init=False)

    @property
    def scenario(self) -> Scenario:
        """The scenario of its search."""
        return self.search.scenario

    @property
    def properties(self) -> list[Property]:
        """The properties of its search."""
        return self.search.properties

    @property
    def title(self) -> str:
        """Its name in a progress line. A liveness search is not the only one of its scenario."""
        if len(self.properties) == 1 and self.properties[0].sort.is_of_runs:
            return f"{invariant_of(self.properties[0].name)} in {self.scenario}"
        return str(self.scenario)

    @property
    def suite(self) -> Hashable:
        """A key that the searches of one suite share, or None if it is not of a suite."""
        return True if self.search.is_of_suite else None

    @property
    def has_begun(self) -> bool:
        """True if it has had a turn, or was paused in its first."""
        return self.turns > 0 or self.log is not None

    @property
    def is_pending(self) -> bool:
        """True if it is not skipped, and has ended neither with a report nor with an error."""
        return self.report is None and self.error is None and not self.is_skipped

    @property
    def is_interrupted(self) -> bool:
        """True if Ctrl-C has ended it."""
        return self.report is not None and self.report.stopped == "interrupt"

    @property
    def may_pass_as_sample(self) -> bool:
        """True while the default budget is expected to end it, so that it needs no bound."""
        return self.search.has_budget and not self.is_waiting

    def place_of(self, prop: Property) -> int:
        """Return the index of `prop` among its properties. `no_handler_raises` comes last."""
        return self.properties.index(prop) if prop in self.properties else len(self.properties)

    def keep(self, prop: Property, verdict: Verdict) -> None:
        """Keep `verdict` on `prop` if it is a violation, so that no later report lacks it."""
        if verdict.broken:
            self._violations[self.place_of(prop)] = prop, verdict

    def skip(self) -> None:
        """Skip the rest of this search, unless it has ended or has a violation to report."""
        if self.is_pending and not self._violations:
            self.is_skipped = True

    def take(self, report: Report) -> Report:
        """Record the `report` of a turn. Return it with the violations that it has not found."""
        for prop, verdict in report.verdicts.items():
            self.keep(prop, verdict)
        verdicts = {self.place_of(prop): (prop, each) for prop, each in report.verdicts.items()}
        self.last_report = replace(report, verdicts=dict((verdicts | self._violations).values()))
        return self.last_report

    def so_far(self) -> Report:
        """Return its report, or else one with the violations that it has found."""
        if self.report is not None:
            return self.report
        report = Report.empty(self.scenario, self.properties, "runs")
        return replace(report, verdicts={**report.verdicts, **dict(self._violations.values())})

    def cut_short(self, cause: str) -> Report | None:
        """Return what is known if `cause` allows no further turn, or None if nothing is."""
        report = self.last_report
        if report is None and self._violations:
            report = Report.empty(self.scenario, self.properties, "turn")
        if report is None or report.stopped != "turn":
            return report
        return self.take(report).stopped_by(cause)
