"""Checks a register history with unique writes by sorting, without a search.

**Source**: Gibbons and Korach, "Testing shared memories", 1997, section 4. Each read identifies its
write, so each value has a *cluster*: its write and its reads, which take effect consecutively. The
cluster's *zone* is the interval between its first return and its last invocation. In a forward zone
the return is earlier, and the cluster must cover the whole interval. In a backward zone all of its
calls are open, and may take effect at any moment. An order exists if no two forward zones overlap,
and no backward zone lies within a forward one. This costs as much as sorting, however many calls
overlap.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from itertools import chain, pairwise
from typing import NamedTuple

from happysim.spec.linearizability.calls import READ, WRITE, Calls

_BEFORE_ALL = -1


class _Cluster(NamedTuple):
    """The write of one value and its reads, summarized by first return and last invocation.

    `calls` has the write and the calls with those two times.
    """

    returned: int
    invoked: int
    calls: tuple[int, ...]


class _UniqueValues:
    """Decides linearizability of a register history with unique writes (Gibbons and Korach).

    Afterwards `wrong` holds a few violating calls. If it is empty, `order()` is a linearization.
    Completed calls are named by their numbers, and the open call i as ~i. `writers` maps each value
    to the call that writes it.
    """

    def __init__(self, calls: Calls, writers: dict[int, int]) -> None:
        self.calls, self._writers = calls, writers
        steps = [calls.steps[operation] for operation in calls.operations]
        # The value that each completed call wrote or read.
        self._values = [
            result if step[0] == READ else step[1]
            for step, result in zip(steps, calls.results, strict=True)
        ]
        # For each value: its first call to return, and its last call to be invoked.
        self._firsts, self._lasts = dict[int, int](), dict[int, int]()
        for call, value in enumerate(self._values):
            if value not in self._firsts:
                self._firsts[value] = self._lasts[value] = call
            elif calls.invoked[self._lasts[value]] < calls.invoked[call]:
                self._lasts[value] = call
        self.wrong = next(self._invalid_reads(), ()) or self._place()

    def _invoked(self, call: int) -> int:
        return self.calls.invoked[call] if call >= 0 else self.calls.open_invoked[~call]

    def _invalid_reads(self) -> Iterator[tuple[int, ...]]:
        """Yield the reads of a value that was never written, or was written only later."""
        for value, first in self._firsts.items():
            writer = self._writers.get(value)
            if writer is None and value != self.calls.initial:
                yield (first,)
            elif writer is not None and self.calls.returned[first] < self._invoked(writer):
                yield first, writer

    def _cluster(self, value: int) -> _Cluster:
        first, last, writer = self._firsts[value], self._lasts[value], self._writers.get(value)
        if writer is None:  # the initial value
            return _Cluster(_BEFORE_ALL, self.calls.invoked[last], (last,))
        if self._invoked(writer) > self.calls.invoked[last]:
            last = writer
        own = tuple(dict.fromkeys((writer, first, last)))
        return _Cluster(self.calls.returned[first], self._invoked(last), own)

    def _place(self) -> tuple[int, ...]:
        """Choose a linearization time for each value's write and reads.

        Returns () on success, or else the calls of two values whose intervals conflict.
        """
        clusters = {value: self._cluster(value) for value in self._firsts}
        zones = [(each.returned, value) for value, each in clusters.items() if each[0] < each[1]]
        zones.sort()
        for (_, value), (begin, following) in pairwise(zones):
            if begin < clusters[value].invoked:
                return clusters[value].calls + clusters[following].calls
        # For each value: the time at which its cluster takes effect.
        self._places = {value: begin for begin, value in zones}
        for value, (returned, invoked, own) in clusters.items():
            if returned < invoked:
                continue
            self._places[value] = invoked
            at = bisect_left(zones, (invoked, 0)) - 1
            if at >= 0 and invoked < clusters[zones[at][1]].invoked:
                around = clusters[zones[at][1]]
                if returned < around.invoked:
                    return around.calls + own
                self._places[value] = around.invoked
        return ()

    def order(self) -> list[int]:
        """Return the linearization: value by value, each write followed by its reads."""
        places, writers = self._places, self._writers
        calls = [
            (places[value], value, writers.get(value) != call, call)
            for call, value in enumerate(self._values)
        ]
        for value, writer in writers.items():
            if writer < 0 and value in places:
                calls.append((places[value], value, False, writer))
        return [call[3] for call in sorted(calls)]


def unique_values(calls: Calls) -> tuple[list[int], list[int]] | None:
    """Decide linearizability of register `calls` by sorting, if no value is written twice.

    Returns (a few violating calls, []) or ([], a linearization). Returns None if a value is written
    twice, or if there are operations besides reads and writes.
    """
    if calls.ends or any(step[0] not in (READ, WRITE) for step in calls.steps):
        return None
    writers = dict[int, int]()
    opened = ((~call, operation) for call, operation in enumerate(calls.open_operations))
    for call, operation in chain(enumerate(calls.operations), opened):
        step, value, _ = calls.steps[operation]
        if step == WRITE:
            if value in writers or value == calls.initial:
                return None
            writers[value] = call
    result = _UniqueValues(calls, writers)
    return [*result.wrong], [] if result.wrong else result.order()
