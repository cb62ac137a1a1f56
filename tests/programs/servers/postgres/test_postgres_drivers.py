"""Unmodified drivers talk to the world's server, and to nothing else."""

import asyncio
import io
import os
import select
import socket
import subprocess
import sys
import threading
import time
from contextlib import closing, suppress

import pytest

from happysim import Faults, World, always, check, no_deadlock, program, show
from happysim.programs.errors import ProgramError
from properties.support.sizes import sized
from tests.support.approximations import approximations_in
from tests.support.postgres import URL, explored, needs_postgres, outcomes, world_of

asyncpg = pytest.importorskip("asyncpg")
psycopg = pytest.importorskip("psycopg")
psycopg_pool = pytest.importorskip("psycopg_pool")
psycopg2 = pytest.importorskip("psycopg2")
sqlalchemy = pytest.importorskip("sqlalchemy")
create_async_engine = pytest.importorskip("sqlalchemy.ext.asyncio").create_async_engine

pytestmark = needs_postgres
READ, COINS = "select coins from wallet where id = 1", "select coins from wallet where id = 1"
WRITE = "update wallet set coins = {} where id = 1"
ENGINES = {
    "psycopg": sqlalchemy.create_engine("postgresql+psycopg://shop:secret@rds.invalid/shop"),
    "psycopg2": sqlalchemy.create_engine("postgresql+psycopg2://rds.invalid", pool_pre_ping=True),
}
ASYNC_ENGINES = {
    "psycopg": create_async_engine("postgresql+psycopg://rds.invalid/shop"),
    "asyncpg": create_async_engine("postgresql+asyncpg://rds.invalid/shop"),
}


def by_psycopg(url, lock):
    with psycopg.connect(url) as db:
        (coins,) = db.execute(READ + lock).fetchone()
        db.execute(WRITE.format("%s"), [coins + 10])


async def by_async_psycopg(url, lock):
    async with await psycopg.AsyncConnection.connect(url) as db:
        (coins,) = await (await db.execute(READ + lock)).fetchone()
        await db.execute(WRITE.format("%s"), [coins + 10])


def by_psycopg2(url, lock):
    with closing(psycopg2.connect(url)) as db, db, db.cursor() as cursor:
        cursor.execute(READ + lock)
        cursor.execute(WRITE.format("%s"), [cursor.fetchone()[0] + 10])


async def by_asyncpg(url, lock):
    db = await asyncpg.connect(url)
    async with db.transaction():
        await db.execute(WRITE.format("$1"), await db.fetchval(READ + lock) + 10)
    await db.close()


def by_engine(driver, lock):
    with ENGINES[driver].begin() as db:
        coins = db.scalar(sqlalchemy.text(READ + lock))
        db.execute(sqlalchemy.text(WRITE.format(":coins")), {"coins": coins + 10})


async def by_async_engine(driver, lock):
    async with ASYNC_ENGINES[driver].begin() as db:
        coins = await db.scalar(sqlalchemy.text(READ + lock))
        await db.execute(sqlalchemy.text(WRITE.format(":coins")), {"coins": coins + 10})


DRIVERS = [by_psycopg, by_async_psycopg, by_psycopg2, by_asyncpg]
WITH_ENGINES = [(by_engine, each) for each in ENGINES]
WITH_ENGINES += [(by_async_engine, each) for each in ASYNC_ENGINES]


@pytest.mark.slow
@pytest.mark.parametrize("deposit", sized(DRIVERS[:3], DRIVERS))
def test_a_lost_update_is_found_with_each_driver(deposit):
    worker = deposit, URL, ""
    assert outcomes(worker, worker, sql=COINS) == {(None, None, (10,)), (None, None, (20,))}


@pytest.mark.slow
@pytest.mark.parametrize("worker", [(each, URL) for each in DRIVERS] + WITH_ENGINES)
def test_a_row_lock_prevents_the_lost_update(worker):
    racing, locking = (*worker, ""), (*worker, " for update")
    assert {each[2] for each in outcomes(racing, racing, sql=COINS)} == {(10,), (20,)}
    assert outcomes(locking, locking, sql=COINS) == {(None, None, (20,))}


@pytest.mark.slow
@pytest.mark.parametrize("worker", sized(WITH_ENGINES[1::2], WITH_ENGINES))
def test_an_engine_from_import_time_works(worker):
    assert outcomes((*worker, ""), sql=COINS) == {(None, (10,))}


async def by_async_pool():
    async with psycopg_pool.AsyncConnectionPool(URL, min_size=1, num_workers=1, open=False) as pool:
        await pool.wait()
        async with pool.connection() as db:
            await db.execute(WRITE.format(10))


def by_pool():
    with (
        psycopg_pool.ConnectionPool(URL, min_size=1, num_workers=1) as pool,
        pool.connection() as db,
    ):
        db.execute(WRITE.format(10))


@pytest.mark.slow
@pytest.mark.parametrize("worker", [by_pool, by_async_pool])
def test_psycopgs_own_pools_work(worker):
    assert outcomes(worker, sql=COINS) == {(None, (10,))}


# -- no real connection --------------------------------------------------------------------------


@pytest.fixture
def decoy(monkeypatch):
    """Return the port of a listener that fails the test if anything connects to it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        monkeypatch.setenv("DATABASE_URL", f"postgresql://shop@127.0.0.1:{port}/shop")
        monkeypatch.setenv("PGHOST", "127.0.0.1")
        monkeypatch.setenv("PGPORT", str(port))
        yield port
        assert select.select([listener], [], [], 0)[0] == []


def by_new_engine(url, lock):
    ENGINES["new"] = sqlalchemy.create_engine(url.replace("://", "+psycopg2://"))
    by_engine("new", lock)


@pytest.mark.parametrize("deposit", [*DRIVERS, by_new_engine])
def test_a_server_named_in_the_url_gets_no_connection(decoy, deposit):
    url = os.environ["DATABASE_URL"] + "?sslmode=require"
    assert outcomes((deposit, url, ""), sql=COINS) == {(None, (10,))}


def by_every_setting(connect, port):
    for settings in (
        "",
        "service=decoy",
        f"hostaddr=127.0.0.1 port={port} connect_timeout=5",
        f"host=localhost,127.0.0.1 port={port} channel_binding=require gssencmode=require",
    ):
        with closing(connect(settings)) as db:
            db.cursor().execute("insert into log (who) values (current_user)")
            db.commit()
            db.cancel()


@pytest.mark.slow
@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_no_setting_of_libpq_and_no_cancel_request_leads_outside(
    decoy, driver, tmp_path, monkeypatch
):
    (tmp_path / "services").write_text(f"[decoy]\nhostaddr=127.0.0.1\nport={decoy}\n")
    monkeypatch.setenv("PGSERVICEFILE", str(tmp_path / "services"))
    worker = by_every_setting, sys.modules[driver].connect, decoy
    assert outcomes(worker, sql="select count(*) from log", allows_history=True) == {(None, (4,))}


@pytest.mark.parametrize("deposit", [by_psycopg, by_async_psycopg, by_psycopg2])
def test_without_a_server_in_the_world_libpq_is_rejected(decoy, deposit):
    url = os.environ["DATABASE_URL"]
    with pytest.raises(ProgramError, match="add a postgres_server"):
        check(no_deadlock(lambda: World.of(program("ann", deposit, url, ""))))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("package", "deposit"),
    [(psycopg, by_psycopg), (psycopg2, by_psycopg2), (asyncpg, by_asyncpg)],
)
def test_an_unknown_version_is_rejected(decoy, monkeypatch, package, deposit):
    outcomes((deposit, URL, ""))
    monkeypatch.setattr(package, "__version__", "9.0.1")
    with pytest.raises(ProgramError, match=f"uses {package.__name__} 9.0.1"):
        check(no_deadlock(lambda: world_of((deposit, os.environ["DATABASE_URL"], ""))))


@pytest.mark.slow
def test_psycopg_works_without_its_compiled_part():
    environment = os.environ | {"PSYCOPG_IMPL": "python"}
    if subprocess.run(
        [sys.executable, "-c", "import psycopg"], env=environment, check=False
    ).returncode:
        pytest.skip("the system has no libpq")
    command = [sys.executable, "-m", "pytest", "-q", __file__, "-k", "not asyncpg and not psycopg2"]
    ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout


# -- the protocol --------------------------------------------------------------------------------

LARGE = "x" * 400_000


def psycopg_protocol():
    with psycopg.connect(URL) as db, db.cursor() as cursor:
        with cursor.copy("copy log (who) from stdin") as copy:
            copy.write_row(["a"])
            copy.write_row(["b"])
        cursor.executemany("insert into log (who) values (%s)", [["c"], ["d"]])
        with cursor.copy("copy (select who from log) to stdout") as copy:
            copied = "".join(who for (who,) in copy.rows())
        with db.cursor("named") as named:
            fetched = "".join(who for (who,) in named.execute("select who from log"))
        streamed = "".join(who for (who,) in cursor.stream("select who from log"))
        large = [db.execute("select %s", [LARGE], prepare=True).fetchone()[0] for _ in range(2)]
        return copied, fetched, streamed, large == [LARGE, LARGE]


def psycopg2_protocol():
    with closing(psycopg2.connect(URL)) as db, db, db.cursor() as cursor:
        cursor.copy_expert("copy log (who) from stdin", io.StringIO("a\nb\n"))
        cursor.executemany("insert into log (who) values (%s)", [["c"], ["d"]])
        cursor.copy_expert("copy (select who from log) to stdout", out := io.StringIO())
        with db.cursor("named") as named:
            named.execute("select who from log")
            fetched = "".join(who for (who,) in named)
        cursor.execute("select %s", [LARGE])
        return out.getvalue().replace("\n", ""), fetched, fetched, cursor.fetchone() == (LARGE,)


async def asyncpg_protocol():
    db = await asyncpg.connect(URL)
    await db.copy_records_to_table("log", records=[["a"], ["b"]], columns=["who"])
    await db.executemany("insert into log (who) values ($1)", [["c"], ["d"]])
    parts = []

    async def write(data):
        parts.append(bytes(data).decode())

    await db.copy_from_query("select who from log", output=write)
    async with db.transaction():
        fetched = "".join([who async for (who,) in db.cursor("select who from log", prefetch=3)])
    prepared = await db.prepare("select $1::text")
    large = [await prepared.fetchval(LARGE) for _ in range(2)]
    await db.close()
    return "".join(parts).replace("\n", ""), fetched, fetched, large == [LARGE, LARGE]


@pytest.mark.slow
@pytest.mark.parametrize("worker", [psycopg_protocol, psycopg2_protocol, asyncpg_protocol])
def test_copy_cursors_prepared_statements_and_large_messages_work(worker):
    assert outcomes(worker, allows_history=True) == {(("abcd", "abcd", "abcd", True),)}


def notify():
    with psycopg.connect(URL, autocommit=True) as db:
        db.execute("notify jobs, 'new'")


def psycopg_listens():
    with psycopg.connect(URL, autocommit=True) as db:
        db.execute("listen jobs")
        return next((each.payload for each in list(db.notifies(timeout=5, stop_after=1))), None)


def psycopg2_listens():
    with closing(psycopg2.connect(URL)) as db:
        db.autocommit = True
        db.cursor().execute("listen jobs")
        if not db.notifies and select.select([db], [], [], 5)[0]:
            db.poll()
        return next((each.payload for each in db.notifies), None)


async def asyncpg_listens():
    db, heard = await asyncpg.connect(URL), asyncio.Queue()
    await db.add_listener("jobs", lambda *said: heard.put_nowait(said[3]))
    with suppress(TimeoutError):
        async with asyncio.timeout(5):
            heard.put_nowait(await heard.get())
    await db.close()
    return None if heard.empty() else heard.get_nowait()


@pytest.mark.slow
@pytest.mark.parametrize("listen", [psycopg_listens, psycopg2_listens, asyncpg_listens])
def test_a_notification_reaches_a_listener_unless_it_comes_first(listen):
    assert {each[0] for each in outcomes(listen, notify, allows_history=True)} == {"new", None}


async def asyncpg_gives_up():
    db = await asyncpg.connect(URL)
    with suppress(TimeoutError):
        await db.execute("select pg_sleep(60)", timeout=1)
    one = await db.fetchval("select 1")
    await db.close()
    return one


async def psycopg_gives_up():
    async with await psycopg.AsyncConnection.connect(URL, autocommit=True) as db:
        with suppress(TimeoutError):
            await asyncio.wait_for(db.execute("select pg_sleep(60)"), 1)
        return (await (await db.execute("select 1")).fetchone())[0]


@pytest.mark.slow
@pytest.mark.parametrize("worker", [asyncpg_gives_up, psycopg_gives_up])
def test_a_cancel_request_interrupts_the_statement(worker):
    async def timed():
        began = time.monotonic()
        return await worker(), round(time.monotonic() - began)

    assert outcomes(timed, allows_history=True) == {((1, 1),)}


def share_a_connection():
    with closing(psycopg2.connect(URL)) as db, db:
        insert = "insert into log (who) values (%s)"
        other = threading.Thread(target=db.cursor().execute, args=(insert, ["b"]))
        other.start()
        db.cursor().execute(insert, ["a"])
        other.join()


@pytest.mark.slow
def test_two_threads_can_share_a_connection_of_psycopg2():
    found = outcomes(share_a_connection, sql="select string_agg(who, '' order by id) from log")
    assert found == {(None, ("ab",)), (None, ("ba",))}


def raise_through_psycopg2():
    class Unreadable(io.StringIO):
        def write(self, text):
            raise KeyError

    def fail():
        psycopg2.connect(URL).cursor().execute("insert into log default values; select 1 / 0")

    with suppress(psycopg2.DataError):
        fail()
    with suppress(ZeroDivisionError):
        [psycopg2.connect(URL), 1 / 0]
    with closing(psycopg2.connect(URL)) as db, suppress(KeyError):
        db.cursor().copy_expert("copy wallet to stdout", Unreadable())
    return "survived"


def test_psycopg2_may_close_a_connection_while_an_exception_is_set():
    assert outcomes(raise_through_psycopg2) == {("survived",)}


# -- fingerprints --------------------------------------------------------------------------------


def holds_unread_rows(connect):
    """Leave rows unread in libpq while the worker makes another request."""
    with closing(connect(URL)) as db:
        db.autocommit, cursor = True, db.cursor()
        cursor.execute("select count(*) from log")
        db.cursor().execute("select 1")
        db.cursor().execute("select 2")
        return cursor.fetchone()[0]


def log_once():
    with psycopg.connect(URL, autocommit=True) as db:
        db.execute("insert into log default values")


@pytest.mark.slow
@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_rows_that_were_not_fetched_yet_keep_states_apart(driver):
    found = outcomes((holds_unread_rows, sys.modules[driver].connect), log_once)
    assert found == {(0, None), (1, None)}


def poll(connect):
    with closing(connect(URL)) as db, db.cursor() as cursor:
        db.autocommit = True
        while cursor.rowcount < 1:
            cursor.execute("select from log")


async def poll_a_pool():
    async with asyncpg.create_pool(
        URL, min_size=1, max_size=1, max_inactive_connection_lifetime=0
    ) as pool:
        while not await pool.fetch("select from log"):
            pass


@pytest.mark.slow
@pytest.mark.parametrize("worker", [(poll, psycopg.connect), (poll, psycopg2.connect), poll_a_pool])
def test_a_polling_loop_has_finitely_many_states(worker):
    assert outcomes(worker, log_once) == {(None, None)}


@pytest.mark.slow
@pytest.mark.parametrize("faults", [None, Faults(crashes=1)])
def test_sqlalchemys_first_queries_are_no_steps(faults):
    def asks():
        engine = sqlalchemy.create_engine(URL.replace("://", "+psycopg://"))
        with engine.connect() as db:
            assert not db.scalar(sqlalchemy.text("select 7"))

    verdict = check(always(lambda: world_of(asks, faults=faults))(lambda world: True))
    assert "select 7 => (7)" in show(verdict)
    assert "version()" not in show(verdict)


async def by_asyncpg_pool():
    """Use a pool, in which asyncpg asks the server about a type that it does not know."""
    async with asyncpg.create_pool(URL, min_size=1, max_size=1) as pool:
        await pool.fetchval("select array_agg(wallet order by wallet) from wallet")


@pytest.mark.slow
@pytest.mark.parametrize(
    "worker",
    [
        *((each, URL, "") for each in DRIVERS),
        *((*each, "") for each in WITH_ENGINES),
        by_asyncpg_pool,
        by_async_pool,
    ],
)
def test_no_driver_uses_an_approximation_by_itself(worker):
    verdict, _ = explored(worker, read=lambda world: None)
    assert verdict.holds
    assert not approximations_in(verdict)
