"""Shrinking moves random faults earlier and shortens them, as far as the declared faults allow."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Broken,
    Fault,
    Host,
    Node,
    Property,
    Script,
    World,
    always,
    at,
    call,
    check,
    durable,
    eventually,
    linearizable,
    message,
    on,
    program,
    randomly,
    shrink_in_time,
    simulated,
    sleep,
    swarm,
)
from happysim import faults as f
from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.networks import Link, Network, constant, uniform_latency
from happysim.objects import Read, Register, Write
from happysim.search.schedule import initial_world
from happysim.sim.scripted import replay_in_time
from happysim.spec.property import no_handler_raises
from happysim.spec.scenario import Scenario
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from tests.support.tables import slow_case

SECOND = 10**9
QUICK = Link(uniform_latency(0.001, 0.02))


@message
class Beat:
    number: int


class Sender(Node):
    sent: int = durable(default=0)
    forgets_timer: bool = False

    def on_start(self, host: Host) -> None:
        if not (self.forgets_timer and self.sent):
            host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.sent += 1
        host.sync()
        host.send("watcher", Beat(self.sent))
        host.set_timer("beat", seconds=1)


class Watcher(Node):
    silences: int = 0
    is_silent: bool = False

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.is_silent = False
        host.set_timer("silence", seconds=2.5)

    @on.timer("silence")
    def alarm(self, host: Host) -> None:
        self.silences += 1
        self.is_silent = True


def pair(loss: float = 0.0, forgets_timer: bool = False) -> World:
    network = Network("room", default=QUICK.with_(loss=loss))
    sender = Sender("sender", forgets_timer=forgets_timer)
    return World.of(sender, Watcher("watcher"), network=network)


@always(pair)
def never_silent(world: World) -> bool:
    return not world["watcher"].silences


@always(pair)
def silent_once_at_most(world: World) -> bool:
    return world["watcher"].silences < 2


@eventually(pair)
def is_heard(world: World) -> bool:
    return world["sender"].sent > 0 and not world["watcher"].is_silent


def found(prop: Property, *faults: Any, seed: int = 1, **options: Any) -> Broken:
    options = {"until": 200, **options}
    verdict = check(prop, by=simulated(seed, runs=20, faults=faults, workers=1, **options))
    assert isinstance(verdict, Broken)
    return verdict


def shrunk(broken: Broken) -> Broken:
    """Shrink, and check that the result happens in virtual time exactly as it stands."""
    small = shrink_in_time(broken)
    assert small.schedule is not None
    run = replay_in_time(initial_world(small.of.scenario, small.start), small.schedule, small.of)
    assert run.broken is not None
    assert run.schedule == small.schedule
    return small


def steps(broken: Broken) -> int:
    return len(broken.schedule or ())


def faults_in(broken: Broken) -> list[tuple[str, int | None]]:
    return [(str(each), each.at) for each in broken.schedule or () if each.kind in FAULT_KINDS]


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [
        f.Pause("sender"),
        slow_case(f.Crash("sender")),
        slow_case(f.Partition(["sender"], ["watcher"])),
        slow_case(f.Clog("sender", "watcher")),
        slow_case(f.Swizzle(("sender",), every=3)),
        f.FreezeClock("sender"),
        slow_case(f.Drift("sender", -0.8)),
        slow_case(f.Jump("watcher", 2)),
        slow_case(f.Slow("sender", 3)),
        slow_case(f.SlowDisk("sender", 3)),
        f.FillDisk("sender"),
        slow_case(f.Degrade(QUICK.with_(loss=1.0), "sender", "watcher")),
        slow_case(f.Degrade(Link(constant(4)), "sender", "watcher")),
    ],
    ids=lambda fault: type(fault).__name__,
)
def test_the_healthy_rounds_before_a_random_fault_disappear(fault: Fault) -> None:
    broken = found(never_silent, randomly(fault, every=60, lasting=9))
    assert steps(broken) >= 30
    # One beat arrives, the fault starts, at most three more are sent or lost, and the alarm fires.
    assert steps(shrunk(broken)) <= 10


def test_random_losses_move_earlier() -> None:
    broken = found(never_silent.over(pair, loss=0.1))
    assert steps(broken) > 40
    kinds = [each.kind.value for each in shrunk(broken).schedule or ()]
    assert kinds == ["fire", "deliver", "fire", "drop", "fire", "drop", "fire"]


def test_two_faults_come_closer_but_leave_room_for_what_must_happen_between(tmp_path: Path) -> None:
    broken = found(silent_once_at_most, randomly(f.Crash("sender"), every=40, lasting=20))
    small = shrunk(broken)
    assert [text for text, _ in faults_in(small)][:3] == [
        "crash sender",
        "restart sender",
        "crash sender",
    ]
    assert steps(small) <= 10 < steps(broken)
    assert shrink_in_time(broken).schedule == small.schedule
    assert replay(read(save(trace_of(small), tmp_path)), Path.cwd()).broken


@pytest.mark.slow
def test_a_scheduled_fault_keeps_its_times() -> None:
    harmless = randomly(f.Pause("watcher"), every=10, lasting=0.01)
    small = shrunk(found(never_silent, at(30.5, f.Pause("sender"), lasting=4), harmless))
    assert faults_in(small) == [("pause sender", 30_500_000_000)]
    assert small.course is not None
    assert [each.at for each in small.course.ends] == [34_500_000_000]


def test_a_random_fault_moves_up_to_a_scheduled_one() -> None:
    faults = at(3.5, f.Pause("sender"), lasting=4), randomly(f.Crash("sender"), every=60, lasting=9)
    broken = found(silent_once_at_most, *faults, seed=2)
    *scheduled, (text, time) = faults_in(shrunk(broken))
    assert scheduled == [("pause sender", 3_500_000_000), ("resume sender", 7_500_000_000)]
    assert text == "crash sender"
    assert (time or 0) < 10 * SECOND < (faults_in(broken)[2][1] or 0)


@dataclass(frozen=True)
class LatePause(f.Pause):
    def drawn(self, simulation: Any, random: Any) -> Fault | None:
        return self if simulation.event_queue.now > 30 * SECOND else None


@pytest.mark.slow
def test_a_user_defined_fault_stays_inside_its_window() -> None:
    small = shrunk(found(never_silent, randomly(LatePause("sender"), every=10, lasting=9)))
    assert (faults_in(small)[0][1] or 0) > 30 * SECOND


def test_a_fault_at_work_still_follows_a_step() -> None:
    broken = found(never_silent, randomly(f.Pause("sender"), every=60, lasting=9, at_work=True))
    schedule = shrunk(broken).schedule or ()
    pause = schedule.index(Choice(Kind.PAUSE, "sender"))
    assert schedule[pause - 1].at == schedule[pause].at
    assert len(schedule) <= 6


def test_the_faults_of_a_swarm_move() -> None:
    by = swarm(until=200, menu=(("pauses", f.Pause("sender")),), loss_max=0, workers=1)
    runs = (check(silent_once_at_most, by=replace(by, seed=seed)) for seed in range(50))
    long = next(each for each in runs if isinstance(each, Broken) and steps(each) > 12)
    assert steps(shrunk(long)) <= 12


class Store(Node):
    value: int | None = None

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.value = request.value
        host.reply(None)

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.reply(self.value)


def writes_and_reads() -> Any:
    for value in range(50):
        yield call("store", Write(value), timeout=1)
        yield sleep((0.5, 1.5))
        yield call("store", Read(), timeout=1)


def register() -> World:
    network = Network("room", default=QUICK)
    return World.of(Store("store"), Script("c", writes_and_reads), network=network)


def test_the_healthy_calls_of_a_client_disappear() -> None:
    crashes = randomly(f.Crash("store"), every=30, lasting=0.1)
    broken = found(linearizable(register, Register()), crashes)
    # A write and a read take three steps each, around a crash, a restart and a sleep.
    assert steps(shrunk(broken)) <= 12 < steps(broken)


async def ticks() -> None:
    loop = asyncio.get_running_loop()
    while True:
        before = loop.time()
        await asyncio.sleep(1)
        assert loop.time() - before < 3, "overslept"


def ticking() -> World:
    return World.of(program("p", ticks))


def test_the_pause_of_a_program_moves_earlier_and_gets_shorter() -> None:
    broken = found(
        no_handler_raises(Scenario(ticking)), randomly(f.Pause("p"), every=60, lasting=9)
    )
    assert steps(shrunk(broken)) <= 6 < steps(broken)


def test_a_liveness_failure_is_shortened_and_keeps_its_deadline(tmp_path: Path) -> None:
    crashes = randomly(f.Crash("sender"), every=60, lasting=2)
    broken = found(is_heard.over(pair, forgets_timer=True), crashes, calm=5)
    small = shrunk(broken)
    assert steps(small) <= 8 < steps(broken)
    assert small.course is not None
    assert (small.course.calm, small.course.until) == (200 * SECOND, 205 * SECOND)
    assert steps(shrink_in_time(small)) == steps(small)
    assert replay(read(save(trace_of(small), tmp_path)), Path.cwd()).broken


@eventually(pair)
def has_sent_forty(world: World) -> bool:
    return world["sender"].sent >= 40


@pytest.mark.slow
def test_a_liveness_failure_is_not_made_by_taking_time_away() -> None:
    """Forty beats take forty of the 52 seconds, so pauses must take more than ten."""
    pauses = randomly(f.Pause("sender"), every=20, lasting=50)
    small = shrunk(found(has_sent_forty, pauses, until=50, calm=2))
    times = [time or 0 for _, time in faults_in(small)]
    assert sum(times[1::2]) - sum(times[::2]) > 10 * SECOND


@pytest.mark.slow
def test_a_time_limit_leaves_the_best_run_so_far_and_says_so() -> None:
    broken = found(never_silent, randomly(f.Pause("sender"), every=60, lasting=9))
    stopped = shrink_in_time(broken, seconds=0)
    assert stopped.schedule == broken.schedule
    assert "time limit" in stopped.notes[-1]
    assert shrink_in_time(broken, seconds=3600).notes == broken.notes
