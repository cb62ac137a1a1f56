"""Randomized voting: a member starts an election after a random timeout, and needs a majority.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm*, 2014,
section 5.2, without the log.

**Assumes**: nothing about delays, for safety. Progress needs a live, connected majority, and round
trips that are short compared with the ranges of `vote_seconds` and `leader_seconds`.

**Safety**: each term has at most one leader, despite loss, delay, reordering, duplication and
crashes. A member votes once per term and syncs its vote before sending it, and any two majorities
intersect. A deposed leader may not know it yet, but the higher term fences the lower.

**Deviates**: there is no log, so any candidate is eligible. A denied vote gets no response.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.election.messages import Campaign

if TYPE_CHECKING:
    from happysim.protocols.election.member import LeaderElection


@dataclass(frozen=True)
class SeekVote:
    """A candidate's request for a vote in the current term."""


@dataclass(frozen=True)
class CastVote:
    """Grants the sender's only vote in the current term to the receiver."""


@dataclass(frozen=True)
class RandomizedStrategy:
    """Raft-style voting: the first candidate with a majority leads.

    Args:
        vote_seconds: The range of the timeout after which a candidate retries, as after a split
            vote.
    """

    vote_seconds: tuple[float, float] = (0.15, 0.3)

    @property
    def patience_seconds(self) -> float:
        """The longest wait for votes. A simulation checks it against network latency."""
        return self.vote_seconds[1]

    def stand(self, member: LeaderElection, host: Host) -> None:
        """Start a new term, vote for `member`, and request the others' votes."""
        member.enter(host, member.current_term + 1)
        member.voted_for = member.name
        member.persist(host)
        member.campaign = frozenset({member.name})
        for other in member.others(host):
            member.say(host, other, SeekVote())
        member.wait(host, self.vote_seconds)
        self.count(member, host)

    def heed(self, member: LeaderElection, host: Host, sender: str, campaign: Campaign) -> None:
        """Vote at most once per term; as a candidate, collect votes."""
        if campaign.term < member.current_term:
            return
        if isinstance(campaign.step, SeekVote) and member.voted_for in (None, sender):
            member.voted_for = sender
            member.persist(host)
            member.say(host, sender, CastVote())
            member.await_leader(host)
        elif isinstance(campaign.step, CastVote) and member.campaign is not None:
            member.campaign |= {sender}
            self.count(member, host)

    def count(self, member: LeaderElection, host: Host) -> None:
        """Become the leader if a majority of all members has voted for `member`."""
        if self.is_majority(len(member.campaign), len(member.everyone(host))):
            member.lead(host)

    def is_majority(self, votes: int, members: int) -> bool:
        """Return whether `votes` is more than half of `members`."""
        return 2 * votes > members

    def expire(self, member: LeaderElection, host: Host) -> None:
        """Start a new election after a timeout: the vote was split or messages were lost."""
        self.stand(member, host)

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        """Return True, because `member` follows any elected `leader`, whatever its rank."""
        return True
