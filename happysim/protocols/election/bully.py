"""The bully algorithm: the highest-ranked live member leads.

**Source**: Garcia-Molina, *Elections in a distributed computing system*, 1982, section III,
with the three messages by which it is usually described: a challenge, an answer, a victory.

**Assumes**, for one leader at a time: message delays are bounded, a live member responds within
`answer_seconds`, and live members can all reach each other in both directions. As in the paper, a
member that does not respond counts as dead. Under a partial partition, a member may lead those that
it reaches in a higher term, and the other leader does not find out until the partition heals.
Voting (`randomized`) does not need this assumption.

**Safety**: if a response is too late, two members may lead at once. They never lead the same term,
because each term belongs to one member. The higher term fences the lower.

**Deviates**: a recovered member does not start an election immediately. It waits for a heartbeat,
and starts one if the leader has a lower rank. Members exchange no state after an election.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.election.messages import Campaign
from happysim.protocols.election.seniority import seniority

if TYPE_CHECKING:
    from happysim.protocols.election.member import LeaderElection

# The shortest wait for a victory, in units of `answer_seconds`: the winner's wait and one message.
_VICTORY_WAIT = 1.5


@dataclass(frozen=True)
class Challenge:
    """Asks a higher-ranked member whether it is alive."""


@dataclass(frozen=True)
class Answer:
    """Tells a lower-ranked member that the sender is alive and takes over the election."""


@dataclass(frozen=True)
class BullyStrategy:
    """The bully algorithm: the highest-ranked live member leads, and takes over when it recovers.

    Args:
        answer_seconds: How long to wait for an `Answer`. It must exceed a round trip, or live
            members are presumed dead.
    """

    answer_seconds: float = 0.1

    @property
    def patience_seconds(self) -> float:
        """The longest wait for an `Answer`. A simulation checks it against network latency."""
        return self.answer_seconds

    def stand(self, member: LeaderElection, host: Host) -> None:
        """Challenge all higher-ranked members, or win immediately if there are none."""
        member.enter(host, self.next_term(member, host))
        seniors = [name for name in member.others(host) if seniority(name) > seniority(member.name)]
        if not seniors:
            member.lead(host)
            return
        for senior in seniors:
            member.say(host, senior, Challenge())
        member.wait(host, self.answer_seconds)

    def next_term(self, member: LeaderElection, host: Host) -> int:
        """Return the next term that no other member can win, even if failure detection is wrong."""
        return member.own_term(host)

    def heed(self, member: LeaderElection, host: Host, sender: str, campaign: Campaign) -> None:
        """Answer a `Challenge` and start an election; on an `Answer`, wait for the winner."""
        is_current = campaign.term == member.current_term
        if isinstance(campaign.step, Challenge):
            # Answer a challenge from an older term too, so that its sender learns the new term.
            member.say(host, sender, Answer())
            if is_current:
                self.stand(member, host)
        elif is_current and isinstance(campaign.step, Answer) and not member.is_leader:
            self.await_victory(member, host)

    def await_victory(self, member: LeaderElection, host: Host) -> None:
        """Wait for a higher-ranked member to announce victory, for longer than its election takes.

        A challenge makes its receiver restart its election. If challengers timed out first, a dead
        member of the highest rank would never be replaced.
        """
        member.await_leader(host)
        shortest, longest = member.leader_seconds
        if (more := round(_VICTORY_WAIT * self.answer_seconds - shortest, 9)) > 0:
            host.set_timer("leader", (shortest + more, longest + more))

    def expire(self, member: LeaderElection, host: Host) -> None:
        """Become the leader, because no higher-ranked member has responded."""
        member.lead(host)

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        """Return whether `leader` outranks `member`."""
        return seniority(leader) > seniority(member.name)
