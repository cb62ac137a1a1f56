"""What is said of a member, and which of two claims stands.

**Source**: Das, Gupta and Motivala, *SWIM: scalable weakly-consistent infection-style process group
membership protocol*, DSN 2002, section 4.2.

**Assumes**: a member's incarnation is raised by itself alone.

**Deviates**: the paper has DEAD ("confirm") override every incarnation, so that a member declared
dead can never come back under its name. Here it can, by a larger incarnation.

Claims of one member are in order: by incarnation, then ALIVE < SUSPECT < DEAD < LEFT. Of two the
larger one stands, so it makes no difference in which order, or how often, claims are heard: they
form a lattice whose join is `max`. A suspicion overrides ALIVE of its own incarnation, and only the
member itself can answer it, by a larger one.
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
    """Return the greater of two claims. `known` is None for a previously unknown member."""
    return heard if known is None else max(known, heard)
