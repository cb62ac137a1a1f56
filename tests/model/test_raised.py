"""The stack of an exception has the causes that Python would print, up to a limit."""

from __future__ import annotations

import pytest

from happysim.model.raised import error_stack
from happysim.sandbox.ownership import Ownership


def outline(error):
    def lines(stack, depth):
        yield f"{'  ' * depth}{stack.title} {stack.ending}"
        for cause in stack.causes:
            yield from lines(cause, depth + 1)

    return [*lines(error_stack("raised", error, Ownership()), 0)]


@pytest.mark.parametrize(
    ("attributes", "causes"),
    [
        ({"__context__": KeyError(1)}, ["  while handling KeyError: 1"]),
        ({"__context__": KeyError(1), "__cause__": KeyError(2)}, ["  caused by KeyError: 2"]),
        ({"__context__": KeyError(1), "__cause__": None}, []),
    ],
)
def test_a_cause_hides_the_context(attributes, causes):
    error = OSError()
    for name, value in attributes.items():
        setattr(error, name, value)
    assert outline(error) == ["raised OSError", *causes]


def test_five_members_and_five_causes_are_shown_and_a_cycle_once():
    errors = [KeyError(number) for number in range(7)]
    members = [f"  which contains KeyError: {number}" for number in range(5)]
    assert outline(ExceptionGroup("all", errors))[1:] == members
    for number in range(6):
        errors[number].__cause__ = errors[number + 1]
    causes = [f"{'  ' * number}caused by KeyError: {number}" for number in range(1, 6)]
    assert outline(errors[0])[1:] == causes
    errors[1].__cause__ = errors[0]
    assert outline(errors[0])[1:] == causes[:1]
