"""happysim beside frontrun, on races between two workers in PostgreSQL.

    pip install 'frontrun[sql]' psycopg2-binary
    python -m benchmarks.bugs.postgres

Each case has a bug to find and a fix to check completely. Each tool runs in a process of its own,
with a private server. The CPU time includes the server's. It excludes the server's start, and a
first case that warms the tool up. frontrun does not reproduce what it finds.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import psycopg2
from psycopg2.errors import SerializationFailure

from benchmarks.harness.arguments import parse
from benchmarks.harness.cpu import cpu_seconds
from happysim import World, check, postgres_server, program, quiescent
from happysim.programs.servers.machine import missing
from happysim.programs.servers.postgres.cluster import find_postgres
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.virtual_clock import unsupported

WORKERS = ("ann", "bob")


def connect() -> Any:
    return closing(psycopg2.connect(os.environ["DATABASE_URL"]))


def deposit(name: str, fixed: bool) -> None:
    with connect() as db, db, db.cursor() as sql:
        sql.execute("select coins from wallet where id = 1" + " for update" * fixed)
        sql.execute("update wallet set coins = %s where id = 1", [sql.fetchone()[0] + 10])


def go_off_call(name: str, fixed: bool) -> None:
    with connect() as db:
        db.set_session("SERIALIZABLE" if fixed else "REPEATABLE READ")
        with suppress(SerializationFailure), db, db.cursor() as sql:
            sql.execute("select count(*) from doctor where on_call")
            if sql.fetchone()[0] > 1:
                sql.execute("update doctor set on_call = false where name = %s", [name])


def claim(name: str, fixed: bool) -> None:
    with connect() as db, db, db.cursor() as sql:
        sql.execute("select id from job where runs = 0 limit 1" + " for update" * fixed)
        if row := sql.fetchone():
            sql.execute("update job set runs = runs + 1 where id = %s", row)


def book(name: str, fixed: bool) -> None:
    with connect() as db, db, db.cursor() as sql:
        sql.execute("select seats from room where id = 1" + " for update" * fixed)
        (seats,) = sql.fetchone()
        sql.execute("select count(*) from booking where room = 1")
        if sql.fetchone()[0] < seats:
            sql.execute("insert into booking (guest, room) values (%s, 1)", [name])


class Case(NamedTuple):
    worker: Callable[[str, bool], None]
    schema: str
    rows: str
    invariant: str


CASES = {
    "lost update": Case(
        deposit,
        "create table wallet (id int primary key, coins int)",
        "delete from wallet; insert into wallet values (1, 0)",
        "select coins = 20 from wallet",
    ),
    "write skew": Case(
        go_off_call,
        "create table doctor (name text primary key, on_call bool)",
        "delete from doctor; insert into doctor values ('ann', true), ('bob', true)",
        "select bool_or(on_call) from doctor",
    ),
    "job run twice": Case(
        claim,
        "create table job (id int primary key, runs int)",
        "delete from job; insert into job values (1, 0)",
        "select runs = 1 from job",
    ),
    "overbooking": Case(
        book,
        "create table room (id int primary key, seats int);"
        "create table booking (guest text primary key, room int)",
        "delete from booking; delete from room; insert into room values (1, 1)",
        "select count(*) = 1 from booking",
    ),
}


def by_happysim(case: Case, fixed: bool) -> bool:
    def scenario() -> World:
        db = postgres_server("db", setup=f"{case.schema}; {case.rows}")
        return World.of(db, *(program(each, case.worker, each, fixed) for each in WORKERS))

    @quiescent(scenario)
    def is_right(world: World) -> bool:
        return bool(world["db"].query(case.invariant) == [(True,)])

    verdict = check(is_right)
    assert verdict.holds or verdict.broken, verdict
    return bool(verdict.holds)


def run(sql: str) -> Any:
    with connect() as db, db, db.cursor() as cursor:
        cursor.execute(sql)
        return cursor.description and cursor.fetchone()[0]


def by_frontrun(case: Case, fixed: bool) -> bool:
    import frontrun  # noqa: PLC0415 - it patches the process

    run(case.schema.replace("create table", "create table if not exists"))
    result = frontrun.explore(
        setup=partial(run, case.rows),
        workers=[lambda _, name=name: case.worker(name, fixed) for name in WORKERS],
        invariant=lambda _: run(case.invariant),
        reproduce_on_failure=0,
        lock_timeout=2000,
    )
    return bool(result.property_holds)


@contextmanager
def plain_server() -> Iterator[None]:
    """Run a server on a Unix socket in a temporary folder, and name it in `DATABASE_URL`."""
    tools, user = Path(str(find_postgres())).parent, None if os.geteuid() else 65534
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, user or -1, -1)
        environment = {key: each for key, each in os.environ.items() if key != "LD_PRELOAD"}
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        options: dict[str, Any] = {"cwd": folder, "user": user, "env": environment, **quiet}
        subprocess.run([tools / "initdb", "-NAtrust", "-Upostgres", "data"], check=True, **options)
        command = [tools / "postgres", "-FDdata", f"-k{folder}", "--listen_addresses="]
        os.environ["DATABASE_URL"] = f"host={folder} user=postgres"
        with subprocess.Popen(command, **options) as server:
            try:
                while server.poll() is None:
                    with suppress(psycopg2.OperationalError), connect():
                        break
                    time.sleep(0.05)
                yield
            finally:
                server.terminate()


def measure(holds: Callable[[Case, bool], bool], count: int) -> None:
    holds(CASES["lost update"], False)
    for name, case in list(CASES.items())[:count]:
        for fixed in False, True:
            cpu, wall = cpu_seconds(), time.perf_counter()
            is_right = holds(case, fixed) == fixed
            took = cpu_seconds() - cpu, time.perf_counter() - wall
            print(json.dumps([f"{name}, {'fix' if fixed else 'bug'}", *took, is_right]), flush=True)


def rows_of(*command: Any) -> list[Any]:
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [json.loads(each) for each in output.splitlines() if each.startswith("[")]


def compare(count: int) -> None:
    """Print the times of the first `count` cases for each tool that is installed."""
    command = [sys.executable, "-m", __spec__.name, f"--cases={count}"]
    rows = {"happysim": rows_of(*command, "--tool=happysim")}
    launcher = Path(sys.executable).with_name("frontrun")
    if launcher.exists():
        rows["frontrun"] = rows_of(launcher, *command, "--tool=frontrun")
    print(f"{'seconds: CPU (wall-clock)':26}" + "".join(f"{tool:>16}" for tool in rows))
    for results in zip(*rows.values(), strict=True):
        cells = (f"{cpu:.2f} ({wall:.2f}){'' if ok else ' wrong'}" for _, cpu, wall, ok in results)
        print(f"{results[0][0]:26}" + "".join(f"{cell:>16}" for cell in cells))
    if "frontrun" not in rows:
        print("skipped frontrun: it needs pip install 'frontrun[sql]'")
        return
    for at, clock in (1, "CPU"), (2, "wall-clock"):
        ratio = sum(row[at] for row in rows["frontrun"]) / sum(row[at] for row in rows["happysim"])
        print(f"happysim is {ratio:.1f} times as fast in {clock} time")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", type=int, default=len(CASES), help="how many to measure")
    parser.add_argument("--tool", help=argparse.SUPPRESS)
    options = parse(parser, small="--cases 1")
    if options.tool == "happysim":
        os.environ["DATABASE_URL"] = "host=db"
        measure(by_happysim, options.cases)
    elif options.tool == "frontrun":
        with plain_server():
            measure(by_frontrun, options.cases)
    elif why := unsupported() or missing(Postgres):
        print(f"skipped: {why}")
    else:
        compare(options.cases)


if __name__ == "__main__":
    main()
