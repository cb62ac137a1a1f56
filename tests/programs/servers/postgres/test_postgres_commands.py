"""PostgreSQL from the command line and from pytest: counterexamples, replays, imports, clean-up."""

import os
import select
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from happysim.programs.net import postgres_wire as wire
from happysim.programs.servers.postgres.engine import Postgres
from tests.support.postgres import needs_postgres

asyncpg = pytest.importorskip("asyncpg")
pytest.importorskip("psycopg")

pytestmark = needs_postgres


@pytest.fixture
def decoy(monkeypatch):
    """Return the URL of a listener that fails the test if anything connects to it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"postgresql://shop:secret@127.0.0.1:{listener.getsockname()[1]}/shop"
        monkeypatch.setenv("DATABASE_URL", url)
        yield url
        assert select.select([listener], [], [], 0)[0] == []


def python(folder, *arguments):
    environment = os.environ | {"COLUMNS": "250"}
    command = [sys.executable, *arguments]
    ended = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    return ended.returncode, ended.stdout + ended.stderr


BILLS = """
import asyncpg
from happysim import Faults, World, postgres_server, program, quiescent

SCHEMA = "create table bill (id uuid primary key default gen_random_uuid(), who text, cents int)"
INSERT = "insert into bill values (default, $1, $2) returning id"
async def worker():
    for _ in range(2):
        db = await asyncpg.connect("postgresql://rds.invalid/shop")
        try:
            key = await db.fetchval(INSERT, "ann", 5)
            return await db.fetchval("select cents from bill where id = $1", key)
        except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError):
            continue

def billing():
    db = postgres_server("db", setup=SCHEMA)
    return World.of(db, program("ann", worker), faults=Faults(drops=1))

@quiescent(billing)
def billed_once(world):
    return world["db"].query("select count(*) from bill") == [(1,)]
"""


@pytest.mark.slow
def test_a_counterexample_reads_as_sql_and_replays_in_a_new_process(tmp_path):
    (tmp_path / "bills.py").write_text(BILLS)
    code, output = python(tmp_path, "-m", "happysim", "check", "bills.py", "--save", "traces")
    assert code == 1, output
    assert "returning id [$1 = 'ann', $2 = 5]" in output, output
    assert "by worker (bills.py:11)" in output, output
    traces = [str(each) for each in tmp_path.rglob("*.trace")]
    code, replayed = python(tmp_path, "-m", "happysim", "replay", *traces)
    assert traces, output
    assert "diverged" not in replayed, replayed
    assert "billed_once" in replayed, replayed
    assert code == 1, replayed


def test_requests_are_split_at_statements_and_described_with_their_parameters():
    parse = wire.message(wire.PARSE, wire.Parse(b"", b"select $1,\n $2", (23, 25)).body())
    first = parse + wire.execution(b"", [b"7", b"it's"])
    second = wire.execution(b"kept", [None]) + wire.message(wire.SYNC)
    assert Postgres.split(first + second, ()) == len(first)
    assert [Postgres.split(each, ()) for each in (second, parse, second[:9])] == [len(second), 0, 0]
    assert Postgres.describe(first) == "select $1, $2 [$1 = 7, $2 = 'it''s']"
    assert Postgres.describe(second) == "EXECUTE kept [$1 = NULL]"


APP = """
import os
from fastapi import FastAPI, HTTPException
from sqlalchemy import create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

class Base(DeclarativeBase):
    pass

class Item(Base):
    __tablename__ = "item"
    id: Mapped[int] = mapped_column(primary_key=True)
    stock: Mapped[int]

assert os.environ["DATABASE_URL"] != {url!r}
app, engine = FastAPI(), create_engine({url!r}.replace("://", "+{driver}://"))
Base.metadata.create_all(engine)
with Session(engine) as session, session.begin():
    session.add(Item(id=1, stock=1))

@app.post("/buy")
def buy():
    with Session(engine) as session, session.begin():
        item = session.get(Item, 1)
        if item.stock < 1:
            raise HTTPException(409)
        item.stock -= 1
"""


@pytest.mark.slow
@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_try_gives_an_app_a_private_server_from_its_import_on(decoy, tmp_path, driver):
    pytest.importorskip("fastapi")
    (tmp_path / "app.py").write_text(APP.format(url=decoy, driver=driver))
    code, output = python(tmp_path, "-m", "happysim", "try", "app:app", "--postgres")
    assert code == 1, output
    assert output.count("UPDATE item SET stock=") >= 2, output
    assert "(app.py, line 24, in buy)" in output, output


TESTS = """
import asyncio, asyncpg, psycopg, pytest

@pytest.fixture(scope="module")
def counter():
    with psycopg.connect({url!r}) as db:
        db.execute("create table counter as select 5 as n")

async def two(add):
    async with asyncpg.create_pool({url!r}, min_size=2, max_size=2) as pool:
        await asyncio.gather(add(pool), add(pool))
        assert await pool.fetchval("table counter") == 7

async def racy(pool):
    await pool.execute("update counter set n = $1", await pool.fetchval("table counter") + 1)

@pytest.mark.every_order(postgres=True, overlaps=0)
async def test_racy(counter):
    await two(racy)

@pytest.mark.every_order(postgres=True, overlaps=0)
async def test_atomic(counter):
    await two(lambda pool: pool.execute("update counter set n = n + 1"))
"""


@pytest.mark.slow
def test_every_order_shares_a_private_server_with_fixtures(decoy, tmp_path):
    (tmp_path / "test_counter.py").write_text(TESTS.format(url=decoy))
    _, output = python(tmp_path, "-m", "pytest", "-p", "no:anyio", "-p", "no:hypothesispytest")
    assert "FAILED test_counter.py::test_racy" in output, output
    assert "1 failed, 1 passed" in output, output


KILLED = """
import os, signal
from happysim.programs.server_engine import Request
from happysim.programs.net import postgres_wire as wire
from happysim.programs.packets import End
from happysim.programs.servers.postgres.engine import Postgres

engine, startup = Postgres(), wire.message(b"", wire.VERSION + b"user\\0postgres\\0\\0")
sleep = wire.query(b"select pg_sleep(9)")
engine.send(0, Request(End("ann", "db", 5432, 0, True), (startup,), sleep))
print(engine._cluster.server.folder, *engine._cluster.pids, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.slow
def test_a_held_backend_and_the_folder_do_not_outlive_a_killed_search(tmp_path):
    code, output = python(tmp_path, "-c", KILLED)
    assert code == -signal.SIGKILL, output
    folder, pid = output.split()
    for _ in range(600):
        if not Path(folder).exists():
            break
        time.sleep(0.05)
    assert not Path(folder).exists()
    assert not Path(f"/proc/{pid}/cwd").exists()
