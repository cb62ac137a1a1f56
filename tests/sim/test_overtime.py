"""A swarm's default fault-free period is no deadline for a protocol with longer timeouts."""

from __future__ import annotations

import asyncio
import re
from collections import deque

import pytest

from happysim import (
    Node,
    Script,
    Timing,
    World,
    check,
    eventually,
    eventually_always,
    guided,
    on,
    program,
    simulate,
    swarm,
    uniform,
)
from happysim.clients import call, sleep
from happysim.sans_io import Timeout, connect
from happysim.sim import overtime
from happysim.spec.liveness.durations import longest_declared
from happysim.suites.suite import Case
from properties.support.sizes import sized
from tests.models import slow_recoveries as m
from tests.models.stalls import Ask, Beating, LongLease, Waiting
from tests.support.tables import combinations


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


@pytest.mark.parametrize(
    ("sort", "kind"),
    sized(
        [(eventually, Lease)],
        combinations([eventually, eventually_always], [Lease, Counts, ReadsTheClock]),
    ),
)
def test_a_slow_recovery_gets_more_time(kind, sort):
    slow = verdict(kind, sort=sort)
    assert slow.unknown
    assert not slow.notes


@pytest.mark.slow
def test_a_stuck_run_is_reported_with_a_period_that_outlasts_its_timers():
    stuck = verdict(Lease, never=True)
    assert stuck.broken
    assert stuck.course.until - stuck.course.calm >= 8 * 90 * 10**9


def test_a_run_that_may_be_stuck_is_a_doubt(monkeypatch):
    monkeypatch.setattr(overtime, "_CALLS_MAX", 100)
    (doubt,) = verdict(LongLease).doubts
    assert doubt.waiver == "maybe-stuck:is_done"


def test_a_run_of_a_suite_that_may_be_stuck_is_a_doubt_too(monkeypatch):
    monkeypatch.setattr(overtime, "_CALLS_MAX", 100)
    world = World.of(LongLease("waiter"), Beating("pulse", seconds=1.0))
    checks = {"is_done": lambda scenario: eventually(scenario)(m.is_done)}
    (member,) = Case("calm", lambda: world, checks, swarm(runs=1, menu=(), workers=1))
    (doubt,) = check(member).doubts
    assert "may be stuck" in doubt


def test_a_period_that_the_user_gave_is_a_deadline():
    assert verdict(Lease, calm=30.0).broken


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "why"), [(LongLease, "has a timer"), (m.Wheel, "counting")])
def test_a_timeout_that_is_out_of_reach_is_a_doubt(kind, why):
    slow = verdict(kind, beat=0.1)
    assert slow.unknown
    assert [why in each for each in slow.doubts] == [True]


async def sleeps_often():
    for _ in range(5000):
        await asyncio.sleep(0.1)


@pytest.mark.parametrize("by", [swarm(runs=1, menu=(), workers=1), uniform(runs=1)])
@pytest.mark.slow
def test_a_program_that_counts_is_a_doubt(by):
    prop = eventually(World.of(program("app", sleeps_often)))(lambda world: world["app"].is_done)
    slow = check(prop, by=by)
    assert slow.unknown
    assert any("may only be counting" in each for each in slow.doubts)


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


@pytest.mark.slow
def test_an_object_that_grows_by_itself_gets_all_its_time(monkeypatch):
    monkeypatch.setattr(overtime, "_GROWTH_MAX", 50)
    world = World.of(connect(Window, tick="tick", seconds=1)("n"))
    goal = eventually(world)(lambda world: "ban" not in world["n"].impl.recent)
    assert overtime.overtime(simulate(world, until=5), [goal], 5)[:2] == ([], [])


class WaitsUnseen(m.Counting):
    def wait(self, host):
        host.set_timer("wait", seconds=1)

    def has_counted(self, host):
        # It takes 5,000 s, and no comparison shows that.
        return re.fullmatch(r"[5-9]...|.....", str(self.ticks)) is not None


def unseen(never=False, duration=5000, **options):
    def world():
        return World.of(WaitsUnseen("waiter", never=never), **options)

    checks = {"ends": lambda scenario: eventually(scenario)(m.is_done)}
    return check(*Case("case", world, checks, swarm(runs=1, menu=(), workers=1), duration=duration))


@pytest.mark.parametrize(
    "declared",
    [
        {"duration": 5000},
        {"duration": 0, "timing": Timing(latency=(0, 5000))},
    ],
)
def test_overtime_outlasts_a_declared_duration(declared):
    slow = unseen(**declared)
    assert slow.unknown
    assert not slow.notes


@pytest.mark.slow
def test_a_wait_that_is_neither_declared_nor_seen_is_a_stall():
    assert unseen(duration=0).broken


@pytest.mark.slow
def test_a_stall_says_how_long_it_waited():
    stuck = unseen(never=True)
    waited = re.search(r"the run waited ([\d,]+) s in all", stuck.reason)
    assert int(waited[1].replace(",", "")) >= 15_000


@pytest.mark.slow
def test_a_declared_duration_that_is_out_of_reach_gets_a_warning():
    slow = unseen(never=True, duration=10**7)
    assert slow.unknown
    assert any("declared duration of 1e+07 s" in each for each in slow.notes)


@pytest.mark.parametrize(("duration", "is_stuck"), [(2000, True), (10**9, False)])
@pytest.mark.slow
def test_a_dead_state_outlasts_a_declared_duration(duration, is_stuck):
    def world():
        return World.of(Waiting("waiter", never=True), Beating("pulse", seconds=1))

    class Waiting(m.Counting):
        def wait(self, host):
            host.set_timer("wait", seconds=1)

        def has_counted(self, host):
            return False

    checks = {"ends": lambda scenario: eventually(scenario)(m.is_done)}
    found = check(*Case("case", world, checks, guided(runs=1, workers=1), duration=duration))
    assert found.broken == is_stuck
    assert not is_stuck or found.stall.seconds >= 3 * duration


@pytest.mark.slow
def test_a_random_run_that_ends_before_a_declared_duration_accuses_nothing():
    def world():
        return World.of(WaitsUnseen("waiter", never=False))

    checks = {"ends": lambda scenario: eventually(scenario)(m.is_done)}
    assert check(*Case("case", world, checks, uniform(runs=1, workers=1), duration=5000)).unknown


class Unbans:
    def __init__(self, name):
        self.is_banned = False

    def tick(self): ...

    def unban(self): ...


def test_a_timeout_of_a_connected_object_is_declared_even_if_it_is_not_set():
    unban = Timeout("unban", when=lambda it: it.is_banned, seconds=(600, 900))
    world = World.of(connect(Unbans, tick="tick", timeouts=unban)("n"))
    assert longest_declared(world.tables) == 900


def sleeping(seconds):
    async def beat():
        while True:
            await asyncio.sleep(1)

    async def main():
        beats = asyncio.create_task(beat())
        await asyncio.sleep(seconds)
        beats.cancel()

    prop = eventually(World.of(program("app", main)))(lambda world: world["app"].is_done)
    return check(prop, by=swarm(runs=1, menu=(), until=1, workers=1))


@pytest.mark.slow
def test_overtime_waits_for_a_long_sleep_of_a_busy_program():
    assert sleeping(400).unknown
    assert "but not for a program's timer of 1e+06 s" in sleeping(10**6).reason


@pytest.mark.slow
def test_a_stuck_program_with_a_long_timer_is_repeated_with_a_longer_period():
    async def main():
        while True:
            await asyncio.sleep(20)

    prop = eventually(World.of(program("app", main)))(lambda world: world["app"].is_done)
    assert check(prop, by=swarm(runs=1, menu=(), until=1, workers=1)).broken
