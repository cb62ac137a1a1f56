"""Claims about a member's status, and the order in which they override each other.

**Source**: Das, Gupta and Motivala, *SWIM: scalable weakly-consistent infection-style process group
membership protocol*, DSN 2002, section 4.2.

**Assumes**: only a member itself increments its incarnation.

**Deviates**: in the paper DEAD ("confirm") overrides every incarnation, so a member that was
declared dead can never return under its name. Here a higher incarnation overrides DEAD.

Claims about one member are ordered by incarnation, and then ALIVE < SUSPECT < DEAD < LEFT. They
form a lattice whose join is `max`, so the order and the number of deliveries do not matter. A
suspicion overrides ALIVE in the same incarnation, and only the member itself can refute it, with a
higher one.
"""

from __future__ import annotations

import enum
from typing import NamedTuple


class Status(enum.IntEnum):
    """A member's status. For equal incarnations, a higher value overrides a lower one."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3


class Claim(NamedTuple):
    """A belief about a member. A greater claim overrides a lesser one."""

    incarnation: int
    status: Status

    @property
    def is_gone(self) -> bool:
        """Whether the status is DEAD or LEFT, which excludes the member from regular probes."""
        return self.status >= Status.DEAD

    def __str__(self) -> str:
        return f"{self.status.name} in incarnation {self.incarnation}"


class Update(NamedTuple):
    """A gossiped claim, with the member that it is about."""

    member: str
    incarnation: int
    status: Status

    @property
    def claim(self) -> Claim:
        """The claim, without the member."""
        return Claim(self.incarnation, self.status)


def standing(known: Claim | None, heard: Claim) -> Claim:
    """Return the claim about a member that wins: by incarnation, and then by status.

    `known` is None for a previously unknown member.
    """
    return heard if known is None else max(known, heard)
