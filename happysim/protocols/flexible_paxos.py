"""Flexible Paxos: Multi-Paxos with separate quorums for each phase.

**Source**: Howard, Malkhi and Spiegelman, *Flexible Paxos: quorum intersection revisited*, OPODIS
2016. Paxos is safe if every quorum that elects a leader (phase 1) intersects every quorum that
chooses a command (phase 2). Quorums of the same phase need not intersect. So commits can use fewer
servers if elections use more.

**Assumes** and **Deviates**: as `happysim.protocols.multi_paxos`, which implements the algorithm
and takes the quorums as parameters. All servers have the same quorums, which never change.
"""

from __future__ import annotations

from happysim.errors import ProtocolError
from happysim.model.quorums import Quorums, grid, hierarchy, listed, majority, sizes, weights
from happysim.model.topology import Network
from happysim.protocols.multi_paxos import MultiPaxosNode

__all__ = [
    "FlexiblePaxosNode",
    "Quorums",
    "grid",
    "hierarchy",
    "listed",
    "majority",
    "sizes",
    "weights",
]


class FlexiblePaxosNode(MultiPaxosNode):
    """A Multi-Paxos server whose quorums must be given explicitly.

    Each is a number of servers, or a quorum system from this module::

        phase_1, phase_2 = grid([["n1", "n2"], ["n3", "n4"]])

    The other arguments are those of `MultiPaxosNode`.

    Args:
        phase_1: The quorums that elect a leader. All servers must have the same.
        phase_2: The quorums that choose a command. All servers must have the same.

    Raises:
        ProtocolError: If either is missing, or two quorums of different phases are disjoint; the
            message shows such a pair. The constructor checks this if both phases name their servers
            or `peers` is given. Otherwise `World.of` does.
    """

    def __post_init__(self, network: Network | None) -> None:
        if self.phase_1 is None or self.phase_2 is None:
            raise ProtocolError(
                f"{self.name}: phase_1={self.phase_1!r}, phase_2={self.phase_2!r}; give both, as "
                "numbers of servers or quorum systems, or use MultiPaxosNode for majorities"
            )
        super().__post_init__(network)
