"""Random runs of costly nodes compute only the steps that they take, and can take every step."""

import asyncio
import random

import pytest

from happysim import (
    Faults,
    Node,
    World,
    always,
    bfs,
    check,
    delays,
    durable,
    explore,
    message,
    on,
    pct,
    program,
    quiescent,
    replay,
    uniform,
)
from tests.support.tables import slow_case


@message
class Note:
    number: int


class Cheap(Node):
    heard: int = durable(default=0)

    def on_start(self, host):
        if self.name == "a":
            host.set_timer("tell")

    @on.timer("tell")
    def tell(self, host):
        host.send("b", Note(host.choose([1, 2])))

    @on(Note)
    def hear(self, host, sender, note):
        self.heard = max(self.heard, note.number)
        host.sync()


class Costly(Cheap):
    happysim_is_costly = True


async def rolls():
    await asyncio.sleep(1)
    return random.randrange(2)


def nodes(kind=Costly):
    return World.of(kind("a"), kind("b"), faults=Faults(crashes=1, drops=1))


def programs():
    return World.of(program("a", rolls), program("b", rolls), faults=Faults(crashes=1))


def both():
    return World.of(program("p", rolls), Cheap("b"), faults=Faults(crashes=1))


@pytest.mark.parametrize("kind", [always, slow_case(quiescent)])
@pytest.mark.parametrize("scenario", [slow_case(nodes), slow_case(programs), both])
def test_runs_reach_exactly_the_states_of_a_search(scenario, kind):
    def seen_by(policy):
        seen = set()
        prop = kind(scenario)(lambda world: seen.add(str(world)) or True)
        explore(scenario, prop, by=policy)
        return seen

    def local(texts):
        return {tuple(each for each in text.splitlines() if "." in each[:12]) for text in texts}

    runs = 400 if scenario is nodes else 150
    random_states, all_states = seen_by(uniform(1, runs, steps=12)), seen_by(bfs())
    assert local(random_states) == local(all_states)


@pytest.mark.parametrize("policy", [uniform, pct, delays])
def test_a_violation_is_found_and_replays(policy):
    prop = always(nodes)(lambda world: world["b"].heard < 2)
    assert check(prop, by=replay(check(prop, by=policy(1)).schedule)).broken


def test_only_the_step_that_is_taken_is_computed():
    def calls(kind):
        class Many(kind):
            def on_start(self, host):
                host.set_timer("tell")

        world = World.of(*(Many(name) for name in "abcdefgh"))
        return explore(world, by=uniform(1, runs=1, steps=1)).handler_calls

    assert calls(Costly) == 1


class Deaf(Node):
    happysim_is_costly = True
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.send(self.name, Note(self.ticks))
        host.set_timer("tick")

    @on(Note)
    def ignore(self, host, sender, note):
        pass


def test_ignored_messages_are_seldom_tried_again():
    report = explore(World.of(Deaf("a")), by=uniform(1, runs=1, steps=60))
    assert report.handler_calls < 5 * report.steps == 5 * 60


async def draws():
    while True:
        await asyncio.sleep(1 + random.randrange(50))


def test_a_run_of_programs_computes_one_outcome_of_a_step():
    world = World.of(program("p", draws))
    explore(world, by=uniform(1, runs=1, steps=5))
    assert len(world.tables.programs.known) <= 5


@pytest.mark.slow
def test_a_search_does_not_compute_the_steps_of_its_last_level():
    world = World.of(program("p", draws))
    assert explore(world, by=bfs(), max_depth=2).worlds == 1 + 50
    # The steps of one state show that the bound has left something out.
    assert len(world.tables.programs.caches["p"].known["down"].steps) == 1
    expanded = [each for each in world.tables.programs.caches["p"].known.values() if each.steps]
    assert len(expanded) == 2
