"""A simulation names what its steps have assumed, as a search does."""

import random
import time

import pytest

from happysim import Node, World, action, adopt, always, bfs, check, simulated
from happysim.sans_io import connect

SIMULATION = simulated(runs=2, until=10)


class Server:
    def __init__(self, name):
        self.value = 0

    def draw(self):
        self.value = random.randrange(1000)

    def wait(self):
        time.sleep(0.1)

    def read_clock(self):
        self.value = time.time() >= 0


def scenario_of(method):
    class Owner(Node):
        server: Server = adopt(Server, "a")

        @action
        def work(self, host):
            getattr(self.server, method)()

    return lambda: World.of(Owner("a"))


def notes_of(scenario, by):
    return check(always(scenario)(lambda world: True), by=by, max_worlds=50).notes


@pytest.mark.parametrize(
    ("method", "text"),
    [
        ("draw", "only one outcome was tried"),
        ("wait", "no message arrived during the time.sleep()"),
    ],
)
def test_a_simulation_has_the_note_of_a_search(method, text):
    for by in (bfs(), SIMULATION):
        assert text in " ".join(notes_of(scenario_of(method), by))


def test_a_failure_names_a_possible_cause_once():
    class Sleeper(Server):
        def wait(self):
            super().wait()
            self.value = 1

    kind = connect(Sleeper, timeouts=["wait"])
    is_zero = always(lambda: World.of(kind("a")))(lambda world: not world["a"].impl.value)
    verdict = check(is_zero, by=SIMULATION)
    assert verdict.broken
    assert " ".join(verdict.notes).count("time.sleep()") == 1


def test_it_does_not_assume_the_clocks_of_a_search():
    class Timed(Server):
        def __init__(self, name):
            self.value = time.time() >= 0

    kind = connect(Timed, timeouts=["read_clock"])

    def scenario():
        return World.of(kind("a"))

    assert "its own clock" in " ".join(notes_of(scenario, bfs()))
    assert "clock" not in " ".join(notes_of(scenario, SIMULATION))
