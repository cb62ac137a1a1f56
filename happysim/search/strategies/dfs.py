"""The depth-first strategy: exhaustive, optionally with iterative deepening."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from happysim.content.wrong_calls import explained_with
from happysim.kernel.contract import Exploration, Plan
from happysim.search.checked_search import TablePolicy
from happysim.search.exhaustive.search import Exhaustive, Memory, check_storage
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.spec.policy import LivenessSearch, register_policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict


@dataclass(frozen=True)
class Dfs(TablePolicy):
    """Exhaustive depth-first search; see `dfs`."""

    memory: Memory = "exact"
    deepening: bool = False
    reduce: bool = False

    # See `Capabilities`.
    is_depth_first: ClassVar[bool] = True
    liveness_search: ClassVar[LivenessSearch] = LivenessSearch()

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        search = Exhaustive(scenario, properties, bounds, progress, self.memory, self.reduce)
        plan = search.plan(depth_first=True)
        if self.deepening:
            return search.report(*_deepening(search, plan))
        exploration = search.visit(plan)
        return search.report(exploration, search.verdicts(exploration, plan, is_shortest=False))


def _deepening(search: Exhaustive, plan: Plan) -> tuple[Exploration, dict[Property, Verdict]]:
    """Search to depth 1, 2, 3 and so on, until nothing is cut off or a limit is reached."""
    began, depth = time.perf_counter(), 0
    while True:
        depth += 1
        left = plan.seconds and max(1e-9, plan.seconds - (time.perf_counter() - began))
        cut = replace(plan, depth=depth, seconds=left)
        search.checker.quiescent_worlds = search.checker.waiting_worlds = 0
        exploration = search.visit(cut)
        search.decide(exploration, cut)
        verdicts = search.verdicts(exploration, cut, search.settled)
        if exploration.stopped or not exploration.depth_limited or depth == plan.depth:
            return exploration, verdicts


@register_policy
@explained_with(is_setup=True)
def dfs(memory: Memory = "exact", deepening: bool = False, reduce: bool = False) -> Dfs:
    """Return the exhaustive depth-first search strategy.

    It gives the same verdicts and counts as `bfs` with less memory, but its counterexamples may be
    longer. Liveness properties are still searched breadth first.

    Args:
        memory: What is stored per state; see `bfs`.
        deepening: Whether to use iterative deepening (Korf 1985): search to depth 1, then 2, and so
            on until nothing is cut off. This finds shortest counterexamples, but repeats every
            shallower search. The counts are those of the last one.
        reduce: Whether to drop dead messages from states; see `bfs`.
    """
    check_storage("dfs", memory, reduce)
    return Dfs(memory, deepening, reduce)
