"""The state machine and the client scripts of Raft's simulated runs.

Each script draws from its own seeded stream. `timeout` is how long it waits for a response, and its
pauses are in proportion to that.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from itertools import count
from typing import Any

from happysim.content.prng import Random
from happysim.model.script import TimedOut, call, sleep
from happysim.protocols.raft import (
    ChangeMembership,
    ChangeRefused,
    ClientRequest,
    Configuration,
    NotLeader,
    ReadRequest,
    TransferLeadership,
)
from happysim.protocols.status import AskStatus
from happysim.spec.objects import SequentialObject

# The client that starts when faults stop, and its write. A finite client ends with `LAST_READ`.
LATE_CLIENT, LATE_WRITE, LAST_READ = "late", "late write", ReadRequest("read at the end")
ADMIN = "admin"
Names = tuple[str, ...]


@dataclass(frozen=True)
class Writes(SequentialObject):
    """A state machine whose state is the sequence of all writes.

    A command that starts with "read" only reads. Every command returns the number of writes so far.
    """

    initial: tuple[str, ...] = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, int]:
        """Return the next state and the result."""
        after = state if command.startswith("read") else (*state, command)
        return after, len(after)


class _Session:
    """A client's connection to the cluster, which picks a server for each attempt.

    It follows redirects, and often stays with a server that has stopped responding.
    """

    def __init__(self, name: str, seed: int, servers: Names, timeout: float) -> None:
        self.random = Random(seed, name)
        self.servers, self.timeout = servers, timeout
        self.server = self.random.choice(servers)

    def attempt(self, request: Any) -> Generator[Any, Any, Any]:
        result = yield call(self.server, request, timeout=self.timeout)
        if isinstance(result, NotLeader) and result.leader not in (None, self.server):
            self.server = result.leader or self.server
        elif isinstance(result, NotLeader):
            self.server = self.random.choice(self.servers)
            yield sleep((self.timeout / 2, 3 * self.timeout / 2))
        elif isinstance(result, ChangeRefused):
            yield sleep((0.0, self.timeout / 2))
        elif not self.random.below(3 if isinstance(result, TimedOut) else 12):
            self.server = self.random.choice(self.servers)
        return result

    def ask(
        self, request: Any, kind: type, attempts: int | None = None
    ) -> Generator[Any, Any, Any]:
        """Send `request` until the response is an instance of `kind`, and return the last response.

        It gives up after `attempts` tries, unless that is None.
        """
        result = None
        for _ in count() if attempts is None else range(attempts):
            result = yield from self.attempt(request)
            if isinstance(result, kind):
                break
        return result


def write(
    name: str, seed: int, servers: Names, timeout: float, pause: float, wait: float = 0.0
) -> Generator[Any, Any, None]:
    """Write forever, after `wait` seconds. Some writes are retried, and some are abandoned.

    A retry keeps its serial number. The client sleeps (for `pause` on average) only after a result,
    so a leader that is cut off collects uncommitted entries.
    """
    yield sleep(wait)
    session = _Session(name, seed, servers, timeout)
    is_served = False
    for serial in count(1):
        if is_served:
            yield sleep((0.0, 2 * pause))
        request = ClientRequest(f"{name}.{serial}", serial)
        result = yield from session.ask(request, int, session.random.choice((1, 1, 1, 3, 8)))
        is_served = isinstance(result, int)


def read(
    name: str, seed: int, servers: Names, timeout: float, pause: float
) -> Generator[Any, Any, None]:
    """Send `ReadRequest`s, which bypass the log, forever and a mean of `pause` seconds apart."""
    session = _Session(name, seed, servers, timeout)
    for number in count(1):
        yield sleep((0.0, 2 * pause))
        yield from session.attempt(ReadRequest(f"read {number}"))


def transfer(
    seed: int, servers: Names, timeout: float, pause: float, times: int
) -> Generator[Any, Any, None]:
    """Request `times` leadership transfers, each to a random one of `servers`."""
    session = _Session("transfer", seed, servers, timeout)
    for _ in range(times):
        yield sleep((0.0, 2 * pause))
        yield from session.ask(TransferLeadership(session.random.choice(servers)), bool, 2)


@dataclass(frozen=True)
class Changes:
    """The settings of a random sequence of membership changes.

    Attributes:
        voters: The number of initial voters.
        times: The number of changes.
        is_joint: Whether several voters may change at once.
        learners_first: Whether only learners may become voters.
        is_impatient: Whether to ask for the next change before the last one is known to be done.
    """

    voters: int
    times: int
    is_joint: bool
    learners_first: bool
    is_impatient: bool


def reconfigure(
    seed: int, servers: Names, timeout: float, pause: float, changes: Changes
) -> Generator[Any, Any, None]:
    """Request random membership changes as set by `changes`, and then read to mark the end."""
    session = _Session(ADMIN, seed, servers, timeout)
    random = session.random
    known = base = Configuration(frozenset(servers[: changes.voters]))
    for serial in range(1, changes.times + 1):
        if base == known:
            yield sleep((0.0, random.choice((0.0, 1.0, 3.0)) * pause))
        target = _next_configuration(random, base, servers, changes)
        request = ChangeMembership(_in_order(target.voters), _in_order(target.learners), serial)
        attempts = random.choice((1, 1, 2, 4)) if changes.is_impatient else None
        result = yield from session.ask(request, Configuration, attempts)
        known = target if isinstance(result, Configuration) else known
        base = target if isinstance(result, TimedOut) else known
    yield from session.ask(LAST_READ, int)


def _in_order(names: frozenset[str]) -> Names:
    return tuple(sorted(names))


def _next_configuration(
    random: Random, now: Configuration, servers: Names, changes: Changes
) -> Configuration:
    voters, learners = set(now.voters), set(now.learners)
    moved = list(servers)
    random.shuffle(moved)
    # A change that moves no server must be committed like any other.
    several = (2, 2, 3, 4) if changes.is_joint else ()
    count_moved = random.choice((0, 1, 1, 1, 1, 1, *several))
    for name in moved[:count_moved]:
        if name in voters and len(voters) > 1:
            voters.remove(name)
            if random.below(2):
                learners.add(name)
        elif name in learners:
            learners.remove(name)
            if random.below(5) > 0:
                voters.add(name)
        elif name not in voters:
            # An impatient client also requests promotions that the leader must reject.
            may_vote = changes.is_impatient or not changes.learners_first
            (voters if may_vote and random.below(2) else learners).add(name)
    return Configuration(frozenset(voters), frozenset(learners))


def recover(
    seed: int, servers: Names, timeout: float, wait: float, census: bool
) -> Generator[Any, Any, None]:
    """Write and read after `wait` seconds, to show that the cluster has recovered from its faults.

    If `census` is true, also get a response from each of `servers`.
    """
    yield sleep(wait)
    session = _Session(LATE_CLIENT, seed, servers, timeout)
    yield from session.ask(ClientRequest(LATE_WRITE, 1), int)
    numbers = count(1)
    if census:
        for server in servers:
            result = TimedOut()
            while isinstance(result, TimedOut):
                result = yield call(server, ReadRequest(f"read {next(numbers)}"), timeout=timeout)
    yield from session.ask(LAST_READ, int)


def operate(
    seed: int, servers: Names, timeout: float, plan: tuple[tuple[float, Any], ...]
) -> Generator[Any, Any, None]:
    """Send the membership changes and leadership transfers of `plan` to a healthy cluster.

    `plan` has (pause in seconds, request) pairs. A final read marks success. It is not sent if a
    transfer fails to make its target the leader within `timeout`.
    """
    session = _Session(LATE_CLIENT, seed, servers, timeout)
    for pause, request in plan:
        yield sleep(pause)
        is_transfer = isinstance(request, TransferLeadership)
        yield from session.ask(request, bool if is_transfer else Configuration)
        if is_transfer:
            yield sleep(timeout)
            status = yield call(request.to, AskStatus())
            if status.leader != request.to:
                return
    yield from session.ask(LAST_READ, int)


def ask_all(servers: Names, wait: float, timeout: float, request: Any) -> Generator[Any, Any, None]:
    """After `wait` seconds, send `request` to each server once."""
    yield sleep(wait)
    for server in servers:
        yield call(server, request, timeout=timeout)
