"""Complete random runs find deep bugs, and take only steps that the state search has."""

import asyncio
import os
import random
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context

import pytest

from happysim import (
    Faults,
    World,
    always,
    check,
    delays,
    explore,
    no_deadlock,
    pct,
    portfolio,
    program,
    quiescent,
    redis_server,
    replay,
    shrink,
    step_always,
    uniform,
)
from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.programs.states import live_steps
from happysim.programs.states.error_location import with_location
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.live_steps import LiveSteps
from happysim.sandbox import watchdog
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs import complete_runs
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.live_walk import LiveWalker
from happysim.search.programs.mixed_scheduler import MixedScheduler, Profile
from happysim.search.programs.until_raised import until_raised
from happysim.search.stages.past_exceptions import FurtherSearches
from happysim.spec.scenario import Bounds, scenario_of
from happysim.spec.stop_reason import stop_in
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.redis import connect, needs_redis
from tests.support.tables import slow_case

pytestmark = one_kernel


async def overtakes(rounds=6, is_wrong=True):
    """Fail at the very end, if the first task has waited for all of the others."""
    ended = []

    async def work(number):
        for _ in range(rounds if number else 1):
            await asyncio.sleep(0.001)
        ended.append(number)

    await asyncio.gather(*map(work, range(4)))
    assert not is_wrong or ended[-1] != 0


def racing(rounds=6, is_wrong=True):
    return World.of(program("p", overtakes, rounds, is_wrong, slow=0.05, overlaps=0))


def test_a_bug_at_the_end_of_a_run_is_found_before_the_search_gets_there():
    prop = no_deadlock(racing)
    verdict, report = until_raised(racing, max_worlds=128)

    assert len(verdict.schedule) > 3 * report.depth
    assert (verdict.broken, verdict.shortest, report.stopped) == (True, False, "done")
    assert f"random run {report.runs}" in verdict.notes[0]
    assert check(prop, by=replay([str(each) for each in verdict.schedule])).broken


@pytest.mark.slow
def test_runs_never_give_holds_and_are_counted_in_the_reason():
    verdict, report = until_raised(lambda: racing(3, is_wrong=False), max_worlds=20)
    assert verdict.unknown
    assert report.runs >= 5
    assert f"{report.runs} random runs" in verdict.reason


def runs_of(scenario, *properties, **places):
    return CompleteRuns(CheckedSearch(scenario_of(scenario), properties, Bounds()), 1, **places)


def test_later_runs_take_no_fingerprints(monkeypatch):
    runs = runs_of(lambda: racing(2, is_wrong=False))
    next(runs.advance(1))
    monkeypatch.setattr(Fingerprinter, "name", lambda self: pytest.fail("a fingerprint was taken"))
    assert len([*runs.advance(100)]) > 1


async def counts_forever():
    count = 0
    while True:
        await asyncio.sleep(random.choice((1, 2)))
        count += 1


def outlives_its_client():
    return World.of(program("client", sleeps, 3), program("d", counts_forever, daemon=True))


def lengths_of_runs(monkeypatch, prop):
    """Return the steps of 20 runs, after those that measure how long a run is."""
    lengths, take = [], CompleteRuns._take

    def record(self, result):
        lengths.append(result.walked.steps)
        take(self, result)

    monkeypatch.setattr(CompleteRuns, "_take", record)
    runs = runs_of(prop.scenario, prop)
    runs.patience_min = 100
    next(runs.advance(1))
    runs.patience_min = 0
    turns = runs.advance(10_000)
    for _ in range(20):
        next(turns)
    return lengths[1:]


def test_most_runs_end_with_the_client_if_a_daemon_goes_on_for_long(monkeypatch):
    lengths = lengths_of_runs(monkeypatch, always(outlives_its_client)(lambda world: True))
    short = [steps for steps in lengths if steps < 20]
    assert len(lengths) / 2 < len(short) < len(lengths)


@pytest.mark.slow
def test_no_run_ends_with_the_client_if_a_property_needs_its_end(monkeypatch):
    prop = quiescent(outlives_its_client)(lambda world: True)
    assert min(lengths_of_runs(monkeypatch, prop)) > 30


async def sleeps(count, is_wrong=False):
    for _ in range(count):
        await asyncio.sleep(1)
    assert not is_wrong


@pytest.mark.parametrize(("count", "runs"), [(3, 0), (20, 1)])
def test_a_program_with_one_schedule_gets_one_run_at_most(count, runs):
    verdict, report = until_raised(lambda: World.of(program("p", sleeps, count)))
    assert (verdict.holds, report.runs) == (True, runs)


def test_a_state_budget_is_followed_by_a_run_to_the_end_of_a_long_program():
    verdict, _ = until_raised(lambda: World.of(program("p", sleeps, 150, True)), max_worlds=16)
    assert len(verdict.schedule) == 151


def test_the_time_limit_ends_a_run(monkeypatch):
    def late(self, *arguments):
        steps.append(self)
        watchdog._HERE.watch.deadline = 0.0
        return real(self, *arguments)

    steps, real = [], LiveSteps._attempt
    monkeypatch.setattr(LiveSteps, "_attempt", late)
    verdict, _ = until_raised(racing, seconds=600)
    assert (stop_in(verdict.reason).cause, len(steps)) == ("seconds", 1)


def reads_half_a_pair():
    pair = [0, 0]

    def write():
        pair[0] = 1
        pair[1] = 1

    def read():
        assert pair != [1, 0]

    threads = [threading.Thread(target=each) for each in [write] * 7 + [read]]
    for each in threads:
        each.start()
    for each in threads:
        each.join()


def test_the_twins_of_a_preempted_thread_are_held_back_with_it():
    runs = runs_of(lambda: World.of(program("p", reads_half_a_pair, preemptions=1)), workers=1)
    assert any(runs.found for _ in runs.advance(4000))


# -- each live run is a run of the search ----------------------------------------------------------

log = []


async def twins():
    """The timers of equal tasks have one text, and the search orders them by fingerprint."""

    async def work(number):
        for _ in range(2):
            await asyncio.sleep(1)
            log.append(number)
        log.append((random.randrange(3), random.random() < 0.5))

    await asyncio.gather(*map(work, (3, 1, 2)), return_exceptions=True)


async def calls_itself():
    """The search renumbers the connections within one program."""

    async def serve(reader, writer):
        writer.write(await reader.read(9))
        writer.close()

    async def ask(number):
        await asyncio.sleep(0.01)
        reader, writer = await asyncio.open_connection("127.0.0.1", 80)
        writer.write(b"hi")
        log.append((number, await reader.read()))
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 80):
        await asyncio.gather(*map(ask, (2, 1)), return_exceptions=True)


def in_threads():
    def work(number):
        seen = len(log)
        log.append((number, seen))

    threads = [threading.Thread(target=work, args=(number,)) for number in range(3)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()


async def gossips(number):
    class Peer(asyncio.DatagramProtocol):
        def datagram_received(self, data, address):
            log.append((data, time.monotonic()))

    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Peer, ("127.0.0.1", 7000 + number))
    for count in range(2):
        await asyncio.sleep(1)
        transport.sendto(bytes([count]), ("127.0.0.1", 7001 - number))
    await asyncio.sleep(1)


def pair(**faults):
    return World.of(*(program(f"n{n}", gossips, n) for n in (0, 1)), faults=Faults(**faults))


WORLDS = {
    "twins": lambda: World.of(program("p", twins, cancels=1)),
    "a node that crashes": lambda: World.of(program("p", twins), faults=Faults(crashes=1)),
    "connections": lambda: World.of(program("p", calls_itself, cuts=1), faults=Faults(drops=1)),
    "threads": lambda: World.of(program("p", in_threads, preemptions=1)),
    "network faults": lambda: pair(drops=1, duplicates=1, partitions=1, crashes=1),
    "pauses": lambda: pair(pauses=1),
}


def assert_repeats(scenario, names, read, count):
    """Each live run must leave the same values of `read` when the search repeats it."""

    @quiescent(scenario)
    def shows_its_end(world):
        if not any(world[name].is_done for name in names):
            return True
        return repr([world[name].is_done and world[name].read(read) for name in names])

    search = CheckedSearch(shows_its_end.scenario, [shows_its_end], Bounds())
    walker, profile, ends = LiveWalker(search), Profile(), []
    for number in range(count):
        draw = Random(number)
        mix = MixedScheduler(draw, profile, number, seed=1)
        suspect = walker.walk(mix, *walker.beginning(draw), lambda steps: True, ()).suspect
        profile |= mix.seen
        if suspect is None:
            continue
        search.checker.reopen({})
        walker.confirm(suspect, lambda *_: None)
        findings = enumerate(map(search.checker.findings.get, search.properties))
        assert {at: each.reason for at, each in findings if each} == suspect.found
        ends += suspect.found.values()
    assert len(set(ends)) > 1


@pytest.mark.parametrize("count", [sized(10, 20)])
@pytest.mark.parametrize("name", WORLDS)
def test_the_search_repeats_every_live_run(name, count):
    names = ["n0", "n1"] if name in ("network faults", "pauses") else ["p"]
    assert_repeats(WORLDS[name], names, lambda: log, count)


def counts_in_redis():
    store = connect()
    for _ in range(2):
        log.append((store.incr("count"), time.time()))


def miscounts_in_redis():
    assert connect().incr("count") == 1


@needs_redis
def test_with_a_server_only_an_invariant_is_searched_past_an_exception(monkeypatch):
    def world():
        clients = (program(name, miscounts_in_redis) for name in "ab")
        return World.of(redis_server("cache"), *clients)

    searched = []
    monkeypatch.setattr(FurtherSearches, "_make_searches", lambda self: searched.append(True))
    assert check(no_deadlock(world)).broken
    assert not searched
    assert check(always(world)(lambda _: True)).broken
    assert searched


@pytest.mark.slow
@needs_redis
@pytest.mark.parametrize("count", [sized(6, 20)])
@pytest.mark.parametrize("faults", [Faults(), Faults(pauses=1, drops=1)], ids=["calm", "faulty"])
def test_the_search_repeats_live_runs_even_if_only_it_makes_a_reply_a_step(faults, count):
    def scenario():
        clients = (program(name, counts_in_redis) for name in "ab")
        return World.of(redis_server("cache"), *clients, faults=faults)

    assert_repeats(scenario, "ab", lambda: log, count)


def test_a_failure_that_does_not_repeat_is_a_doubt_and_not_a_violation(monkeypatch):
    def fails_if_live(running, happened, scheduler):
        return real(running, happened, scheduler) or with_location(running.loop, ValueError())

    real = live_steps.happen
    monkeypatch.setattr(live_steps, "happen", fails_if_live)
    verdict, _ = until_raised(lambda: World.of(program("p", sleeps, 20)))
    assert [doubt.waiver for doubt in verdict.doubts] == ["unrepeated-exception"]


def test_a_property_of_steps_sees_the_state_before_and_the_one_after():
    @step_always(WORLDS["twins"])
    def never_the_last_entry(before, after):
        return [world["p"].read(lambda: len(log)) for world in (before, after)] != [7, 9]

    runs = runs_of(never_the_last_entry.scenario, never_the_last_entry)
    assert any(runs.found for _ in runs.advance(1000))


# -- where runs are made ---------------------------------------------------------------------------


def series(**places):
    runs = runs_of(scenario_of(racing, {"rounds": 2, "is_wrong": False}), **places)
    return [runs.work for _ in runs.advance(400)], runs._profile, runs.search.tables.held_fixed


@pytest.mark.parametrize(
    "place",
    ["workers", *(slow_case(each) for each in ("threads", "processes"))],
)
def test_the_runs_do_not_depend_on_where_they_are_made(place, monkeypatch):
    def note_place(self, result):
        are_abroad.append(result.learned is not None)
        real(self, result)

    here, are_abroad, real = series(workers=1), [], CompleteRuns._take
    monkeypatch.setattr(CompleteRuns, "_take", note_place)
    monkeypatch.setattr(complete_runs, "_WORTHWHILE_SECONDS", 1e-9)
    if place == "workers":
        # An earlier test may have left a thread, and a new interpreter would lack these patches.
        monkeypatch.setattr("happysim.cluster.forked_workers.can_fork", lambda: hasattr(os, "fork"))
        assert series(workers=2) == here
    else:
        spawning = ProcessPoolExecutor(2, get_context("spawn"))
        with ThreadPoolExecutor(2) if place == "threads" else spawning as pool:
            assert series(executor=pool) == here
    assert any(are_abroad) == (place != "threads")


def test_an_invalid_executor_is_rejected():
    with pytest.raises(ScenarioError, match=r"concurrent\.futures\.Executor"):
        portfolio(executor=4)


# -- pct and delays --------------------------------------------------------------------------------


def needs_a_head_start():
    lock, done = threading.Lock(), []

    def prepare():
        with lock:
            done.append(True)

    thread = threading.Thread(target=prepare)
    thread.start()
    for _ in range(12):
        with lock:
            pass
    assert done
    thread.join()


@pytest.mark.parametrize("strategy", [pct, slow_case(delays)])
def test_a_thread_can_be_held_back(strategy):
    def scenario():
        return World.of(program("p", needs_a_head_start))

    assert until_raised(scenario, by=strategy(runs=30, steps=60))[0].broken


@pytest.mark.slow
def test_uniform_draws_do_not_hold_it_back():
    world = World.of(program("p", needs_a_head_start))
    assert until_raised(lambda: world, by=uniform(runs=10))[0].unknown


def test_pct_keeps_to_a_state_budget():
    report = explore(racing(is_wrong=False), by=pct(), max_worlds=30)
    assert (report.worlds, report.stopped) == (30, "worlds")


# -- shrinking -------------------------------------------------------------------------------------


def test_a_run_loses_its_needless_faults():
    @always(pair, drops=2, duplicates=2, partitions=1)
    def never_ends(world):
        return not (world["n0"].is_done and world["n1"].is_done)

    def faults(verdict):
        words = "drop", "duplicate", "partition"
        return [each for each in verdict.schedule if any(map(each.choosing.__contains__, words))]

    runs = runs_of(never_ends.scenario, never_ends)
    while not (runs.found and faults(runs.found[never_ends])):
        assert runs.runs < 20
        runs.found.clear()
        runs.search.checker.reopen({})
        next(runs.advance(runs.work + 1))
    assert not faults(shrink(runs.found[never_ends], prove_worlds=0, effort_max=1))
