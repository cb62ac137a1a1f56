"""Helpers for the tests that each planted bug is caught by a counterexample of a stated length."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from types import ModuleType
from typing import Any

import pytest

from happysim import Choice, Kind, Property, check, explore, simulate
from happysim.front.plugin.property_items import PropertyItem
from happysim.front.plugin.shared_searches import searches_of
from happysim.search.shrinking.shrink import shrink
from happysim.spec.property import Sort
from happysim.trace.file.record import home_of

# The failure message for a bug that is missing from a test's table.
ADD_LENGTH = (
    "list every bug here, in the order of its file, with the number of deliveries and timers "
    "that `happysim check FILE::NAME --show` draws"
)
# The length for an `eventually` property of a simulation. Its run is not shrunk, so that depends on
# the seed.
ANY_LENGTH = sys.maxsize
# The limit for a bug that is no longer caught. Each takes a few seconds, but the machine may be
# busy.
_SECONDS_MAX = 120
_QUICK_STEPS_MAX = 40
# The bugs that this pytest session also checks as properties.
_ITEMS: dict[Property, PropertyItem] = {}


def share_searches(items: list[pytest.Item]) -> None:
    """Reorder pytest's `items`, so that a test of a `bug` reuses the search of its property."""
    _ITEMS.update((each.prop, each) for each in items if isinstance(each, PropertyItem))
    ends = {each.path: at for at, each in enumerate(items)}
    places = {each: (at, False) for at, each in enumerate(items)}
    for each in items:
        bug = each.callspec.params.get("bug") if hasattr(each, "callspec") else None
        if isinstance(bug, Property) and bug in _ITEMS:
            places[each] = ends[_ITEMS[bug].path], True
    items.sort(key=places.__getitem__)


def listed(*modules: ModuleType) -> list[Property]:
    """Return the `must_break` properties of `modules`, in order of definition."""
    found = [each for module in modules for each in vars(module).values()]
    return [each for each in found if isinstance(each, Property) and each.must_break]


def cases(lengths: dict[Property, int]) -> list[Any]:
    """Return the bugs of a table as parameters. Those with a long run to shrink are marked slow.

    `make test` still catches each of those, as a property in `properties/` or by its trace.
    """
    return [
        pytest.param(bug, marks=pytest.mark.slow)
        if length > _QUICK_STEPS_MAX and bug.sort is not Sort.EVENTUALLY
        else bug
        for bug, length in lengths.items()
    ]


def variants(*modules: ModuleType) -> dict[str, type]:
    """Return the classes that `modules` define, by name. Each has one bug."""
    found = [(module.__name__, each) for module in modules for each in vars(module).values()]
    classes = [each for home, each in found if isinstance(each, type) and each.__module__ == home]
    return {each.__name__: each for each in classes}


def name_of(prop: Property) -> str:
    """Return the name of `prop` in its module, which differs for bugs that break one invariant."""
    return home_of(prop).partition(":")[2]


def counterexample(prop: Property) -> tuple[Choice, ...]:
    """Return the shortest counterexample to `prop` that a search and shrinking find.

    The counterexample to an `eventually` property of a simulation is not shrunk.
    """
    if item := _ITEMS.get(prop):
        verdict = searches_of(item.session).report(item)[prop]
    else:
        verdict = check(prop, seconds=_SECONDS_MAX)
    assert verdict.broken, verdict
    shrunk = verdict if prop.sort is Sort.EVENTUALLY else shrink(verdict)
    verdict.of.scenario.renew()  # or its module would keep every step of the search
    return tuple(shrunk.schedule)


def steps(schedule: Iterable[Choice]) -> list[Choice]:
    """Return the deliveries and timers of `schedule`, without faults and client requests."""
    return [e for e in schedule if e.kind in (Kind.DELIVER, Kind.FIRE) and not e.is_fault]


def assert_keeps(bug: Property, theorems: Iterable[Property]) -> None:
    """Assert that a short search of the scenario of `bug` violates none of `theorems`."""
    scenario = bug.scenario.afresh()
    report = explore(scenario, *(each.over(scenario) for each in theorems), max_worlds=10_000)
    for verdict in report.verdicts.values():
        assert not verdict.broken, verdict


def broken_by(
    theorems: Iterable[Property], scenario: Any, faults: Any, seed: int, until: float, **wrong: Any
) -> str:
    """Return the name of the property that one simulated run violates, or "" if there is none.

    Only the `theorems` of `scenario` are checked. `wrong` has the scenario's arguments.
    """
    asked = [
        each.over(scenario, each.name, **wrong)
        for each in theorems
        if each.scenario.function is scenario
    ]
    run = simulate(asked[0].scenario, *asked, seed=seed, until=until, faults=faults)
    return "" if run.broken is None else run.broken[0].name
