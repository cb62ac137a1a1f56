"""Counts the work of the search for a liveness property or a monitor, for the default budget."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.outlook import Frontier, outlook_of
from happysim.search.runs import work as prices
from happysim.search.runs.sampler import Sampler
from happysim.spec.budget import Budget, Decision, Outlook


class GraphBudget:
    """The account of the graph of `search`, and of the `samplers` that take turns with it.

    Attributes:
        guided: The guided runs of a monitor, once they have begun.
    """

    def __init__(self, search: TemporalSearch, samplers: Callable[[], Sequence[Sampler]]) -> None:
        self._search, self._samplers = search, samplers
        self.guided: Sampler | None = None
        self._budget: Budget | None = search.bounds.budget
        self._frontier, self._decision, self._calls = Frontier(), Decision.GO_ON, 0
        self._call = prices.budget_of_call(search)
        is_native = search.space.is_of_worlds and not search.tables.joint
        self._step = prices.BUDGET_GRAPH_STEP if is_native else prices.BUDGET_PLAIN_GRAPH_STEP

    @property
    def is_finishing(self) -> bool:
        """Whether the budget is used up, and only the graph goes on because it is near its end."""
        return self._decision is Decision.FINISH

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count the handler calls of the block, in which the graph grows."""
        search, before = self._search, self._search.tables.misses
        yield
        self._calls += search.tables.misses - before
        expanded, depth = search.graph.expanded, search.exploration.depth
        self._frontier.record(expanded, search.graph.worlds - expanded, depth, self._calls)

    def is_over(self) -> bool:
        """Return whether the search must stop."""
        search = self._search
        # A complete graph without such a cycle is a proof, of which only a last check is left.
        is_complete = search.graph.expanded == search.graph.worlds
        if self._budget is None or (is_complete and not search.has_untimely_cycle):
            self._decision = Decision.GO_ON
            return False
        work = int(self._step * search.graph.steps) + self._call * self._calls
        work += prices.budget_of_programs(search.tables)
        work += sum(each.budget_work for each in self._samplers())
        work += self.guided.budget_work if self.guided else 0
        self._decision = self._budget.decide(work, lambda: [search.prop], self._outlook)
        return self._decision is Decision.STOP

    def _outlook(self) -> Outlook:
        search = self._search
        if search.has_untimely_cycle or search.tables.gap:
            return Outlook.ENDLESS
        if search.tables.has_programs:
            return Outlook.ENDING if self._frontier.is_past_peak else Outlook.UNCLEAR
        # A view merges states, and a patient timer does not fire while its messages are in flight.
        if search.space.view or search.prop.liveness.has_patience:
            return self._frontier.outlook
        return outlook_of(self._frontier, search.scenario, search.bounds.within)
