"""A liveness violation lists the values that its goal reads in a state where it is unmet."""

import asyncio

import pytest

from happysim import (
    Node,
    World,
    action,
    bfs,
    check,
    eventually,
    eventually_always,
    leads_to,
    on,
    program,
    recovers,
    show,
)


class Walker(Node):
    place: int = 0
    other: int = 0

    @action(when=lambda self: self.place < 2)
    def walk(self, host):
        self.place += 1


def walker():
    return World.of(Walker("a"))


@pytest.mark.parametrize(
    "declare",
    [eventually(walker), recovers(walker), leads_to(walker, lambda world: world["a"].place == 2)],
    ids=["eventually", "recovers", "leads_to"],
)
def test_a_run_that_stops_shows_what_the_goal_reads_at_its_end(declare):
    verdict = check(declare(lambda world: world["a"].place == 3), by=bfs())
    assert show(verdict).endswith(f"\n  The goal reads a.place = {len(verdict.schedule)}")
    assert "reads" not in verdict.reason


def test_a_goal_that_explains_itself_gets_no_values():
    verdict = check(eventually(walker)(lambda world: f"at {world['a'].place}"), by=bfs())
    assert "The goal reads" not in show(verdict)


class Lamp(Node):
    is_on: bool = True

    def on_start(self, host):
        host.set_timer("toggle")

    @on.timer("toggle")
    def toggle(self, host):
        self.is_on = not self.is_on
        host.set_timer("toggle")


@pytest.mark.parametrize("wanted", [True, False])
def test_in_a_cycle_the_values_are_those_of_a_state_that_misses_the_goal(wanted):
    prop = eventually_always(lambda: World.of(Lamp("a")))(lambda world: world["a"].is_on == wanted)
    text = show(check(prop, by=bfs()))
    assert text.endswith(f" a.is_on = {not wanted}")


class Counter:
    def __init__(self):
        self.count = 0

    async def run(self):
        await asyncio.sleep(1)
        self.count = 1


def test_the_goal_of_a_program_has_its_values():
    def scenario():
        return World.of(program("p", Counter()))

    verdict = check(eventually(scenario)(lambda world: world["p"].app.count == 2), by=bfs())
    assert show(verdict).endswith("The goal reads p.app.count = 1")
