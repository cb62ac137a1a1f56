"""Checks a register history with unique writes by sorting, without a search.

**Source**: Gibbons and Korach, "Testing shared memories", 1997, section 4. Whoever reads a value
tells which write it comes after, so a value has a *cluster*: its write and its reads. They take
effect next to each other, and the time that they must cover, from the first return to the last
invocation of a cluster, is its *zone*. Where the last invocation is the earlier one, all calls of
the cluster are open in between, and they may take effect at any moment of that. So there is an
order where no two zones of the first sort overlap, and none of the second lies within one of them.
It takes as long as sorting, however many calls are open at once.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from happysim.spec.linearizability.calls import READ, WRITE, Calls

_BEFORE_ALL = -1


class _Cluster(NamedTuple):
    """A value's calls: when the first returned and the last was invoked, and which those are."""

    returned: int
    invoked: int
    calls: tuple[int, ...]


class _UniqueValues:
    """The verdict: `wrong` are a few calls that are wrong by themselves; where there are none, all
    have an `order`.

    Completed calls are named by their numbers, and the open call i as ~i. `writers` has the call
    that writes each value.
    """

    def __init__(self, calls: Calls, writers: dict[int, int]) -> None:
        self.calls, self._writers = calls, writers
        steps = [calls.steps[operation] for operation in calls.operations]
        # What each completed call wrote or read.
        self._values = [
            result if step[0] == READ else step[1]
            for step, result in zip(steps, calls.results, strict=True)
        ]
        # For each value: the first of them to return, and the last to be invoked.
        self._firsts, self._lasts = dict[int, int](), dict[int, int]()
        for call, value in enumerate(self._values):
            if value not in self._firsts:
                self._firsts[value] = self._lasts[value] = call
            elif calls.invoked[self._lasts[value]] < calls.invoked[call]:
                self._lasts[value] = call
        # Where the calls of a value have their place in the order.
        self._places = dict[int, int]()
        self.wrong = next(self._misread(), ()) or self._place()

    def _invoked(self, call: int) -> int:
        return self.calls.invoked[call] if call >= 0 else self.calls.open_invoked[~call]

    def _misread(self) -> Iterator[tuple[int, ...]]:
        """Reads of what nobody wrote, or before anybody did."""
        for value, first in self._firsts.items():
            writer = self._writers.get(value)
            if writer is None and value != self.calls.initial:
                yield (first,)
            elif writer is not None and self.calls.returned[first] < self._invoked(writer):
                yield first, writer

    def _cluster(self, value: int) -> _Cluster:
        first, last, writer = self._firsts[value], self._lasts[value], self._writers.get(value)
        if writer is None:  # the value that was there from the start
            return _Cluster(_BEFORE_ALL, self.calls.invoked[last], (last,))
        if self._invoked(writer) > self.calls.invoked[last]:
            last = writer
        own = tuple(dict.fromkeys((writer, first, last)))
        return _Cluster(self.calls.returned[first], self._invoked(last), own)

    def _place(self) -> tuple[int, ...]:
        """Give each value a place; or return the calls of two that cannot both have one."""
        clusters = {value: self._cluster(value) for value in self._firsts}
        zones = [(each.returned, value) for value, each in clusters.items() if each[0] < each[1]]
        zones.sort()
        for (_, value), (begin, following) in pairwise(zones):
            if begin < clusters[value].invoked:
                return clusters[value].calls + clusters[following].calls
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
        """All completed calls, and the open ones that were read: by value, the write first."""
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
    """Calls that are wrong by themselves, or else an order of all.

    None where a value is written twice, or something else is done than read and write.
    """
    if calls.ends or any(step[0] not in (READ, WRITE) for step in calls.steps):
        return None
    writers = dict[int, int]()
    columns = (
        (calls.operations, range(len(calls.operations))),
        (
            calls.open_operations,
            (~call for call in range(len(calls.open_operations))),
        ),
    )
    for operations, names in columns:
        for operation, call in zip(operations, names, strict=True):
            step, value, _ = calls.steps[operation]
            if step == WRITE:
                if value in writers or value == calls.initial:
                    return None
                writers[value] = call
    judged = _UniqueValues(calls, writers)
    return [*judged.wrong], [] if judged.wrong else judged.order()
