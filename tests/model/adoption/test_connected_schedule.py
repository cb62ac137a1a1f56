"""A connected object sets its own timers with the callbacks `schedule` and `cancel`."""

import asyncio
import contextlib
import random
import time
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from types import SimpleNamespace

import pytest

from happysim import (
    Faults,
    ProtocolError,
    Simulation,
    Timing,
    World,
    always,
    bfs,
    bounded,
    check,
    eventually,
    explore,
    replay,
    simulated,
    spawn,
    suites,
)
from happysim.model.choice import Choice
from happysim.sans_io import connect


class Alarm:
    def __init__(self, name, schedule, cancel):
        self.schedule = schedule
        self.cancel = cancel
        self.handle = None
        self.rung = []

    def ring(self, what="bell"):
        self.rung.append(what)

    def reset(self):
        self.cancel(self.handle)
        self.handle = self.schedule(random.randint(1, 3), self.reset)


def world_of(start, **options):
    return World.of(connect(Alarm, start=start)("a"), **options)


def count_states(build):
    scenario = bounded(by=bfs(), max_worlds=50)(build)
    prop = always(scenario)(lambda world: world["a"].impl is not ...)
    return explore(scenario, prop).worlds


def test_timers_are_named_after_their_callbacks_and_arguments():
    def start(alarm):
        peer = "c"

        def later():
            alarm.ring("nested")

        alarm.schedule(1, alarm.ring)
        alarm.schedule(1, alarm.ring)
        alarm.schedule(1, alarm.ring, "b")
        alarm.schedule(1, alarm.ring, what="two words")
        alarm.schedule(1, partial(alarm.ring, 7))
        alarm.schedule(1, lambda: alarm.ring(peer))
        alarm.schedule(1, later)

    world = world_of(start)
    names = ["Alarm.ring", "Alarm.ring#2", "Alarm.ring#3", "Alarm.ring(7)", "Alarm.ring(b)"]
    assert world["a"].timers == (*names, "start.lambda(c)", "start.later")
    for choice in world.choices():
        assert Choice.parse(str(choice)) == choice
        world = world.follow(str(choice))
    assert world["a"].impl.rung == ["bell", "bell", "two words", 7, "b", "c", "nested"]
    assert world["a"].timers == ()


def test_resetting_a_timer_with_a_random_delay_makes_no_new_state():
    # One state is before the start, because the constructor draws.
    assert count_states(lambda: world_of("reset")) == 2


def test_the_order_of_scheduling_makes_no_new_state():
    def start(alarm):
        for peer in random.sample("bc", 2):
            alarm.schedule(1, len, peer)

    # Before the start, and each subset of the two.
    assert count_states(lambda: world_of(start)) == 5


def test_an_old_handle_does_not_cancel_a_later_timer_of_its_name():
    def start(alarm):
        old = alarm.schedule(1, alarm.ring)
        alarm.rung = [old.active(), old.cancel(), old.active()]
        alarm.handle = alarm.schedule(1, alarm.ring)
        alarm.rung += [alarm.cancel(old), alarm.cancel(None)]

    world = world_of(start)
    assert world["a"].impl.rung == [True, True, False, False, False]
    assert not world.follow("fire a Alarm.ring")["a"].impl.handle.active()


def test_a_callback_cancels_another_that_the_object_keeps_in_a_set():
    def stop(alarm):
        alarm.rung = [handle.cancel() for handle in alarm.handle]

    def start(alarm):
        alarm.handle = {alarm.schedule(2, alarm.ring), alarm.schedule(2, alarm.ring)}
        alarm.schedule(1, stop, alarm)

    timer = "test_a_callback_cancels_another_that_the_object_keeps_in_a_set.stop"
    world = world_of(start).follow(f"fire a {timer}")
    assert world["a"].impl.rung == [True, True]
    assert world["a"].timers == ()


def test_callbacks_without_a_delay_run_in_order():
    def start(alarm):
        for delay, what in (0, "z"), (-1, "y"), (0, "x"):
            alarm.schedule(delay, alarm.ring, what)

    assert count_states(lambda: world_of(start)) == 4
    assert Simulation(world_of(start)).run(1).world["a"].impl.rung == ["z", "y", "x"]


def test_a_crash_cancels_the_timers():
    def start(alarm):
        alarm.schedule(1, alarm.schedule, 1, alarm.ring)

    world = world_of(start, faults=Faults(crashes=1, restarts=1)).follow("fire a")
    assert world["a"].timers == ("Alarm.ring",)
    assert world.follow("crash a")["a"].timers == ()
    assert world.follow("crash a", "restart a")["a"].timers == ("schedule(1)",)


def test_scheduled_callbacks_and_declared_timeouts_run_side_by_side():
    kind = connect(Alarm, timeouts="ring", start=lambda it: it.schedule(1, it.ring, "own"))
    world = World.of(kind("a")).follow("fire a Alarm.ring(own)", "fire a ring")
    assert world["a"].impl.rung == ["own", "bell"]
    assert world["a"].timers == ("ring",)


def test_a_scheduler_object_with_delays_in_milliseconds():
    def construct(name, schedule, cancel):
        clock = SimpleNamespace(set_timeout=lambda run, ms: schedule(ms / 1000, run), clear=cancel)
        alarm = SimpleNamespace(clock=clock, rung=[])
        clock.set_timeout(partial(alarm.rung.append, "bell"), 1500)
        return alarm

    run = Simulation(World.of(connect(construct)("a")))
    assert run.run_until(lambda world: bool(world["a"].impl.rung))
    assert run.world.now_seconds == 1.5


def two_delays(alarm):
    alarm.schedule(timedelta(seconds=3), alarm.ring, "late")
    alarm.schedule((1, 2), alarm.ring, "early")


@pytest.mark.parametrize(("timing", "is_broken"), [(None, True), (Timing(), False)])
def test_delays_order_the_callbacks_only_under_a_timing(timing, is_broken):
    @always(lambda: world_of(two_delays, timing=timing))
    def in_order(world):
        return not world["a"].is_up or world["a"].impl.rung[:1] != ["late"]

    report = check(in_order)
    assert report.broken == is_broken
    assert is_broken or report.exhaustive


def test_every_pending_callback_fires_under_liveness():
    @eventually(lambda: world_of(two_delays))
    def both_ring(world):
        return len(world["a"].impl.rung) == 2

    assert check(both_ring).exhaustive


def test_a_simulated_run_replays():
    @always(lambda: world_of(two_delays))
    def one_rings(world):
        return len(world["a"].impl.rung) < 2

    found = check(one_rings, by=simulated(runs=1, until=5, workers=1))
    parsed = [Choice.parse(str(choice), choice.at) for choice in found.schedule]
    assert check(one_rings, by=replay(parsed)).broken


class Stopwatch:
    def __init__(self, name, schedule):
        self.began = time.monotonic()
        self.laps = []
        schedule(2, self.lap, 2)
        schedule(5, self.lap, 5)

    def lap(self, seconds):
        self.laps.append(round(time.monotonic() - self.began, 3))


def test_a_callback_finds_the_clock_at_its_deadline():
    world = World.of(connect(Stopwatch)("a"))
    early = "fire a Stopwatch.lap(2)"
    late = "fire a Stopwatch.lap(5)"
    assert world.follow(early, late)["a"].impl.laps == [2, 5]
    assert world.follow(late, early)["a"].impl.laps == [5, 5]
    assert Simulation(world).run(6).world["a"].impl.laps == [2, 5]


@pytest.mark.parametrize("delay", [0, 1])
def test_a_callback_that_reads_the_clock_makes_a_sample(delay, finer_steps):
    def read(alarm):
        alarm.ring(time.monotonic())

    @always(lambda: world_of(lambda alarm: alarm.schedule(delay, read, alarm)))
    def rings_once(world):
        return len(world["a"].impl.rung) < 2

    verdict = check(rings_once)
    assert verdict.is_sampled
    assert not verdict.doubts


def test_callbacks_fire_on_a_real_loop(tmp_path):
    def start(alarm):
        alarm.schedule(0.001, alarm.ring, "cancelled").cancel()
        alarm.schedule(0.002, alarm.ring)

    async def main():
        async with spawn(world_of(start), folder=tmp_path) as nodes, asyncio.timeout(30):
            while not nodes["a"].impl.rung:
                await asyncio.sleep(0.001)
            return nodes["a"].impl.rung

    assert asyncio.run(main()) == ["bell"]


class Elector:
    """Elects one of three servers, whose heartbeats reset the election timers of the others."""

    counts_old_votes = False

    def __init__(self, name, peers, send, schedule):
        self.name = name
        self.peers = peers
        self.send = send
        self.schedule = schedule
        self.term = 0
        self.vote = None
        self.leads = False
        self.timer = schedule((1, 2), self.campaign)

    def wait(self, seconds, callback):
        self.timer.cancel()
        self.timer = self.schedule(seconds, callback)

    def campaign(self):
        self.term += 1
        self.vote = self.name
        self.send(self.peers, ("ask", self.term))
        self.wait((1, 2), self.campaign)

    def beat(self):
        self.send(self.peers, ("beat", self.term))
        self.wait(0.3, self.beat)

    def receive(self, sender, message):
        kind, term = message
        if term > self.term:
            self.term = term
            self.vote = None
            self.leads = False
            self.wait((1, 2), self.campaign)
        if kind == "grant" and self.vote == self.name:
            if term == self.term or self.counts_old_votes:
                self.leads = True
                self.beat()
        elif kind == "ask" and term == self.term and self.vote is None:
            self.vote = sender
            self.send(sender, ("grant", term))
        elif kind == "beat" and term == self.term:
            self.wait((1, 2), self.campaign)


class CarelessElector(Elector):
    counts_old_votes = True


def election_of(library):
    server = connect(library, receive="receive", durable=["term", "vote"])
    return suites.leader_election(server, leads="impl.leads", term="impl.term", stable=True)


def test_a_suite_finds_two_leaders_in_one_term():
    prop = election_of(CarelessElector)["single_leader_per_term[3_nodes_first_elections]"]
    assert check(prop).broken


def test_heartbeats_that_reset_the_election_timers_keep_the_leader():
    server = connect(Elector, receive="receive")
    run = Simulation(World.of(*map(server, "abc")), seed=1).run(10)
    term = run.world["a"].impl.term
    run.run(20)
    assert [node.impl.term for node in run.world.nodes()] == [term] * 3
    assert sum(node.impl.leads for node in run.world.nodes()) == 1


def catching(alarm):
    with contextlib.suppress(Exception):
        alarm.schedule(alarm.ring, 1)


@pytest.mark.parametrize(
    ("start", "error"),
    [
        (catching, "it takes a delay in seconds, a function"),
        (lambda it: it.schedule(fn=it.ring, delay=1), "the delay 1 and the callback None"),
        (lambda it: it.schedule(1, it.ring()), "the delay 1 and the callback None"),
        (lambda it: it.schedule((2, 1), it.ring), r"seconds=\(2, 1\) is not a delay"),
        (lambda it: it.cancel("election"), "'election', which is not a result of `schedule`"),
        (lambda it: it.schedule(1, it.ring).reset(), r"cancel\(\) and active\(\), but no `reset`"),
    ],
)
def test_a_wrong_call_is_an_error_and_not_a_violation(start, error):
    with pytest.raises(ProtocolError, match=error):
        check(always(lambda: world_of(start))(lambda world: world["a"].is_up))


def test_a_property_cannot_schedule():
    with pytest.raises(ProtocolError, match="used `cancel` in a direct call"):
        world_of(two_delays)["a"].impl.reset()


def test_cancel_needs_schedule():
    with pytest.raises(ProtocolError, match="give the constructor a parameter `schedule` too"):
        connect(lambda name, cancel: Alarm(name, None, cancel))


def test_an_object_without_a_dict_is_rejected():
    @dataclass(slots=True)
    class Slotted:
        name: str
        schedule: object

    with pytest.raises(ProtocolError, match=r"class Mine\(Slotted\)"):
        World.of(connect(Slotted)("a"))


def test_a_parameter_with_a_default_keeps_it():
    kind = connect(lambda name, schedule="daily", cancel=False: Alarm(name, schedule, cancel))
    assert World.of(kind("a"))["a"].impl.schedule == "daily"
