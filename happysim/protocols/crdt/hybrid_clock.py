"""A clock that never goes back, is near the time of day, and puts effects after their causes.

**Source**: Kulkarni, Demirbas, Madappa, Avva, Leone, *Logical physical clocks*, OPODIS 2014: the
hybrid logical clock, in the compact form of section 6, one integer.

**Assumes**: a node keeps its clock through crashes. Causes come before their effects whatever the
clocks show; timestamps are as near to the time of day as the clocks are.

**Deviates**: 16 bits below the nanoseconds count the events that one reading of the clock has to
tell apart. A counter that overflows borrows from the nanoseconds, so the order is right even then.
"""

from __future__ import annotations

from dataclasses import dataclass
from reprlib import repr as short

LOGICAL_BITS = 16


def after(seen: int, now: int) -> int:
    """The timestamp of an event: above `seen`, the largest seen before, and not below `now`, in ns.

    A clock that is wrong may show a time from before its origin: then the timestamp only counts.

    Raises:
        TypeError: `now` is not an int.
    """
    if type(now) is not int:
        raise TypeError(f"now must be an int, in nanoseconds, not {short(now)}")
    return max(seen + 1, now << LOGICAL_BITS)


def nanoseconds(timestamp: int) -> int:
    """The reading of a clock that a timestamp was made from, or a later one."""
    return timestamp >> LOGICAL_BITS


@dataclass
class HybridClock:
    """A hybrid logical clock (Kulkarni et al., 2014): causal, and close to real time.

    A timestamp is one int, with 16 logical bits below the nanoseconds. As a field of a node the
    clock should be `durable`, or it may go back in a crash.

    Attributes:
        latest: The highest timestamp that it has issued or observed.
    """

    latest: int = 0

    def tick(self, now: int) -> int:
        """Return the timestamp of a local event or a send. `now` is an int in nanoseconds."""
        self.latest = after(self.latest, now)
        return self.latest

    def observe(self, timestamp: int, now: int) -> int:
        """Return the timestamp for receiving a message with `timestamp` at `now` nanoseconds."""
        self.latest = after(max(self.latest, timestamp), now)
        return self.latest
