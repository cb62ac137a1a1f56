"""Indexes for the linearizability search: which calls may come next, and which remain."""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from typing import NamedTuple

from happysim.spec.linearizability.calls import AHEAD, APPEND, CAS, CAS_BLIND, READ, WRITE, Calls


class Configuration(NamedTuple):
    """A node of the linearizability search: the calls linearized so far, and the model's state.

    Completed calls are numbered in order of return, and `first` is the first that is not linearized
    yet. Any later linearized call was in progress when `first` returned. Only a few calls overlap
    at once, so the bit set `slots` identifies them, with bits reused by calls that do not overlap.
    """

    first: int
    slots: int
    # The open calls that took effect, a bit for each.
    used: int
    state: int


class Lineup:
    """Indexes the `calls` on one key by time and by written value, for the search."""

    def __init__(self, calls: Calls) -> None:
        self.calls = calls
        self.count = len(calls.invoked)
        self.bits = _slots(calls)
        # For each value of `first`: the completed calls that may come next, in order of return, and
        # how many open calls were invoked early enough to come next.
        self.ready = _ready(calls)
        self.open_ready = [bisect_left(calls.open_invoked, end) for end in calls.returned]
        # The completed and the open calls that write each value, or that append.
        self.writers: dict[int, list[int]] = {}
        for call, operation in enumerate(calls.operations):
            self.writers.setdefault(self.given(operation), []).append(call)
        self.open_writers: dict[int, list[int]] = {}
        for call, operation in enumerate(calls.open_operations):
            self.open_writers.setdefault(self.given(operation), []).append(call)
        self.next_read = _next_reads(calls)

    def given(self, operation: int) -> int:
        """Return the number of the value that `operation` writes, if it is a write or a CAS.

        Otherwise return the complement of its opcode, such as `~APPEND`, which is negative.
        """
        step, a, b = self.calls.steps[operation]
        if step == WRITE:
            return a
        return b if step in (CAS, CAS_BLIND) else ~step

    def placed(self, here: Configuration, call: int) -> Configuration:
        """Return the configuration that follows `here` if the completed `call` is linearized."""
        first, slots, used, state = here
        bits = self.bits
        if call != first:
            return Configuration(first, slots | bits[call], used, state)
        first += 1
        while first < self.count and slots & bits[first]:
            slots ^= bits[first]
            first += 1
        return Configuration(first, slots, used, state)

    def is_placed(self, here: Configuration, call: int) -> bool:
        """Return whether the completed `call` is already linearized in the configuration `here`."""
        first = here.first
        if call <= first:
            return call < first
        # A slot applies only to calls invoked before `first` returned. No later one is placed.
        can_simulate = self.calls.invoked[call] < self.calls.returned[first]
        return can_simulate and here.slots & self.bits[call] != 0

    def left(self, here: Configuration, call: int) -> list[int]:
        """Return the operations of the calls not yet linearized `here` that may precede `call`."""
        calls = self.calls
        others = [*range(here.first, call), *self.ready[call]]
        made = [
            calls.operations[other]
            for other in others
            if other != call and not self.is_placed(here, other)
        ]
        for other in range(self.open_ready[call]):
            if not here.used >> other & 1:
                made.append(calls.open_operations[other])
        return made

    def is_left(self, here: Configuration, call: int, value: int) -> bool:
        """Return whether a call not yet linearized `here` can write `value` before `call`.

        If `value` is `APPENDED`, look for any append instead.
        """
        writers = self.writers.get(value, [])
        for index in range(bisect_left(writers, here.first), len(writers)):
            if writers[index] >= call:
                break
            if not self.is_placed(here, writers[index]):
                return True
        operations = self.calls.operations
        if writers:
            for other in self.ready[call]:
                gives = other != call and self.given(operations[other]) == value
                if gives and not self.is_placed(here, other):
                    return True
        opened = self.open_writers.get(value, ())
        return any(other < self.open_ready[call] and not here.used >> other & 1 for other in opened)

    def is_too_late(self, here: Configuration, call: int) -> bool:
        """Return whether the timed-out `call` has missed its deadline in configuration `here`.

        It has if a call that it must precede is already linearized.
        """
        completed, opened = self.calls.ends[call]
        return any(self.is_placed(here, other) for other in completed) or any(
            here.used >> other & 1 for other in opened
        )


def _ready(calls: Calls) -> list[tuple[int, ...]]:
    count = len(calls.invoked)
    by_invocation = sorted(range(count), key=calls.invoked.__getitem__)
    ready, pending, at = list[tuple[int, ...]](), list[int](), 0
    for end in calls.returned:
        while at < count and calls.invoked[by_invocation[at]] < end:
            insort(pending, by_invocation[at])
            at += 1
        ready.append(tuple(pending))
        del pending[0]
    return ready


def _next_reads(calls: Calls) -> list[int]:
    """For each completed call, find the first-returning read that began after it; -1 if none."""
    found, read, count = list[int](), 0, len(calls.returned)
    for call, end in enumerate(calls.returned):
        while read < count and (
            calls.invoked[read] < end or calls.steps[calls.operations[read]][0] != READ
        ):
            read += 1
        found.append(read if read < min(count, call + AHEAD) else -1)
    return found


def _slots(calls: Calls) -> list[int]:
    """Assign a bit to each completed call, so that overlapping calls have different bits."""
    bits, free, slots, done = [0] * len(calls.invoked), list[int](), 0, 0
    for call in sorted(range(len(bits)), key=calls.invoked.__getitem__):
        while calls.returned[done] < calls.invoked[call]:
            heapq.heappush(free, bits[done])
            done += 1
        if free:
            bits[call] = heapq.heappop(free)
        else:
            bits[call] = 1 << slots
            slots += 1
    return bits


# Appends are indexed under this pseudo-value.
APPENDED = ~APPEND
