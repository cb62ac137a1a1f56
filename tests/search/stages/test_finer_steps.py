"""By default, programs meet one preemption and one partial read, after the runs without them."""

import asyncio
import logging
import queue
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest

from happysim import (
    World,
    always,
    bfs,
    check,
    eventually,
    explore,
    no_deadlock,
    program,
    simulated,
    uniform,
)
from happysim.programs.states import audit
from happysim.search.stages import finer_limits
from happysim.search.stages import finer_steps as second_search
from happysim.spec import gate
from happysim.spec.budget import Budget
from happysim.spec.scenario import Bounds
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import slow_case

pytestmark = pytest.mark.usefixtures("finer_steps")

stock = {"pears": 1, "sold": 0}


def in_two_threads(function, *arguments):
    thread = threading.Thread(target=function, args=arguments)
    thread.start()
    function(*arguments)
    thread.join()


def sell():
    if stock["pears"] > 0:
        stock["pears"] -= 1
        stock["sold"] += 1


def sell_under(lock):
    with lock:
        sell()


def sells(has_lock):
    if has_lock:
        in_two_threads(sell_under, threading.Lock())
    else:
        in_two_threads(sell)
    assert stock["pears"] == 0


def shop(has_lock=False, preemptions=None):
    return World.of(program("shop", sells, has_lock, preemptions=preemptions, latency=0))


async def greets(reads_all):
    async def serve(reader, writer):
        writer.write(b"hi")
        writer.close()

    async with await asyncio.start_server(serve, "localhost", 80):
        reader, writer = await asyncio.open_connection("localhost", 80)
        with closing(writer):
            assert await (reader.readexactly(2) if reads_all else reader.read(2)) == b"hi"


def greeter(reads_all=False, cuts=None):
    return World.of(program("greeter", greets, reads_all, cuts=cuts, overlaps=0))


sells_once = no_deadlock(shop, name="sells_once")
reads_greeting = no_deadlock(greeter, name="reads_greeting")


@pytest.mark.parametrize(
    ("prop", "option"), [(sells_once, "preemptions"), (reads_greeting, "cuts")]
)
def test_the_default_finds_the_bug_and_its_trace_replays(prop, option, pytestconfig):
    verdict = check(prop)
    assert verdict.broken
    text = dumps(trace_of(verdict))
    assert f"\nfiner steps: {option}\n" in text
    replayed = replay(loads(text), pytestconfig.rootpath)
    assert replayed.as_recorded
    assert replayed.run.wrong == verdict.reason
    with pytest.raises(TraceError, match="expected `finer steps"):
        loads(text.replace(f"steps: {option}", "steps: all"))


def test_a_proof_names_the_limits_that_its_user_has_not_chosen():
    locked = no_deadlock(lambda: shop(has_lock=True))
    assert "for up to 1 preemption" in str(check(locked))
    assert check(no_deadlock(lambda: greeter(reads_all=True))).covers == "up to 1 partial read"
    assert not check(no_deadlock(lambda: shop(has_lock=True, preemptions=2))).covers


def test_a_zero_that_is_written_out_is_kept():
    assert check(no_deadlock(shop, preemptions=0), by=bfs()).holds
    assert check(no_deadlock(greeter, cuts=0), by=bfs()).holds


def test_the_repaired_programs_are_proved():
    assert check(no_deadlock(shop, has_lock=True), by=bfs()).exhaustive
    assert check(no_deadlock(greeter, reads_all=True), by=bfs()).exhaustive


@pytest.mark.parametrize(
    "by", [uniform(runs=100, workers=1), slow_case(simulated(runs=200, workers=1))]
)
@pytest.mark.parametrize("scenario", [shop, greeter])
def test_random_runs_and_simulations_meet_them_too(scenario, by):
    assert check(no_deadlock(scenario), by=by).broken


def test_a_record_of_tls_is_not_split():
    async def greet(reader, writer):
        writer.write(b"hi")
        writer.close()

    async def serves():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        async with await asyncio.start_server(greet, "server", 443, ssl=context) as server:
            await server.serve_forever()

    async def reads():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        reader, writer = await asyncio.open_connection("server", 443, ssl=context)
        with closing(writer):
            assert await reader.read(2) == b"hi"

    def secure():
        server = program("server", serves, overlaps=0, cuts=0, daemon=True)
        return World.of(server, program("client", reads, overlaps=0), allows=["certificates"])

    assert check(no_deadlock(secure), by=bfs()).holds


def test_a_world_that_was_made_earlier_meets_them_too():
    world = shop()
    assert check(no_deadlock(lambda: world), by=bfs()).broken


def test_an_invariant_sees_no_update_that_is_half_made():
    def adds_up(world):
        return sum(world["shop"].globals.stock.values()) == 1

    def has_pears(world):
        return world["shop"].globals.stock["pears"] >= 0

    assert check(always(shop, has_lock=True)(adds_up), by=bfs()).is_sampled
    assert check(always(shop, has_lock=True, preemptions=1)(adds_up), by=bfs()).broken
    assert check(always(shop)(has_pears), by=bfs()).broken


@pytest.mark.slow
def test_a_goal_is_checked_with_a_preemption():
    def racy():
        return World.of(program("shop", in_two_threads, sell))

    def has_sold_one(world):
        return world["shop"].is_done and world["shop"].globals.stock["sold"] == 1

    assert check(eventually(racy)(has_sold_one)).broken
    assert check(eventually(shop, has_lock=True)(has_sold_one)).holds


@pytest.mark.slow
def test_a_long_loop_takes_no_time():
    def computes(done):
        total = 0
        for number in range(150):
            total += number
        done.set()

    def main():
        done = threading.Event()
        threading.Thread(target=computes, args=[done]).start()
        assert done.wait(0.2)

    assert check(no_deadlock(lambda: World.of(program("p", main))), by=bfs()).is_sampled


def test_the_standard_library_is_not_accused():
    def work(results):
        logging.getLogger("shop").warning("working")
        results.put(1)

    def main():
        results = queue.Queue()
        with ThreadPoolExecutor(1) as pool:
            job = pool.submit(work, results)
            assert results.get() == 1
        job.result()

    assert check(no_deadlock(lambda: World.of(program("p", main))), by=bfs()).holds


def test_it_is_a_sample_if_only_the_first_search_ends():
    first = explore(no_deadlock(shop, has_lock=True, preemptions=0).scenario, by=bfs())
    prop = no_deadlock(shop, has_lock=True)
    report = explore(prop.scenario, prop, by=bfs(), max_worlds=first.worlds + 1)
    assert report[prop].is_sampled
    assert any("a preemption" in note for note in report[prop].notes)
    assert gate.passes(report, prop)


@pytest.mark.slow
def test_a_proof_that_is_asked_for_gets_more_than_the_budget(monkeypatch):
    monkeypatch.setattr(finer_limits, "_BUDGET_MIN", 0)
    prop = no_deadlock(shop, has_lock=True)
    assert explore(prop.scenario, prop, budget=Budget(0.01, wants_proof=True))[prop].holds


def sells_nothing(world):
    return world["shop"].globals.stock["sold"] == 0


def is_never_short(world):
    return world["shop"].globals.stock["pears"] >= 0


def test_a_failure_of_another_property_does_not_hide_a_data_race():
    def racy_shop():
        return World.of(program("shop", in_two_threads, sell, latency=0))

    fails = always(racy_shop)(sells_nothing)
    racy = always(racy_shop)(is_never_short)
    report = explore(racy_shop, fails, racy, by=bfs())
    assert report[fails].broken
    assert report[racy].broken


def test_there_is_no_proof_if_no_second_search_can_follow():
    racy = always(shop)(is_never_short)
    first = explore(shop, racy, by=bfs(), beyond_bound=False)
    assert first[racy].holds
    stopped = replace(first, stopped="memory")
    report = second_search.with_finer_steps_tried(stopped, Bounds(by=bfs()), None, None, False)
    assert not any(verdict.holds for verdict in report.verdicts.values())
    assert any("a preemption" in note for note in report[racy].notes)


def test_only_merges_after_a_preemption_are_audited_again(monkeypatch):
    audited = []
    monkeypatch.setattr(audit, "_compare", lambda cache, *_: audited.append(cache.config))

    async def has_no_line_to_preempt():
        loop = asyncio.get_running_loop()
        for _ in range(2):
            await loop.run_in_executor(None, int)

    def jobs():
        return World.of(program("p", has_no_line_to_preempt))

    assert check(no_deadlock(jobs), by=bfs()).holds
    assert {config.preemptions for config in audited} == {0}
    assert check(no_deadlock(shop, has_lock=True), by=bfs()).holds
    assert {config.preemptions for config in audited} == {0, 1}


def test_no_second_search_follows_a_plain_bug_or_a_program_without_threads(monkeypatch):
    def fails():
        in_two_threads(sell)
        raise ValueError

    monkeypatch.delattr(second_search, "FinerSearch")
    assert check(no_deadlock(lambda: World.of(program("p", fails))), by=bfs()).broken
    assert check(no_deadlock(lambda: World.of(program("p", asyncio.sleep, 1))), by=bfs()).holds
