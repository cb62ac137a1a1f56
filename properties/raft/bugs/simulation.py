"""Buggy variants of Raft that only show in virtual time."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode
from properties.raft.bugs.elections import TrustsTheTermItIsIn
from properties.raft.safety import linearizable
from properties.raft.simulation import (
    a_second_time_in_office,
    a_server_gets_its_vote_though_there_is_always_more,
    leases_and_a_late_order,
    leases_and_late_news,
    leases_simulated,
    one_takes_in_another,
)
from properties.support.sizes import slow


class HoldsItsLeaseTooLong(RaftNode):
    """Holds a lease for longer than its followers refrain from elections."""

    def lease_seconds(self) -> float:
        return 4 * self.election_seconds[1]


class KeepsOldConfirmations(RaftNode):
    """Counts read confirmations from its previous term as leader."""

    def become_follower(self, host: Host) -> None:
        rounds = self.rounds
        super().become_follower(host)
        self.rounds = rounds


a_read_is_confirmed_by_an_earlier_term = slow(
    must_break(linearizable.over(a_second_time_in_office, kind=KeepsOldConfirmations))
)

a_read_by_lease_is_stale = slow(
    must_break(linearizable.over(leases_simulated, kind=HoldsItsLeaseTooLong))
)


a_read_by_lease_misses_a_write = must_break(
    linearizable.over(leases_and_late_news, kind=TrustsTheTermItIsIn)
)


class TrustsItsLeaseAgain(RaftNode):
    """Resumes lease reads after an aborted transfer, although `TimeoutNow` may still arrive."""

    def keep_leading(self, host: Host) -> None:
        super().keep_leading(host)
        self.leases = self.lease_reads


a_read_by_lease_misses_a_late_transfer = slow(
    must_break(linearizable.over(leases_and_a_late_order, kind=TrustsItsLeaseAgain))
)


class WaitsForSilence(RaftNode):
    """Promotes a learner only if it has every committed entry, which never happens under load."""

    def has_caught_up(self, server: str) -> bool:
        has_vote = self.configuration.has_vote(server)
        return has_vote or self.match_index.get(server, -1) >= self.commit_index


a_server_never_gets_its_vote = slow(
    must_break(
        a_server_gets_its_vote_though_there_is_always_more.over(
            one_takes_in_another, kind=WaitsForSilence
        )
    )
)
