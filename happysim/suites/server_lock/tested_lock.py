"""The user's servers and client code, and the world in which a scenario runs them.

A server is either real, such as Redis, or an ordinary program. A program needs time to start, and
no fault crashes it, because a lock in memory need not survive that.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from typing import Any

from happysim.errors import ScenarioError
from happysim.programs.config import US_PER_S
from happysim.programs.program import Program, program
from happysim.programs.servers.postgres.engine import Postgres
from happysim.sandbox.annotations import signature
from happysim.suites.server_lock.contenders import (
    Limits,
    Turn,
    contender,
    timer,
    until_connected,
    until_error,
)
from happysim.suites.server_lock.rules import NAMES, TIMER, TITLE
from happysim.suites.server_lock.scenarios import UNIT, Row
from happysim.worlds.world import World

# The default of `program`, in microseconds. A few such packets would use up a short lease.
_DEFAULT_LATENCY = 0, US_PER_S // 10


def servers_in(server: object) -> list[Program]:
    """Return the programs in the argument `server`, or raise `ScenarioError`."""
    servers: list[Any] = [*server] if isinstance(server, list | tuple) and server else [server]
    for each in servers:
        if not isinstance(each, Program):
            raise ScenarioError(
                f'{TITLE}: {each!r:.60} is not a server; pass redis_server("db"), '
                'postgres_server("db") or program("locks", main) first, or a list of them'
            )
        if each.name in (*NAMES, TIMER):
            raise ScenarioError(
                f"{TITLE}: the suite has a program named {each.name!r}; rename the server"
            )
    return servers


@dataclass(frozen=True)
class LockUnderTest:
    """The arguments of `server_lock` that decide its worlds."""

    servers: Sequence[Program]
    acquire: Callable[..., Any] | None
    release: Callable[[Any], Any] | None
    worker: Any
    expiry: float | None
    patience: float
    allows: Sequence[str]

    @property
    def has_programs(self) -> bool:
        """Whether a server is an ordinary program."""
        return not all(each.happysim_config.server for each in self.servers)

    @property
    def has_postgres(self) -> bool:
        """Whether a server is PostgreSQL."""
        machines = (server.happysim_config.server for server in self.servers)
        return any(machine and machine.kind is Postgres for machine in machines)

    @property
    def startup(self) -> float:
        """The seconds that the servers may take to start."""
        return self.patience / 2 if self.has_programs else 0

    def world(self, row: Row) -> World:
        """Return the initial state of the scenario `row`."""
        clients = []
        for name, turns in zip(NAMES, row.plan, strict=False):
            client = self._worker(name, row) if self.worker else self._contender(name, turns, row)
            if row.exhaustive:  # An id of random letters would multiply its states by hundreds.
                client = _with(client, branches_max=3)
            if self.has_programs:
                client = _with(client, latency=_microseconds(row.latency_min, row.latency_min))
            clients.append(_with(client, has_own_machine=True))
        servers = [_in_scenario(each, row) for each in self.servers]
        if row.faults.partitions:
            servers = [_with(server, tcp_deadline_max=self.patience) for server in servers]
        clock, faults = program(TIMER, timer(*row.spans)), row.faults
        if faults.droppable:
            faults = replace(faults, droppable=(*faults.droppable, *(e.name for e in servers)))
        return World.of(*servers, *clients, clock, faults=faults, allows=self.allows)

    def _contender(self, name: str, turns: Sequence[Turn], row: Row) -> Program:
        assert self.acquire
        faults, expiry, is_first = row.faults, self.expiry or 0, name == NAMES[0]
        # The first grant comes at an unknown time if the server needs time to start.
        has_cue = row.follows_first and self.has_programs
        limits = Limits(
            retry=(expiry or UNIT) / 2,
            errors=faults.drops + faults.pauses,
            slowest=expiry / 2 if faults.drops else 0,
            slices=5 if name in (faults.crashable or ()) else 1,
            startup=self.startup,
            cues=NAMES[1 : len(row.plan)] if has_cue and is_first else (),
            awaits_cue=has_cue and not is_first,
        )
        if row.long_hold and is_first:
            # Its lease may have begun as soon as it asked.
            limits = limits._replace(slowest=expiry / 16)
        elif row.long_hold:
            # A client's own timeout may end so long a wait.
            limits = limits._replace(errors=inf, retry=row.long_hold / 2)
        elif faults.partitions:
            limits = limits._replace(errors=inf)
        acquire = partial(self.acquire, *_name_for(self.acquire, name))
        return program(name, contender(acquire, self.release, turns, limits), daemon=True)

    def _worker(self, name: str, row: Row) -> Program:
        worker = self.worker
        has_errors = row.faults.drops or row.faults.pauses or row.faults.partitions
        target = worker(*_name_for(worker, name)) if isinstance(worker, type) else worker
        made = program(name, target, *_name_for(getattr(target, "run", target), name), daemon=True)
        main = made.happysim_config.main
        if self.has_programs:
            # A worker that a fault has stopped may still say that it leads, so it must stay down.
            errors = ConnectionRefusedError if has_errors else OSError
            main = until_connected(main, errors, self.startup)
        if row.faults.partitions:
            made = _with(made, tcp_deadline_max=self.expiry)
        if has_errors:
            return _with(made, main=until_error(main), may_exit=True)
        return _with(made, main=main)


def _in_scenario(server: Program, row: Row) -> Program:
    """Return `server` as a daemon with the latency of `row`, unless it has its own."""
    config = server.happysim_config
    latency = config.latency
    if not any(latency) or (latency == _DEFAULT_LATENCY and not config.server):
        latency = _microseconds(0, row.latency)
    least, _ = _microseconds(row.latency_min, 0)
    latency = latency[0] + least, latency[1] + least
    return _with(server, latency=latency, daemon=True, has_own_machine=True)


def _microseconds(least: float, most: float) -> tuple[int, int]:
    return round(least * US_PER_S), round(most * US_PER_S)


def _name_for(function: Any, name: str) -> list[str]:
    """Return the arguments for `function`: the contender's `name` if it needs one."""
    wanted = signature(function).parameters.values() if callable(function) else ()
    return [name] if any(e.default is e.empty and e.kind < e.VAR_POSITIONAL for e in wanted) else []


def _with(process: Program, **changes: Any) -> Program:
    """Return a copy of the program or server `process`, with `changes` to its configuration."""
    made = Program(process.name)
    vars(made)["happysim_config"] = replace(process.happysim_config, **changes)
    return made
