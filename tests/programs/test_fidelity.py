"""The table of exact, approximated and rejected behaviors, and its notes."""

from __future__ import annotations

import asyncio
import os
import re
import socket
import ssl
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from happysim import Faults, World, check, no_deadlock, postgres_server, program, redis_server
from happysim.programs.fidelity import postgres, redis, system
from happysim.programs.fidelity.behavior import Status
from happysim.programs.net import approximations
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.postgres.fidelity import features_of
from happysim.programs.servers.postgres.row_order import orders_by_key
from happysim.programs.shims.files import virtual_disk as files
from tests.support.approximations import approximations_in, searched
from tests.support.postgres import URL, WALLETS, needs_postgres
from tests.support.redis import connect, needs_redis
from tests.support.tables import slow_case

asyncpg = pytest.importorskip("asyncpg")
psycopg = pytest.importorskip("psycopg")

ROOT = Path(__file__).resolve().parents[2]
HERE = "127.0.0.1"
LISTINGS = "two orders of folder listings"
TABLES = redis.TABLE, postgres.TABLE, system.SOCKETS, system.FILES, system.PYTHON


def test_each_exact_row_names_a_differential_test_that_exists():
    for row in (row for table in TABLES for row in table if row.status is Status.EXACT):
        path, _, name = row.test.partition("::")
        assert path.startswith("tests/programs/differential/"), row
        assert re.search(rf"^def {name}\(", (ROOT / path).read_text(), re.MULTILINE), row


def test_no_name_is_in_two_rows_and_each_brief_fits_a_list():
    for table in TABLES:
        names = [name for row in table for name in row.names]
        assert len(names) == len(set(names))
        for row in (each for each in table if each.status is Status.APPROXIMATED):
            assert re.fullmatch(r"[^; ]+( [^; ]+){0,4}", row.note("x").brief), row


def noted(function, *arguments, server=None, faults=None, **how):
    ann = program("ann", function, *arguments, **how)
    return searched(ann, *filter(None, [server]), faults=faults)[1]


# -- Redis ---------------------------------------------------------------------------------------


def sends(*commands):
    store = connect(client_name="ann", health_check_interval=9, socket_keepalive=True)
    for each in commands:
        store.execute_command(*each.split() if isinstance(each, str) else each)


LARGE = f"HSET h a {'x' * 65} b 1"


@needs_redis
@pytest.mark.parametrize(
    ("commands", "expected"),
    [
        slow_case(
            ["SET a 1 EX 9", "MULTI", "INCR a", "EXEC", "GET a", "BLPOP l 1", "KEYS *"], None
        ),
        slow_case(
            ["HSET h a 1 b 2 c 3", "HGETALL h", ("EVAL", "redis.call('hkeys', 'h')", 0)], None
        ),
        slow_case(["SADD s a b c", "SMEMBERS s"], "two orders of SMEMBERS"),
        (["HSET h a 1 b 2", "HKEYS h"], "one order of HKEYS"),
        slow_case(["HSET h a 1 b 2", "HSCAN h 0"], "one order of HSCAN"),
        slow_case(["HSET h a 1", "HVALS h", "HSCAN h 0"], None),
        slow_case(["RPUSH l 1", "SORT l"], "Redis's SORT"),
        (["SET a 1", "OBJECT ENCODING a"], "Redis's OBJECT ENCODING"),
        slow_case(["DBSIZE"], "no lazy expiry"),
        slow_case([("EVAL", "redis.call('dbsize')", 0)], "no lazy expiry"),
        slow_case([("EVAL", "redis.call('smembers', 's')", 0)], "sorted SMEMBERS in Lua"),
        slow_case([LARGE, ("EVAL", "redis.call('hkeys', 'h')", 0)], "sorted HKEYS in Lua"),
        slow_case([("EVAL", "redis.call(ARGV[1])", 0, "ping")], None),
        slow_case([("EVAL", "redis.call(ARGV[1])", 0, "dbsize")], "no lazy expiry"),
    ],
)
def test_redis_commands_are_approximated_unless_they_are_listed(commands, expected):
    assert noted(sends, *commands, server=redis_server("db")) == {expected} - {None}


@pytest.mark.slow
@needs_redis
@pytest.mark.parametrize(("events", "expected"), [("Ex", {"no lazy expiry"}), ("E$", set())])
def test_a_subscriber_to_expiries_could_notice_that_they_are_lazy(events, expected):
    def listens():
        store = connect()
        store.config_set("notify-keyspace-events", events)
        with store.pubsub() as listener:
            listener.subscribe("__keyevent@0__:expired")
            store.set("lease", 1, px=10)
            time.sleep(1)

    assert noted(listens, server=redis_server("db")) == expected


# -- PostgreSQL ----------------------------------------------------------------------------------

VOLATILE = {
    **dict.fromkeys(("nextval", "pg_relation_size", "crypt_in_c"), ""),
    "touch": "begin new.at = now(); if new.n is distinct from 1 then return new; end if; end",
    "add": "insert into t values (1)",
    "book": "begin select n into v from t; update t set n = v + 1; end",
    "batch": "begin delete from t; commit; end",
}


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("insert into t select nextval('s'), 'vacuum; ctid' /* ; explain */ from u;", None),
        ("SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL;", None),
        ("set local time zone 'UTC'; set app.user = 1; show transaction isolation level", None),
        ("create function f() returns int as $x$ select 1; vacuum $x$ language sql", None),
        ("update t set n = touch(), m = extract(epoch from now())", None),
        ("select add()", None),
        ("select book()", "atomic SQL functions"),
        ("select add() from t", "atomic SQL functions"),
        ("delete from t; insert into t values (1)", "atomic SQL functions"),
        ("do $$ begin perform from t; delete from t; end $$", "atomic SQL functions"),
        ("begin; delete from t; commit", "a commit without a delay"),
        ("call batch()", "a commit without a delay"),
        ("vacuum t", "PostgreSQL's VACUUM"),
        ("create index concurrently on t (n)", "PostgreSQL's CONCURRENTLY"),
        ("set synchronous_commit = off", "PostgreSQL's synchronous_commit"),
        ("select current_setting('max_connections')", "PostgreSQL's max_connections"),
        ("select crypt_in_c()", "PostgreSQL's crypt_in_c()"),
        ("select txid_current()", "transaction IDs on demand"),
        ("select ctid from t", "PostgreSQL's ctid"),
    ],
)
def test_sql_is_approximated_unless_it_is_listed(sql, expected):
    assert {each.brief for each in features_of(sql, "", VOLATILE).notes} == {expected} - {None}


def runs(*statements):
    with psycopg.connect(URL) as db:
        for each in statements:
            db.execute(each)


@needs_postgres
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("select id from wallet", "rows without ORDER BY"),
        ("select id from wallet order by id", None),
        slow_case("update wallet set coins = 1 returning id", "rows without ORDER BY"),
        ("select id from wallet limit 1", "rows without ORDER BY"),
        ("select coins from wallet where id = 1 limit 1", None),
        slow_case("select array_agg(id) from wallet", "rows without ORDER BY"),
        slow_case("select array_agg(id order by id) from wallet", None),
        slow_case("select id from wallet where id = 1 or id = 2 limit 1", "rows without ORDER BY"),
        slow_case("select id from wallet where coins < -1 limit 1", None),
        slow_case("select 1 from wallet limit 1", None),
        slow_case(
            "delete from wallet where id = (select id from wallet limit 1)", "rows without ORDER BY"
        ),
        ("select id from wallet order by coins limit 1", "rows without ORDER BY"),
        ("select id from wallet order by coins, id limit 1", None),
        ("select * from wallet w left join log on true order by w.id", "rows without ORDER BY"),
        slow_case(
            "select distinct on (coins) id from wallet order by coins", "rows without ORDER BY"
        ),
        slow_case("update wallet a set coins = b.id from wallet b", "rows without ORDER BY"),
        slow_case("update wallet set coins = (select count(*) from wallet)", None),
        slow_case("select id from wallet order by wallet.coins", "rows without ORDER BY"),
        slow_case("select coins + id as total from wallet group by total order by total", None),
        slow_case("select coins from wallet order by coins limit 1", None),
        slow_case("select coins from wallet", None),
        slow_case("insert into log (who) values ('a'), ('b') returning id", None),
        slow_case("select * from generate_series(1, 2)", None),
    ],
)
def test_rows_in_an_open_order_make_a_sample(sql, expected):
    server = postgres_server("db", setup=WALLETS)
    assert noted(runs, sql, server=server) == {expected} - {None}


async def fetches_one(sql):
    db = await asyncpg.connect(URL)
    await db.fetchrow(sql)
    await db.close()


@pytest.mark.slow
@needs_postgres
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("select id from wallet", "rows without ORDER BY"),
        ("select coins from wallet where id = 1 for update", None),
        ("select count(*) from wallet", None),
    ],
)
def test_a_driver_that_asks_for_one_row_is_like_a_limit(sql, expected):
    server = postgres_server("db", setup=WALLETS)
    assert noted(fetches_one, sql, server=server) == {expected} - {None}


@pytest.mark.slow
@needs_postgres
@pytest.mark.parametrize(
    ("setup", "expected"),
    [
        ("", None),
        ("alter sequence spare cache 5", "no cached sequence values"),
        ("create role r connection limit 1", "no connection limit"),
        (
            """create function f() returns trigger language plpgsql as $$ begin
                insert into log default values; return new; end $$;
            create trigger t before update on wallet for each row execute function f()""",
            "atomic SQL functions",
        ),
    ],
)
def test_the_schema_can_make_plain_sql_approximated(setup, expected):
    server = postgres_server("db", setup=WALLETS + setup)
    statements = "select from wallet for update", "update wallet set coins = nextval('spare')"
    assert noted(runs, *statements, server=server) == {expected} - {None}


@pytest.mark.slow
@needs_postgres
@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ("select n from generate_series(4, 3, -1) n", {"rows locked in one step"}),
        ("values (4)", set()),
    ],
)
def test_statements_that_contend_for_several_rows_could_deadlock(rows, expected):
    insert = "insert into wallet {} on conflict do nothing"
    ann = program("ann", runs, insert.format("values (3), (4)"))
    bob = program("bob", runs, insert.format(rows))
    assert searched(postgres_server("db", setup=WALLETS), ann, bob)[1] == expected


@pytest.mark.slow
@needs_postgres
@pytest.mark.parametrize(
    ("condition", "expected"),
    [("not exists (select from wallet)", {"a lock tried without a delay"}), ("true", set())],
)
def test_a_commit_may_come_between_a_snapshot_and_the_try_of_a_lock(condition, expected):
    ann = program("ann", runs, f"select pg_try_advisory_xact_lock(1) and {condition}")
    assert searched(postgres_server("db", setup=WALLETS), ann)[1] == expected


@pytest.mark.slow
@needs_postgres
def test_the_connections_of_all_programs_count_towards_the_limit(monkeypatch):
    def opens():
        with psycopg.connect(URL), psycopg.connect(URL):
            time.sleep(1)

    monkeypatch.setattr(Postgres, "connection_limit", (3, postgres.CONNECTIONS))
    server, ann = postgres_server("db", setup=WALLETS), program("ann", opens)
    assert searched(server, ann)[1] == set()
    assert searched(server, ann, program("bob", opens))[1] == {"no connection limit"}


# -- sockets and files ---------------------------------------------------------------------------


async def echoes():
    async def serve(reader, writer):
        writer.write(await reader.readline())
        writer.close()

    for _ in "ab":
        async with await asyncio.start_server(serve, "localhost", 80):
            reader, writer = await asyncio.open_connection("localhost", 80)
            writer.write(b"hi\n")
            await reader.read()
            writer.close()


def binds_again(first, second):
    for reuses in first, second:
        with socket.socket() as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuses)
            sock.bind((HERE, 80))
            sock.listen()


def connects(count, backlog=0, host=HERE, data=b""):
    with ExitStack() as stack:
        stack.enter_context(socket.create_server((HERE, 80), backlog=backlog))
        for _ in range(count):
            stack.enter_context(socket.create_connection((host, 80))).send(data)


def sends_datagrams(count):
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind((HERE, 80))
        for _ in range(count):
            sock.sendto(bytes(60_000), (HERE, 80))


def wakes(count, reads):
    one, other = socket.socketpair()
    with one, other:
        for _ in range(count):
            one.send(bytes(60_000))
            other.recv(60_000 * reads)


def sets(name, kind=socket.SOCK_STREAM):
    with socket.socket(type=kind) as sock:
        sock.setsockopt(socket.SOL_SOCKET, getattr(socket, name), 1)


def writes(names, looks=None):
    Path("folder").mkdir()
    for each in names:
        Path("folder", each).write_text("x")
    return looks and looks("folder") and None


def lists_two_folders():
    """Pair two listings, which agree only if all folders have one order."""
    for folder, names in ("texts", ["1.txt", "2.txt"]), ("images", ["1.png", "2.png"]):
        Path(folder).mkdir()
        for name in names:
            Path(folder, name).write_text("x")
    for text, image in zip(Path("texts").iterdir(), Path("images").iterdir(), strict=True):
        assert text.stem == image.stem


@pytest.mark.parametrize(
    ("call", "expected"),
    [
        slow_case((echoes,), None),
        slow_case((binds_again, True, True), None),
        slow_case((binds_again, True, False), "no TIME_WAIT"),
        ((binds_again, False, True), "no TIME_WAIT"),
        slow_case((connects, 1), None),
        slow_case((connects, 2), "no limit on the backlog"),
        slow_case((connects, 1, 0, "::1"), "one address per program"),
        slow_case((connects, 1, 0, HERE, bytes(300_000)), "one size of socket buffers"),
        slow_case((sends_datagrams, 1), None),
        slow_case((sends_datagrams, 4), "no overflow of datagram buffers"),
        slow_case((wakes, 4, True), None),
        slow_case((wakes, 4, False), "larger Unix socket buffers"),
        ((sets, "SO_KEEPALIVE"), None),
        slow_case((sets, "SO_RCVBUF"), "SO_RCVBUF ignored"),
        slow_case((sets, "SO_REUSEADDR", socket.SOCK_DGRAM), "SO_REUSEADDR ignored"),
        slow_case((writes, "ab", lambda path: os.listdir(path)), None),  # noqa: PLW0108, PTH208
        slow_case((writes, "abc", lambda path: [*Path(path).iterdir()]), LISTINGS),
        ((writes, "abc", lambda path: sorted(Path(path).iterdir())), None),
        slow_case((writes, "abc", lambda path: sorted(os.listdir(path))), None),  # noqa: PTH208
        slow_case((writes, "abc", lambda path: sorted(os.walk(path))), LISTINGS),
        slow_case((writes, "ab", lambda path: [[*Path(path).iterdir()] for _ in "12"]), None),
        ((lists_two_folders,), LISTINGS),
        slow_case((writes, "a", lambda path: Path(path).stat().st_mtime), "exact file times"),
        ((writes, "a", lambda path: Path(path).stat().st_ino), "made-up inode numbers"),
        slow_case((writes, "a", lambda path: Path(path, "a").stat().st_nlink), None),
        slow_case((writes, "a", lambda path: Path(path).stat().st_nlink), "made-up st_nlink"),
        slow_case(
            (writes, "a", lambda path: Path(path, "a").stat().st_blocks), "made-up st_blocks"
        ),
        slow_case((writes, "a", lambda path: os.statvfs(path)), "os.statvfs()"),  # noqa: PLW0108
    ],
    ids=lambda each: each[0].__name__ if type(each) is tuple else each,
)
def test_sockets_and_files_name_what_they_approximate(monkeypatch, tmp_path, call, expected):
    monkeypatch.chdir(tmp_path)
    assert noted(*call, latency=0) == {expected} - {None}


def test_a_window_that_the_user_has_chosen_is_not_an_approximation():
    assert noted(connects, 1, 0, HERE, bytes(300), window=100) == set()


def test_keepalive_would_notice_a_partition():
    programs = program("ann", sets, "SO_KEEPALIVE"), program("bob", sets, "SO_KEEPALIVE")
    assert searched(*programs, faults=Faults(partitions=1))[1] == {"no TCP keepalive"}


@pytest.mark.slow
def test_many_descriptors_could_reach_the_limit(monkeypatch):
    def opens():
        with Path(__file__).open(), Path(__file__).open():
            pass

    for module in approximations, files:
        monkeypatch.setattr(module, "DESCRIPTORS_MAX", 1)
    assert noted(opens) == noted(wakes, 0, False) == {"no limit on descriptors"}
    assert noted(binds_again, True, True) == set()


@pytest.mark.slow
@pytest.mark.parametrize(("other", "expected"), [("a", {"no shared files"}), ("b", set())])
def test_programs_that_use_one_path_would_share_it(tmp_path, other, expected):
    ann = program("ann", lambda: (tmp_path / "a").write_text("x"))
    bob = program("bob", lambda: Path(tmp_path, other).is_file() or None)
    assert searched(ann, bob)[1] == expected


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_tls_between_programs_checks_no_certificate():
    async def serves():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server = await asyncio.start_server(lambda *ends: None, port=443, ssl=context)
        await server.serve_forever()

    async def asks():
        await asyncio.open_connection("bob", 443, ssl=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    assert searched(program("bob", serves), program("ann", asks))[1] == {"no certificate checks"}


def test_the_verdict_has_the_approximation_in_its_text():
    verdict = check(no_deadlock(lambda: World.of(program("ann", binds_again, False, False))))
    assert approximations_in(verdict) == {"no TIME_WAIT"}
    assert "TIME_WAIT" in str(verdict)


@pytest.mark.parametrize(
    ("condition", "expected"),
    [("tenant = $1", True), ("tenant = 1 or tenant = 2", False), ("tenant > 1", False)],
)
def test_a_fixed_column_completes_the_key_of_an_order(condition, expected):
    sql = f"select * from event where {condition} order by serial limit 1"
    assert orders_by_key(sql, [("tenant", "serial")]) is expected
