"""The outline of a scenario has its numbers and its structure, but no names."""

from __future__ import annotations

from dataclasses import dataclass, field
from fractions import Fraction

import pytest

from happysim import Kind, Timing
from happysim.trace.file import setup
from happysim.trace.file.setup import changed_parts

SIZE, NAMES, MUTABLE = 3, ("a", 4), [5]


@dataclass
class Request:
    key: str
    value: int
    tries: int = 1
    note: int = field(default=0, compare=False)


def helper():
    return helper() + 6


async def under_test():
    return 7


def uses_settings(first=1, *, second=2):
    return SIZE, NAMES, MUTABLE, "text"


def calls_helpers(SIZE):
    def inner():
        return 8

    return helper(), under_test(), not SIZE


@pytest.mark.parametrize(
    ("value", "outline"),
    [
        ([None, True, 2, 0.5, Fraction(1, 3), "name"], "(None, True, 2, 0.5, 1/3, )"),
        (Kind.FIRE, "FIRE"),
        ({2, 1}, "{1, 2}"),
        ({"a": 2, "b": 1}, "{(, 1), (, 2)}"),
        (Request("k", 5, note=9), "(, 5)"),
        (Request("k", 5, tries=True), "(, 5, True)"),
        (Request, ""),
        (Timing(drift=0.5, latency=(0, 2)), "Timing(latency=(0, 2), drift=0.5)"),
        (uses_settings, "(, 4) 1 2 3"),
        (calls_helpers, "6 Add Call Call Call Not"),
        (changed_parts, ""),
    ],
)
def test_an_outline_changes_with_sizes_but_not_with_texts(value, outline):
    assert setup._outline(value) == outline


def test_a_function_without_source_has_no_outline():
    with pytest.raises(setup._NoSource):
        setup._outline(eval("lambda: 1"))


@pytest.mark.parametrize(
    ("now", "titles"),
    [
        ({"nodes": "a", "code": "b", "network": "new"}, []),
        ({"nodes": "a", "code": "x"}, ["function"]),
        ({"nodes": "x", "code": "x"}, ["number of nodes and clients"]),
    ],
)
def test_the_function_is_named_only_if_no_other_part_has_changed(now, titles):
    assert changed_parts({"nodes": "a", "code": "b"}, now) == titles
