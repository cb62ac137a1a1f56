"""Names the parts of a scenario's state that seem to grow forever, and finds limits for them.

One greedy run (`endless_growth.py`) may be busy with one counter, and never get to another. So the
next run keeps those that are known within their limits, until a run ends. A fair run
(`fair_run.py`) adds those that grow only if processes work together.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.chosen_bound import bounded_proof
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.endless_growth import GreedyRun, region_and_start
from happysim.search.state_sets.fair_run import FairRun
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.modes import declining_hangs
from happysim.search.state_sets.quantity_names import (
    classes_with,
    counts_calls,
    growth_text,
    joined,
)
from happysim.search.state_sets.region import Region
from happysim.search.state_sets.sizes import Quantity
from happysim.spec.missing_proof import Growing
from happysim.worlds.views.view import views_of
from happysim.worlds.world import World

# The most greedy runs. Each takes up to a quarter of a second.
_RUNS_MAX = 4
# A limit allows this many steps of growth, because a conflict needs a second term or attempt.
_STEPS = 2
# A field or a process that has had fewer values or states than this may well be finite.
_VALUES_MIN = 64


def growing_in(search: CheckedSearch) -> Growing:
    """Return the parts of the state that seem to grow forever in the scenario of `search`."""
    try:
        with declining_hangs():
            return _growing_in(search)
    except Declined:
        return Growing()


def _growing_in(search: CheckedSearch) -> Growing:
    region, start = region_and_start(search)
    graph = region.graph
    run = GreedyRun(region, start)
    if run.growth().may_be_finite:
        return Growing()
    growth = Growth.uniform(run.sizes, [graph.states_of(start)])
    limits, last_run = _all_limits(run, growth, region, start)
    quantities = {*limits, *FairRun(region, start, lambda other: other not in limits).growing()}
    changing = _changing_fields(graph, last_run.visited) if last_run else ""
    if last_run and not (quantities or changing):
        changing = _changing_process(graph, last_run.visited)
    scenario = search.scenario
    others = [quantity for quantity in quantities if not counts_calls(quantity)]
    return Growing(
        text=_both(growth_text(scenario, quantities), changing),
        bound=bounded_proof(scenario, replace(growth, allowed=limits), limits) if limits else None,
        text_without_calls=_both(growth_text(scenario, others), changing),
    )


def _both(first: str, second: str) -> str:
    return ", and ".join(filter(None, [first, second]))


def _all_limits(
    run: GreedyRun, growth: Growth, region: Region, start: World
) -> tuple[dict[Quantity, int], GreedyRun | None]:
    """Return limits for what grows in `run`, and in the further runs that obey those limits.

    Also return the last run, if that goes on although nothing with a size grows in it.
    """
    limits: dict[Quantity, int] = {}
    for _ in range(_RUNS_MAX - 1):
        if not run.growing():
            break
        limits = _limits_in(run, growth) | limits
        run = GreedyRun(region, start, limits=limits)
        run.sizes = growth.sizes  # The code of a limit depends on all values that were measured.
        if run.growth().may_be_finite:
            return limits, None
    return _limits_in(run, growth) | limits, None if run.growing() else run


def _limits_in(run: GreedyRun, growth: Growth) -> dict[Quantity, int]:
    """Return for each quantity that keeps growing in `run` its size after the first `_STEPS`."""
    limits = {}
    for quantity in run.growing():
        initial = growth.initial.get(quantity, 0)
        larger = sorted(size for size in run.record_sizes[quantity] if size > initial)
        limits[quantity] = max(larger[:_STEPS], default=initial)
    return limits


def _title_of(view: Any, field: str) -> str:
    """Name the `field` of a node's `view`. The user has not written those of a connected node."""
    kind = view.__class__
    is_of_object = field in kind.happysim_copies or field in kind.happysim_copies.values()
    if is_of_object and view.impl is not None:
        return f"the connected {view.impl.__class__.__name__}"
    declaring, *_ = classes_with(Quantity(kind, (field,), is_length=False))
    return f"`{field}` of {declaring.__name__}"


def _changing_fields(graph: LocalGraph, visited: Sequence[tuple[int, int]]) -> str:
    """Name fields, such as strings, that keep changing in the `visited` states, or return ""."""
    nodes = _slots_of_nodes(graph)
    values: defaultdict[tuple[int, str], set[object]] = defaultdict(set)
    for slot, state in visited:
        if slot not in nodes:
            continue
        world = graph.world_with(slot, state)
        (view,) = views_of(world, (slot,))
        kind: Any = view.__class__
        for index, name in enumerate(kind.happysim_fields):
            if name not in kind.happysim_hidden:
                values[slot, _title_of(view, name)].add(world.mark(("field", slot, index)))
    fields = sorted({name for (_, name), seen in values.items() if len(seen) >= _VALUES_MIN})
    if not fields:
        return ""
    return f"{joined(fields)} {'keep' if fields[1:] else 'keeps'} taking new values"


def _changing_process(graph: LocalGraph, visited: Sequence[tuple[int, int]]) -> str:
    """Name a process that has many of the `visited` states, or return ""."""
    for slot, count in Counter(slot for slot, _ in visited).items():
        if count >= _VALUES_MIN:
            is_node = slot in _slots_of_nodes(graph)
            suspects = "a local, a loop or a timer's data" if is_node else "its calls"
            return f"{graph.tables.names[slot]} keeps reaching new states, perhaps by {suspects}"
    return ""


def _slots_of_nodes(graph: LocalGraph) -> set[int]:
    return {graph.tables.slot_of[node.name] for node in graph.tables.nodes}
