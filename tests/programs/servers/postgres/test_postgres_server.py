"""PostgreSQL as a process of a world: locks, time, faults, randomness, and its states."""

import datetime as dt
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import Decimal
from uuid import UUID

import pytest

from happysim import Faults, Unknown, World, always, check, postgres_server, program
from happysim.errors import HappysimError, ScenarioError
from happysim.programs.errors import ProgramError
from happysim.programs.servers.postgres import engine
from properties.support.sizes import sized
from tests.support.postgres import URL, WALLETS, explored, needs_postgres, outcomes, world_of
from tests.support.tables import slow_case

psycopg = pytest.importorskip("psycopg")

pytestmark = needs_postgres
LOG = "select string_agg(who, ' ' order by id) from log"
LOCK = "select from wallet where id = {} for update"


def run(*statements):
    """Run `statements` in autocommit mode, and sleep for each number among them.

    Return the first value of the last result, or the SQLSTATE of the first error.
    """
    with closing(psycopg.connect(URL, autocommit=True)) as db:
        row = None
        for each in statements:
            if not isinstance(each, str):
                time.sleep(each)
                continue
            try:
                cursor = db.execute(each)
            except psycopg.Error as error:
                return error.sqlstate or "lost"
            row = cursor.fetchone() if cursor.description else row
        return row[0] if row else None


def timed(*statements):
    began = time.monotonic()
    return run(*statements), round(time.monotonic() - began, 3)


def logs(who):
    return f"insert into log (who) values ('{who}')"


# -- locks and time ------------------------------------------------------------------------------


@pytest.mark.slow
def test_either_waiter_may_get_a_released_lock():
    holds = run, "begin", "insert into wallet values (3, 0)", 3, "rollback"
    first, second = ((run, delay, "insert into wallet values (3, 0)") for delay in (1, 2))
    assert outcomes(holds, first, second) == {(None, None, "23505"), (None, "23505", None)}


@pytest.mark.slow
def test_row_locks_are_granted_in_the_order_of_postgresqls_queue():
    holds = run, "begin", LOCK.format(1), 3, "commit"
    waiters = ((run, at, "begin", LOCK.format(1), logs(at), "commit") for at in (1, 2))
    assert outcomes(holds, *waiters, sql=LOG) == {(None, None, None, ("1 2",))}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("delay", "expected"),
    [(1.5, (("40P01", 2), (None, 2))), (5, ((None, 6), ("40P01", 6)))],
    ids=["the first waiter's timer finds it", "only the second one's does"],
)
def test_a_deadlock_is_detected_one_second_after_a_wait_begins(delay, expected):
    ann = timed, "begin", LOCK.format(1), 1, LOCK.format(2)
    bob = timed, "begin", LOCK.format(2), delay, LOCK.format(1)
    assert outcomes(ann, bob) == {expected}


@pytest.mark.parametrize(
    ("statements", "expected"),
    [
        slow_case(("set lock_timeout = '2s'", LOCK.format(1)), ("55P03", 3)),
        slow_case((f"set local lock_timeout = 2000; {LOCK.format(1)}",), ("55P03", 3)),
        (
            ("select set_config('statement_timeout', 1 + 2 || 's', false)", LOCK.format(1)),
            ("57014", 4),
        ),
        slow_case(("set lock_timeout = '1min'", LOCK.format(1)), (None, 10)),
        slow_case(("set statement_timeout = 500", "select pg_sleep(2)"), ("57014", 1.5)),
        slow_case(("select pg_sleep(0.25), pg_sleep_for('1 min')",), ("", 61.25)),
    ],
)
def test_timeouts_and_sleeps_follow_virtual_time(statements, expected):
    found = outcomes((run, "begin", LOCK.format(1), 10, "commit"), (timed, 1, *statements))
    assert found == {(None, expected)}


@pytest.mark.slow
def test_an_idle_transaction_is_ended_and_its_locks_are_released():
    idles = (
        run,
        "set idle_in_transaction_session_timeout = '4s'",
        "begin",
        logs("ann"),
        LOCK.format(1),
    )
    found = outcomes((*idles, 10, "commit"), (timed, 1, LOCK.format(1)), sql=LOG)
    assert found == {("25P03", (None, 4), (None,))}


def test_now_is_the_virtual_time_at_which_the_transaction_began():
    lag = "select array[now() - '2024-01-01', clock_timestamp() - now()]::text"
    found = outcomes((run, "select now()", 5, "begin", 2, lag))
    assert found == {("{00:00:05.000001,00:00:02.000001}",)}


def test_the_first_now_in_an_open_transaction_is_not_stale():
    worker = timed, 5, "begin", "select 1", "select (now() - '2024-01-01')::text"
    assert outcomes(worker) == {(("00:00:05.000001", 5),)}


BEAT = "create table beat as select now() as at"
IS_STALE = "select at < now() - interval '30 s' from beat"


def test_time_counts_from_the_setup_that_has_stored_it():
    assert outcomes((run, 31, IS_STALE), setup=BEAT) == {(True,)}


# -- faults --------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_crash_rolls_back_and_releases_advisory_locks():
    crashes = run, "select pg_advisory_lock(1)", "begin", logs("a"), logs("b"), "commit"
    waits = run, 1, "select pg_advisory_lock(1)::text"
    found = outcomes(
        crashes, waits, sql=LOG, faults=Faults(crashes=1, restarts=0, crashable=["ann"])
    )
    assert {each[1:] for each in found} == {("", (None,)), ("", ("a b",))}


def test_a_commit_whose_reply_is_lost_has_taken_effect():
    found = outcomes((run, "begin", logs("a"), "commit"), sql=LOG, faults=Faults(drops=1))
    assert found == {(None, ("a",)), ("lost", (None,)), ("lost", ("a",))}


@pytest.mark.slow
def test_droppable_spares_the_requests_of_other_functions():
    def pay():
        return run(logs("paid"))

    def main():
        return run(logs("before")), pay(), run(LOG)

    found = outcomes(main, faults=Faults(drops=1), droppable=["pay"])
    ends = (None, "before paid"), ("lost", "before paid"), ("lost", "before")
    assert found == {((None, *each),) for each in ends}


@pytest.mark.slow
def test_threads_of_a_map_handle_their_replies_in_any_order():
    def main():
        seen = []
        with ThreadPoolExecutor(2) as pool:
            list(
                pool.map(lambda who: seen.append((who, run("select nextval('spare')"))), ["a", "b"])
            )
        return tuple(seen)

    orders = [(("a", one), ("b", other)) for one, other in ((1, 2), (2, 1))]
    assert outcomes(main) == {(each[::step],) for each in orders for step in (1, -1)}


@pytest.mark.slow
def test_a_statement_that_waits_outlives_its_client():
    holds = run, "begin", LOCK.format(1), 2, "commit"
    faults = Faults(crashes=1, restarts=0, crashable=["bob"])
    updates = run, 1, "update wallet set coins = 1 where id = 1 returning 'done'"
    found = outcomes(holds, updates, sql="select sum(coins) from wallet", faults=faults)
    assert {each[1:] for each in found} == {("done", (1,)), (None, (0,)), (None, (1,))}


@pytest.mark.slow
def test_a_pause_outlasts_a_lease_in_a_column():
    setup = "create table lease (until timestamptz); insert into lease values ('2000-01-01')"
    take = "update lease set until = now() + '30 s' where until <= now() returning 'taken'"
    holds = run, take, "select until > now() from lease"
    assert outcomes(holds, setup=setup) == {(True,)}
    assert outcomes(holds, setup=setup, faults=Faults(pauses=1)) == {(True,), (False,)}


@pytest.mark.slow
def test_a_pause_outlasts_a_heartbeat_whose_timeout_only_the_query_knows():
    found = outcomes((run, 1, IS_STALE), setup=BEAT, faults=Faults(pauses=1))
    assert found == {(True,), (False,)}


@pytest.mark.slow
def test_no_pause_is_longer_than_an_hour():
    found = outcomes((timed, IS_STALE), setup=BEAT, faults=Faults(pauses=1))
    assert max(took for ((_, took),) in found) == 3600


def takes_a_lease():
    now = time.time()
    return run(f"update lease set until = {now + 1} where until < {now} returning true")


@pytest.mark.slow
def test_a_pause_can_delay_the_start_of_a_program():
    setup = "create table lease as select 0::float8 as until"
    found = outcomes(takes_a_lease, takes_a_lease, setup=setup, faults=Faults(pauses=1))
    assert found == {(True, None), (None, True), (True, True)}


# -- randomness ----------------------------------------------------------------------------------


@pytest.mark.slow
def test_uuids_are_unique_and_the_same_in_every_run():
    draw = "insert into log (who) select gen_random_uuid() from generate_series(1, 2)"
    keys = "select array_agg(distinct who)::text from log"
    ((*_, (found,)),) = outcomes((run, draw, draw), (run, draw), sql=keys)
    assert [UUID(each).version for each in found[1:-1].split(",")] == [4] * 6


@pytest.mark.slow
def test_the_random_functions_of_extensions_are_repeatable():
    setup = 'create extension "uuid-ossp"; create extension pgcrypto'
    draw = run, "select 1", "select uuid_generate_v4() || encode(gen_random_bytes(20), 'hex')"
    ((ann, bob),) = outcomes(draw, draw, setup=setup)
    assert ann != bob
    assert len(ann) == 36 + 40


@pytest.mark.slow
def test_random_is_repeatable_and_rules_out_holds():
    worker = run, "select 1", "select random()"
    verdict, found = explored(worker, worker, read=lambda world: world["ann"].result)
    assert isinstance(verdict, Unknown)
    assert "random()" in str(verdict)
    assert len(found) == 1


@pytest.mark.slow
def test_process_and_transaction_ids_are_repeatable():
    def ids():
        with psycopg.connect(URL) as db:
            db.execute("select pg_advisory_xact_lock(7)")
            sql = "select pid, txid_current() from pg_locks where objid = 7 and granted"
            pid, number = db.execute(sql).fetchone()
            (own,) = db.execute("select pg_backend_pid()").fetchone()
            return pid == own == db.info.backend_pid, number

    assert outcomes(ids, ids) == {((True, 1001), (True, 1002)), ((True, 1002), (True, 1001))}


@pytest.mark.parametrize(
    ("sql", "name"),
    [
        ("select xmin from wallet", "xmin"),
        slow_case("select * from pg_stat_activity", "pg_stat_activity"),
        slow_case("select lo_create(0)", "lo_create"),
        slow_case("create extension dblink", "dblink"),
        ("copy log to program 'true'", "copy log to program"),
        slow_case("select lastval()", r"lastval\(\)"),
    ],
)
def test_what_cannot_be_repeated_is_rejected_by_name(sql, name):
    with pytest.raises(ProgramError, match=rf"test_postgres_server.py, line \d+.*{name}"):
        outcomes((run, sql))


# -- states --------------------------------------------------------------------------------------

SEEN = "(select count(*) from log)"
# A statement that keeps what it has seen without showing it, and one that shows it.
HIDDEN = {
    "custom setting": (
        f"select set_config('app.seen', {SEEN}::text, false) is null",
        "select current_setting('app.seen')::int",
    ),
    "setting": (
        f"select set_config('extra_float_digits', {SEEN}::text, false) is null",
        "select current_setting('extra_float_digits')::int",
    ),
    "depth of an advisory lock": (
        f"select pg_advisory_lock(5) is null from generate_series(0, {SEEN}) offset 9",
        "select pg_advisory_unlock(5)::int * pg_advisory_unlock(5)::int",
    ),
    "temporary table": (f"create temp table kept as select {SEEN}", "table kept"),
    "cursor": (f"declare kept cursor with hold for select {SEEN}", "fetch kept"),
    "sequence": (
        f"select setval('spare', 1 + {SEEN}) * 0",
        "select last_value - 1 from spare",
    ),
    "snapshot": ("begin isolation level repeatable read; select 1", f"select {SEEN}"),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [*HIDDEN][:: sized(4, 1)])
def test_state_that_no_reply_has_shown_keeps_states_apart(kind):
    keeps, shows = HIDDEN[kind]
    found = outcomes((run, keeps, 1, "select 1", shows), (run, logs("bob")))
    assert {each[0] for each in found} == {0, 1}


@pytest.mark.slow
def test_the_rows_of_a_system_table_do_not_depend_on_earlier_runs():
    def names(sql):
        with psycopg.connect(URL) as db:
            return tuple(each for (each,) in db.execute(sql))

    sql = "select column_name::char(2) from information_schema.columns where table_name = 'wallet'"
    assert outcomes((names, sql)) == {(("co", "id"),)}
    assert outcomes((names, f"{sql} order by 1 desc")) == {(("id", "co"),)}


@pytest.mark.slow
def test_ddl_in_programs_is_undone_between_runs():
    creates = run, "create table made (by text)", "drop table wallet"
    assert outcomes(creates, (run, "table wallet")) == {(None, 1), (None, "42P01")}


@pytest.mark.slow
def test_a_type_from_a_program_has_the_same_oid_in_every_run():
    creates = run, 1, "create type mood as enum ('sad')", "select 'mood'::regtype::oid"
    assert len(outcomes(creates, (run, logs("bob")), (run, logs("cy")))) == 1


@pytest.mark.slow
def test_unusual_tables_are_restored():
    setup = r"""
    create schema "Odd"; create type mood as enum ('sad', 'glad');
    create table "Odd"."a b" (id int generated always as identity primary key, t text, mood mood[],
        twice int generated always as (id * 2) stored, gone int, raw bytea, json jsonb);
    alter table "Odd"."a b" drop gone;
    create table part (id int references "Odd"."a b") partition by list (id);
    create table rest partition of part default;
    create table nothing ();
    insert into "Odd"."a b" (t, mood, raw, json) values (e'\\"\'(,', '{sad}', '\x00', '[null]');
    insert into part values (1); insert into nothing default values;
    """
    adds = run, 'insert into "Odd"."a b" default values'
    sql = 'select twice, t, raw, json, (table part) from "Odd"."a b" order by id'
    _, found = explored(adds, adds, setup=setup, read=lambda w: repr(w["db"].query(sql)))
    rest = [(each, None, None, None, 1) for each in (4, 6)]
    assert found == {repr([(2, "\\\"'(,", b"\0", [None], 1), *rest])}


@pytest.mark.slow
def test_roles_and_their_defaults_apply():
    def as_clerk():
        with psycopg.connect("host=db user=clerk") as db:
            return db.execute("select current_user, current_setting('lock_timeout')").fetchone()

    setup = "create role clerk login; alter role clerk set lock_timeout = '3s'"
    assert outcomes(as_clerk, setup=setup) == {(("clerk", "3s"),)}
    assert outcomes(as_clerk) == {(("postgres", "0"),)}


READS, ADDS = "select sum(coins) from wallet", "update wallet set coins = coins + 1 where id = {}"
SCRIPTS = [
    (READS, ADDS.format(1), READS, "commit"),
    (ADDS.format(2), READS, ADDS.format(1), "commit"),
    ("select count(*) from log", "lock wallet nowait", logs("x"), "rollback"),
    (READS, "select count(*) from log", "commit", logs("y")),
]


def all_results(level, statements):
    found = []
    with closing(psycopg.connect(URL, autocommit=True)) as db:
        for each in (f"begin isolation level {level}", *statements):
            try:
                cursor = db.execute(each)
                found.append(cursor.fetchone() if cursor.description else cursor.statusmessage)
            except psycopg.Error as error:
                found.append(error.sqlstate)
    return tuple(found)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("level", "pair"),
    [("read committed", (1, 3)), ("repeatable read", (0, 2)), ("serializable", (0, 1))],
)
def test_merging_states_loses_no_outcome(monkeypatch, level, pair):
    workers = [(all_results, level, SCRIPTS[each]) for each in pair]
    sql = "select wallet::text from wallet union all select log::text from log"
    merged, survey = outcomes(*workers, sql=sql), engine.Postgres.survey
    monkeypatch.setattr(
        engine.Postgres, "survey", lambda self: survey(self)._replace(identity=None)
    )
    assert outcomes(*workers, sql=sql) == merged


# -- setup and query -----------------------------------------------------------------------------


def test_query_returns_python_values():
    values = 1, 0.5, Decimal("1.10"), True, "a'b", None, b"\0", [1, None], {"a": [1]}, UUID(int=1)
    values += dt.date(2024, 1, 2), dt.datetime(2024, 1, 2, tzinfo=dt.UTC), dt.timedelta(1, 3)
    types = "int float8 numeric bool text text bytea int[] jsonb uuid date timestamptz interval"
    sql = "select " + ", ".join(f"${at}::{each}" for at, each in enumerate(types.split(), 1))
    assert world_of(run)["db"].query(sql, *values) == [values]


@pytest.mark.parametrize(
    ("sql", "message"),
    [
        ("delete from wallet", "read-only"),
        ("table nope", "does not exist"),
        ("table wallet", "wait"),
    ],
)
def test_a_query_that_writes_fails_or_waits_is_an_error(sql, message):
    @always(lambda: world_of((run, "begin", "lock wallet", "commit")))
    def reads(world):
        return world["db"].query(sql) is not None

    with pytest.raises(Exception, match=message):
        check(reads)


def test_common_slips_get_a_remedy():
    with pytest.raises(HappysimError, match="or SQL as one string"):
        world_of(run, setup=["select 1"])
    with pytest.raises(HappysimError, match=r"write \$1"):
        world_of(run)["db"].query("select %s", 1)


def test_a_setup_that_fails_names_its_line():
    with pytest.raises(ScenarioError, match="setup of server db failed in line 2: syntax error"):
        world_of(run, setup="select 1;\nselec 2")


@pytest.mark.slow
def test_two_servers_are_selected_by_their_host_names():
    def both():
        with psycopg.connect("host=one") as one, psycopg.connect("host=two") as two:
            return [
                each.execute("select count(*) from wallet").fetchone()[0] for each in (one, two)
            ]

    servers = (
        postgres_server("one", setup=WALLETS),
        postgres_server("two", setup=f"{WALLETS} truncate wallet"),
    )

    @always(lambda: World.of(*servers, program("ann", both)))
    def differ(world):
        return world["ann"].result in (None, [2, 0])

    assert check(differ).holds


@pytest.mark.slow
def test_a_search_goes_back_less_often_than_it_computes_a_step(monkeypatch):
    calls = []
    for name in ("restore", "survey"):
        real = getattr(engine.Postgres, name)
        counted = lambda *given, real=real: calls.append(real.__name__) or real(*given)  # noqa: E731
        monkeypatch.setattr(engine.Postgres, name, counted)
    workers = [(run, "begin", ADDS.format(each), logs(each), "commit") for each in (1, 2)]
    assert outcomes(*workers) == {(None, None)}
    assert calls.count("restore") < 0.7 * calls.count("survey")


@pytest.mark.parametrize("url", ["host=neither.invalid", "host=/nowhere port=5433"])
def test_an_address_that_names_neither_of_two_servers_is_rejected(url):
    servers = postgres_server("one"), postgres_server("two")
    ann = program("ann", lambda: psycopg.connect(url).close())
    with pytest.raises(ProgramError, match=r"several PostgreSQL servers.*one or two"):
        check(always(lambda: World.of(*servers, ann))(lambda world: True))
