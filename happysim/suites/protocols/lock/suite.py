"""`suites.lock`: the invariants of the replicated lock and of the single lock server."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.invariants import fencing_monotonic, monotonic
from happysim.model.faults import Faults, unlimited
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.protocols.lock import DistributedLock, FencedStore, LockGrant, LockServer, LockTable
from happysim.protocols.multi_paxos import MultiPaxosNode
from happysim.protocols.raft import RaftNode
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.search.strategies.bfs import bfs
from happysim.search.strategies.guided import guided
from happysim.sim.runtime.disk import Disk
from happysim.sim.single_run import Knobs
from happysim.spec.property_decorators import always, eventually, monitor, step_always
from happysim.suites.idle_clients import silenced
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options, for_any
from happysim.suites.protocols.environment import Environment, check_count, nodes_or
from happysim.suites.protocols.lock import (
    client_invariants,
    server_invariants,
    several_locks,
    table_invariants,
)
from happysim.suites.protocols.lock import clients as scripts
from happysim.suites.protocols.lock.failover import failover_cases
from happysim.suites.protocols.raft.nemesis import ALL_FAULTS, DECLARED_FAULTS, DrawnRuns, Nemesis
from happysim.suites.protocols.stuck import stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_ROLES: dict[str, tuple[type, ...]] = {
    "handle": (DistributedLock,),
    "table": (LockTable,),
    "store": (FencedStore,),
    "server": (RaftNode, MultiPaxosNode, LockServer),
}
_SET_BY_SUITE = ("name", "machine", "patient", "peers", "joins", "network", "lease_seconds")
# In leases: how long faults go on, and how long the clients then have to finish.
_FAULTY, _CALM = 10, 200
_SEARCH_FAULTS = Faults(crashes=1, duplicates=1, unsynced_loss=True)


def lock(  # noqa: PLR0913 - each is a keyword that a user sets alone
    kind: type = DistributedLock,
    *kinds: type,
    nodes: int | None = None,
    servers: int | None = None,
    clients: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of a lock: fencing tokens, mutual exclusion, fairness, expiry and progress.

    By default it checks `DistributedLock` on Raft, with a `FencedStore`::

        fencing = suites.lock(servers=3, clients=2, faults=Faults(crashes=1)).fencing_monotonic
        mine = suites.lock(MyTable, MultiPaxosNode)
        single = suites.lock(LockServer)

    Args:
        kind: A class to use instead of the shipped one: a subclass of `DistributedLock`,
            `LockTable` or `FencedStore`, or a server class. That is `RaftNode`, `MultiPaxosNode`,
            `LockServer` or a subclass.
        kinds: More such classes.
        nodes: The number of servers, `n1`, `n2`, ... By default, cases have one, three or five.
            A `LockServer` is alone, and is named `lock`.
        servers: Another name for `nodes`.
        clients: The number of clients; by default two or three.
        faults: The fault budgets of each run, as for `suites.raft`. The store is named `store`.
        effort: `"thorough"` makes ten times as many runs as `"quick"`.
        seed: Another seed gives other runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        options: Arguments for every server. The suite chooses the lease to suit their timeouts.

    Raises:
        ScenarioError: If an argument is invalid, or an option is unknown or set by the suite.
        ProtocolError: If the server class rejects the options.
    """
    check_count("lock", "servers", servers, 1, 9)
    check_count("lock", "clients", clients, 1, 9)
    servers = nodes_or("lock", nodes, "servers", servers)
    environment = Environment("lock", servers, faults, effort, seed, nodes_max=9, timing=timing)
    classes = _classes((kind, *kinds))
    server = ClassUnderTest(environment, classes["server"], classes["server"], options)
    check_options(options, _SET_BY_SUITE, server)
    server.sample("n1")
    if issubclass(classes["server"], LockServer):
        if servers not in (None, 1) or not {DistributedLock, LockTable} <= {*classes.values()}:
            raise ScenarioError(
                "suites.lock: a LockServer runs alone, without a DistributedLock or a LockTable; "
                "leave out servers= and those classes"
            )
    elif servers is None and faults is not None and (faults.crashable or faults.splits):
        servers = 3
    scale = 1 if effort == "quick" else 10
    subject = _LockCases(classes, servers, clients, environment, options, scale)
    return environment.suite_of(
        [subject.simulated_case(), *subject.search_cases(), *subject.stuck()]
    )


def _classes(kinds: tuple[type, ...]) -> dict[str, Any]:
    given: dict[str, type] = {}
    for kind in kinds:
        roles = (role for role, bases in _ROLES.items() if issubclass(kind, bases))
        role = next(roles, None) if isinstance(kind, type) else None
        if role is None:
            known = ", ".join(base.__name__ for bases in _ROLES.values() for base in bases)
            raise ScenarioError(
                f"suites.lock({kind!r}): pass a subclass of one of {known}{for_any('lock')}"
            )
        if given.setdefault(role, kind) is not kind:
            raise ScenarioError(
                f"suites.lock: {given[role].__name__} and {kind.__name__} are both the {role}; "
                "make a suite for each"
            )
    return {role: bases[0] for role, bases in _ROLES.items()} | given


_FENCING: dict[str, Check] = {"fencing_monotonic": fencing_monotonic}
_STORE: dict[str, Check] = {
    "store_token_monotonic": lambda scenario: monotonic(scenario, "token", of=FencedStore),
    **checks_of(always, client_invariants.store_is_fenced),
}
_TABLE = checks_of(
    always,
    table_invariants.waiters_are_blocked,
    table_invariants.leases_expire,
    table_invariants.holds_expire_separately,
    table_invariants.stale_expiry_is_ignored,
    table_invariants.stale_release_is_ignored,
) | checks_of(
    step_always,
    table_invariants.hold_ends_by_release_or_expiry,
    table_invariants.grant_has_full_lease,
    table_invariants.first_come_first_served,
)
_SINGLE_SERVER = checks_of(
    always, server_invariants.waiters_are_blocked, server_invariants.leases_expire
) | checks_of(
    step_always,
    server_invariants.holds_expire_separately,
    server_invariants.grant_has_full_lease,
    server_invariants.first_come_first_served,
)


@dataclass(frozen=True)
class _LockCases:
    """Builds the cases of a lock suite, from the classes and arguments given to `lock`."""

    classes: Mapping[str, Any]
    servers: int | None
    clients: int | None
    env: Environment
    options: Mapping[str, Any]
    scale: int

    @property
    def is_searchable(self) -> bool:
        """Whether a search can run the servers. Without a timing, it has no clock for leases."""
        return bool(self.env.timing or not self.options.get("lease_reads"))

    @property
    def is_single(self) -> bool:
        return issubclass(self.classes["server"], LockServer)

    @property
    def is_raft(self) -> bool:
        return issubclass(self.classes["server"], RaftNode)

    @property
    def pace(self) -> float:
        """The servers' longest election timeout, in seconds. A lease lasts twice as long."""
        server = self.classes["server"]("n1", **self.options)
        return 0.3 if self.is_single else float(server.election_seconds[1])

    def world(
        self,
        size: int,
        clients: Callable[[Any], list[Script]],
        faults: Faults | None,
        kind: Any = None,
        **preferred: Any,
    ) -> World:
        """Return a world of `size` lock servers, a fenced store, and the scripts `clients(lock)`.

        The user's options override the `preferred` ones. If `kind` is given, it replaces the user's
        server class, and only `preferred` applies.
        """
        classes, lease = self.classes, 2 * self.pace
        options = preferred if kind else preferred | dict(self.options)
        kind, handle = kind or classes["server"], None
        if self.is_single:
            servers = [kind("lock", lease_seconds=lease, **options)]
        else:
            servers = [kind(name, **options) for name in server_names(size)]
            handle = classes["handle"]("mutex", servers, lease_seconds=lease)
            for server in servers:
                server.machine = classes["table"](handle.servers, lease)
        return World.of(*servers, classes["store"]("store"), *clients(handle), faults=faults)

    def simulated_case(self) -> Case:
        faults, pace = self.env.faults or ALL_FAULTS, self.pace
        until = 2 * _FAULTY * pace

        def draw(random: Random, seed: int) -> Knobs:
            size = 1 if self.is_single else self.servers or random.choice((1, 3, 3, 3, 5))
            names = ("lock",) if self.is_single else server_names(size)
            nemesis = Nemesis(self.env, random, pace, until, (*names, "store"))
            crashes = bool(faults.crashes) and not random.below(3)
            # Leases can expire only under a leader that lasts, so some runs have no faults.
            named = nemesis.plans(with_crashes=crashes) if random.below(4) else {}
            link, of_link = nemesis.link(faults.duplicates == unlimited)
            clients = self.clients or random.choice((2, 3))
            return Knobs(
                seed,
                until,
                tuple(plan for plans in named.values() for plan in plans),
                calm=2 * _CALM * pace,
                core="all",
                link=lambda _: link,
                disks=Disk(loses_unsynced=True) if crashes and faults.unsynced_loss else None,
                arguments=(("clients", clients), ("seed", seed), ("size", size)),
                description=", ".join([f"{size} servers", f"{clients} clients", *named, of_link]),
            )

        def world(clients: int = 2, seed: int = 0, size: int = 3, idle: Any = ()) -> World:
            def working(handle: Any) -> list[Script]:
                plan = scripts.Work(seed, handle, 2 * pace, 2 * pace, visits=3)
                names = [f"c{number}" for number in range(1, clients + 1)]
                return silenced(idle, (Script(name, scripts.work, name, plan) for name in names))

            snapshots = {"snapshot_entries": 4, "trailing_entries": 1} if self.is_raft else {}
            return self.world(size, working, DECLARED_FAULTS, **snapshots)

        checks = _FENCING | _STORE
        checks |= checks_of(monitor, mutual_exclusion=client_invariants.MutualExclusion)
        checks |= checks_of(always, table_invariants.tables_agree) if self.is_raft else {}
        all_end = faults.all_can_end
        if all_end and self.options.get("heartbeat_seconds", pace) is not None:
            checks |= checks_of(eventually, client_invariants.progress)
        runs = (60 if self.is_single else 24) * self.scale
        return Case(
            "random_faults", world, checks, DrawnRuns(self.env.seed, runs, workers=1, draw=draw)
        )

    def search_cases(self) -> Iterator[Case]:
        faults = self.env.faults or _SEARCH_FAULTS
        by = guided(self.env.seed, (2000 if self.is_single else 800) * self.scale, workers=1)
        numbers = range(1, (self.clients or 3) + 1)
        if self.servers in (None, 1):
            yield from self._several_locks_cases()
        if self.is_single:
            visitors = [Script(f"c{n}", scripts.visit_server, "mutex", 1 + n % 2) for n in numbers]
            checks = _FENCING | _STORE | _SINGLE_SERVER
            yield Case("guided", lambda: self.world(1, lambda _: visitors, faults), checks, by)
            if self.clients in (None, 1):
                copies = self.env.faults or Faults(duplicates=1)
                nested = partial(self.world, 1, lambda _: visitors[:1], copies)
                yield Case("nested_holds", nested, _SINGLE_SERVER, bfs(), max_depth=40)
            return
        size = self.servers or 3
        if self.servers in (None, 1):
            yield from self._table_cases()

        def visiting(handle: Any) -> list[Script]:
            styles = (scripts.visit, scripts.give_up, scripts.nest)
            return [Script(f"c{n}", styles[n % 3 - 1], handle, f"n{1 + n % size}") for n in numbers]

        basic: dict[str, Any] = {"heartbeat_seconds": None}
        basic |= BASIC_OPTIONS if self.is_raft else {"progress_seconds": None}
        basic = {} if self.env.timing else basic  # Leases need heartbeats and `check_quorum`.
        checks = _FENCING | (
            _TABLE | checks_of(always, table_invariants.tables_agree) if self.is_raft else {}
        )
        if self.is_searchable:
            yield Case("guided", lambda: self.world(size, visiting, faults, **basic), checks, by)
            if self.is_raft and self.clients in (None, 2) and not self.env.timing:
                make = partial(self.world, size, **basic)
                yield from failover_cases(server_names(size), faults, make, _FENCING)

    def stuck(self) -> Iterator[Case]:
        """Yield the searches for dead states, in which the first client never releases the lock."""
        size = 1 if self.is_single else self.servers or 3
        names = [f"c{number}" for number in range(1, (self.clients or 2) + 1)]

        def clients(handle: Any) -> list[Script]:
            return [Script(n, scripts.insist, handle, 2 * self.pace, n != "c1") for n in names]

        def all_get_the_lock(world: World) -> bool | str:
            for name in names:
                if not any(isinstance(each.result, LockGrant) for each in world.history.of(name)):
                    return f"{name} has not got the lock"
            return True

        retransmits = self.options.get("heartbeat_seconds", self.pace) is not None
        if retransmits and self.is_searchable:
            make = partial(self.world, size, clients)
            yield from stuck_cases(self.env, make, all_get_the_lock, down=(size - 1) // 2)

    def _one_server(self, clients: Callable[[Any], list[Script]]) -> World:
        """Return a world without faults: the `LockServer`, or the table on one `RaftNode`."""
        if self.is_single:
            return self.world(1, clients, None)
        basic = {"no_op": False, "heartbeat_seconds": None}
        return self.world(1, clients, None, RaftNode.basic, **basic).follow("fire n1 election")

    def _several_locks_cases(self) -> Iterator[Case]:
        """Yield searches in which clients choose their locks and operations."""
        checks = (_SINGLE_SERVER if self.is_single else _TABLE) | several_locks.CHECKS
        if self.clients in (None, 1):
            make = partial(self._one_server, several_locks.one_client)
            yield Case("two_locks_held", make, checks, bfs(), max_depth=40)
        make = partial(self._one_server, partial(several_locks.rivals, self.clients or 3))
        by = guided(self.env.seed, 200 * self.scale, workers=1)
        yield Case("several_locks", make, _FENCING | checks, by)

    def _table_cases(self) -> Iterator[Case]:
        """Yield exhaustive searches of `LockTable` and `FencedStore`, on a single `RaftNode`."""
        workloads = {
            "two_holders": (scripts.visit, scripts.visit),
            "nested_holds": (scripts.nest, scripts.acquire),
            "withdrawal": (scripts.give_up, scripts.acquire),
            "queue": (scripts.acquire,) * 3,
        }

        if self.clients in (None, 1):
            retrying = partial(self._one_server, several_locks.retrying)
            once = checks_of(always, several_locks.retry_is_one_hold)
            yield Case("retries", retrying, once, bfs(), max_depth=40)

        def maker(styles: tuple[Any, ...]) -> Callable[[], World]:
            def clients(handle: Any) -> list[Script]:
                return [Script(f"c{n}", each, handle, "n1") for n, each in enumerate(styles, 1)]

            return partial(self._one_server, clients)

        for name, styles in workloads.items():
            if self.clients in (None, len(styles)):
                checks = _FENCING | _TABLE | (_STORE if scripts.visit in styles else {})
                # A table whose leases never end has infinitely many states.
                yield Case(name, maker(styles), checks, bfs(), max_depth=40)
