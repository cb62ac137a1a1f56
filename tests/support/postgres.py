"""Worlds with a real PostgreSQL server, for the tests of `postgres_server`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from happysim import Faults, World, bfs, check, postgres_server, program, quiescent
from happysim.programs.servers.machine import missing
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.virtual_clock import unsupported
from tests.support.approximations import is_complete

_WHY_NOT = unsupported() or missing(Postgres)
needs_postgres = pytest.mark.skipif(bool(_WHY_NOT), reason=_WHY_NOT)

URL = "postgresql://db/postgres"
# Most tests share it, because the server restarts for each new schema.
WALLETS = """
create table wallet (id int primary key, coins int);
insert into wallet values (1, 0), (2, 0);
create table log (id serial, who text);
create sequence spare;
"""
NAMES = ("ann", "bob", "cy")


def world_of(
    *workers: Any, setup: Any = WALLETS, faults: Faults | None = None, **how: Any
) -> World:
    """Return a world with a program for each worker: a function, or one with its arguments."""
    calls = (each if isinstance(each, tuple) else (each,) for each in workers)
    programs = (program(name, *call, **how) for name, call in zip(NAMES, calls, strict=False))
    return World.of(postgres_server("db", setup=setup), *programs, faults=faults)


def explored(*workers: Any, read: Callable[[World], Any], **options: Any) -> tuple[Any, set[Any]]:
    """Search all states. Return the verdict, and what `read` gives for each final state."""
    found = set()

    @quiescent(lambda: world_of(*workers, **options))
    def ends(world: World) -> bool:
        found.add(read(world))
        return True

    return check(ends, by=bfs(), max_worlds=3000), found


def outcomes(
    *workers: Any, sql: str = "", allows_history: bool = False, **options: Any
) -> set[Any]:
    """Return the final results of the workers, followed by the rows of `sql`, over all runs."""

    def read(world: World) -> tuple[Any, ...]:
        results = (world[name].result for name in NAMES[: len(workers)])
        return *results, *(world["db"].query(sql) if sql else ())

    verdict, found = explored(*workers, read=read, **options)
    assert is_complete(verdict), verdict
    assert not getattr(verdict, "bounds", "")
    by_history = [each for each in verdict.notes if "history" in each]
    assert allows_history or not by_history, by_history
    return found
