"""The findings of `happysim check --for`: which are known, and how to repeat their jobs."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Sequence
from pathlib import Path

from happysim.front.commands.scenario_search import ScenarioSearch
from happysim.front.findings import Findings, Source
from happysim.front.long_checks import common_name
from happysim.front.policy_options import words_of
from happysim.front.reporting.drawn_findings import DrawnFindings
from happysim.front.reporting.long_summary import LongSummary
from happysim.front.reporting.reporter import Reporter, Shown
from happysim.front.reporting.trace_commands import quoted
from happysim.front.saved_runs import SavedRuns
from happysim.runner.series import Series
from happysim.spec.property import Property


class CheckFindings:
    """The findings of `searches`. Create it before they begin, because it replays saved traces."""

    def __init__(
        self,
        options: argparse.Namespace,
        reporter: Reporter,
        searches: Sequence[ScenarioSearch],
        saved: SavedRuns,
    ) -> None:
        self._options = options
        self._findings = Findings(reporter, knows_saved=not options.job)
        if not (options.job or options.exitfirst):
            groups = [(each.search, each.group) for each in searches]
            self._findings.known.replay_saved(saved, groups, options.duration)

    @property
    def replayed(self) -> Collection[Path]:
        """See `KnownFailures`."""
        return self._findings.known.replayed

    def has_new(self, expected: Collection[Property]) -> bool:
        """See `Findings.has_new`."""
        return self._findings.has_new(expected)

    def failing_traces(self, properties: Collection[Property]) -> list[Path]:
        """See `KnownFailures.failing_traces`."""
        return self._findings.known.failing_traces(properties)

    def is_known(self, search: ScenarioSearch, prop: Property, kind: str) -> bool:
        """Return whether a saved trace still shows this `kind` of failure of `prop` in `search`."""
        return self._findings.known.includes(search.group, prop, kind)

    def repeat_words(self, search: ScenarioSearch, job: int) -> list[str]:
        """Return the command that repeats the `job` of `search`."""
        name = common_name(search.search)
        names = [name] if name else [each.name for each in search.properties]
        words = ["happysim", "check", *(f"{search.path}::{each}" for each in names)]
        words += words_of(self._options)
        if self._options.coverage:
            words.append("--coverage")
        return [*words, "--job", str(job)]

    def take(
        self,
        search: ScenarioSearch,
        series: Series,
        expected: Collection[Property],
        shown: Sequence[Shown],
        seconds: float | None,
    ) -> None:
        """Add the findings of the `series` of `search`; see `Source` and `Findings.take`."""

        def repeat(job: int) -> str:
            return quoted(self.repeat_words(search, job))

        self._findings.take(series, Source(search.group, repeat, expected, shown), seconds)

    def drawn_in(self, search: ScenarioSearch) -> DrawnFindings | None:
        """Return the diagrams of the group of `search`, unless a violation ends the check."""
        return None if self._options.exitfirst else self._findings.drawn[search.group]

    def summary(self) -> LongSummary:
        """Return the findings so far."""
        return self._findings.summary(self._options.seed)
