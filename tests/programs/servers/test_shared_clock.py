"""Programs and servers share one clock, and a later reading is a later time, as in a real run."""

import asyncio
import datetime as dt
import socket
import time

import pytest

from happysim import (
    Faults,
    World,
    check,
    postgres_server,
    program,
    quiescent,
    redis_server,
    run_programs,
)
from tests.support.postgres import URL, needs_postgres, outcomes
from tests.support.redis import connect, needs_redis, redis

psycopg = pytest.importorskip("psycopg")

pytestmark = [needs_postgres, needs_redis]
JOBS = "create table job (at timestamptz default now())"


def ask(*statements):
    with psycopg.connect(URL, autocommit=True) as db:
        cursors = [db.execute(each) for each in statements]
        return [each.fetchone()[0] for each in cursors if each.description]


def python_now():
    return dt.datetime.now(dt.UTC)


def redis_now():
    whole, micro = connect().time()
    return dt.datetime.fromtimestamp(whole, dt.UTC).replace(microsecond=micro)


def postgres_now():
    return ask("select now()")[0]


def reads_all_clocks():
    clocks = python_now, redis_now, postgres_now
    readings = [each() for first in clocks for second in clocks for each in (first, second)]
    assert readings == sorted(set(readings))
    return True


@pytest.mark.slow
@pytest.mark.parametrize("real_clocks", [False, True])
def test_readings_of_any_clocks_increase(real_clocks):
    def parts():
        ann = program("ann", reads_all_clocks, real_clocks=real_clocks)
        return redis_server("cache"), postgres_server("db", setup=JOBS), ann

    assert check(quiescent(lambda: World.of(*parts()))(lambda world: world["ann"].result)).holds
    assert run_programs(*parts())["ann"]


@pytest.mark.slow
def test_a_row_that_was_just_inserted_is_due():
    def counts():
        return ask("insert into job default values", "select count(*) from job where at < now()")[0]

    assert outcomes(counts, setup=JOBS) == {(1,)}


def stamps_in_python():
    ask(JOBS, f"insert into job values ('{python_now()}')")


@pytest.mark.slow
@pytest.mark.parametrize("setup", [f"{JOBS}; insert into job default values", stamps_in_python])
def test_the_setup_is_in_the_past(setup):
    def compares():
        began = python_now()
        return ask("select at from job")[0] < began

    sql = "select at < now() from job"
    assert outcomes(compares, setup=setup, sql=sql) == {(True, (True,))}


@pytest.mark.slow
def test_a_property_is_later_than_the_last_request():
    def adds():
        ask("insert into job default values")

    assert outcomes(adds, setup=JOBS, sql="select at < now() from job") == {(None, (True,))}


@pytest.mark.slow
def test_a_transaction_that_began_first_misses_a_later_row():
    def counts():
        sql = "select count(*) || ' ' || count(*) filter (where at <= now()) from job"
        return ask("begin", sql)[0]

    def adds():
        ask("insert into job default values")

    assert outcomes(counts, adds, setup=JOBS) == {(each, None) for each in ("0 0", "1 0", "1 1")}


def verdict_on(holds, *workers, faults=None):
    def scenario():
        programs = (program(f"w{at}", each) for at, each in enumerate(workers))
        return World.of(redis_server("db"), *programs, faults=faults)

    return check(quiescent(scenario)(holds))


@pytest.mark.slow
def test_timestamps_are_distinct_members_of_a_sorted_set():
    def hits():
        for _ in range(2):
            now = time.time()
            connect().zadd("hits", {repr(now): now})

    assert verdict_on(lambda world: world["db"].query("ZCARD hits") == 4, hits, hits).holds


@pytest.mark.slow
def test_rounding_puts_no_float_ahead_of_a_later_reading():
    def reads():
        return [time.time() for _ in range(200)][-1] < redis_now().timestamp()

    assert verdict_on(lambda world: world["w0"].result, reads).holds


@pytest.mark.slow
def test_workers_that_sleep_until_one_time_still_race():
    def adds_each_minute():
        now = max(time.time_ns() for _ in range(5))
        time.sleep(60 - now % (60 * 10**9) / 10**9)
        store = connect()
        store.set("n", int(store.get("n") or 0) + 1)

    workers = adds_each_minute, adds_each_minute
    assert verdict_on(lambda world: world["db"].query("GET n") == "2", *workers).broken


def test_zero_is_long_ago_on_the_monotonic_clocks():
    def reads():
        return min(time.monotonic(), time.perf_counter())

    assert verdict_on(lambda world: world["w0"].result > 3600, reads).holds


def test_a_setup_has_the_time_zone_of_the_programs(monkeypatch):
    def stores():
        connect().set("hour", dt.datetime.now().hour)

    def scenario():
        return World.of(redis_server("db", setup=stores), program("idle", lambda: None))

    with monkeypatch.context() as patch:
        patch.setenv("TZ", "XYZ-5")
        time.tzset()
        verdict = check(quiescent(scenario)(lambda world: world["db"].query("GET hour") == "0"))
    time.tzset()
    assert verdict.holds


def beats():
    connect().set("beat", time.time())


def is_beat_stale():
    time.sleep(31)
    return time.time() - float(connect().get("beat")) > 30


def delivers():
    connect().xgroup_create("jobs", "all", "0", mkstream=True)
    connect().xadd("jobs", {"a": 1})
    connect().xreadgroup("all", "gone", {"jobs": ">"})


def is_entry_idle():
    time.sleep(31)
    return bool(connect().xautoclaim("jobs", "all", "ann", 30_000)[1])


@pytest.mark.slow
@pytest.mark.parametrize(("setup", "worker"), [(beats, is_beat_stale), (delivers, is_entry_idle)])
def test_time_counts_from_a_setup_that_has_read_a_clock(setup, worker):
    def parts():
        return redis_server("db", setup=setup), program("ann", worker)

    assert check(quiescent(lambda: World.of(*parts()))(lambda world: world["ann"].result)).holds
    assert run_programs(*parts())["ann"]


def results_of(read, *workers, **options):
    """Return what `read` gives for the workers' results, over all runs."""
    found = set()

    def holds(world):
        return found.add(read(*(world[f"w{at}"].result for at in range(len(workers))))) or True

    assert verdict_on(holds, *workers, **options).holds
    return found


def stamps_its_read():
    return connect().get("n"), time.time()


async def stamps_its_read_in_a_task():
    async with redis.asyncio.Redis() as store:
        return await asyncio.create_task(store.get("n")), time.time()


def stamps_its_write():
    connect().set("n", 1)
    return time.time()


@pytest.mark.slow
@pytest.mark.parametrize("reader", [stamps_its_read, stamps_its_read_in_a_task])
def test_others_can_run_between_a_reply_and_a_reading(reader):
    found = results_of(lambda read, at: (read[0], read[1] > at), reader, stamps_its_write)
    assert found == {(value, is_later) for value in (None, b"1") for is_later in (False, True)}


def stamps():
    return time.time()


@pytest.mark.slow
def test_the_first_readings_of_programs_come_in_any_order():
    def order(*times):
        return tuple(sorted(range(3), key=times.__getitem__))

    assert len(results_of(order, stamps, stamps, stamps_its_write)) == 6


@pytest.mark.slow
@pytest.mark.parametrize("faults", [Faults(crashes=1, crashable=("w0",)), Faults(duplicates=1)])
def test_no_fault_repeats_the_start_of_a_program(faults):
    def counts():
        time.time()
        return connect().incr("n")

    assert results_of(lambda _, count: count, stamps, counts, faults=faults) == {1}


def test_no_fault_loses_the_start_of_a_program():
    assert results_of(lambda *times: all(times), stamps, stamps, faults=Faults(drops=1)) == {True}


@pytest.mark.slow
def test_a_program_that_listens_starts_before_its_clients():
    def listens():
        with socket.create_server(("", 80)) as listener:
            began = time.time()
            listener.accept()[0].close()
        return began

    def calls():
        socket.create_connection(("w1", 80)).close()
        return True

    assert results_of(lambda called, _: called, calls, listens) == {True}


def times_a_request():
    began = time.monotonic()
    connect().set("lease", 1, ex=30)
    return round(time.monotonic() - began, 3)


@pytest.mark.slow
def test_a_pause_is_also_as_short_as_one_step_of_a_coarse_clock():
    found = results_of(lambda took: took, times_a_request, faults=Faults(pauses=1))
    assert found >= {0, 0.001, 1, 3600}
    verdict = verdict_on(lambda world: True, times_a_request, faults=Faults(pauses=1))
    assert "after a pause or a crash, clocks were read at only" in " ".join(verdict.notes)


@pytest.mark.slow
def test_a_frameworks_readings_do_not_show_the_readings_of_others():
    anyio = pytest.importorskip("anyio")

    async def reads():
        time.time()
        return anyio.current_time()

    assert len(results_of(lambda at, _: at, reads, stamps)) == 1
