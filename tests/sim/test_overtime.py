"""A swarm's default fault-free period is no deadline for a protocol with longer timeouts."""

from __future__ import annotations

import asyncio
from collections import deque

import pytest

from happysim import (
    Node,
    Script,
    World,
    check,
    eventually,
    eventually_always,
    on,
    program,
    simulate,
    swarm,
    uniform,
)
from happysim.clients import call, sleep
from happysim.sans_io import connect
from happysim.sim import overtime
from properties.support.sizes import sized
from tests.models import slow_recoveries as m
from tests.models.stalls import Ask, Beating, LongLease, Waiting


@pytest.fixture(autouse=True)
def _shorter_overtime(monkeypatch):
    monkeypatch.setattr(overtime, "_CALLS_MIN", 1000)
    monkeypatch.setattr(overtime, "_WATCHED_MAX", 2000)
    monkeypatch.setattr(overtime, "_CALLS_MAX", 20_000)


class Lease(Waiting):
    def wait(self, host):
        host.set_timer("wait", seconds=90)

    def is_ready(self, host):
        return True


class Counts(m.Counting):
    def has_counted(self, host):
        return self.ticks == 3000


class ReadsTheClock(m.Ticking):
    def is_ready(self, host):
        return host.now > 400


def verdict(kind, never=False, sort=eventually, beat=1.0, **options):
    world = World.of(kind("waiter", never=never), Beating("pulse", seconds=beat))
    return check(sort(world)(m.is_done), by=swarm(runs=1, menu=(), workers=1, **options))


@pytest.mark.parametrize("sort", [eventually, eventually_always])
@pytest.mark.parametrize("kind", [Lease, Counts, ReadsTheClock][: sized(2, 3)])
def test_a_slow_recovery_gets_more_time(kind, sort):
    slow = verdict(kind, sort=sort)
    assert slow.unknown
    assert not slow.notes


def test_a_stuck_run_is_reported_with_a_period_that_outlasts_its_timers():
    stuck = verdict(Lease, never=True)
    assert stuck.broken
    assert stuck.course.until - stuck.course.calm >= 8 * 90 * 10**9


def test_a_period_that_the_user_gave_is_a_deadline():
    assert verdict(Lease, calm=30.0).broken


@pytest.mark.parametrize(("kind", "why"), [(LongLease, "has a timer"), (m.Wheel, "counting")])
def test_a_timeout_that_is_out_of_reach_gets_a_warning(kind, why):
    slow = verdict(kind, beat=0.1)
    assert slow.unknown
    assert [why in each for each in slow.notes] == [True]


async def sleeps_often():
    for _ in range(5000):
        await asyncio.sleep(0.1)


@pytest.mark.parametrize("by", [swarm(runs=1, menu=(), workers=1), uniform(runs=1)])
@pytest.mark.slow
def test_a_program_that_counts_gets_a_warning(by):
    prop = eventually(World.of(program("app", sleeps_often)))(lambda world: world["app"].is_done)
    slow = check(prop, by=by)
    assert slow.unknown
    assert any("may only be counting" in each for each in slow.notes)


class Remembers:
    def __init__(self, name):
        self.ticks, self.results = 0, []

    def tick(self):
        self.results.append(0)


class Denies(Node):
    @on(Ask)
    def deny(self, host, sender, request):
        host.reply("no")


def retries():
    while True:
        yield call("server", Ask(1))
        yield sleep(1)


@pytest.mark.slow
def test_an_object_that_grows_while_a_client_retries_gets_fewer_steps(monkeypatch):
    monkeypatch.setattr(overtime, "_GROWTH_MAX", 50)
    monkeypatch.setattr(overtime, "_EVENTS_MIN", 20)
    server, client = Denies("server"), Script("client", retries)
    world = World.of(connect(Remembers, tick="tick", seconds=1)("n"), server, client)
    goal = eventually(world)(lambda world: world["n"].impl.ticks > 0)
    run = simulate(world, until=5)
    assert overtime.overtime(run, [goal], 5).stuck == [goal]
    assert run.handled < overtime._CALLS_MIN


class Window:
    """Forgets a ban after 900 ticks. No condition shows that it is getting closer."""

    def __init__(self, name):
        self.recent = deque(["ban"], maxlen=900)

    def tick(self):
        self.recent.append(0)


def test_an_object_that_grows_by_itself_gets_all_its_time(monkeypatch):
    monkeypatch.setattr(overtime, "_GROWTH_MAX", 50)
    world = World.of(connect(Window, tick="tick", seconds=1)("n"))
    goal = eventually(world)(lambda world: "ban" not in world["n"].impl.recent)
    assert overtime.overtime(simulate(world, until=5), [goal], 5)[:2] == ([], [])
