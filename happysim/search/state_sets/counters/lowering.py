"""`Counters`: the lowering for all values of the counters, and for any number of retries."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from happysim.errors import HappysimError
from happysim.model.counters.forks import Domain
from happysim.model.raised import AfterRaise
from happysim.model.waiting.retries.rules import Naming
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.counters.chains import ChainedProperty
from happysim.search.state_sets.counters.code_guard import CodeGuard, watch_type_errors
from happysim.search.state_sets.counters.extent import CounterExtent
from happysim.search.state_sets.counters.graph import CounterGraph
from happysim.search.state_sets.counters.nodes import (
    Counting,
    CountingNode,
    CountingPasts,
    DrawnClockNode,
)
from happysim.search.state_sets.counters.seeds import Seed, integers_in
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.lowering import Lowering, Obstacle
from happysim.search.state_sets.retries.differences import difference_in
from happysim.search.state_sets.retries.lowered_graph import in_tables, lowered_scenario
from happysim.search.state_sets.retries.lowering import Retries
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import PARTS
from happysim.spec.scenario import Scenario
from happysim.spec.witness import is_companion
from happysim.step.usage.declarations import users_methods
from happysim.worlds.tables.renumber import as_subclass, with_lowering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The exact integers reach at most this far above the lowest first value of a seed.
_EXACT_MAX = 5


@dataclass(frozen=True)
class Counters(Retries):
    """The integers at `seeds` are counters, and a clock may show anything; see `Retries`.

    After an alarm it tracks each seed alone, and then all with one T. Next it does the same with
    the small constants exact that a counter was compared with, and then with the finer naming.

    Attributes:
        tracked: The seeds whose counters get a side of T.
        exact: See `Domain`.
        least_exact: The value of `exact` at which the first values of the seeds are exact.
        needs_seeds: Whether runs have still to look for seeds.
    """

    seeds: tuple[Seed, ...] = ()
    tracked: tuple[Seed, ...] = ()
    exact: int = 0
    least_exact: int = 0
    needs_seeds: bool = True

    def scenario_of(self, real: Scenario) -> Scenario:
        counting = Counting(Domain(self.exact), self.seeds, self.tracked, CodeGuard())
        convert = partial(as_subclass, CountingNode, counting=counting)
        scenario = lowered_scenario(real, self.naming, self.places, convert)
        tables = scenario.tables
        tables.caches_by_field = False
        if tables.pasts is not None:
            tables.pasts = CountingPasts(tables.pasts, counting)
        return scenario

    def graph_of(self, search: CheckedSearch, starts: Sequence[World]) -> LocalGraph:
        if not watch_type_errors():
            raise Declined("this Python does not show a caught TypeError")
        kinds = dict.fromkeys(node.kind for node in search.tables.nodes)
        try:
            redirect_type_calls(method for kind in kinds for method in users_methods(kind))
        except HappysimError as error:
            raise Declined(str(error)) from error
        return CounterGraph(search, starts, self.needs_seeds)

    def first_bound(self, graph: LocalGraph, starts: Sequence[World]) -> None:
        return None

    def parts_of(self, prop: Property, tables: Tables) -> list[MemoizedProperty]:
        parts = PARTS.of(prop.function)
        if parts and not hasattr(prop.function, "__wrapped__"):
            return [function for part in parts for function in self.parts_of(part, tables)]
        node = tables.nodes[0]
        assert isinstance(node, CountingNode)
        return [ChainedProperty(prop, tables, node.counting)]

    def obstacle_of(self, prop: Property, tables: Tables) -> str:
        if obstacle := _obstacle_in(tables):
            return obstacle
        if prop.sort is Sort.REACHABLE or is_companion(prop):
            return "it needs a run that exists"
        return super().obstacle_of(prop, tables)

    def obstacles_in(self, graph: LocalGraph, attempts: Sequence[Attempt]) -> Iterator[Obstacle]:
        assert isinstance(graph, CounterGraph)
        yield from super().obstacles_in(graph, attempts)
        for attempt in attempts:
            for check in attempt.checks:
                if any(map(check.reads_timers, range(graph.count))):
                    yield check.prop, "it reads timers, or compares whole nodes"
                elif isinstance(check.function, ChainedProperty) and check.function.obstacle:
                    yield check.prop, check.function.obstacle
        pasts = graph.tables.pasts
        if pasts is not None and pasts.timers_read:
            yield None, "a history variable reads timers"
        if graph.has_own_doubt:
            yield None, "a step that may be impossible has a doubt"
        if graph.obstacle:
            yield None, graph.obstacle

    def extent_of(self, attempt: Attempt, real: Tables) -> Extent:
        return CounterExtent(attempt, real)

    def corrected(self, graph: LocalGraph) -> Lowering:
        assert isinstance(graph, CounterGraph)
        lowering = replace(self, places=self.places | graph.twins)
        seed = graph.observations.best_seed
        if seed is None:
            return lowering
        seeds = (*self.seeds, seed)
        exact = _first_values_end(seeds, graph)
        return Counters(self.naming, lowering.places, seeds, (), exact, exact, self.needs_seeds)

    def finer(self, graph: LocalGraph) -> Lowering | None:
        assert isinstance(graph, CounterGraph)
        known = replace(self, needs_seeds=False)
        choices = list(dict.fromkeys([(), *((seed,) for seed in self.seeds), self.seeds]))
        if following := choices[choices.index(self.tracked) + 1 :]:
            return replace(known, tracked=following[0])
        limits = graph.counting.domain.limits
        highest = self.least_exact + _EXACT_MAX
        exact = max((limit for limit in limits if limit <= highest), default=self.exact)
        if exact > self.exact:
            return replace(known, tracked=(), exact=exact)
        if self.naming is Naming.REQUEST:
            return replace(known, naming=Naming.STATE, tracked=(), exact=self.least_exact)
        return None

    def covered_text(self, tables: Tables) -> str:
        names = dict.fromkeys(seed.text for seed in self.seeds)
        parts = [f"all values of {', '.join(names)}"] if names else []
        if any(isinstance(node, CountingNode) and node.has_read_clock for node in tables.nodes):
            parts.append("any clock")
        return " and ".join(parts)


def _first_values_end(seeds: Sequence[Seed], graph: LocalGraph) -> int:
    """Return the highest value of one of `seeds` in the initial state, unless it is far higher."""
    values = []
    for slot, state in enumerate(graph.first_states):
        kind = getattr(graph.tables.processes[slot], "kind", None)
        first = graph.tables.states[slot].values[graph.number_in_tables(slot, state)]
        for seed in seeds:
            if seed.kind is kind:
                integers = integers_in(first.fields[seed.position])
                values += [value for path, value in integers if path == seed.path]
    least = min(values, default=0)
    return max((value for value in values if value <= least + _EXACT_MAX), default=0)


def _obstacle_in(tables: Tables) -> str:
    """Return why the scenario of `tables` has no proof for all values of its counters, or ""."""
    faults = tables.faults
    if faults.images_kept or faults.damages or faults.restores or faults.tears or faults.fills:
        return "a disk fault depends on the values"
    if tables.after_raise is not AfterRaise.END or any(node.upgrades for node in tables.nodes):
        return "a node is upgraded, or survives an exception"
    if any(node.kind.happysim_adopts for node in tables.nodes):
        return "a node adopts an object"
    if "state" in tables.allows:
        return "handlers may keep state outside their fields"
    if tables.declared.timing is not None and tables.has_prefix:
        return "a timed scenario starts from a later state"
    return difference_in(tables)


def with_drawn_clocks(scenario: Scenario) -> Scenario:
    """Return `scenario` for untimed runs on real values, in which a handler may read its clock."""
    tables = with_lowering(scenario.tables, None, partial(as_subclass, DrawnClockNode))
    tables.caches_by_field = False
    return in_tables(scenario, tables)
