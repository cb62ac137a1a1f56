"""`redis_server` and `postgres_server`: a real, private server as a process of a world."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import FreezeError, HappysimError, ProtocolError, ScenarioError
from happysim.programs.config import US_PER_S, ProgramConfig, in_one_world
from happysim.programs.errors import StartAgain
from happysim.programs.program import Program, program
from happysim.programs.schedulers.runs.server_run import ServerRun
from happysim.programs.server_engine import Engine
from happysim.programs.servers.machine import Machine, State
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.postgres.setup_script import run_script
from happysim.programs.servers.redis.engine import Redis
from happysim.programs.servers.relay import guard_drivers, relay_of
from happysim.programs.states.instance import TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.sandbox import error_marks
from happysim.sandbox.ownership import Ownership

__all__ = ["ENGINES", "postgres_server", "redis_server", "server", "server_after_outside"]

# By the word that options use, as in `happysim try --redis`.
ENGINES: dict[str, type[Engine]] = {"postgres": Postgres, "redis": Redis}
_DAY_US = 86_400 * US_PER_S
# The name of the program that runs a setup, or a function of a property.
_HELPER = "setup~"
LATENCY = 0.0


def redis_server(
    name: str,
    *,
    setup: Callable[[], Any] | None = None,
    latency: float | tuple[float, float] = LATENCY,
) -> Program:
    """Run a real Redis or Valkey server as a process in a `World`.

    happysim starts a private server on a Unix socket in a temporary folder, and removes both when
    it exits. It never connects to an existing server: redis-py reaches this one whatever its URL
    says, and programs see `REDIS_URL`. If a world has several, use their names as host names.

    A search explores the order of commands, two orders of an unordered reply, and two pages of a
    scan. The verdict names each command that is not known to be exact. `Faults` adds lost requests
    and replies (`drops`), clients that crash, and clients that stall past a lease (`pauses`). TTLs
    and blocking timeouts follow virtual time. The server itself never fails.

    A property reads the server as `world[name]`. Neither method changes its state:

    - `query(*words, db=None)`: the reply to one command, as in `query("GET", "total")`. Strings
      are decoded as UTF-8 if possible. `db` defaults to the first database that has keys.
    - `run(function, *arguments)`: the result of a function that uses a driver.

    For both, the time is just after the last request that depended on the clock.

    A world with a server can hold only programs and servers, and cannot be simulated.

    Args:
        name: Its name in the world, which is also its host name.
        setup: A function or coroutine function that writes the initial data through a driver. It
            runs once, as a program, so its changes to Python objects are discarded.
        latency: The time that a request takes to arrive, in seconds: a number or a range.

    Raises:
        ProtocolError: If an argument is invalid.
        ProgramError: From `World.of`, if the server is not installed or has no virtual clock on
            this platform.
    """
    return server(Redis, name, setup, latency)


def postgres_server(
    name: str,
    *,
    setup: str | Callable[[], Any] | None = None,
    latency: float | tuple[float, float] = LATENCY,
) -> Program:
    """Run a real PostgreSQL server, version 15 or later, as a process in a `World`.

    happysim starts a private server on a Unix socket in a temporary folder, and removes both when
    it exits. It never connects to an existing server: psycopg, psycopg2, asyncpg and SQLAlchemy
    reach this one whatever their URL says, and programs see `DATABASE_URL`. If a world has
    several, the host name must be one of theirs. Each has one database. A user name that is not
    one of its roles stands for the superuser, and passwords and TLS options are ignored.

    A search explores the order of requests, which waiter gets a released lock, and what may run
    between a statement outside a transaction and its commit. Otherwise a request is atomic except
    where it waits; the verdict says so if it has several queries, or calls a function. `Faults`
    adds lost requests and replies (`drops`), clients that crash, and clients that stall (`pauses`).
    `now()`, `pg_sleep`, deadlock detection and timeouts follow virtual time. UUIDs are unique and
    repeatable. So is `random()`, but the verdict is then at best a sample. The server itself never
    fails.

    Large objects, `pg_stat_*`, `xmin`, `pg_terminate_backend`, foreign servers, `CREATE DATABASE`,
    and `currval` outside the transaction of its `nextval` are rejected by name.

    A property reads the committed data as `world[name]`. Neither method changes it:

    - `query(sql, *parameters)`: the rows of one statement, as a list of tuples. `$1`, `$2` and so
      on stand for the parameters.
    - `run(function, *arguments)`: the result of a function that uses a driver.

    For both, the time is just after the last request that depended on the clock.

    A world with a server can hold only programs and servers, and cannot be simulated.

    Args:
        name: Its name in the world, which is also its host name.
        setup: SQL that creates the schema and the initial rows, or a function or coroutine function
            that does so through a driver. A function runs once, as a program, so its changes to
            Python objects are discarded.
        latency: The time that a request takes to arrive, in seconds: a number or a range.

    Raises:
        ProtocolError: If an argument is invalid.
        ProgramError: From `World.of`, if the server is not installed or has no virtual clock on
            this platform.
    """
    if isinstance(setup, str):
        return server(Postgres, name, None, latency, partial(run_script, setup))
    return server(Postgres, name, setup, latency)


def server(
    kind: type[Engine],
    name: str,
    setup: Callable[[], Any] | None = None,
    latency: float | tuple[float, float] = LATENCY,
    before: Callable[[Machine, State], State] | None = None,
) -> Program:
    """Return the process for a real server of `kind`, such as Redis, to put into a world.

    `before` maps the server's empty state to the one in which `setup` starts.
    """
    if setup is not None and not callable(setup):
        raise ProtocolError(
            f"{kind.function}({name!r}, setup={setup!r}): pass a function without calling it"
            + (", or SQL as one string" if kind is Postgres else "")
        )
    try:
        made = program(
            name, _no_code, latency=latency, daemon=True, overlaps=0, cuts=0, preemptions=0
        )
    except ProtocolError as error:
        raise ProtocolError(f"{kind.function}: {error}") from None
    guard_drivers(kind)
    caller = sys._getframe(2).f_globals.get("__name__")

    def prepare(machine: Machine, state: State) -> State:
        state = state if before is None else before(machine, state)
        try:
            return state if setup is None else _run(config, state, _isolation(config, setup, ()))[1]
        except HappysimError:
            raise
        except Exception as error:
            at = error_marks.PLACE.of(error, "")
            raise ScenarioError(
                f"the setup of server {name} raised {type(error).__name__}: {error}"
                f"{at and f' ({at})'}"
            ) from error

    config = replace(
        made.happysim_config,
        server=Machine(kind, name, prepare),
        is_app=True,
        ownership=Ownership.of(caller),
    )
    vars(made)["happysim_config"] = replace(config, main=partial(_result, config, {}))
    return made


def server_after_outside(kind: type[Engine], setup: Callable[[], Any] | None = None) -> Program:
    """Declare a server of `kind` that starts with the data that imports and fixtures wrote.

    They wrote it before the check, while their drivers were redirected to a private server. `setup`
    runs after that.
    """
    relay = relay_of(kind)
    assert relay is not None
    return server(kind, kind.title.lower(), setup, before=lambda _, e: relay.state_at(e.now))


async def _no_code() -> None:
    """Stand in as the target of a server, which runs no Python code."""


def _result(
    of: ProgramConfig,
    known: dict[Any, Isolation],
    state: State,
    function: Any,
    arguments: tuple[Any, ...],
) -> Any:
    """Run `function(*arguments)` as a program against the `state` of the server `of`.

    Return its result. `known` caches the last `Isolation`, which is slow to create.
    """
    key = function, repr(arguments)
    try:
        freeze(arguments)
    except FreezeError:  # Its `repr` may not show what it holds.
        known.pop(key, None)
    if key not in known:
        known.clear()
        known[key] = _isolation(of, function, arguments)
    return _run(of, state, known[key])[0]


def _isolation(of: ProgramConfig, function: Any, arguments: tuple[Any, ...]) -> Isolation:
    helper = replace(
        program("setup", function, *arguments, latency=0).happysim_config, name=_HELPER
    )
    return Isolation(in_one_world([helper, replace(of, latency=(0, 0))])[0])


def _run(of: ProgramConfig, state: State, isolation: Isolation) -> tuple[Any, State]:
    """Run the program that `isolation` belongs to against the `state` of the server `of`.

    Return the program's result and the server's next state.
    """
    served = in_one_world([isolation.config, replace(of, latency=(0, 0))])[1]
    while True:
        run = ServerRun([Instance(isolation, TURNS_MAX)], 0, [served], state)
        try:
            result = run.to_the_end(_DAY_US)[_HELPER]
        except StartAgain:
            continue
        finally:
            run.close()
        run.finish()
        return result, run.states[of.name]
