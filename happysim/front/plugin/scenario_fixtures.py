"""Gives a scenario the values of the fixtures that its parameters name.

The first test of a scenario searches it for all properties, and a later one may shrink and draw
what was found. So tests share a search only if a value cannot have been torn down by then: it is
immutable, or its fixture outlasts the test. A later test whose value differs gets its own search.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

from happysim.front.plugin.searched_tests import PropertyTest
from happysim.front.plugin.shared_searches import SharedSearches
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.trace.file.record import supplied_by_test

_ATOMS = type(None), bool, int, float, str, bytes


class _Test(PropertyTest, Protocol):
    """What this module needs of a `PropertyItem`."""

    funcargs: dict[str, object]
    scenario_fixtures: Sequence[str]
    fixture_values: Mapping[str, Any] | None

    def with_fixtures(self, funcargs: Mapping[str, Any]) -> Property: ...

    def outlasts_test(self, fixture: str) -> bool: ...

    def stop_sharing(self) -> None: ...


def supply_fixtures(item: _Test, searches: SharedSearches) -> None:
    """Give the values of its fixtures to the property of `item`, and to those that share them."""
    values = {name: item.funcargs[name] for name in item.scenario_fixtures}
    can_share = all(_is_immutable(values[name]) or item.outlasts_test(name) for name in values)
    earlier = item.fixture_values
    if can_share and earlier is None:
        _share(item, values, searches)
    elif not (can_share and earlier and all(_is_same(earlier[n], values[n]) for n in values)):
        searches.replace_property(item, item.with_fixtures(values))
        item.fixture_values = values
        item.stop_sharing()
    item.has_borrowed_values = False


def _share(item: _Test, values: Mapping[str, Any], searches: SharedSearches) -> None:
    # A value that cannot be compared is shared only by properties with the same `Scenario` object.
    scenarios: dict[object, Scenario] = {}
    test: Any
    for test in [*searches.items.values()]:
        if test.variant == item.variant:
            own = test.declared.scenario
            key = own.function, *((name, id(value)) for name, value in own.arguments)
            scenario = scenarios.setdefault(key, supplied_by_test(own, values))
            searches.replace_property(test, replace(test.with_fixtures(values), scenario=scenario))
            test.fixture_values = values
            test.has_borrowed_values = not all(map(test.outlasts_test, values))


def _is_immutable(value: object) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_immutable, value))
    return type(value) in _ATOMS or isinstance(value, type | enum.Enum)


def _is_same(one: object, other: object) -> bool:
    # The texts distinguish equal values of different types, such as 1 and True.
    return one is other or (_is_immutable(one) and one == other and repr(one) == repr(other))
