"""A short sample of ordinary guided runs, for a check that has made too few runs of its own."""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set

from happysim.errors import HappysimError
from happysim.sandbox.watchdog import AbandonedCall, abandoning_calls
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.episode import Episode, Limits, Plan
from happysim.search.runs.work import SECOND
from happysim.search.vacuity.facts import Rivalry
from happysim.search.vacuity.reached import Reached, is_witness
from happysim.spec.constraint import Predicate
from happysim.spec.evidence_rule import Handler
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world import World

SAMPLE_WORK = SECOND // 8
# A small model is exhausted once so many runs in a row have seen nothing new.
_QUIET_RUNS = 64
# Beyond a bound, a call of the user's code may hang. It gets so many seconds.
_CALL_SECONDS = 2.0


def sample(  # noqa: PLR0913 - half of them are optional
    reached: Reached,
    scenario: Scenario,
    properties: Sequence[Property],
    constraint: Predicate | None,
    *,
    work: int = SAMPLE_WORK,
    seed: int = 1,
    admits: Callable[[int, int], bool] | None = None,
    until: Set[Handler | Property | Rivalry] | None = None,
) -> Reached:
    """Add runs inside `constraint` to `reached`, unless it has had `work` already, and return it.

    The runs use the tables of `scenario`, which must not be those of a search. They look for the
    companions among `properties`, and end early once they have reached all facts of `until`.
    `admits` is that of `Plan`.
    """
    if reached.work >= work:
        return reached
    contests = [winners.contest for winners in reached.open_contests]

    def reads_winners(world: World) -> bool:
        # Runs go on while a property is undecided, and distinguish states by the parts it reads.
        for contest in contests:
            contest.winners(world)
        return True

    checked = [*filter(is_witness, properties)]
    checked.append(Property(Sort.ALWAYS, scenario, reads_winners, "the invariant"))
    bounds = Bounds(within=constraint, history=True, uses_up=True)
    plan = Plan(scenario, checked, bounds, seed, None, shares_tables=True, admits=admits)
    try:
        with abandoning_calls(_CALL_SECONDS):
            search = CheckedSearch(scenario, checked, bounds)
            limits = Limits(quiet_runs=_QUIET_RUNS)
            episode = Episode(search, search.checker, plan, 0, limits, reached=reached)
            episode.work_max = work
            while not (episode.is_over or (until is not None and reached.has_reached(until))):
                episode.run()
    except (HappysimError, AbandonedCall) as error:
        reached.error = error
    return reached
