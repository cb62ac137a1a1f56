"""The second search of programs gives no proof of the runs that it leaves out."""

import asyncio
import ssl
import subprocess
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from happysim import (
    Faults,
    World,
    bfs,
    check,
    explore,
    must_break,
    no_deadlock,
    program,
    quiescent,
    reachable,
    replay,
    step_always,
    uniform,
)
from happysim.errors import ScheduleError
from happysim.search.programs import live_walk
from happysim.search.stages.finer_steps import with_finer_steps_tried
from happysim.spec import gate
from happysim.spec.scenario import Bounds

pytestmark = pytest.mark.usefixtures("finer_steps")

counts = {"shared": 0}


def increment(key="shared"):
    value = counts.get(key, 0)
    counts[key] = value + 1


def in_two_threads(one, other):
    thread = threading.Thread(target=one)
    thread.start()
    other()
    thread.join()


def count_of(world):
    return world["counter"].globals.counts["shared"]


def racing():
    return World.of(program("counter", in_two_threads, increment, increment))


def ends_with(count):
    return reachable(racing)(lambda world: world["counter"].is_done and count_of(world) == count)


@pytest.mark.parametrize("by", [None, bfs()])
def test_a_goal_that_needs_a_preemption_is_reached(by):
    verdict = check(ends_with(1), by=by)
    assert verdict.holds
    assert check(verdict.of, by=replay(verdict.schedule)).holds


def test_a_goal_that_random_runs_miss_is_sought_with_a_preemption():
    assert check(ends_with(1), by=uniform(runs=400, workers=1)).holds


def test_a_goal_that_neither_search_reaches_is_unreachable():
    assert check(ends_with(3), by=bfs()).broken


def test_a_goal_is_not_called_unreachable_if_the_second_search_is_cut():
    first = explore(racing, by=bfs(), beyond_bound=False)
    assert check(ends_with(3), by=bfs(), max_worlds=first.worlds + 1).unknown


@pytest.mark.parametrize("by", [None, bfs()])
def test_an_expected_violation_may_need_a_preemption(by):
    assert check(must_break(quiescent(racing)(lambda world: count_of(world) == 2)), by=by).broken


def test_a_replay_says_which_property_has_the_steps_of_the_second_search():
    prop = quiescent(racing)(lambda world: count_of(world) == 2)
    verdict = check(prop, by=bfs())
    with pytest.raises(ScheduleError, match=r"check\(verdict\.of, "):
        check(prop, by=replay(verdict.schedule))


def test_a_step_of_a_preempted_thread_is_not_proved():
    def twice():
        increment()
        increment()

    def counting(preemptions):
        made = program("counter", in_two_threads, increment, twice, preemptions=preemptions)
        return World.of(made)

    def never_falls(before, after):
        return count_of(after) >= count_of(before)

    assert check(step_always(counting, preemptions=1)(never_falls), by=bfs()).broken
    verdict = check(step_always(counting, preemptions=None)(never_falls), by=bfs())
    assert verdict.is_sampled
    assert any("preemptions=1" in note for note in verdict.notes)


def test_a_race_that_only_a_crash_among_files_leads_to_is_found():
    async def recovers():
        if Path("vault/begun").exists() and not Path("vault/ended").exists():
            await asyncio.gather(asyncio.to_thread(increment), asyncio.to_thread(increment))
            assert counts["shared"] == 2
        Path("vault/begun").touch()
        Path("vault/ended").touch()

    def crashing():
        return World.of(program("counter", recovers, folder="vault"), faults=Faults(crashes=1))

    assert check(no_deadlock(crashing), by=bfs()).broken


def test_a_property_that_a_race_leaves_false_at_the_horizon_does_not_pass():
    def beats():
        in_two_threads(increment, increment)
        while True:
            time.sleep(1)
            increment("beats")

    def beating():
        daemon = program("counter", beats, daemon=True, horizon=2)
        return World.of(daemon, program("client", asyncio.sleep, 1))

    prop = quiescent(beating)(lambda world: count_of(world) == 2)
    report = explore(beating, prop, by=bfs())
    assert not gate.passes(report, prop)
    assert "horizon" in report[prop].reason


def test_a_late_round_of_a_loop_is_not_proved():
    def after_others():
        for key in [*range(16), "shared"]:
            increment(key)

    def counts_late():
        in_two_threads(after_others, increment)

    verdict = check(no_deadlock(lambda: World.of(program("counter", counts_late))), by=bfs())
    assert verdict.is_sampled
    assert any("preemptions=1" in note for note in verdict.notes)


def test_a_plain_connection_is_split_beside_one_with_tls():
    async def greet(reader, writer):
        writer.write(b"hi")
        writer.close()

    async def serves():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        async with (
            await asyncio.start_server(greet, "server", 80),
            await asyncio.start_server(greet, "server", 443, ssl=context) as server,
        ):
            await server.serve_forever()

    async def reads():
        await asyncio.sleep(1)
        for port, context in (443, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)), (80, None):
            reader, writer = await asyncio.open_connection("server", port, ssl=context)
            with closing(writer):
                assert await reader.read(2) == b"hi", f"port {port}"

    def mixed():
        server = program("server", serves, overlaps=0, cuts=0, daemon=True)
        return World.of(server, program("client", reads, overlaps=0), allows=["certificates"])

    verdict = check(no_deadlock(mixed), by=bfs())
    assert verdict.broken
    assert "port 80" in verdict.reason


def one_frame(on_partial_read):
    """Return a property of programs that call `on_partial_read` only in the second search."""

    async def serve(reader, writer):
        with closing(writer):
            if await reader.read(4) != b"ping":
                on_partial_read()

    async def serves():
        async with await asyncio.start_server(serve, "0.0.0.0", 80) as server:
            await server.serve_forever()

    async def sends():
        await asyncio.sleep(1)
        _, writer = await asyncio.open_connection("server", 80)
        with closing(writer):
            writer.write(b"ping")

    def pair():
        return World.of(program("server", serves, daemon=True), program("client", sends))

    return no_deadlock(pair)


def spin():
    while True:
        pass


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), uniform(runs=200, workers=1)])
def test_a_hang_in_the_second_search_is_not_a_pass(by):
    prop = one_frame(spin)
    report = explore(prop.scenario, prop, by=by, seconds=5)
    assert report.has_hung
    assert "test_finer_gaps.py" in report[prop].reason
    assert not gate.passes(report, prop)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_coroutine_that_only_the_second_search_drops_is_a_doubt():
    def drop():
        sleep_for_a_second()

    async def sleep_for_a_second():
        await asyncio.sleep(1)

    (doubt,) = check(one_frame(drop), by=bfs()).doubts
    assert "is never awaited" in doubt


@pytest.mark.parametrize("is_of_verdict", [False, True])
def test_a_failure_that_does_not_repeat_in_the_second_search_is_a_doubt(is_of_verdict):
    prop = one_frame(lambda: None)
    first = explore(prop.scenario, prop, by=bfs(), beyond_bound=False)

    def search(scenario, properties, bounds, progress):
        second = explore(scenario, *properties, by=bfs())
        if is_of_verdict:
            return second.with_notes([(properties[0], live_walk._NOT_REPEATED)])
        return second.with_warnings([live_walk._NOT_REPEATED])

    joined = with_finer_steps_tried(first, Bounds(by=bfs()), None, search, is_of_test=False)
    assert gate.verdict_in(joined, prop).doubts == (live_walk._NOT_REPEATED,)


COMMAND = """
import threading
from happysim import World, bfs, check, no_deadlock, program

def main():
    counts = [0]
    def increment():
        value = counts[0]
        counts[0] = value + 1
    thread = threading.Thread(target=increment)
    thread.start()
    increment()
    thread.join()
    assert counts == [2]

print(check(no_deadlock(lambda: World.of(program("counter", main))), by=bfs()))
"""


@pytest.mark.slow
def test_the_code_of_a_command_line_is_preempted():
    assert subprocess.check_output([sys.executable, "-c", COMMAND]).startswith(b"Broken")
