"""In a simulation each program is a node: faults name it, and its packets take links."""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import time
from pathlib import Path

import pytest

from happysim import (
    Clog,
    Crash,
    Drift,
    Faults,
    FillDisk,
    Link,
    Network,
    Partition,
    Pause,
    Rot,
    Wipe,
    World,
    always,
    at,
    check,
    constant,
    program,
    replay,
    replay_in_time,
    show,
    shrink,
    simulate,
    simulated,
    swarm,
    uniform_latency,
)
from happysim.errors import HandlerRaised
from happysim.search.programs.until_raised import until_raised
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay as replay_trace
from properties.support.sizes import sized
from tests.programs.net.test_network import Store, ask
from tests.programs.schedulers.search.test_search_with_nodes import adding
from tests.programs.test_program import borrows, both_wait, polls_for_jobs
from tests.support.tables import slow_case


async def asks_late(host="store"):
    await asyncio.sleep(1)
    await ask(1, host)
    return round(time.monotonic())


def asking(**world) -> World:
    clients = program("ann", asks_late), program("bob", asks_late, "localhost")
    return World.of(program("store", Store()), *clients, **world)


@pytest.mark.parametrize(
    "fault",
    [
        slow_case(Partition(["ann"], ["store"])),
        slow_case(Clog("store", "ann")),
        Pause("ann"),
        slow_case(Crash("ann")),
        slow_case(Drift("ann", -0.9)),
    ],
    ids=str,
)
def test_a_fault_hits_one_program_and_not_the_other(fault) -> None:
    run = simulate(asking, faults=[at(0.5, fault, lasting=4)], until=4)
    assert (run.world["ann"].is_done, run.world["bob"].is_done) == (False, True)
    assert run.run(10).world["ann"].is_done
    assert run.is_quiescent


def test_a_fault_of_all_programs_keeps_its_name() -> None:
    run = simulate(asking, faults=[at(0.5, Crash("programs"))])
    assert [each.is_up for each in run.world.nodes()] == [False] * 3


@pytest.mark.slow
def test_a_link_between_two_programs_is_their_own() -> None:
    network = Network()
    network.add_bidirectional_link("ann", "store", Link(constant(1)))
    world = simulate(asking(network=network)).world
    assert (world["ann"].result, world["bob"].result) == (5, 1)


async def collects():
    heard = asyncio.Queue()
    await asyncio.start_server(lambda *ends: heard.put_nowait(ends), port=1)
    reader, writer = await heard.get()
    with contextlib.closing(writer):
        return await reader.read()


async def counts():
    _, writer = await asyncio.open_connection("sink", 1)
    with contextlib.closing(writer):
        for number in range(10):
            writer.write(b"%d," % number)
            await writer.drain()
            await asyncio.sleep(0.1)


@pytest.mark.parametrize("seed", sized([0], range(3)))
def test_bytes_arrive_once_and_in_order_over_a_bad_link(seed) -> None:
    bad = Network(default=Link(uniform_latency(0, 0.5), loss=0.3, duplicate=0.3))
    programs = program("sink", collects, cuts=2), program("source", counts, window=5)
    run = simulate(World.of(*programs, network=bad), seed=seed, until=300)
    assert run.world["sink"].result == b"0,1,2,3,4,5,6,7,8,9,"


@pytest.mark.slow
def test_a_restart_resets_connections_and_takes_those_that_are_being_opened() -> None:
    world = World.of(program("sink", collects), program("source", counts))
    with pytest.raises(HandlerRaised, match="source raised ConnectionResetError"):
        simulate(world, faults=[at(0.5, Crash("sink"), lasting=0.1)])
    run = simulate(asking, faults=[at(0.5, Crash("store"), lasting=2.5)])
    assert run.world["ann"].result == 3


async def writes_then_reads():
    with contextlib.suppress(ConnectionError):
        await ask(7)
        await asyncio.sleep(2)
        return await ask("")


def forgetful() -> World:
    return World.of(program("store", Store()), program("ann", writes_then_reads))


@always(forgetful)
def nothing_is_forgotten(world):
    return world["ann"].result != 0


@pytest.mark.slow
def test_a_swarm_finds_and_shrinks_a_bug_that_needs_one_crash() -> None:
    by = swarm(1, until=10, workers=1, menu=(("crashes", Crash()),))
    verdict = shrink(check(nothing_is_forgotten, by=by))
    assert "crash store" in map(str, verdict.schedule)
    assert "writes_then_reads wakes after 2 s" in show(verdict, width=160)
    again = replay_trace(trace_of(verdict), Path(__file__).parents[3])
    assert (again.broken, again.exact) == (True, True)


@pytest.mark.slow
def test_a_recorded_run_happens_again() -> None:
    run = simulate(forgetful, faults=[at(1, Crash("store"), lasting=0.1)], trace=True)
    assert check(nothing_is_forgotten, by=replay(run.schedule)).broken
    assert replay_in_time(forgetful, run.schedule).schedule == run.schedule


@pytest.mark.slow
def test_waiting_forever_is_a_deadlock() -> None:
    with pytest.raises(HandlerRaised, match=r"is blocked: hold awaits Lock.acquire"):
        simulate(World.of(program("main", both_wait, False)))
    lost = simulated(faults=[at(0, Partition(["ann"], ["cell"]), lasting=1)])
    verdict = shrink(until_raised(adding, by=lost)[0])
    assert "ann is blocked: adds awaits call()" in verdict.reason


async def keeps(syncs):
    path = Path("kept", "file")
    if path.exists():
        return path.read_text()
    with path.open("w") as file:
        file.write("saved")
        file.flush()
        if syncs:
            os.fsync(file.fileno())
    await asyncio.sleep(2)
    return "new"


@pytest.mark.slow
def test_disk_faults_apply_to_files() -> None:
    def found(syncs, fault, when=1):
        faults = Faults(crashes=1, unsynced_loss=True, fills=1)
        world = World.of(program("main", keeps, syncs, folder="kept"), faults=faults)
        runs = [simulate(world, seed=n, faults=[at(when, fault, lasting=1)]) for n in range(8)]
        return {each.world["main"].result for each in runs}

    assert found(True, Crash("main")) == {"saved"}
    assert found(False, Crash("main")) == {"saved", ""}
    assert found(True, Wipe("main")) == {"new"}
    assert found(True, Rot("main")) == {"sawed"}
    with pytest.raises(HandlerRaised, match="No space left"):
        found(True, FillDisk("main"), when=0)


async def draws():
    return random.random()


@pytest.mark.slow
def test_randomness_follows_the_seed() -> None:
    world = World.of(program("main", draws))
    drawn = [simulate(world, seed=n % 10).world["main"].result for n in range(20)]
    assert drawn[:10] == drawn[10:]
    assert len({*drawn}) == 10


@pytest.mark.slow
def test_tasks_are_cancelled_by_budget_and_may_poll() -> None:
    by = simulated(runs=20, workers=1)
    assert until_raised(lambda: World.of(program("main", borrows, False, cancels=1)), by=by)[
        0
    ].broken
    assert simulate(World.of(program("main", polls_for_jobs))).world["main"].is_done
