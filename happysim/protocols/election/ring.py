"""Ring election: a token travels around the ring and returns to the highest-ranked live member.

**Source**: Le Lann, *Distributed systems: towards a formal approach*, IFIP Congress 1977; Chang and
Roberts, *An improved algorithm for decentralized extrema-finding in circular configurations of
processes*, Communications of the ACM 22(5), 1979.

**Assumes**, for one leader at a time: message delays are bounded, and a live member acknowledges a
token within `receipt_seconds`. A token travels around the ring within `leader_seconds`, or members
start new elections before it returns. Live members can all reach each other in both directions, or
two of them may each lead a part until the partition heals (see `bully`).

**Safety**: if delays are longer, two members may lead at once. They never lead the same term,
because each term belongs to one member. The higher term fences the lower.

**Deviates**:
- The paper's processes do not fail. Here each token is acknowledged, and a silent member is
  skipped. A token is dropped if its candidate is silent, or if it reaches a member a second time.
- A token carries a term. A member that replaces a lower-ranked candidate starts a new term of its
  own. A token from an older term is dropped, because a newer one is on its way.
- The victory is broadcast instead of being passed around the ring.
- A higher-ranked member that recovers does not take over from the current leader.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.election.messages import Campaign
from happysim.protocols.election.seniority import seniority

if TYPE_CHECKING:
    from happysim.protocols.election.member import LeaderElection


@dataclass(frozen=True)
class Token:
    """The election token. Its `candidate` wins if it travels all the way around the ring."""

    candidate: str


@dataclass(frozen=True)
class Receipt:
    """Acknowledges a `Token`."""


@dataclass(frozen=True)
class Passed:
    """A member's record of the token that it last forwarded in this term, and to whom."""

    candidate: str
    to: str
    is_received: bool = False


@dataclass(frozen=True)
class RingStrategy:
    """Ring election: the highest-ranked member on the ring wins, and leads until it fails.

    The ring is ordered by rank. A token must travel around it within `leader_seconds`.

    Args:
        receipt_seconds: How long to wait for a `Receipt`. It must exceed a round trip, or live
            members are skipped.
    """

    receipt_seconds: float = 0.05

    @property
    def patience_seconds(self) -> float:
        """The longest wait for a `Receipt`. A simulation checks it against network latency."""
        return self.receipt_seconds

    def stand(self, member: LeaderElection, host: Host) -> None:
        """Send a token around the ring with `member` as its candidate."""
        member.enter(host, member.own_term(host))
        self.pass_on(member, host, member.name, after=member.name)

    def pass_on(self, member: LeaderElection, host: Host, candidate: str, after: str) -> None:
        """Send the token of `candidate` to the member that follows `after` on the ring."""
        everyone = member.everyone(host)
        to = everyone[(everyone.index(after) + 1) % len(everyone)]
        if to == member.name and candidate == member.name:
            member.lead(host)  # no other member is alive
        elif after != candidate or candidate == member.name:  # else the candidate itself is dead
            member.campaign = Passed(candidate, to)
            member.say(host, to, Token(candidate))
            member.wait(host, self.receipt_seconds)

    def heed(self, member: LeaderElection, host: Host, sender: str, campaign: Campaign) -> None:
        """Acknowledge a token, and forward the higher-ranked of its candidate and `member`."""
        if isinstance(campaign.step, Token):
            # The receipt carries this member's term, so a sender in an older term learns of it.
            member.say(host, sender, Receipt())
            if campaign.term == member.current_term:
                self.take(member, host, campaign.step.candidate)
        elif isinstance(campaign.step, Receipt) and campaign.term == member.current_term:
            self.note_receipt(member, host, sender)

    def take(self, member: LeaderElection, host: Host, candidate: str) -> None:
        """Handle the token of `candidate`: forward it if that outranks `member`, or replace it.

        If its own token has returned, `member` becomes the leader (Chang and Roberts).
        """
        if candidate == member.name:
            if not member.is_leader:
                member.lead(host)
        elif seniority(candidate) < seniority(member.name):
            self.stand(member, host)
        elif member.campaign is None and member.current_leader is None:
            # Otherwise the token has been here before: it is a duplicate, or its candidate is dead.
            self.pass_on(member, host, candidate, after=member.name)

    def note_receipt(self, member: LeaderElection, host: Host, sender: str) -> None:
        """Record that `sender` got the token. If it is lost later, `member` starts an election."""
        passed = member.campaign
        if isinstance(passed, Passed) and passed.to == sender and not passed.is_received:
            member.campaign = replace(passed, is_received=True)
            member.await_leader(host)

    def expire(self, member: LeaderElection, host: Host) -> None:
        """Repair the ring by skipping the member that sent no receipt."""
        self.pass_on(member, host, member.campaign.candidate, after=member.campaign.to)

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        """Return True, because `member` follows any elected `leader`, whatever its rank."""
        return True
