"""`happysim try` sets up an app's database, and saves failures as traces that replay."""

from __future__ import annotations

import shlex
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest

from happysim.front.commands.try_app import time_budget
from happysim.front.commands.try_app.planner import Plan
from happysim.front.commands.try_app.trials import trials_of
from happysim.programs.http_clients import Answer, Request
from tests.support.postgres import needs_postgres
from tests.support.tables import slow_case

pytest.importorskip("starlette")

SCHEMA = "create table stock (n int); insert into stock values (1)"
HEAD = """
import asyncio, sqlite3
from contextlib import closing
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

async def buy(request):
    [(left,)] = await sql("select n from stock")
    await asyncio.sleep(0.01)
    await sql(f"update stock set n = {left} - 1")
    return JSONResponse(left)

app = Starlette(routes=[Route("/buy", buy, methods=["POST"])])

async def migrate():
    for statement in SCHEMA.split(";"):
        await sql(statement)
""".replace("SCHEMA", repr(SCHEMA))
SQLITE = """
async def sql(statement):
    with closing(sqlite3.connect("shop.db")) as db, db:
        return db.execute(statement).fetchall()
"""
POSTGRES = """
import asyncpg

async def sql(statement):
    db = await asyncpg.connect("postgresql://db.invalid/shop")
    try:
        return await db.fetch(statement)
    finally:
        await db.close()
"""
FIX = ("n = {left} - 1", "n = n")
RACE = "POST /buy got 200 1, expected 200 0"


@pytest.fixture(autouse=True)
def _one_run_each(monkeypatch, request):
    if "search" not in request.node.name:
        monkeypatch.setattr(time_budget, "_RUNS", (1,))
        monkeypatch.setattr(time_budget.TimeBudget, "_search", lambda *_, **__: None)


def replay_in(out: str) -> list[str]:
    line = next(each for each in out.splitlines() if each.startswith("replay: happysim "))
    return shlex.split(line)[2:]


@pytest.mark.parametrize(
    "setup", ["schema.sql", slow_case("migrations"), slow_case("shop:migrate")]
)
def test_a_setup_fills_a_copy_of_the_sqlite_file(project, setup) -> None:
    project.write("shop.py", HEAD + SQLITE)
    project.write("schema.sql", SCHEMA)
    for name, text in zip(("9_up", "10_up", "9_down"), (*SCHEMA.split(";"), "?"), strict=True):
        project.write(f"migrations/{name}.sql", text)
    said = project.run("try", "shop:app", "--setup", setup)
    assert (said.code, RACE in said.out) == (1, True), said
    assert not (project.root / "shop.db").exists()


LOADED = """
NAMESPACES, CALLS = [globals()], []

def load():
    assert NAMESPACES
    exec("import shop; shop.CALLS.append(1); shop.asyncio.run(shop.migrate())", {})
"""


@pytest.mark.slow
def test_a_migration_that_loads_code_leaves_the_apps_objects_alone(project) -> None:
    source = HEAD.replace("    [(left,)]", "    assert not CALLS\n    [(left,)]")
    project.write("shop.py", source + SQLITE + LOADED)
    said = project.run("try", "shop:app", "--setup", "shop:load")
    assert (said.code, RACE in said.out) == (1, True), said


@pytest.mark.slow
def test_a_real_file_keeps_its_content_and_what_was_committed_survives_a_crash(project) -> None:
    project.write("shop.py", (HEAD + SQLITE).replace("await asyncio.sleep(0.01)", ""))
    with closing(sqlite3.connect(project.root / "shop.db")) as db:
        db.executescript("pragma journal_mode=wal; create table stock (n int)")
    before = (project.root / "shop.db").read_bytes()
    said = project.run("try", "shop:app", "--setup", SCHEMA, "--folder", "shop.db")
    assert said.code == 0, said
    assert (project.root / "shop.db").read_bytes() == before


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ([], "(no such table: stock): create the app's tables with --setup schema.sql"),
        slow_case(["--setup", "create table other (n)"], "--setup has not created it"),
        slow_case(["--setup", "create nonsense"], '--setup failed in SQLite: near "nonsense"'),
        (["--setup", "missing.sql"], "there is no such file"),
        (["--setup", "shop:sql"], "name a function without parameters"),
    ],
)
def test_a_missing_table_or_a_bad_setup_is_not_a_broken_app(project, options, message) -> None:
    project.write("shop.py", HEAD + SQLITE)
    said = project.run("try", "shop:app", *options)
    assert (said.code, message in said.err) == (2, True), said


@pytest.mark.slow
@needs_postgres
@pytest.mark.parametrize(
    ("options", "code", "message"),
    [
        ([], 2, '(relation "stock" does not exist): create the app\'s tables with --setup'),
        (["--setup", SCHEMA], 1, RACE),
        (["--setup", "shop:migrate"], 1, RACE),
    ],
)
def test_a_setup_fills_the_private_postgres_server(project, options, code, message) -> None:
    project.write("shop.py", HEAD + POSTGRES)
    command = [sys.executable, "-m", "happysim", "try", "shop:app", "--postgres", "--seconds", "60"]
    done = subprocess.run([*command, *options], capture_output=True, text=True, check=False)
    assert (done.returncode, message in done.stdout + done.stderr) == (code, True), done


@pytest.mark.slow
def test_a_failure_replays_until_it_is_fixed(project) -> None:
    project.write("shop.py", HEAD + SQLITE)
    with closing(sqlite3.connect(project.root / "shop.db")) as db:
        db.executescript(SCHEMA)
    command = replay_in(project.run("try", "shop:app", "--slow", "0.2").out)
    assert command[0] == "replay"
    said = project.run(*command)
    assert (said.code, RACE in said.out) == (1, True), said
    project.edit("shop.py", FIX)
    assert project.run(*command).code == 0


@pytest.mark.slow
def test_a_trace_holds_no_header_and_runs_no_setup(project) -> None:
    project.write("shop.py", HEAD + SQLITE)
    options = "--setup", "shop:migrate", "--header", "X-Key: secret"
    command = replay_in(project.run("try", "shop:app", *options).out)
    assert "secret" not in (project.root / command[-1]).read_text()
    assert project.run(*command).code == 1
    said = project.run("replay", command[-1])
    assert said.code == 2
    assert "run: happysim try shop:app --header=... --setup=... --replay .happysim/" in said.err


@pytest.mark.slow
def test_a_failure_that_a_search_has_found_replays_by_its_steps(project, monkeypatch) -> None:
    monkeypatch.setattr(time_budget, "_RUNS", ())
    project.write("shop.py", HEAD + SQLITE)
    command = replay_in(project.run("try", "shop:app", "--setup", SCHEMA).out)
    assert "fire programs next" in (project.root / command[-1]).read_text()
    monkeypatch.setattr(time_budget.TimeBudget, "spend", lambda *_: None)
    said = project.run(*command)
    assert (said.code, RACE in said.out) == (1, True), said


def test_the_likeliest_races_come_first_and_unlikely_trials_are_short() -> None:
    lines = [f"GET /api/{each}" for each in ("notes", "users", "tags", "pages", "orders")]
    lines += ["DELETE /api/notes/1", "POST /api/orders"]
    plans = [Plan(Request(*each.split()), answer=Answer("200")) for each in lines]
    trials = {each.title: each for each in trials_of(plans, plans[:5])}
    assert [title for title, each in trials.items() if each.is_likely] == [
        "POST /api/orders, twice at once",
        "DELETE /api/notes/1, twice at once",
        "POST /api/orders, cancelled",
        "DELETE /api/notes/1, cancelled",
        "POST /api/orders, with a crash",
        "DELETE /api/notes/1, with a crash",
        "GET /api/notes and DELETE /api/notes/1, at once",
        "GET /api/orders and POST /api/orders, at once",
    ]
    assert len(trials["POST /api/orders, twice at once"].later) == 5
    assert trials["GET /api/tags and POST /api/orders, at once"].later == (plans[4].request,)
