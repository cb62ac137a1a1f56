"""Counts the work of the state searches of programs, which start again in each round."""

from __future__ import annotations

from collections.abc import Collection

from happysim.kernel.contract import Exploration
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.runs.work import (
    BUDGET_PROGRAM_CALL,
    BUDGET_PROGRAM_STATE,
    CHECK,
    budget_of_programs,
)
from happysim.spec.property import Property
from happysim.spec.verdict import Verdict
from happysim.worlds.tables.tables import Tables


class RoundsAccount:
    """The `Participant` for the state searches of `ProgramRounds` in `tables`.

    Attributes:
        found: It stays empty, because a round gives its verdicts only at its end.
        findings: The properties that the current round has violated or reached.
        largest: The counts of the largest full search.
        frontier: Its history.
    """

    runs = 0

    def __init__(self, tables: Tables) -> None:
        self._tables = tables
        self.found: dict[Property, Verdict] = {}
        self.findings: Collection[Property] = ()
        self.largest = Exploration()
        self.frontier = Frontier()
        # By whether it is the full search: the most handler calls of any round. A later round finds
        # those of the earlier ones cached.
        self._calls = {True: 0, False: 0}
        self._of_earlier_rounds = 0
        self._of_round = 0

    def count(self, search: Exhaustive, explored: Exploration, is_full: bool) -> None:
        """Take the counts of the current `search`, which `is_full` or narrowed."""
        assert search.meter is not None
        self.findings = search.checker.findings
        calls = self._calls[is_full] = max(self._calls[is_full], search.meter.calls)
        self._of_round = BUDGET_PROGRAM_STATE * explored.worlds + CHECK * search.checker.evaluations
        if is_full and explored.stopped is None and explored.expanded > self.largest.expanded:
            self.largest = explored
            self.frontier.record(explored.expanded, explored.waiting, explored.depth, calls)

    def end_round(self) -> None:
        """Keep the work of the current search, which has ended."""
        self.findings = ()
        self._of_earlier_rounds += self._of_round
        self._of_round = 0

    @property
    def budget_work(self) -> int:
        """See `Participant`."""
        calls = BUDGET_PROGRAM_CALL * sum(self._calls.values()) + budget_of_programs(self._tables)
        return calls + self._of_earlier_rounds + self._of_round
