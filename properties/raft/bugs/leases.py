"""Raft's lease reads in a search. A search has no time, so no lease is safe in it.

See section 6.4.1 of Ongaro, *Consensus: bridging theory and practice*, 2014. `RaftNode` measures a
lease on its clock (`happysim/protocols/raft/reads.py`). Here a timer does that, so that a search
can explore all orders, and `realise` can compute the clocks and latencies that each needs.
"""

from __future__ import annotations

from typing import Any

from happysim import Host, Script, World, bfs, bounded, must_break, on
from happysim.protocols.raft import (
    ChangeMembership,
    ClientRequest,
    RaftNode,
    ReadRequest,
    TransferLeadership,
)
from happysim.suites.clients import send_requests
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.reads import READ, WRITE
from properties.raft.safety import cluster, linearizable, servers_of
from properties.support.sizes import slow


class LeaseByTimer(RaftNode):
    """Models a read lease as a timer, which starts with a round of messages to confirm leadership.

    The lease is valid once a quorum has answered that round. `lease_round` is its number, or None
    if the timer is not running.
    """

    lease_round: int | None = None

    @on(ClientRequest, ReadRequest, ChangeMembership, TransferLeadership)
    def serve(self, host: Host, client: str, request: Any) -> None:
        super().serve(host, client, request)
        if self.reads and self.lease_round is None:
            self.lease_round = self.round
            host.set_timer("lease", seconds=self.lease_seconds())

    @on.timer("lease")
    def expire(self, host: Host) -> None:
        self.lease_round = None

    def is_confirmed(self, number: int) -> bool:
        asked = number if self.lease_round is None else min(number, self.lease_round)
        return super().is_confirmed(asked)

    def become_follower(self, host: Host) -> None:
        super().become_follower(host)
        self.lease_round = None
        host.cancel_timer("lease")


class ForgetsThatClocksDrift(LeaseByTimer):
    """Holds its lease for the whole shortest election timeout, with no margin for clock drift."""

    def lease_seconds(self) -> float:
        return self.election_seconds[0]


def leaders_are_far_apart(world: World) -> bool:
    """State constraint: n1 stays in term 1, n3 never follows n1, and only n2 may win term 2.

    A leader starts at most two rounds of messages to confirm its leadership for reads.
    """
    first, _, third = servers_of(world)
    asked = max(server.round for server in servers_of(world))
    apart = first.current_term == 1 and third.leader != "n1"
    return apart and asked <= 2 and max_term(2, "n2")(world)


@bounded(by=bfs(), within=leaders_are_far_apart)
def reads_by_lease(kind: type[RaftNode] = LeaseByTimer) -> World:
    """n1 leads term 1 and has committed its no-op. n2 may lead term 2.

    A client reads from n1, writes to n2, and reads from n1 again, without pauses.
    """
    reader = Script("c1", send_requests, ("n1", READ), ("n2", WRITE), ("n1", READ))
    world = cluster(3, reader, kind=kind, no_op=True, check_quorum=True)
    exchange = ("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return elect(world, "n1", "n2").follow(*exchange)


a_lease_outlasts_a_term = must_break(linearizable.over(reads_by_lease))
a_lease_without_margin_is_trusted = slow(
    must_break(linearizable.over(reads_by_lease, kind=ForgetsThatClocksDrift))
)
