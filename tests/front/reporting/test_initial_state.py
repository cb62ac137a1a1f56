"""A diagram says where it starts, if the scenario has several initial states."""

from happysim import World, always, check, show
from tests.support.nodes import Counter


def two_starts():
    return {"low": World.of(Counter("n")), "high": World.of(Counter("n", count=7))}


def test_the_title_names_the_initial_state() -> None:
    verdict = check(always(two_starts)(lambda world: world["n"].count < 7))
    assert show(verdict).partition("\n")[0].endswith(", from the initial state 'high'")
