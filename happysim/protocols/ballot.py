"""Ballot numbers for the protocols of the Paxos family.

**Source**: Lamport, *Paxos made simple*, 2001, section 2.5: proposal numbers are unique.

**Assumes**: node names are unique, and a node records on disk which rounds it has used.

**Deviates**: not at all. Each node's disjoint set of numbers is the ballots with its name.
"""

from __future__ import annotations

from typing import NamedTuple


class Ballot(NamedTuple):
    """A ballot, ordered by round and then by name. Only the named node uses it, and only once.

    So no two nodes share a ballot, and a node can always pick one above any that it has seen.
    """

    round: int
    name: str


# Lower than every real ballot, because rounds count from 1.
NO_BALLOT = Ballot(0, "")
