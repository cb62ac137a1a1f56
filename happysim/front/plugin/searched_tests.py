"""What a search needs to know of a test: its interface, its marks, and with which it can share."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Protocol, TypeGuard

import pytest

from happysim.front.plugin.failure_reports import ReportedTest
from happysim.search.check import group_by_scenario
from happysim.spec.property import Property


class PropertyTest(ReportedTest, Protocol):
    """The interface of a pytest item that checks a property."""

    arguments: dict[str, Any]
    fixturenames: list[str]
    # Whether its property has the values of another test's fixtures, which may differ from its own.
    has_borrowed_values: bool

    @property
    def module(self) -> Any:
        """The module of the test."""

    @property
    def has_own_fixtures(self) -> bool:
        """Whether a fixture is set up for this test alone."""

    @property
    def nodeid(self) -> str:
        """The id of the test."""

    def iter_markers(self, name: str) -> Iterator[pytest.Mark]:
        """Yield the item's marks that are called `name`, as `pytest.Item` does."""


def search_numbers(items: Sequence[pytest.Item]) -> dict[str, int]:
    """Map the id of each property among `items` to a number that those of one scenario share."""
    tests = [(each.nodeid, each) for each in items if is_property_test(each)]
    groups = group_by_scenario([each.prop for _, each in tests])
    scenarios = {id(prop): at for at, (_, properties) in enumerate(groups) for prop in properties}
    numbers: dict[tuple[int, frozenset[str]], int] = {}
    return {
        name: numbers.setdefault((scenarios[id(each.prop)], each.variant), len(numbers))
        for name, each in tests
    }


def is_property_test(item: object) -> TypeGuard[PropertyTest]:
    """Return whether the pytest `item` checks a property."""
    return isinstance(getattr(item, "prop", None), Property)


def fixtures_of(item: PropertyTest) -> frozenset[str]:
    """Return the fixtures and parameter cases of `item`, which must match to share a search."""
    return frozenset(item.fixturenames) - {*item.arguments} | item.variant


def may_fail(item: PropertyTest) -> bool:
    """Return whether `item` expects a violation, by `must_break` or `xfail`."""
    return item.prop.must_break or any(True for _ in item.iter_markers("xfail"))


def is_left_out(item: PropertyTest) -> bool:
    """Return True if the marks of `item` skip it. String conditions are not evaluated."""
    if any(True for _ in item.iter_markers("skip")):
        return True
    for mark in item.iter_markers("skipif"):
        conditions = [mark.kwargs["condition"]] if "condition" in mark.kwargs else mark.args
        if not conditions or any(each and not isinstance(each, str) for each in conditions):
            return True
    return any(mark.kwargs.get("run") is False for mark in item.iter_markers("xfail"))
