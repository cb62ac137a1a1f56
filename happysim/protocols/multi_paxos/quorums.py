"""The quorums of each phase. Every quorum of phase 1 must intersect every quorum of phase 2.

**Source**: Howard, Malkhi and Spiegelman, *Flexible Paxos: quorum intersection revisited*, OPODIS
2016.

**Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import TypeAlias

from happysim.errors import ProtocolError
from happysim.model.quorums import Quorums, disjoint, majority, sizes

# The quorums of one phase: a quorum system, a quorum size, or None for majorities.
Phase: TypeAlias = Quorums | int | None


def quorums_of(phase: Phase, servers: tuple[str, ...]) -> Quorums:
    """Return `phase` as a quorum system over `servers`.

    `phase` is a quorum system already, a quorum size, or None for majorities.
    """
    if isinstance(phase, Quorums):
        return phase
    return majority(*servers) if phase is None else sizes(servers, phase)


def check_names(name: str, systems: tuple[Quorums, Quorums], servers: tuple[str, ...]) -> None:
    """Raise `ProtocolError`, naming the server `name`, if a quorum has a node not in `servers`.

    `systems` has the quorum systems of phase 1 and phase 2.
    """
    for number, system in enumerate(systems, 1):
        strangers = [each for each in system.nodes if each not in servers]
        if strangers:
            raise ProtocolError(
                f"{name}: phase_{number} names {', '.join(strangers)}, not in the "
                f"cluster of {', '.join(sorted(servers))}"
            )


def check_intersection(name: str, phase_1: Quorums, phase_2: Quorums) -> None:
    """Raise `ProtocolError` if a quorum of `phase_1` is disjoint from one of `phase_2`."""
    found = disjoint(phase_1, phase_2)
    if found is not None:
        one, other = ("{" + ", ".join(quorum) + "}" for quorum in found)
        raise ProtocolError(
            f"{name}: a new leader elected by {one} could miss what {other} chose; "
            "make every quorum of phase_1 intersect every quorum of phase_2"
        )
