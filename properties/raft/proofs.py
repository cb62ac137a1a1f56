"""Raft: the invariants of `safety.py`, proved from the initial state by `state_sets()`.

Leaders send heartbeats, and a crash may hit any server and lose its unsynced writes.
docs/verification.md has the sizes and their cost.
"""

from __future__ import annotations

from happysim import Cas, Faults, RaftNode, Read, World, bounded, duplicating, reachable
from happysim.proofs import state_sets
from happysim.suites.protocols.raft import max_term
from happysim.suites.protocols.raft.replication import differ
from properties.raft import safety as raft
from properties.raft.safety import cluster, leaders_of, servers_of
from properties.support.log_clients import client, writing_clients
from properties.support.sizes import sized, slow

CRASH = Faults(crashes=1, unsynced_loss=True)


def writing_cluster(size: int, writes: int, kind: type[RaftNode], faults: Faults = CRASH) -> World:
    """Return `size` servers on a duplicating network. The first `writes` have a client each."""
    clients = writing_clients(writes)
    return cluster(size, *clients, kind=kind, heartbeats=True, faults=faults, network=duplicating())


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=state_sets(), within=max_term(sized(2, 3)))
def three_terms(kind: type[RaftNode] = RaftNode) -> World:
    """Three servers and one write."""
    return writing_cluster(3, 1, kind)


@slow
@bounded(by=state_sets(), within=max_term(4))
def four_terms(kind: type[RaftNode] = RaftNode) -> World:
    """Three servers and two writes, without a crash: the size of figure 8 of the Raft paper."""
    return writing_cluster(3, 2, kind, Faults())


@slow
@bounded(by=state_sets(), within=max_term(2))
def three_writes(kind: type[RaftNode] = RaftNode) -> World:
    """Three servers, and a write at each."""
    return writing_cluster(3, 3, kind)


@slow
@bounded(by=state_sets(), within=max_term(2, "n1", "n2"))
def two_clients(kind: type[RaftNode] = RaftNode) -> World:
    """The candidates n1 and n2 get a read and a compare-and-set.

    The network does not duplicate, because `linearizable` needs that.
    """
    clients = [client("c1", ("n1", Read())), client("c2", ("n2", Cas(None, 2)))]
    return cluster(3, *clients, kind=kind, heartbeats=True, faults=CRASH)


@slow
@bounded(by=state_sets(), within=max_term(1))
def five_servers(kind: type[RaftNode] = RaftNode) -> World:
    """Five servers and four writes."""
    return writing_cluster(5, 4, kind)


@slow
@bounded(by=state_sets(), within=max_term(2))
def five_candidates(kind: type[RaftNode] = RaftNode) -> World:
    """Five servers without clients."""
    return writing_cluster(5, 0, kind)


@slow
@bounded(by=state_sets(), within=max_term(2))
def default_options(kind: type[RaftNode] = RaftNode) -> World:
    """Three servers as they ship: with pre-vote, the quorum check, pipelining and a no-op."""
    return World.of(kind("n1"), kind("n2"), kind("n3"), faults=CRASH)


# -- invariants -----------------------------------------------------------------------------------

safety = raft.safety.over(three_terms)
leader_append_only = raft.leader_append_only.over(three_terms)
terms_monotonic = raft.terms_monotonic.over(three_terms)
one_vote_a_term = raft.one_vote_a_term.over(three_terms)
commit_index_monotonic = raft.commit_index_monotonic.over(three_terms)

safety_of_four_terms = raft.safety.over(four_terms)

safety_of_three_writes = raft.safety.over(three_writes)
leader_append_only_with_three_writes = raft.leader_append_only.over(three_writes)

safety_of_two_clients = raft.safety.over(two_clients)
linearizable = raft.linearizable.over(two_clients)

safety_of_five_servers = raft.safety.over(five_servers)
single_leader_per_term_of_five = raft.single_leader_per_term.over(five_candidates)

single_leader_per_term_by_default = raft.single_leader_per_term.over(default_options)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------

a_command_is_applied_everywhere = raft.a_command_is_applied_everywhere.over(three_terms)
a_command_is_applied_by_five = raft.a_command_is_applied_everywhere.over(five_servers)
an_entry_is_overwritten = raft.an_entry_is_overwritten.over(two_clients)


@reachable(three_terms)
def a_successor_has_the_entry_of_a_crashed_leader(world: World) -> bool:
    return not world["n1"].is_up and world["n2"].is_leader and world["n2"].log.last_index == 1


@reachable(three_writes)
def two_leaders_have_conflicting_entries(world: World) -> bool:
    logs = [leader.log for leader in leaders_of(world) if leader.log.last_index]
    return len(logs) == 2 and differ(*logs, 1)


@reachable(three_writes)
def commands_of_two_terms_are_applied_everywhere(world: World) -> bool:
    return all(server.commit_index == 2 for server in servers_of(world))


@reachable(five_candidates)
def two_lead_in_two_terms(world: World) -> bool:
    return len(leaders_of(world)) == 2


two_lead_by_default = two_lead_in_two_terms.over(default_options)
