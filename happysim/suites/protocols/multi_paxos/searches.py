"""The exhaustive and guided searches of Multi-Paxos, all from the initial state."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from happysim.invariants import logs_agree
from happysim.model.script import Script
from happysim.protocols.multi_paxos import MultiPaxosNode
from happysim.protocols.requests import ClientRequest
from happysim.search.strategies.bfs import bfs
from happysim.spec.linearizable import linearizable
from happysim.spec.property_decorators import always, step_always
from happysim.suites.clients import send_requests
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest
from happysim.suites.protocols.multi_paxos import invariants as rules
from happysim.suites.protocols.multi_paxos.clusters import Cluster
from happysim.suites.protocols.multi_paxos.workloads import (
    Workload,
    retrying_client,
)
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

# The invariants that only long runs can violate. The other invariants would only slow those down.
_CORE: dict[str, Check] = {
    "state_machine_safety": partial(logs_agree, of=MultiPaxosNode),
    **checks_of(
        always,
        rules.single_leader_per_ballot,
        rules.safe_proposals,
        rules.chosen_in_one_ballot,
        rules.votes_are_promised,
        rules.tallies_are_accurate,
        rules.leaders_fill_gaps,
        rules.quorum_suffices,
    ),
}
_SAFETY: dict[str, Check] = {
    **_CORE,
    "promises_are_kept": lambda scenario: step_always(scenario)(rules.promises_are_kept),
    **checks_of(
        always,
        rules.learned_is_chosen,
        rules.leader_completeness,
        rules.state_matches_log,
        rules.timers_match_role,
    ),
}


def with_clients(load: Workload) -> dict[str, Check]:
    """Return all safety checks by name, plus linearizability for the state machine of `load`."""
    return {**_SAFETY, "linearizable": lambda scenario: linearizable(scenario, load.machine)}


def _before_commits(checks: dict[str, Check]) -> dict[str, Check]:
    """Return `checks` without state machine safety, for a search too shallow to commit anything."""
    return {name: each for name, each in checks.items() if name != "state_machine_safety"}


@dataclass(frozen=True)
class _Worlds:
    """The initial states of `cluster` under `load`. `patient` is the option of `MultiPaxosNode`."""

    plan: ClassUnderTest[MultiPaxosNode]
    cluster: Cluster
    load: Workload
    patient: bool

    def single_requests(self, clients: int, crashes: int) -> World:
        return self.plan.env.searched(*self._servers(), *self._requests(clients), crashes=crashes)

    def duel(self, clients: int = 2) -> World:
        """Return a world without faults or periodic messages, so that searches get deep."""
        servers = self._servers(heartbeat_seconds=None, progress_seconds=None)
        return World.of(*servers, *self._requests(clients))

    def retries(self) -> World:
        """Return a world with two clients that retry commands at the first and last server."""
        ends = self.cluster.names[0], self.cluster.names[-1]
        one = Script("c1", retrying_client, ends, self.load.share(0, 2, 2))
        other = Script("c2", retrying_client, ends[::-1], self.load.share(1, 2, 2))
        return self.plan.env.searched(*self._servers(), one, other, crashes=2)

    def _servers(self, **settings: None) -> list[MultiPaxosNode]:
        common = {"machine": self.load.machine, "patient": self.patient, "roll_call": None}
        return self.cluster.servers(self.plan, **common, **settings)

    def _requests(self, count: int) -> Iterator[Script]:
        """Yield clients that each send one command, to the first and the last server in turn."""
        for at, command in enumerate(self.load.share(0, 1, count)):
            server = self.cluster.names[-(at % 2)]
            yield Script(f"c{at + 1}", send_requests, (server, ClientRequest(command, 1)))


def search_cases(
    plan: ClassUnderTest[MultiPaxosNode],
    clusters: list[Cluster],
    loads: tuple[Workload, ...],
    modes: tuple[bool, ...],
) -> Iterator[Case]:
    """Yield the exhaustive and guided searches of `clusters`, with the workloads `loads`.

    `modes` are the values to try for the option `patient`, with which a server holds a request
    instead of responding with `NotLeader`.
    """
    first, load, patient = clusters[0], loads[0], modes[0]
    depth = plan.env.depth({1: 10, 2: 9, 3: 9, 4: 7}.get(len(first.names), 5))
    make: Callable[[], World]
    make = partial(_Worlds(plan, first, load, patient).single_requests, 1, 1)
    checks = _SAFETY if len(first.names) <= 3 else _before_commits(_SAFETY)
    yield Case(first.label, make, checks, bfs(), within=_ballots(first, 1, 1), max_depth=depth)
    for cluster in clusters:
        if len(cluster.names) == 1:
            make = _Worlds(plan, cluster, load, patient).retries
            yield Case(f"{cluster.label}_guided", make, with_clients(load), plan.env.guided(200))
            continue
        depth = plan.env.depth({2: 17, 3: 17, 4: 13, 5: 11}.get(len(cluster.names), 8))
        make, within = _Worlds(plan, cluster, load, patient).duel, _ballots(cluster, 2, 2)
        by = bfs(reduce=True)
        checks = _CORE if len(cluster.names) <= 4 else _before_commits(_CORE)
        yield Case(f"{cluster.label}_duel", make, checks, by, within=within, max_depth=depth)
    replicated = [each for each in clusters if len(each.names) > 1]
    if plan.env.faults is None:
        yield from _two_ballots(plan, replicated, load, patient)
    for cluster in replicated:
        make = partial(_Worlds(plan, cluster, load, patient).single_requests, 3, 1)
        yield Case(f"{cluster.label}_guided", make, _CORE, plan.env.guided(1800 // len(replicated)))
    for cluster in replicated[:1]:
        # Both rivals get commands that they cannot finish, so their logs differ in length too.
        make = partial(_Worlds(plan, cluster, load, patient).duel, 4)
        yield Case(f"{cluster.label}_divergent_logs", make, _CORE, plan.env.guided(2000))
    make = _Worlds(plan, first, loads[1], modes[-1]).retries
    yield Case(f"{first.label}_retries_guided", make, with_clients(loads[1]), plan.env.guided(500))


def _two_ballots(
    plan: ClassUnderTest[MultiPaxosNode], clusters: list[Cluster], load: Workload, patient: bool
) -> Iterator[Case]:
    """Yield searches in which a rival takes over from the leader, or the leader is re-elected.

    They have one command and all timers. A stale vote can do harm only if two servers are not a
    quorum, so the re-election uses the smallest such cluster.
    """
    by_size = sorted(clusters, key=lambda each: len(each.names))
    large = [each for each in by_size if not each.phases.choosing.holds(each.names[:2])]
    for name, found, rounds, depths in (
        ("handover", by_size, (1, 2), {2: 20, 3: 20, 4: 12}),
        ("reelection", large, (2, 0), {3: 22, 4: 22, 5: 16}),
    ):
        for cluster in found[:1]:
            make = partial(_Worlds(plan, cluster, load, patient).single_requests, 1, 0)
            within = _ballots(cluster, *rounds)
            depth = plan.env.depth(depths.get(len(cluster.names), 9))
            by = bfs(reduce=True)
            yield Case(f"{cluster.label}_{name}", make, _CORE, by, within=within, max_depth=depth)


def _ballots(cluster: Cluster, first: int, last: int) -> Callable[[World], bool]:
    """Return a state constraint on the ballot rounds in `cluster`.

    Its first server may reach round `first`, and its last round `last`. No other starts an
    election.
    """
    highest = {cluster.names[-1]: last, cluster.names[0]: first}

    def within(world: World) -> bool:
        ballots = (server.ballot for server in rules.servers_of(world))
        return all(each.round <= highest.get(each.name, 0) for each in ballots)

    return within
