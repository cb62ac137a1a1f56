"""Buggy variants of Raft's reads."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode
from happysim.protocols.raft import reads as reading
from properties.raft.reads import a_deposed_leader_is_asked, a_new_leader_is_asked
from properties.raft.safety import linearizable
from properties.support.sizes import slow


class TrustsItself(RaftNode):
    """Serves a read without confirming that it is still the leader."""

    def is_confirmed(self, number: int) -> bool:
        return True


a_deposed_leader_answers = must_break(
    linearizable.over(a_deposed_leader_is_asked, kind=TrustsItself)
)


class CountsAnyAnswer(RaftNode):
    """Counts responses to messages sent before the read as confirmations."""

    def note_progress(self, host: Host, peer: str, index: int) -> None:
        super().note_progress(host, peer, index)
        self.rounds[peer] = self.round
        reading.serve_confirmed(self, host)


an_old_answer_confirms_a_read = must_break(
    linearizable.over(a_deposed_leader_is_asked, kind=CountsAnyAnswer)
)


class KnowsNothingYet(RaftNode):
    """Serves reads before committing an entry of its own term."""

    def has_committed_in_term(self) -> bool:
        return True


a_new_leader_misses_a_write = slow(
    must_break(linearizable.over(a_new_leader_is_asked, kind=KnowsNothingYet))
)
