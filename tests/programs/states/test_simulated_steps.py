"""A simulation checks an invariant over accessors only after their values have changed."""

import asyncio
from collections import defaultdict

import pytest

from happysim import Simulation, World, always, program
from happysim.invariants import monotonic, mutual_exclusion
from happysim.programs.states.isolation import Isolation
from happysim.programs.states.simulated_steps import SimulatedSteps


class Worker:
    """Polls, holds a lock from poll `begin` for three polls, and then shortens its log."""

    def __init__(self, begin):
        self.begin, self.holds, self.log, self.seen = begin, False, [], defaultdict(int)

    async def run(self):
        for poll in range(100):
            await asyncio.sleep(0.01)
            self.holds = self.begin <= poll < self.begin + 3
            if poll in (20, 40):
                self.log.append(poll)
            elif poll == 90:
                self.log.pop()
            assert not self.seen


def workers(second=60):
    return World.of(program("a", Worker(50)), program("b", Worker(second)))


def simulated(prop, second=60):
    return Simulation(workers(second), properties=[prop]).run(0.85)


@pytest.mark.slow
def test_idle_steps_evaluate_no_invariant():
    exclusive = mutual_exclusion(workers, holds="app.holds")
    run = simulated(exclusive)
    assert run.broken is None
    assert run.handled > 100
    assert run.judged[exclusive] < 15


@pytest.mark.slow
@pytest.mark.parametrize("second", [48, 52])
def test_a_brief_violation_ends_the_run_at_the_same_step_as_without_accessors(second):
    @always(workers)
    def plain(world):
        return not (world["a"].app.holds and world["b"].app.holds)

    by_hand = simulated(plain, second)
    run = simulated(mutual_exclusion(workers, holds="app.holds"), second)
    assert by_hand.broken
    assert run.broken
    assert (run.now, run.handled) == (by_hand.now, by_hand.handled)


@pytest.mark.slow
def test_a_change_inside_a_list_is_seen():
    run = simulated(monotonic(workers, "app.log"))
    assert run.broken is None
    assert "fell from [20, 40] to [20]" in run.run(1).broken[1]


def test_an_accessor_cannot_change_a_container_of_the_program():
    assert simulated(mutual_exclusion(workers, holds=lambda p: p.app.seen["x"] > 0)).broken is None


TICKS = []


class Unready:
    """Has two events at each instant, and sets `holds` only in the end."""

    async def run(self):
        await asyncio.gather(self.tick(), self.tick())
        self.holds = True
        await asyncio.sleep(9)

    async def tick(self):
        for _ in range(10):
            await asyncio.sleep(0.1)
            TICKS.append(1)


def unready():
    return World.of(program("a", Unready()), program("b", Unready()))


def test_an_invariant_waits_for_a_missing_attribute_without_being_evaluated():
    exclusive = mutual_exclusion(unready, holds="app.holds")
    run = Simulation(unready(), properties=[exclusive]).run(2)
    assert run.broken
    assert run.judged[exclusive] < 10


def test_the_events_of_a_step_share_a_swap_that_no_property_sees(monkeypatch):
    own_globals = always(unready)(lambda world: world.now >= 0 and not TICKS)
    run = Simulation(unready(), properties=[own_globals]).run(0.05)
    swaps = []
    real = Isolation.swap
    monkeypatch.setattr(Isolation, "swap", lambda *given: swaps.append(1) or real(*given))
    before = run.handled
    run.run(0.9)
    assert run.broken is None
    assert len(swaps) == 2 * (run.handled - before)
    assert run.world["a"].read(lambda: len(TICKS)) == 18


def test_an_interrupt_after_an_event_leaves_the_callers_globals_unchanged(monkeypatch):
    run = Simulation(unready()).run(0.25)

    def interrupt(steps):
        monkeypatch.undo()
        raise KeyboardInterrupt

    monkeypatch.setattr(SimulatedSteps, "_pause", interrupt)
    with pytest.raises(KeyboardInterrupt):
        run.run(1)
    assert not TICKS
