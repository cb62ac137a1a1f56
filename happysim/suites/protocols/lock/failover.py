"""An exhaustive search in which a lock changes hands while one of its Raft servers may crash."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping
from typing import Any

from happysim.model.faults import Faults
from happysim.model.script import Script
from happysim.protocols.lock import DistributedLock, Expire
from happysim.protocols.raft import RaftNode
from happysim.search.strategies.bfs import bfs
from happysim.suites.protocols.lock.clients import acquire
from happysim.suites.protocols.opening import after_first, delivered, elected
from happysim.suites.protocols.raft.clusters import max_term
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

# Several times the states of the shipped classes. Other options or classes may have far more.
_STATES_MAX = 500_000


def _use_once(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    grant = yield lock.acquire(to=server)
    yield grant.release(to=server)


def failover_cases(
    servers: tuple[str, ...],
    faults: Faults,
    world: Callable[[Callable[[Any], list[Script]], Faults], World],
    checks: Mapping[str, Check],
) -> Iterator[Case]:
    """Yield the search of `world(clients, faults)`, if `faults` let one of a few `servers` crash.

    It begins once the first server leads, and `c1` has acquired and released the lock; the last of
    three servers has not heard of that yet. Then `c2` asks the last server for the lock, and that
    may start one election. Any message may be delayed forever, which covers losses and partitions.
    """
    first, heir = servers[0], servers[-1]
    crashable = tuple(each for each in servers if each in (faults.crashable or servers))
    if not (faults.crashes and crashable and len(servers) <= 3):
        return
    crash = Faults(
        crashes=1,
        restarts=1 if faults.restarts else 0,
        down_max=faults.down_max,
        crashable=crashable,
        unsynced_loss=faults.unsynced_loss,
    )
    lagging = heir if len(servers) == 3 else ""
    two_terms = max_term(2, heir)

    def clients(lock: DistributedLock) -> list[Script]:
        return [Script("c1", _use_once, lock, first), Script("c2", acquire, lock, heir)]

    def make() -> World:
        made = elected(world(clients, crash), first)
        for _ in ("acquire", "release"):
            made = delivered(after_first(made, "invoke c1 "), lagging)
        return made

    def two_terms_without_expiry(world: World) -> bool:
        entries = (each for server in world.nodes(RaftNode) for each in server.log.entries)
        return two_terms(world) and not any(isinstance(each.command, Expire) for each in entries)

    yield Case(
        "failover",
        make,
        checks,
        bfs(reduce=True),
        within=two_terms_without_expiry,
        max_worlds=_STATES_MAX,
        unknown_passes=True,
    )
