"""Cluster configurations and their quorums.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 4.1 to 4.3. Section
numbers in this module refer to it.

**Assumes**, **Deviates**: see `membership.py`.

This module defines the values and the legal changes between them. It does not depend on servers,
logs or messages.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Configuration:
    """The members of a cluster.

    Attributes:
        voters: The servers that count towards a quorum. Empty on a server that is waiting to be
            added.
        learners: The servers that receive the log but do not vote.
        old_voters: The previous voters, during joint consensus (section 4.3). A decision then needs
            a majority of both sets.
    """

    voters: frozenset[str] = frozenset()
    learners: frozenset[str] = frozenset()
    old_voters: frozenset[str] = frozenset()

    @property
    def is_joint(self) -> bool:
        """Whether this is a joint configuration, between two sets of voters."""
        return bool(self.old_voters)

    @property
    def electorates(self) -> tuple[frozenset[str], ...]:
        """The sets of voters, each of which must agree by its own majority."""
        return (self.voters, self.old_voters) if self.old_voters else (self.voters,)

    @property
    def members(self) -> frozenset[str]:
        """All servers that receive the log."""
        return self.voters | self.learners | self.old_voters

    def has_vote(self, server: str) -> bool:
        """Return whether `server` is a voter, old or new."""
        return server in self.voters or server in self.old_voters

    def step_to(self, target: Configuration) -> Configuration:
        """Return `target`, or the joint configuration on the way if several voters change."""
        if len(self.voters ^ target.voters) <= 1:
            return target
        return Configuration(target.voters, target.learners, self.voters)

    @property
    def settled(self) -> Configuration:
        """The final configuration, which follows this joint one."""
        return Configuration(self.voters, self.learners)

    def objection_to(self, target: Configuration, joint: bool) -> str | None:
        """Return why a change to `target` is not allowed, or None if it is.

        Unless `joint` is true, only one voter may change at a time.
        """
        if not target.voters:
            return "a cluster needs a voter"
        both = sorted(target.voters & target.learners)
        if both:
            return f"{', '.join(both)} cannot be voter and learner at once"
        changed = sorted(self.voters ^ target.voters)
        if len(changed) > 1 and not joint:
            return f"it changes the votes of {', '.join(changed)}; change one at a time"
        return None


def is_quorum(electorates: Collection[frozenset[str]], servers: Collection[str]) -> bool:
    """Return whether `servers` include a majority of each set of voters in `electorates`.

    An empty set of voters has no majority.
    """
    return all(
        2 * sum(voter in servers for voter in voters) > len(voters) for voters in electorates
    )


def quorum_index(electorates: Collection[frozenset[str]], held: Mapping[str, int]) -> int:
    """Return the highest index that a majority of each set of voters in `electorates` holds.

    `held` has each server's last index.
    """
    found = []
    for voters in electorates:
        ascending = sorted(held.get(voter, 0) for voter in voters)
        found.append(ascending[(len(ascending) - 1) // 2])
    return min(found)
