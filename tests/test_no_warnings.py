"""`make test` fails if one of our own verdicts has a warning."""

import pytest

TESTS = """
from happysim import Faults, World, always, reachable
from happysim.testing import verify
from tests.support.nodes import Counter

def counting():
    return World.of(Counter("n"))

counts = reachable(counting)(lambda world: world["n"].count == 1)

def lossy():
    return World.of(Counter("n"), faults=Faults(drops=1))

never_drops = always(lossy)(lambda world: world["n"].count >= 0)

def test_verified():
    verify(always(lossy)(lambda world: world["n"].count >= 0))
"""


def test_a_warning_fails_a_property_and_a_call_of_verify(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "tests.support.no_warnings")
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(["*never_drops has a warning*"])
