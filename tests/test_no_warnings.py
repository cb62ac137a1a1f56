"""`make test` fails if one of our own verdicts has a warning."""

import pytest

TESTS = """
from happysim import World, reachable
from happysim.testing import verify
from tests.support.nodes import Counter

def counting():
    return World.of(Counter("n"))

counts = reachable(counting)(lambda world: world["n"].count == 1)
true_from_the_start = reachable(counting)(lambda world: world["n"].count == 0)

def test_verified():
    verify(reachable(counting)(lambda world: world["n"].count == 0))
"""


def test_a_warning_fails_a_property_and_a_call_of_verify(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "tests.support.no_warnings")
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(["*warning: true_from_the_start is true from the start*"])
