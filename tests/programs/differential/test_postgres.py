"""Differential test: SQL runs on a plain PostgreSQL server, and in programs."""

from __future__ import annotations

import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from happysim import postgres_server, program, run_programs
from happysim.programs.fidelity.postgres import FUNCTIONS, SETTINGS, STATEMENTS
from tests.support.approximations import searched
from tests.support.plain_servers import plain_postgres
from tests.support.postgres import URL, needs_postgres

psycopg = pytest.importorskip("psycopg")

pytestmark = needs_postgres
EMPTY = "drop schema public cascade; create schema public"
# One statement a line. `@` selects the second connection.
EXACT = """
create table t (id serial primary key, n int default 1 check (n < 99), at timestamptz default now())
create view v as select id from t
create extension "uuid-ossp"
create procedure p() language sql as 'insert into t default values'
alter table t add note text
comment on table t is 'x'
insert into t (n) values (1), (2) returning id
insert into t (id) values (1)
update t set n = n + 1 where id = 1 returning n
merge into t using (values (2)) s(id) on t.id = s.id when matched then update set n = 7
with gone as (delete from t where id = 2 returning n) select * from gone
delete from t where id = 9
call p()
do $$ begin update t set n = 5 where id = 1; end $$
values (1)
table v
copy (select id, n from t order by 1) to stdout
begin
lock t in share mode
savepoint s
update t set n = 99
rollback to s
release s
@select from t for update nowait
declare c cursor for select id from t order by 1
move 1 in c
fetch c
close c
select nextval('t_id_seq'), currval('t_id_seq'), lastval(), setval('t_id_seq', 20)
select pg_advisory_xact_lock(1), pg_advisory_xact_lock_shared(2)
@select pg_try_advisory_xact_lock(1), pg_try_advisory_xact_lock_shared(2)
select pg_sleep(0.001), pg_sleep_for('1 ms'), pg_sleep_until(now())
select now() < clock_timestamp(), now() < timeofday()::timestamptz
commit
start transaction isolation level repeatable read
select sum(n) from t
@update t set n = 0
update t set n = 3
end
begin
abort
select pg_advisory_lock(1), pg_advisory_lock(1), pg_advisory_lock_shared(2), pg_advisory_unlock(1)
@select pg_try_advisory_lock(1), pg_try_advisory_lock_shared(2), pg_advisory_unlock_shared(2)
select pg_advisory_unlock_all()
@select pg_try_advisory_lock(1)
prepare q(int) as select $1 + 1
execute q(1)
deallocate q
execute q(1)
listen news
@notify news, 'a'
@select pg_notify('news', 'b')
select pg_listening_channels()
unlisten news
set app.x = 'a'
select current_setting('app.x'), set_config('app.x', 'b', false)
reset app.x
@discard all
select gen_random_uuid() <> gen_random_uuid(), uuid_generate_v4() <> uuid_generate_v4()
select pg_backend_pid() = pg_backend_pid(), pg_is_in_recovery(), pg_typeof(1)::text
select pg_table_is_visible('t'::regclass), pg_type_is_visible(23), pg_get_serial_sequence('t', 'id')
select pg_get_expr(adbin, adrelid) from pg_attrdef order by 1
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 't'::regclass order by 1
select pg_get_indexdef('t_pkey'::regclass), pg_get_viewdef('v'::regclass)
truncate t
drop view v
"""
VALUES = {
    "application_name": "x",
    "client_encoding": "LATIN1",
    "client_min_messages": "error",
    "datestyle": "ISO, DMY",
    "intervalstyle": "iso_8601",
    "timezone": "Asia/Tokyo",
    "extra_float_digits": "2",
    "bytea_output": "escape",
    "search_path": "pg_catalog",
    "default_transaction_isolation": "serializable",
    "default_transaction_read_only": "on",
    **dict.fromkeys(("jit", "standard_conforming_strings"), "off"),
    **{name: "1h" for name in SETTINGS.names if name.endswith("timeout")},
}
EXACT += "".join(f"set {name} = '{value}'\n" for name, value in VALUES.items())
EXACT += "".join(f"show {name}\n" for name in SETTINGS.names)

JOBS = """
create table job (id int primary key, owner text); insert into job values (1, null), (2, null);
create table once (n int unique deferrable initially deferred); insert into once values (1)
"""
SERIAL, ALL = "begin isolation level serializable", "select count(*) from job where owner is null"
TAKE = "update job set owner = '{}' where id = {} and owner is null returning id"
RACES = {
    "lock wait": [("begin", TAKE.format(who, 1), "commit") for who in "ab"],
    "write skew": [(SERIAL, ALL, TAKE.format(*each), "commit") for each in ("a1", "b2")],
    "deadlock": [("begin", *(TAKE.format("a", n) for n in ns), "commit") for ns in ("12", "21")],
}


@pytest.fixture(scope="module")
def server():
    with plain_postgres() as url:
        yield url


@pytest.fixture
def plain(server):
    replies(server, [EMPTY])
    return server


def reply(db, sql, **how):
    try:
        if sql.startswith("copy"):
            with db.cursor().copy(sql) as rows:
                return b"".join(rows)
        cursor = db.execute(sql, **how)
    except psycopg.Error as error:
        return error.sqlstate, db.info.transaction_status.name
    rows = cursor.description and cursor.fetchall()
    return cursor.statusmessage, rows, db.info.transaction_status.name


def replies(url, lines, pause=0, **how):
    found = []
    with (
        closing(psycopg.connect(url, autocommit=True)) as one,
        closing(psycopg.connect(url, autocommit=True)) as two,
    ):
        one.add_notify_handler(lambda heard: found.append(heard.payload))
        for each in lines:
            found.append(reply(two if each[0] == "@" else one, each.lstrip("@"), **how))
            if pause:
                time.sleep(pause)
    return found


@pytest.mark.slow
def test_exact_features_behave_as_on_a_plain_server(plain):
    lines = EXACT.strip().splitlines()
    found = run_programs(postgres_server("db"), program("ann", replies, URL, lines))["ann"]
    assert found == replies(plain, lines)


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "repeatable read"])
def test_snapshots_order_transactions_as_on_a_plain_server(plain, level):
    write = "insert into outbox default values"
    read = """select id, writer < pg_snapshot_xmin(s), writer < pg_snapshot_xmax(s),
        pg_visible_in_snapshot(writer, s), (select count(*) from pg_snapshot_xip(s)),
        writer = pg_current_xact_id_if_assigned(), txid_current_snapshot()::text = s::text
        from outbox, pg_current_snapshot() s order by id"""
    begin = f"begin isolation level {level}"
    steps = [write, begin, write, f"@{write}", f"@{begin}", "commit", f"@{write}", write]
    steps += ["@rollback", begin, "savepoint s", write, f"@{write}", "rollback to s", write, "end"]
    lines = ["create table outbox (id serial, writer xid8 default pg_current_xact_id())"]
    for step in steps:
        lines += [step, read, f"@{read}"]
    expected = replies(plain, lines)
    assert expected[-1][0] == "SELECT 6"
    for _ in range(2):
        found = run_programs(postgres_server("db"), program("ann", replies, URL, lines))["ann"]
        assert found == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("condition", "skips"),
    [("true", True), ("writer < pg_snapshot_xmin(pg_current_snapshot())", False)],
)
def test_an_outbox_skips_a_row_unless_it_waits_for_older_transactions(condition, skips):
    setup = "create table outbox (id serial, writer xid8 default pg_current_xact_id())"
    write = ["begin", "insert into outbox default values", "commit"]
    relay = program("ann", replies, URL, [f"select id from outbox where {condition} order by 1"])
    writers = [program(name, replies, URL, write) for name in ("bob", "eve")]
    found, _ = searched(postgres_server("db", setup=setup), relay, *writers)
    read = [rows for [(_, rows, _)] in found]
    assert [(1,), (2,)] in read
    assert ([(2,)] in read) == skips


def test_each_exact_feature_is_compared():
    assert set(STATEMENTS.names) <= set(re.findall(r"^@?(\w+)", EXACT, re.MULTILINE))
    assert set(FUNCTIONS.names) <= set(re.findall(r"(\w+)\(", EXACT))


@pytest.mark.slow
@pytest.mark.parametrize("race", RACES)
def test_the_search_finds_the_outcome_of_a_race_on_a_plain_server(plain, race):
    replies(plain, [JOBS])
    with ThreadPoolExecutor(2) as pool:
        real, _ = pool.map(lambda lines: replies(plain, lines, 0.05), RACES[race])
    pairs = zip(("ann", "bob"), RACES[race], strict=True)
    clients = [program(name, replies, URL, lines) for name, lines in pairs]
    found, approximations = searched(postgres_server("db", setup=JOBS), *clients)
    assert real in found
    assert len(found) > 1
    assert not approximations


@pytest.mark.slow
@pytest.mark.parametrize("how", [{}, {"binary": True}], ids=["simple", "extended"])
def test_a_late_commit_replies_as_a_plain_server(plain, how):
    """The rival makes each write commit late in some runs, and changes no reply."""
    lines = [
        "listen news",
        TAKE.format("a", 1),
        "insert into once values (1)",
        "insert into once values (2) returning pg_notify('news', 'x')",
        "insert into job values (1)",
        "select count(*) from once",
    ]
    replies(plain, [JOBS])
    ann = program("ann", lambda: replies(URL, lines, **how))
    rival = program("bob", replies, URL, [TAKE.format("b", 2)])
    found, _ = searched(postgres_server("db", setup=JOBS), ann, rival)
    assert found == [replies(plain, lines, **how)]
