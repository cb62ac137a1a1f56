"""Names the parts of a scenario's state that seem to grow forever, and finds limits for them.

One greedy run (`endless_growth.py`) may be busy with one counter, and never get to another. So the
next run keeps those that are known within their limits, until a run ends.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.chosen_bound import bounded_proof
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.endless_growth import GreedyRun, region_and_start
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.modes import declining_hangs
from happysim.search.state_sets.sizes import Quantity, is_of_calls
from happysim.spec.bounded_proof import Limit
from happysim.spec.missing_proof import Growing
from happysim.worlds.views.view import views_of

# The most greedy runs. Each takes up to a quarter of a second.
_RUNS_MAX = 4
# A limit allows this many steps of growth, because a conflict needs a second term or attempt.
_STEPS = 2
# The most parts that are named.
_NAMES_MAX = 3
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
    if not run.growing():
        text = _changing_text(graph, run.visited)
        return Growing(text, text_without_calls=text)
    growth = Growth.uniform(run.sizes, [graph.states_of(start)])
    limits = _limits_in(run, growth)
    for _ in range(_RUNS_MAX - 1):
        run = GreedyRun(region, start, limits=limits)
        run.sizes = growth.sizes  # The code of a limit depends on all values that were measured.
        if run.growth().may_be_finite or not run.growing():
            break
        limits = _limits_in(run, growth) | limits
    bound = bounded_proof(search.scenario, replace(growth, allowed=limits), limits)
    others = [limit for limit in bound.limits if not is_of_calls(limit)]
    return Growing(_growing_text(bound.limits), bound, _growing_text(others) if others else "")


def _limits_in(run: GreedyRun, growth: Growth) -> dict[Quantity, int]:
    """Return for each quantity that keeps growing in `run` its size after the first `_STEPS`."""
    limits = {}
    for quantity in run.growing():
        initial = growth.initial.get(quantity, 0)
        larger = sorted(size for size in run.record_sizes[quantity] if size > initial)
        limits[quantity] = max(larger[:_STEPS], default=initial)
    return limits


def _growing_text(limits: Sequence[Limit]) -> str:
    names = [*dict.fromkeys(limit.field for limit in limits)]
    if not names:  # A node that is upgraded has no `Limit`.
        return "a field keeps growing"
    is_plural = len(names) > 1 or is_of_calls(limits[0])
    return f"{_listed(names)} {'keep' if is_plural else 'keeps'} growing"


def _listed(names: Sequence[str]) -> str:
    if len(names) > _NAMES_MAX + 1:
        names = [*names[:_NAMES_MAX], f"{len(names) - _NAMES_MAX} more"]
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def _title_of(view: Any, field: str) -> str:
    """Name the `field` of a node's `view`. The user has not written those of a connected node."""
    kind = view.__class__
    is_of_object = field in kind.happysim_copies or field in kind.happysim_copies.values()
    if is_of_object and view.impl is not None:
        return f"the connected {view.impl.__class__.__name__}"
    return f"`{field}` of {kind.__name__}"


def _changing_text(graph: LocalGraph, visited: Sequence[tuple[int, int]]) -> str:
    """Name what keeps changing in the `visited` local states although it has no size, or return "".

    That is a field, such as a string or a float, or else a whole process.
    """
    tables = graph.tables
    nodes = {tables.slot_of[node.name] for node in tables.nodes}
    states: defaultdict[int, set[int]] = defaultdict(set)
    values: defaultdict[tuple[int, str], set[object]] = defaultdict(set)
    for slot, state in visited:
        states[slot].add(state)
        if slot not in nodes:
            continue
        world = graph.world_with(slot, state)
        (view,) = views_of(world, (slot,))
        kind: Any = view.__class__
        for index, name in enumerate(kind.happysim_fields):
            if name not in kind.happysim_hidden:
                values[slot, _title_of(view, name)].add(world.mark(("field", slot, index)))
    fields = sorted({name for (_, name), seen in values.items() if len(seen) >= _VALUES_MIN})
    if fields:
        return f"{_listed(fields)} {'keep' if fields[1:] else 'keeps'} taking new values"
    for slot, seen in states.items():
        if len(seen) >= _VALUES_MIN:
            suspects = "a local, a loop or a timer's data" if slot in nodes else "its calls"
            return f"{tables.names[slot]} keeps reaching new states, perhaps by {suspects}"
    return ""
