"""Counts the work of the default strategy for programs, and asks the default budget for more."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from happysim.kernel.contract import Exploration
from happysim.search.exhaustive import Exhaustive
from happysim.search.outlook import Frontier
from happysim.search.runs.work import (
    BUDGET_PROGRAM_CALL,
    BUDGET_PROGRAM_STATE,
    CHECK,
    budget_of_programs,
)
from happysim.spec.budget import Budget, BudgetPart, Decision, Outlook
from happysim.spec.property import Property
from happysim.worlds.tables.tables import Tables

# The frontier of programs says little until it is past its peak. Before that, the search of states
# gets a second budget if it has this part of the depth of the longest complete run.
_NEAR_END = 1 / 4


class RoundsAccount:
    """The work of `ProgramRounds` in `tables`. `undecided` returns the properties that are open.

    Attributes:
        decision: The last answer of the `budget`, or `GO_ON` if there is none.
        of_runs: The work of the complete or random runs.
        of_samples: The work of the samples of random draws.
        of_timed_runs: The part of the budget for the timed runs, which count their own work.
        run_length: The most steps of a run that has ended, or 0.
    """

    def __init__(
        self, budget: Budget | None, tables: Tables, undecided: Callable[[], Sequence[Property]]
    ) -> None:
        self._budget, self._tables, self._undecided = budget, tables, undecided
        self.decision = Decision.GO_ON
        self.of_runs = self.of_samples = self.run_length = 0
        self.of_timed_runs = BudgetPart(budget, self._ask_for_runs) if budget else None
        # By whether it is the full search: the most handler calls of any round. A later round finds
        # those of the earlier ones cached.
        self._calls = {True: 0, False: 0}
        self._of_earlier_rounds = self._of_round = 0
        self._frontier, self._expanded, self._depth = Frontier(), 0, 0

    def begin_search(self, search: Exhaustive, is_full: bool) -> None:
        """Start to count `search`, which `is_full` or narrowed."""
        self._search, self._is_full = search, is_full
        self._of_earlier_rounds, self._of_round = self._of_earlier_rounds + self._of_round, 0

    def count_search(self, explored: Exploration) -> None:
        """Take the counts of the current search of states."""
        search, is_full = self._search, self._is_full
        assert search.meter is not None
        self._calls[is_full] = max(self._calls[is_full], search.meter.calls)
        self._of_round = BUDGET_PROGRAM_STATE * explored.worlds + CHECK * search.checker.evaluations
        if is_full and explored.stopped is None and explored.expanded > self._expanded:
            self._expanded, self._depth = explored.expanded, explored.depth
            self._frontier.record(self._expanded, explored.waiting, self._depth, self._calls[True])

    @property
    def work_without_timed_runs(self) -> int:
        """The work of the searches of states, of the other runs and of the samples."""
        searches = BUDGET_PROGRAM_CALL * sum(self._calls.values())
        searches += self._of_earlier_rounds + self._of_round + budget_of_programs(self._tables)
        return searches + self.of_runs + self.of_samples

    def ask(self) -> Decision:
        """Ask the budget whether to go on, and return its new `decision`."""
        if self._budget is not None and self.of_timed_runs is not None:
            work = self.work_without_timed_runs + self.of_timed_runs.work
            self.decision = self._budget.decide(work, self._open, self._outlook)
        return self.decision

    def _open(self) -> set[Property]:
        """Return the undecided properties, without those that the current turn has decided."""
        found = set(self._undecided()).difference(self._search.checker.findings)
        if self.of_timed_runs is not None and self.of_timed_runs.undecided is not None:
            found.intersection_update(self.of_timed_runs.undecided())
        return found

    def _ask_for_runs(self) -> Decision:
        return Decision.GO_ON if self.ask() is Decision.GO_ON else Decision.STOP

    def _outlook(self) -> Outlook:
        if self._tables.gap:
            return Outlook.ENDLESS
        if self._frontier.is_past_peak:
            return Outlook.ENDING
        is_near_end = self.run_length and self._depth >= _NEAR_END * self.run_length
        return Outlook.POSSIBLE if is_near_end else Outlook.UNCLEAR
