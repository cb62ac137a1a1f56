"""A replay and the shrinker give a missed goal the same overtime as a check."""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace
from pathlib import Path

import pytest

from happysim import (
    Crash,
    Node,
    World,
    bounded,
    check,
    durable,
    eventually,
    on,
    program,
    randomly,
    shrink_in_time,
    swarm,
)
from happysim.sim import overtime
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

NEVER = 10**9
LEASE = NEVER
ROOT = Path(__file__).parents[3]


@pytest.fixture(autouse=True)
def _shorter_overtime(monkeypatch):
    monkeypatch.setattr(overtime, "_CALLS_MIN", 300)


class Waiter(Node):
    is_done: bool = False

    def on_start(self, host):
        host.set_timer("poll", seconds=2)
        if LEASE < NEVER:
            host.set_timer("expire", seconds=LEASE)

    @on.timer("poll")
    def poll(self, host):
        host.set_timer("poll", seconds=2)

    @on.timer("expire")
    def expire(self, host):
        self.is_done = True


async def wait():
    while LEASE == NEVER:
        await asyncio.sleep(2)
    await asyncio.sleep(LEASE)


def by(**options):
    return swarm(runs=1, menu=(), until=1, workers=1, **options)


def of_nodes():
    return World.of(Waiter("it"))


@bounded(by=by())
def declaring():
    return World.of(Waiter("it"))


def of_programs():
    return World.of(program("it", wait))


def is_done(world):
    return world["it"].is_done


node_ends = eventually(of_nodes)(is_done)
declared_ends = eventually(declaring)(is_done)
program_ends = eventually(of_programs)(is_done)


def fails(text):
    # The processes for other hash seeds would not see a patched `LEASE`.
    return replay(replace(loads(text), hash_seeds=0), ROOT, Effort.FULL).broken


def saved(prop, is_old, **options):
    text = dumps(trace_of(shrink_in_time(check(prop, by=by(**options)))))
    return re.sub(r"overtime: .*\n", "", text) if is_old else text


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize("prop", [node_ends, declared_ends, program_ends])
def test_a_trace_passes_once_its_check_does(prop, is_old, monkeypatch):
    text = saved(prop, is_old)
    assert fails(text)
    monkeypatch.setitem(globals(), "LEASE", 50)
    assert not check(prop, by=by()).broken
    assert not fails(text)


@pytest.mark.parametrize(("calm", "is_old"), [(30.0, False), (20.0, True)])
def test_a_deadline_of_the_user_stays_hard(calm, is_old, monkeypatch):
    text = saved(node_ends, is_old, calm=calm)
    monkeypatch.setitem(globals(), "LEASE", 50)
    assert fails(text)


def test_a_shrunk_run_says_how_long_it_waited():
    assert "the run waited" in shrink_in_time(check(node_ends, by=by())).reason


def test_a_bad_header_is_an_error():
    with pytest.raises(TraceError, match=r"line \d+: `overtime` must be yes or no"):
        loads(saved(node_ends, False).replace("overtime: yes", "overtime: 5"))


class Slow(Node):
    """Is done after 100 ticks, but never once it has crashed."""

    starts: int = durable(0)
    ticks: int = 0
    is_done: bool = False

    def on_start(self, host):
        self.starts += 1
        host.sync()
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += self.starts == 1
        self.is_done = self.ticks >= 100
        host.set_timer("tick", seconds=1)


@pytest.mark.slow
def test_shrinking_keeps_a_fault_without_which_the_run_is_only_slow():
    crash = randomly(Crash(), every=1, lasting=0.5)
    policy = swarm(runs=3, menu=(), faults=[crash], until=5, core="all", workers=1)
    shrunk = shrink_in_time(check(eventually(World.of(Slow("it")))(is_done), by=policy))
    assert [each.kind.value for each in shrunk.schedule].count("crash") == 1
