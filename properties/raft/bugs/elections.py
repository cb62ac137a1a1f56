"""Raft with one mistake each, in pre-vote and in who may disturb a leader."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode, RequestVote, elections
from properties.raft.elections import (
    a_follower_loses_touch,
    no_term_begins_while_a_leader_works,
    one_server_hears_nobody,
    who_follows_a_leader_elects_no_other,
    who_hears_a_leader_votes_for_no_other,
)


class BeginsTheTermItAsksFor(RaftNode):
    """A server moves to the next term before it asks who would vote for it there."""

    def ask_around(self, host: Host) -> None:
        self.current_term += 1
        self.persist(host)
        super().ask_around(host)


pre_vote_begins_a_term = must_break(
    no_term_begins_while_a_leader_works.over(one_server_hears_nobody, kind=BeginsTheTermItAsksFor)
)


class AdvisesAgainstItsLeader(RaftNode):
    """A server tells who would win by its log, whether it hears from a leader or not."""

    def has_leader(self) -> bool:
        return False


a_leader_that_works_is_deposed = must_break(
    no_term_begins_while_a_leader_works.over(one_server_hears_nobody, kind=AdvisesAgainstItsLeader)
)


another_is_elected_beside_a_leader_that_works = must_break(
    who_follows_a_leader_elects_no_other.over(
        one_server_hears_nobody, kind=AdvisesAgainstItsLeader, pre_vote=False
    )
)


class TrustsTheTermItIsIn(RaftNode):
    """Who hears a leader ignores requests of newer terms, but not of a term it was told of."""

    def vote(self, host: Host, sender: str, request: RequestVote) -> None:
        if request.term <= self.current_term or not self.has_leader():
            elections.handle_request_vote(self, host, sender, request)


a_vote_against_a_leader_that_is_heard = must_break(
    who_hears_a_leader_votes_for_no_other.over(a_follower_loses_touch, kind=TrustsTheTermItIsIn)
)
