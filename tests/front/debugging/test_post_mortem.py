"""Where `pytest --pdb` stops."""

import traceback

from happysim import World, always, check
from happysim.front.debugging.debugger import post_mortem
from happysim.search.verdict_run import run_of
from tests.support.nodes import Counter


def counting():
    return World.of(Counter("n"))


def count_of(world):
    return world["n"].count


@always(counting)
def _stays_zero(world):
    assert count_of(world) == 0


def test_a_failed_assertion_of_a_property_stops_at_that_line() -> None:
    with post_mortem(run_of(check(_stays_zero)), _stays_zero) as found:
        assert traceback.extract_tb(found)[-1].line == "assert count_of(world) == 0"
