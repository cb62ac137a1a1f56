"""A simulation keeps each program alive and takes no fingerprint, yet replays on cached worlds."""

from __future__ import annotations

import asyncio
import gc
import sys
import threading
import time
import weakref
from collections import deque
from dataclasses import replace
from pathlib import Path

import pytest

from happysim import (
    Crash,
    Faults,
    Simulation,
    World,
    always,
    at,
    check,
    monitor,
    program,
    replay,
    simulate,
    simulated,
    step_always,
    swarm,
)
from happysim.invariants import Past, mutual_exclusion, single_leader_per_term
from happysim.model.program_form import BY_HASH
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay as replay_trace
from properties.support.sizes import sized

PORTS = {"a": 7001, "b": 7002}
beats = 0


@pytest.fixture
def no_fingerprints(monkeypatch):
    taken = []
    real = Fingerprinter.__init__
    monkeypatch.setattr(Fingerprinter, "__init__", lambda *a: taken.append(1) or real(*a))
    yield
    assert not taken


class Pinger(asyncio.DatagramProtocol):
    heard, leads = 0, False

    def datagram_received(self, data, source):
        self.heard += 1

    async def run(self, name):
        global beats  # noqa: PLW0603
        loop, self.leads = asyncio.get_running_loop(), name == "a"
        out, _ = await loop.create_datagram_endpoint(lambda: self, ("127.0.0.1", PORTS[name]))
        for _ in range(5):
            await asyncio.sleep(0.1)
            beats += 1
            out.sendto(b"ping", ("127.0.0.1", sum(PORTS.values()) - PORTS[name]))


def pingers():
    return World.of(*(program(name, Pinger(), name) for name in PORTS), faults=Faults(crashes=1))


most_heard = Past(0, lambda most, p: max(most, p.app.heard), programs=True)


@always(pingers)
@most_heard.reader
def few_are_heard(world):
    return most_heard.of(world, world["a"]) <= 10


@step_always(pingers)
def one_at_a_time(before, after):
    return after["a"].app.heard <= before["a"].app.heard + 2


@monitor(pingers)
class BeatsAreFew:
    def __call__(self, world, moved):
        return world["b"].read(lambda: beats) <= 5


one_leader = single_leader_per_term(
    pingers, term=lambda p: p.read(lambda: beats), leads=lambda p: p.app.leads
)
one_holder = mutual_exclusion(pingers, holds=lambda p: p.app.leads)
PROPERTIES = few_are_heard, one_at_a_time, BeatsAreFew, one_leader, one_holder


def test_a_simulation_takes_no_fingerprint(no_fingerprints) -> None:
    faults = [at(0.25, Crash("b"), lasting=0.1)]
    run = Simulation(pingers(), properties=PROPERTIES, faults=faults, trace=True)
    run.run(0.2)
    assert "run, line" in run.world["a"].tasks[-1]
    run.run(2)
    assert run.broken is None
    assert (run.world["a"].read(lambda: beats), beats) == (5, 0)


@pytest.mark.slow
@pytest.mark.parametrize("by", [simulated, swarm])
def test_series_of_runs_take_no_fingerprint(by, no_fingerprints) -> None:
    assert not check(one_leader, by=by(seed=1, runs=2, until=1, workers=1)).broken


async def equal_timers():
    order = []

    async def nap(name):
        await asyncio.sleep(1)
        order.append(name)

    await asyncio.gather(*map(nap, "cadb"))
    return "".join(order)


@pytest.mark.parametrize("seed", range(3))
def test_equal_timers_fire_in_the_same_order_on_cached_worlds(seed) -> None:
    run = simulate(napping, seed=seed, trace=True)
    order = run.world["main"].result
    other = always(napping)(lambda world: world["main"].result != order)
    assert check(other, by=replay(run.schedule)).broken


def with_a_thread():
    threading.Thread(target=time.sleep, args=(100,), daemon=True).start()
    time.sleep(1)
    time.sleep(1)
    return "woke"


@pytest.mark.slow
def test_old_simulations_give_up_their_threads_and_can_still_go_on() -> None:
    world, runs, counts = World.of(program("main", with_a_thread)), [], []
    for seed in range(8):
        runs.append(Simulation(world, seed=seed))
        runs[-1].run(1.5)
        counts.append(len(sys._current_frames()))
    assert counts[-1] == counts[4]
    runs[0].run(1)
    assert runs[0].world["main"].result == "woke"


async def orders_a_set_of_locks():
    locks = [asyncio.Event() for _ in range(8)]
    held = set(locks)
    await asyncio.sleep(1)
    return [locks.index(each) for each in held]


@pytest.mark.slow
def test_a_set_of_library_objects_has_one_order(no_fingerprints) -> None:
    world = World.of(program("main", orders_a_set_of_locks))
    assert len({(*simulate(world).world["main"].result,) for _ in range(6)}) == 1


class Walker:
    def __init__(self, items):
        self.items, self.seen = items, []

    async def run(self):
        self.items.pop(0) if isinstance(self.items, dict) else self.items.remove(0)
        for each in self.items:
            await asyncio.sleep(1)
            self.seen.append(each)


class ThreadedWalker(Walker):
    def run(self):
        self.items.remove(0)
        for each in self.items:
            time.sleep(1)
            self.seen.append(each)


@pytest.mark.parametrize(
    ("walker", "kind"), [(Walker, dict.fromkeys), (Walker, deque), (ThreadedWalker, deque)]
)
def test_a_loop_over_an_initial_container_survives_other_steps(walker, kind, no_fingerprints):
    run = simulate(World.of(program("main", walker(kind(range(4))))))
    assert run.world["main"].app.seen == [1, 2, 3]


class Counts:
    def __init__(self):
        self.counts = dict.fromkeys(range(9), 0)

    async def run(self):
        for key in self.counts:
            await asyncio.sleep(1)
            self.counts[key] += 1


def test_a_loop_over_an_initial_dict_needs_no_replay(monkeypatch) -> None:
    made, real = [], Instance.__init__
    monkeypatch.setattr(Instance, "__init__", lambda *given: made.append(1) or real(*given))
    assert sum(simulate(World.of(program("main", Counts()))).world["main"].app.counts.values()) == 9
    assert len(made) == 1


async def drops_a_cycle(times):
    for _ in range(times):
        cycle = Counts()
        cycle.counts = cycle
        weak = weakref.ref(cycle)
        del cycle
        await asyncio.sleep(1)
    return weak() is not None


@pytest.mark.parametrize("times", [2, 45])
def test_a_collection_between_steps_clears_no_weak_reference(times) -> None:
    run = Simulation(World.of(program("main", drops_a_cycle, times)))
    run.run(times - 0.5)
    gc.collect()
    assert run.run(1).world["main"].result


def napping():
    return World.of(program("main", equal_timers))


@always(napping)
def never_ends(world):
    return not world["main"].is_done


@pytest.mark.slow
def test_a_trace_that_ordered_equal_timers_by_hash_replays_exactly() -> None:
    older = replace(never_ends, scenario=replace(never_ends.scenario, form=BY_HASH))
    for seed in range(sized(1, 3)):
        trace = trace_of(check(older, by=simulated(seed=seed, workers=1)))
        again = replay_trace(trace, Path(__file__).parents[3])
        assert (again.broken, again.exact) == (True, True)
