"""A search finds the orders and the faults that break clients of Redis, and passes their fixes."""

from __future__ import annotations

import asyncio
import gc
import os
import re
import socket
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import (
    Faults,
    ProgramError,
    ScenarioError,
    Script,
    World,
    check,
    no_deadlock,
    program,
    quiescent,
    redis_server,
    show,
    simulate,
)
from happysim.programs.states.instance_pool import InstancePool
from tests.support.commands import Command, commands
from tests.support.redis import connect, needs_redis, redis
from tests.support.tables import slow_case

pytestmark = needs_redis


@pytest.fixture
def happysim_command():
    with commands(os.environ | {"COLUMNS": "200"}, 120) as run:
        yield run


def verdict_on(*programs, holds=lambda world: True, faults=None, **options):
    def scenario() -> World:
        return World.of(*programs, redis_server("db", **options), faults=faults)

    return check(quiescent(scenario)(holds))


def pair(function, *arguments):
    return [program(name, function, *arguments) for name in ("ann", "bob")]


def is_count(count: int):
    return lambda world: world["db"].query("GET", "n") == str(count)


def adds():
    store = connect()
    store.set("n", int(store.get("n") or 0) + 1)


def adds_watching():
    def add(pipe):
        old = int(pipe.get("n") or 0)
        pipe.multi()
        pipe.set("n", old + 1)

    connect().transaction(add, "n")


@pytest.mark.slow
def test_a_lost_update_is_found_and_reads_as_commands_with_their_lines() -> None:
    verdict = verdict_on(*pair(adds), holds=is_count(2))
    line = adds.__code__.co_firstlineno + 2
    assert verdict.broken
    assert len(verdict.schedule) == 5  # The start, and two commands each: a handshake is no step.
    assert re.search(
        rf"GET n => nil +by \w+ .*\(test_redis_search.py:{line}\b", show(verdict, width=200)
    )


@pytest.mark.slow
def test_a_health_check_is_part_of_the_handshake() -> None:
    def pings():
        assert not connect(health_check_interval=25).ping()

    assert len(verdict_on(program("ann", pings)).schedule) == 2


@pytest.mark.slow
def test_a_long_command_is_wrapped_and_keeps_its_reply() -> None:
    def sets():
        assert not connect().mset({f"key{each}": "x" * 9 for each in range(4)})

    words = show(verdict_on(program("ann", sets)), width=60).split()
    assert {"key3", "=>", "OK", "sets"} <= set(words[: words.index("broken:")])


@pytest.mark.slow
def test_a_step_does_not_name_the_address_of_the_main_thread() -> None:
    def sets():
        assert not connect().set(f"s{threading.get_ident()}", 1)

    verdict = verdict_on(program("ann", sets))
    assert "SET s1000 1" in show(verdict)


@pytest.mark.slow
def test_watch_fixes_it() -> None:
    assert verdict_on(*pair(adds_watching), holds=is_count(2)).holds


async def reads_twice(is_transaction):
    async with redis.asyncio.Redis(host="anywhere.invalid") as store:
        first, second = await store.pipeline(is_transaction).get("n").get("n").execute()
        assert first == second


@pytest.mark.slow
@pytest.mark.parametrize("is_transaction", [False, True])
def test_a_pipeline_is_atomic_only_as_a_transaction(is_transaction: bool) -> None:
    verdict = verdict_on(program("ann", reads_twice, is_transaction), program("bob", adds))
    assert verdict.holds == is_transaction


def adds_later():
    time.sleep(0.01)
    adds()


@pytest.mark.slow
@pytest.mark.parametrize(("latency", "holds"), [(0, True), ((0, 0.01), False)])
def test_latency_decides_which_commands_can_overlap(latency, holds: bool) -> None:
    programs = program("ann", adds), program("bob", adds_later)
    assert verdict_on(*programs, holds=is_count(2), latency=latency).holds == holds


async def logs_in_order():
    async def add():
        seen.append(await store.incr("n"))

    async with redis.asyncio.Redis() as store:
        seen = []
        await asyncio.gather(add(), add())
    assert seen == [1, 2]


@pytest.mark.slow
def test_replies_on_two_connections_arrive_in_any_order() -> None:
    assert verdict_on(program("ann", logs_in_order)).broken


def retries(command):
    store = connect()
    for _ in range(2):
        with suppress(redis.ConnectionError):
            return store.execute_command(*command)


@pytest.mark.parametrize(("command", "holds"), [slow_case("INCR n", False), ("SET n 1", True)])
@pytest.mark.slow
def test_a_retry_after_a_lost_reply_has_to_be_idempotent(command: str, holds: bool) -> None:
    ann = program("ann", retries, command.split())
    assert verdict_on(ann, holds=is_count(1), faults=Faults(drops=1)).holds == holds


def tries_once():
    with suppress(redis.ConnectionError):
        connect().incr("n")


@pytest.mark.parametrize("faults", [Faults(drops=1), Faults(crashes=1)])
def test_a_request_can_be_lost_or_repeated(faults: Faults) -> None:
    seen = set()
    holds = lambda world: seen.add(world["db"].query("GET n")) or True  # noqa: E731
    assert verdict_on(program("ann", tries_once), holds=holds, faults=faults).holds
    assert seen == ({None, "1"} if faults.drops else {"1", "2"})


def waits_for_job():
    connect(socket_timeout=None).blpop("jobs")


def test_a_blocking_command_that_is_never_served_is_a_deadlock() -> None:
    def scenario() -> World:
        return World.of(redis_server("db"), program("ann", waits_for_job))

    assert check(no_deadlock(scenario)).broken


def takes():
    return connect().blpop("jobs", 1) is not None


def pushes():
    time.sleep(0.5)
    connect().rpush("jobs", "a")


@pytest.mark.slow
def test_either_waiter_can_get_the_job() -> None:
    seen = set()
    holds = lambda world: seen.add((world["ann"].result, world["bob"].result)) or True  # noqa: E731
    assert verdict_on(*pair(takes), program("cat", pushes), holds=holds).holds
    assert seen == {(True, False), (False, True)}


def checks_then_acts():
    store, began = connect(socket_timeout=0.5), time.monotonic()
    store.set("lease", 1, ex=30)
    if time.monotonic() - began < 1:
        assert store.get("lease")


@pytest.mark.slow
@pytest.mark.parametrize(("pauses", "holds"), [(0, True), (1, False)])
def test_a_pause_falls_between_a_check_of_the_clock_and_the_request(pauses, holds) -> None:
    verdict = verdict_on(program("ann", checks_then_acts), faults=Faults(pauses=pauses))
    assert verdict.holds == holds
    assert holds or 'assert store.get("lease")' in str(verdict)  # Not a timeout of the socket.


async def consumes(name, nap):
    async def handle(entries):
        for entry, _ in entries:
            await store.incr("n")
            await store.xack("jobs", "all", entry)

    async with redis.asyncio.Redis() as store:
        for _, entries in await store.xreadgroup("all", name, {"jobs": ">"}, 1, nap and 100):
            await handle(entries)
        await asyncio.sleep(nap or 0)
        await handle((await store.xautoclaim("jobs", "all", name, 30_000))[1])


@pytest.mark.slow
@pytest.mark.parametrize(("nap", "pauses"), [(31, 1), (None, 2)])
def test_a_pause_outlasts_the_idle_time_of_a_stream(nap, pauses) -> None:
    def setup():
        connect().xgroup_create("jobs", "all", "0", mkstream=True)
        connect().xadd("jobs", {"a": 1})

    workers = [program(name, consumes, name, nap) for name in ("ann", "bob")]
    assert verdict_on(*workers, holds=is_count(1), setup=setup).holds
    assert verdict_on(*workers, holds=is_count(1), setup=setup, faults=Faults(pauses=pauses)).broken


def fills_and_takes():
    connect().rpush("jobs", "a")
    job = connect().blpop("jobs", 1)
    assert job
    connect().blpop("jobs", 1)


@pytest.mark.slow
def test_the_blocked_connection_of_a_crashed_client_can_take_a_job() -> None:
    verdict = verdict_on(program("ann", fills_and_takes), faults=Faults(crashes=1))
    assert verdict.broken
    assert "RPUSH jobs a => 1; ann gets [jobs, a]" in show(verdict)


def races_a_sleeper():
    store = connect()
    other = threading.Thread(target=lambda: time.sleep(0.5) or store.set("n", 1))
    other.start()
    store.set("n", 2)
    other.join()


@pytest.mark.slow
def test_one_thread_can_pause_while_another_goes_on() -> None:
    ann = program("ann", races_a_sleeper, latency=0)
    assert verdict_on(ann, holds=is_count(1)).holds
    verdict = verdict_on(ann, holds=is_count(1), faults=Faults(pauses=1))
    assert "pause" in str(verdict.schedule)


async def caches():
    async with redis.asyncio.Redis(db=4) as store:
        await store.set("n", 1, ex=60)


@pytest.mark.slow
def test_a_property_sees_the_keys_of_a_setup_before_they_expire() -> None:
    def holds(world: World) -> bool:
        db = world["db"]
        db.query("DEL", "n")
        is_read = db.run(lambda: redis.Redis(db=4).getdel("n")) == b"1"
        return is_read and db.query("TTL", "n") == 60 and db.query("GET", "n", db=0) is None

    idle = program("ann", waits_for_job, daemon=True)
    assert verdict_on(idle, holds=holds, setup=caches).holds


def writes_to_both():
    redis.Redis(host="db").set("n", 1)
    connect().set("n", 2)  # REDIS_URL names the first one.


def test_a_host_name_selects_one_of_two_servers() -> None:
    holds = lambda world: [world[n].query("GET n") for n in ("db", "other")] == ["1", "2"]  # noqa: E731
    assert verdict_on(redis_server("other"), program("ann", writes_to_both), holds=holds).holds


@pytest.mark.parametrize("address", [{"port": 6380}, {"unix_socket_path": "/nowhere/redis"}])
def test_an_address_that_names_neither_of_two_servers_is_rejected(address) -> None:
    ann = program("ann", lambda: redis.Redis(**address).get("n"))
    with pytest.raises(ProgramError, match=r"several Redis servers.*other or db"):
        verdict_on(redis_server("other"), ann)


PROPERTY = """
import redis
from happysim import *

store = redis.Redis(host="anywhere.invalid")

def holds_a_lease():
    store.set("lease", 1, ex=1)
    assert store.get("lease")

def scenario():
    return World.of(redis_server("db"), program("ann", holds_a_lease), faults=Faults(pauses=1))

ends = always(scenario)(lambda world: True)
"""


@pytest.mark.slow
def test_a_counterexample_is_saved_and_replayed(happysim_command: Command, tmp_path: Path) -> None:
    (tmp_path / "counting.py").write_text(PROPERTY)
    code, output = happysim_command(tmp_path, ["check", "counting.py", "--save", "kept"])
    assert code == 1, output
    (trace,) = tmp_path.rglob("*.trace")
    assert "pause ann" in trace.read_text()
    (tmp_path / "counting.py").write_text(f"\n\n{PROPERTY}")
    code, output = happysim_command(tmp_path, ["replay", str(trace)])
    assert code == 1, output
    assert "by ann in holds_a_lease (counting.py:11)" in output
    assert happysim_command(tmp_path, ["show", str(trace), "--format", "itf"])[0] == 0


def test_bad_input_is_rejected_with_a_remedy() -> None:
    def talks():
        yield from ()

    ann = program("ann", adds)
    with pytest.raises(ScenarioError, match=r"cannot be simulated.*uniform"):
        simulate(lambda: World.of(redis_server("db"), ann), until=1)
    with pytest.raises(ScenarioError, match="write its clients as programs"):
        World.of(redis_server("db"), ann, Script("bob", talks))
    with pytest.raises(ScenarioError, match="cannot crash"):
        World.of(redis_server("db"), ann, faults=Faults(crashes=1, crashable=("db",)))
    with pytest.raises(ScenarioError, match="setup of server db raised ZeroDivisionError"):
        World.of(redis_server("db", setup=lambda: 1 / 0), ann)
    with pytest.raises(ProgramError, match="unknown command"):
        World.of(redis_server("db"), ann)["db"].query("NONSENSE")


def leaves_garbage():
    def in_a_cycle():
        frame = sys._getframe()  # noqa: F841 - it holds its callers, as a saved exception does

    store = connect()
    in_a_cycle()
    return store.incr("n")


@pytest.mark.slow
def test_it_does_not_matter_when_the_collector_frees_a_client(monkeypatch) -> None:
    def keep(*arguments):
        gc.collect(1)  # Only paused runs are exposed to it, and replays are not.
        real(*arguments)

    real = InstancePool.keep
    monkeypatch.setattr(InstancePool, "keep", keep)
    verdict = verdict_on(*pair(lambda: leaves_garbage() + leaves_garbage()))
    assert verdict.holds
    assert not [each for each in verdict.notes if "input history" in each]


def serves():
    with socket.create_server(("", 80)) as listener, listener.accept()[0] as peer:
        tries_once()
        peer.send(b"!")


def asks():
    with suppress(ConnectionError), socket.create_connection(("ann", 80), timeout=2) as peer:
        peer.recv(1)


@pytest.mark.slow
def test_no_time_passes_before_a_crash_while_a_request_is_due() -> None:
    faults = Faults(crashes=1, restarts=0, crashable=("ann",))
    assert verdict_on(program("ann", serves), program("bob", asks), faults=faults).holds
