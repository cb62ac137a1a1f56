"""A last-writer-wins register, whose replicas agree on a total order of writes.

**Source**: Shapiro et al. 2011, section 3.2, the state-based LWW-Register.

**Assumes**: one writer per replica id (see `replica.py`).

**Deviates**: timestamps come from a Lamport clock, a hybrid logical clock (`hybrid_clock.py`) or
the caller, and the replica id breaks ties. Without that, each replica would keep the first of two
writes with equal timestamps, and they would diverge.
"""

from __future__ import annotations

from reprlib import repr as short
from typing import Any, ClassVar, Self

from happysim.protocols.crdt.codec import Tagged, Value, decode, encode
from happysim.protocols.crdt.hybrid_clock import after
from happysim.protocols.crdt.replica import Replica, State

NOBODY = ""  # the writer of a register that has never been written


class LWWRegister(Replica):
    """A last-writer-wins register. Of two concurrent writes, the lower (timestamp, id) is lost.

    State: `("LWWRegister", timestamp, writer, tagged value)`. An unwritten register holds None at
    timestamp 0, below every write. An initial `value` other than None counts as this replica's
    write at timestamp 0.
    """

    KIND: ClassVar[str] = "LWWRegister"
    PARTS: ClassVar[tuple[str, ...]] = ("timestamp", "writer", "value")

    def __init__(self, replica: str, value: Value = None) -> None:
        super().__init__(replica)
        self._timestamp = 0
        self._writer = NOBODY
        self._tagged: Tagged = encode(None)
        if value is not None:
            self.set(value, timestamp=0)

    @property
    def value(self) -> Any:
        """The value of the latest write that this replica has seen, or None."""
        return decode(self._tagged)

    @property
    def timestamp(self) -> int:
        """The timestamp of the latest write."""
        return self._timestamp

    @property
    def writer(self) -> str:
        """The replica id of the latest write, or "" if there is none."""
        return self._writer

    def set(self, value: Value, timestamp: int | None = None, *, now: int | None = None) -> bool:
        """Write `value`, and return whether the register now holds it.

        By default a Lamport clock supplies the timestamp, so the write always takes effect here.

        Args:
            value: The new value.
            timestamp: An explicit timestamp in any unit. The write is lost if it is older than the
                current one.
            now: A clock reading in nanoseconds, such as `host.now`, for a hybrid logical timestamp.
                Of two concurrent writes, the later by the clocks then wins.

        Raises:
            TypeError: If the type of `value` is unsupported, `timestamp` or `now` is not an int, or
                both are given.
            ValueError: If `timestamp` is negative, or this replica has used it for another value.
        """
        tagged = encode(value)
        if now is not None:
            if timestamp is not None:
                raise TypeError("LWWRegister.set takes a timestamp or now, not both")
            timestamp = after(self._timestamp, now)
        elif timestamp is None:
            timestamp = self._timestamp + 1
        if type(timestamp) is not int:
            raise TypeError(f"LWWRegister.set takes an int timestamp, not {short(timestamp)}")
        if timestamp < 0:
            raise ValueError(f"LWWRegister.set takes a timestamp >= 0, not {timestamp}")
        self._keep_newest(timestamp, self.replica, tagged)
        return (timestamp, self.replica) == (self._timestamp, self._writer)

    def set_delta(
        self, value: Value, timestamp: int | None = None, *, now: int | None = None
    ) -> State:
        """Call `set`, and return the delta for `merge_delta`, which is the whole state."""
        return self._changed_by(lambda: self.set(value, timestamp, now=now))

    def _keep_newest(self, timestamp: int, writer: str, tagged: Tagged) -> None:
        mine, theirs = (self._timestamp, self._writer), (timestamp, writer)
        if mine == theirs and self._tagged != tagged:
            raise ValueError(
                f"replica {writer!r} writes {short(decode(tagged))} and"
                f" {short(self.value)}, both at timestamp {timestamp}: replicas could never agree;"
                " give each write its own timestamp, and each writer its own replica id"
            )
        if mine < theirs:
            self._timestamp, self._writer, self._tagged = timestamp, writer, tagged

    def _parts(self) -> State:
        return (self._timestamp, self._writer, self._tagged)

    def _load(self, parts: State) -> None:
        timestamp, writer, tagged = parts
        if type(timestamp) is not int or timestamp < 0:
            raise ValueError(
                f"timestamp of an LWWRegister state must be an int >= 0, not {short(timestamp)}"
            )
        if type(writer) is not str:
            raise ValueError(f"writer of an LWWRegister state must be a str, not {short(writer)}")
        decode(tagged)
        if writer == NOBODY and (timestamp, tagged) != (0, encode(None)):
            raise ValueError("an LWWRegister state without a writer must hold None at timestamp 0")
        self._timestamp, self._writer, self._tagged = timestamp, writer, tagged

    def _join(self, other: Self) -> None:
        self._keep_newest(other._timestamp, other._writer, other._tagged)

    def _leq(self, other: Self) -> bool:
        mine, theirs = (self._timestamp, self._writer), (other._timestamp, other._writer)
        return mine < theirs or (mine == theirs and self._tagged == other._tagged)

    def __repr__(self) -> str:
        stamp = f"timestamp={self._timestamp}, writer={self._writer!r}"
        return f"{type(self).__name__}({self.replica!r}, value={self.value!r}, {stamp})"
