"""Raft with one mistake each, in its reads."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode
from happysim.protocols.raft import reads as reading
from properties.raft.reads import a_deposed_leader_is_asked, a_new_leader_is_asked
from properties.raft.safety import linearizable


class TrustsItself(RaftNode):
    """A leader answers a read at once, and asks nobody whether it still leads."""

    def is_confirmed(self, number: int) -> bool:
        return True


a_deposed_leader_answers = must_break(
    linearizable.over(a_deposed_leader_is_asked, kind=TrustsItself)
)


class CountsAnyAnswer(RaftNode):
    """Answers to what was sent before the read came are counted as well."""

    def note_progress(self, host: Host, peer: str, index: int) -> None:
        super().note_progress(host, peer, index)
        self.rounds[peer] = self.round
        reading.serve_confirmed(self, host)


an_old_answer_confirms_a_read = must_break(
    linearizable.over(a_deposed_leader_is_asked, kind=CountsAnyAnswer)
)


class KnowsNothingYet(RaftNode):
    """A new leader answers reads before it has committed anything in its term."""

    def has_committed_in_term(self) -> bool:
        return True


a_new_leader_misses_a_write = must_break(
    linearizable.over(a_new_leader_is_asked, kind=KnowsNothingYet)
)
