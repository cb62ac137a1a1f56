"""The untimed cases of the Raft suite: exhaustive searches, a proof, and guided runs.

All start from the initial state. A search evaluates its properties in Python whenever they read new
values, so each case has only the invariants that its features can violate.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.invariants import logs_agree, single_leader_per_term
from happysim.model.commands import NoResult
from happysim.model.faults import Faults
from happysim.model.script import Script, TimedOut, call
from happysim.protocols.raft import ChangeMembership, ClientRequest, ReadRequest
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.search.strategies.bfs import bfs
from happysim.search.strategies.guided import guided
from happysim.smt.prove import smt
from happysim.spec.property_decorators import always
from happysim.suites.clients import is_linearizable, send_requests, try_servers
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.equal_commands import Stock, equal_commands_case
from happysim.suites.protocols.opening import elected
from happysim.suites.protocols.raft import elections, membership, replication
from happysim.suites.protocols.raft.clusters import cluster, max_term
from happysim.suites.protocols.raft.rules import Rule
from happysim.suites.protocols.raft.subject import RaftUnderTest
from happysim.suites.protocols.raft.workload import Writes
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

_FAULTS = Faults(crashes=2, duplicates=1, unsynced_loss=True)


def _checks(*rules: Rule) -> dict[str, Check]:
    return {"single_leader_per_term": single_leader_per_term, **{e.name: e for e in rules}}


def linearizable(world: World) -> bool | str:
    """Section 6.3: each command takes effect once, between its request and its response."""
    return is_linearizable(world, Writes())


def _writes_and_reads(servers: tuple[str, ...], timeout: float) -> Iterator[Any]:
    """Write at one server after another, and after each success read at all of them."""
    for serial in range(1, 31):
        request = ClientRequest(f"c{serial}", serial)
        result = yield call(servers[serial % len(servers)], request, timeout)
        if not isinstance(result, TimedOut | NoResult):
            for server in servers:
                yield call(server, ReadRequest("read"), timeout)


def _proof(subject: RaftUnderTest, scale: int) -> Case:
    """Return a case that proves election safety with z3, for bounded terms but at any depth.

    `subject` has the class and options under test, and `scale` multiplies the solver's limits.
    """
    options = subject.options(**BASIC_OPTIONS, no_op=False, heartbeat_seconds=None)
    size = subject.env.nodes or (3 if subject.env.faults or options["pre_vote"] else 5)
    terms = 2 if scale > 1 or (size <= 3 and not options["pre_vote"]) else 1

    def world() -> World:
        settings = options | {"lease_reads": False}
        return cluster(
            size, kind=subject.kind, faults=subject.env.faults, machine=Writes(), **settings
        )

    # Only the deterministic limits should end the proof, not the time limit. A subclass may have
    # too many local states for it.
    by = smt(seconds=3600, steps_max=10_000 * scale, effort=50_000_000 * scale, search=False)
    name = f"{size}_nodes_proof"
    return Case(name, world, _checks(), by, within=max_term(terms), unknown_passes=True)


def search_cases(subject: RaftUnderTest, seed: int, scale: int) -> Iterator[Case]:
    """Yield the untimed cases for the Raft class and options in `subject`.

    `scale` multiplies the number of guided runs. Above 1, it also deepens the exhaustive searches.
    """
    size = subject.env.nodes or 3
    names = server_names(size)

    def world(
        *clients: Script, faults: Faults = _FAULTS, machine: Any = None, **preferred: Any
    ) -> World:
        # An untimed search lets any message wait, so it needs no heartbeats.
        silent = {} if subject.env.timing else {"heartbeat_seconds": None}
        options = subject.options(**silent | preferred) | subject.searchable
        given = subject.env.faults or faults
        return cluster(
            size, *clients, kind=subject.kind, faults=given, machine=machine or Writes(), **options
        )

    def writers(count: int) -> list[Script]:
        return [
            Script(name, send_requests, (names[at % size], ClientRequest(name)))
            for at, name in enumerate("abc"[:count])
        ]

    def by(runs: int) -> Any:
        return guided(seed, runs * scale, workers=1)

    votes = _checks(elections.one_vote_per_term, elections.elected_by_quorum)

    def electing() -> World:
        return world(faults=Faults(crashes=1, unsynced_loss=True), pre_vote=False, no_op=False)

    # The depth bounds end the searches also if a subclass counts its steps.
    more = int(scale > 1)
    if size <= 5 and not subject.env.timing:
        depth = (12 if size <= 3 else 8) + more
        yield Case("first_term", electing, _checks(), bfs(), within=max_term(1), max_depth=depth)
    if size <= 3 and not subject.env.timing:
        yield Case("two_terms", electing, votes, bfs(), within=max_term(2), max_depth=7 + more)
    if not subject.env.nodes or subject.env.nodes <= 5:
        yield _proof(subject, scale)
    stickiness = _checks(elections.term_monotonic, elections.leader_stickiness)
    yield Case("elections", lambda: world(no_op=False), votes | stickiness, by(1200))

    logs = _checks(
        replication.leader_completeness,
        replication.log_matching,
        replication.acknowledgements_are_true,
    ) | {"state_machine_safety": logs_agree}
    logs |= checks_of(always, linearizable)
    figure_2: dict[str, Any] = BASIC_OPTIONS | {"no_op": False, "max_entries": 1}
    yield Case("replication", lambda: world(*writers(3), **figure_2), logs, by(1500))

    if subject.env.timing:
        leases: Any = {"lease_reads": True, "clock_drift": max(subject.env.drift, 0.01)}
        client = Script("c", _writes_and_reads, names, subject.pace / 3)
        stale = checks_of(always, linearizable)
        yield Case("leases", lambda: world(client, **leases), stale, by(1))

    def stocking(machine: Stock, clients: list[Script]) -> World:
        options: dict[str, Any] = BASIC_OPTIONS | {"snapshot_entries": 1, "trailing_entries": 0}
        return elected(world(*clients, machine=machine, **options), names[0])

    agree = {"replicas_agree": replication.replicas_agree}
    yield equal_commands_case(subject.env, names, stocking, agree)

    def changing() -> World:
        # Two clients remove different voters. Each change is valid after the other, too.
        admins = [
            Script(name, send_requests, (names[at], ChangeMembership(kept)))
            for at, (name, kept) in enumerate((("x", names[:-1]), ("y", names[1:])))
        ]
        reader = Script("r", try_servers, ReadRequest("read"), *names)
        options: dict[str, Any] = BASIC_OPTIONS | {"snapshot_entries": 1, "learners_first": False}
        return world(*writers(2), *admins, reader, **options)

    if size > 1:
        changes = _checks(
            replication.leader_completeness,
            replication.replicas_agree,
            membership.uses_latest_configuration,
            membership.snapshot_matches_log,
        ) | checks_of(always, linearizable)
        yield Case("membership", changing, changes, by(1000))
