"""Hybrid logical clocks: monotonic, consistent with causality, and close to real time.

**Source**: Kulkarni, Demirbas, Madappa, Avva, Leone, *Logical physical clocks*, OPODIS 2014: the
hybrid logical clock, in the compact form of section 6, one integer.

**Assumes**: a node's clock survives crashes. Causal order holds whatever the physical clocks read,
and timestamps are as close to real time as those clocks are.

**Deviates**: 16 bits below the nanoseconds count events with the same physical time. If the counter
overflows it carries into the nanoseconds, so the order stays correct.
"""

from __future__ import annotations

from dataclasses import dataclass
from reprlib import repr as short

LOGICAL_BITS = 16


def after(seen: int, now: int) -> int:
    """Return a timestamp above `seen` and not below the physical time `now`, in nanoseconds.

    `seen` is the highest timestamp so far. If a wrong clock makes `now` negative, the timestamp
    acts as a plain counter.

    Raises:
        TypeError: If `now` is not an int.
    """
    if type(now) is not int:
        raise TypeError(f"now must be an int, in nanoseconds, not {short(now)}")
    return max(seen + 1, now << LOGICAL_BITS)


def nanoseconds(timestamp: int) -> int:
    """Return the physical part of a hybrid `timestamp`, in nanoseconds.

    It is not below the clock reading at which the timestamp was made.
    """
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
