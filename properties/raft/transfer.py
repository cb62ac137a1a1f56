"""Raft's leadership transfer only triggers an ordinary election, so it preserves safety.

Section 3.10 of Ongaro, *Consensus: bridging theory and practice*, 2014.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import Script, World, Write, always, bfs, bounded, call, reachable
from happysim.protocols.raft import NotLeader, RaftNode, Role, TransferLeadership, TransferRefused
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.safety import (
    cluster,
    leaders_of,
    linearizable,
    one_vote_a_term,
    safety,
    servers_of,
    single_leader_per_term,
)
from properties.support.log_clients import ask, client
from properties.support.sizes import slow


def hands_over(server: str, *successors: str) -> Iterator[Any]:
    """Ask `server` to transfer leadership to each of `successors` in turn."""
    for to in successors:
        yield call(server, TransferLeadership(to))


@bounded(by=bfs(), within=max_term(2, "n2"))
def handing_over(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads and is asked to transfer to n2, which lacks n1's no-op."""
    clients = [Script("a1", hands_over, "n1", "n2")]
    return ask(elect(cluster(3, *clients, kind=kind, no_op=True), "n1", "n2"), "a1")


@slow
@bounded(by=bfs(), within=max_term(3, "n2", "n3"), max_worlds=60_000, unknown_passes=True)
def late_orders(kind: type[RaftNode] = RaftNode) -> World:
    """n1 is asked for two transfers. The first `TimeoutNow` may arrive long after its abort."""
    clients = [Script("a1", hands_over, "n1", "n2", "n3"), client("c1", ("n1", Write(1)))]
    return ask(elect(cluster(3, *clients, kind=kind, check_quorum=True), "n1", "n2"), "a1")


safety_of_transfers = safety.over(handing_over)
safety_of_late_orders = safety.over(late_orders)
one_vote_a_term_in_transfers = one_vote_a_term.over(handing_over)
linearizable_through_transfers = linearizable.over(late_orders)
single_leader_per_term_of_late_orders = single_leader_per_term.over(late_orders)


@always(late_orders)
def a_leader_that_hands_over_takes_nothing_on(world: World) -> bool | str:
    """A leader accepts no commands during a transfer, so that the target can catch up.

    This is step 1 in section 3.10 of Ongaro's dissertation.
    """
    for leader in leaders_of(world):
        under_way = leader.transfer
        if under_way is None or not under_way.told:
            continue
        if leader.match_index[under_way.to] < leader.log.last_index:
            return f"{leader.name} went on after it told {under_way.to} to stand"
    return True


@always(handing_over)
def only_a_leader_transfers(world: World) -> bool | str:
    for server in servers_of(world):
        if server.transfer is not None and server.role is not Role.LEADER:
            return f"{server.name} hands over what it has not got"
    return True


@reachable(handing_over)
def the_successor_leads_with_the_whole_log(world: World) -> bool:
    second = world["n2"]
    return second.role is Role.LEADER and second.log.last_index == 2 and second.current_term == 2


@reachable(late_orders)
def a_command_is_rejected_during_a_transfer(world: World) -> bool:
    return any(call.result == NotLeader("n2") for call in world.history.of("c1"))


@reachable(handing_over)
def a_transfer_is_aborted(world: World) -> bool:
    given_up = any(isinstance(call.result, TransferRefused) for call in world.history.of("a1"))
    return given_up and world["n1"].role is Role.LEADER and world["n1"].transfer is None
