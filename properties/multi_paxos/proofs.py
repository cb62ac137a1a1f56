"""Multi-Paxos: the invariants of `safety.py`, proved from the initial state by `state_sets()`.

Leaders send heartbeats, and a crash may hit any server and lose its unsynced writes. Each server
has a ballot of its own in each round, so the leader can change within one round.
docs/verification.md has the sizes and their cost.
"""

from __future__ import annotations

from happysim import Cas, Faults, MultiPaxosNode, World, Write, bounded, duplicating, reachable
from happysim.proofs import state_sets
from happysim.suites.protocols.multi_paxos.invariants import servers_of
from properties.multi_paxos import safety as multi_paxos
from properties.multi_paxos.safety import cluster, rounds
from properties.support.log_clients import client, writing_clients
from properties.support.sizes import sized, slow

CRASH = Faults(crashes=1, unsynced_loss=True)


def writing_cluster(size: int, writes: int, kind: type[MultiPaxosNode]) -> World:
    """Return `size` servers on a duplicating network. The first `writes` have a client each."""
    clients = writing_clients(writes)
    return cluster(size, *clients, kind=kind, heartbeats=True, faults=CRASH, network=duplicating())


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=state_sets(), within=rounds(1))
def three_writes(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Three servers, and a write at each."""
    return writing_cluster(3, sized(2, 3), kind)


@slow
@bounded(by=state_sets(), within=rounds(2, "n1", "n2"))
def two_rounds(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Three servers, of which n1 and n2 have a write and may start elections."""
    return writing_cluster(3, 2, kind)


@slow
@bounded(by=state_sets(), within=rounds(1))
def two_clients(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Three servers, a write and a compare-and-set.

    The network does not duplicate, because `linearizable` needs that.
    """
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n2", Cas(None, 2)))]
    return cluster(3, *clients, kind=kind, heartbeats=True, faults=CRASH)


@slow
@bounded(by=state_sets(), within=rounds(1, "n1", "n2"))
def five_servers(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Five servers, of which n1 and n2 may start an election, and one write."""
    return writing_cluster(5, 1, kind)


# -- invariants -----------------------------------------------------------------------------------

safety = multi_paxos.safety.over(three_writes)
promises_are_kept = multi_paxos.promises_are_kept.over(three_writes)
leaders_fill_gaps = multi_paxos.leaders_fill_gaps.over(three_writes)

safety_of_two_rounds = multi_paxos.safety.over(two_rounds)

safety_of_two_clients = multi_paxos.safety.over(two_clients)
safe_proposals = multi_paxos.safe_proposals.over(two_clients)
linearizable = multi_paxos.linearizable.over(two_clients)

safety_of_five_servers = multi_paxos.safety.over(five_servers)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------

a_command_gives_way = multi_paxos.a_command_gives_way.over(two_clients)


@reachable(three_writes)
def commands_of_two_leaders_are_applied_everywhere(world: World) -> bool:
    return all(server.chosen == 2 for server in servers_of(world))


@reachable(three_writes)
def a_successor_applies_the_command_of_a_crashed_leader(world: World) -> bool:
    return not world["n1"].is_up and world["n2"].is_leader and world["n2"].state == 1


@reachable(two_rounds)
def a_command_is_chosen_in_the_second_round(world: World) -> bool:
    return all(each.chosen == 1 and each.at(1).ballot.round == 2 for each in servers_of(world))


a_crashed_leader_of_five_is_succeeded = a_successor_applies_the_command_of_a_crashed_leader.over(
    five_servers
)
