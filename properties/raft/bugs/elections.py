"""Buggy variants of Raft's pre-vote, and of its protection against disruptive servers."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode, RequestVote, elections
from properties.raft.elections import (
    a_follower_loses_touch,
    followers_ignore_a_disruptive_candidate,
    followers_of_a_live_leader_do_not_vote,
    no_term_begins_while_a_leader_works,
    one_server_is_deaf,
)


class BeginsTheTermItAsksFor(RaftNode):
    """Increments its term before the pre-vote."""

    def ask_around(self, host: Host) -> None:
        self.current_term += 1
        self.persist(host)
        super().ask_around(host)


pre_vote_begins_a_term = must_break(
    no_term_begins_while_a_leader_works.over(one_server_is_deaf, kind=BeginsTheTermItAsksFor)
)


class AdvisesAgainstItsLeader(RaftNode):
    """Grants votes and pre-votes even while it hears from a leader."""

    def has_leader(self) -> bool:
        return False


a_leader_that_works_is_deposed = must_break(
    no_term_begins_while_a_leader_works.over(one_server_is_deaf, kind=AdvisesAgainstItsLeader)
)


another_is_elected_beside_a_leader_that_works = must_break(
    followers_ignore_a_disruptive_candidate.over(
        one_server_is_deaf, kind=AdvisesAgainstItsLeader, pre_vote=False
    )
)


class TrustsTheTermItIsIn(RaftNode):
    """Ignores candidates of newer terms while it has a leader, but not those of its own term."""

    def vote(self, host: Host, sender: str, request: RequestVote) -> None:
        if request.term <= self.current_term or not self.has_leader():
            elections.handle_request_vote(self, host, sender, request)


a_vote_against_a_leader_that_is_heard = must_break(
    followers_of_a_live_leader_do_not_vote.over(a_follower_loses_touch, kind=TrustsTheTermItIsIn)
)
