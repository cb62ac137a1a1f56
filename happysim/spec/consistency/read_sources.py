"""Finds the writes that a read may have seen: one write of a whole value, then any appends."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator

from happysim.content.freeze import Frozen, freeze
from happysim.spec.linearizability.evaluators import STEPS
from happysim.spec.linearizability.limits import Limits
from happysim.spec.objects import (
    Append,
    Delete,
    Get,
    KeyValue,
    Put,
    Read,
    SequentialObject,
    Write,
    kind_of,
)
from happysim.worlds.client_history.events import Events

INITIAL = -1  # the imaginary write of the initial value
# Rows: the write of a whole value, then the appends in their order.
Source = tuple[int, ...]
_SEQUENCES = str, bytes, tuple


def spend(limits: Limits, work: int) -> None:
    """Count `work` configurations against `limits`. Raises `LimitReached` if one was reached."""
    limits.check()
    limits.entered += work


def why_no_sessions(events: Events, object: SequentialObject) -> str:
    """Describe why session guarantees do not apply to `events` and `object`; "" if they do.

    They apply only to plain reads and writes of a built-in register or map.
    """
    takes = STEPS.get(type(object))
    if takes is None:
        return f"a {kind_of(object).__name__}"
    for each in events.operations:
        is_plain = type(each) in takes and type(each) in (Read, Write, Get, Put, Delete, Append)
        if not is_plain or (type(each) is Append and type(each.value) not in _SEQUENCES):
            return f"{each!r:.60}"
    return ""


class ReadSources:
    """Finds the writes that could have produced the result of each read in `events`.

    `reads` and `writes` list the rows of completed reads and of writes. `keys` has each row's key.
    """

    def __init__(self, events: Events, object: SequentialObject, limits: Limits) -> None:
        self.events, self.limits = events, limits
        initial = object.default if isinstance(object, KeyValue) else object.initial
        self.keys = [freeze(object.key(each)) for each in events.operations]
        self.reads, self.writes = list[int](), list[int]()
        # By key and value: the rows that put it, and that append it. By key: the lengths appended.
        self._puts = defaultdict(list, {(key, freeze(initial)): [INITIAL] for key in {*self.keys}})
        self._appends: dict[tuple[Frozen, Frozen], list[int]] = defaultdict(list)
        self._lengths: dict[Frozen, dict[int, None]] = defaultdict(dict)
        self._put_lengths = {len(initial)} if type(initial) in _SEQUENCES else set()
        for row, (key, operation) in enumerate(zip(self.keys, events.operations, strict=True)):
            if isinstance(operation, Read | Get):
                if events.returned[row] is not None:
                    self.reads.append(row)
                continue
            value = getattr(operation, "value", initial)
            if isinstance(operation, Append) and not value and events.results[row] is None:
                continue  # An empty append cannot affect any read.
            self.writes.append(row)
            if not isinstance(operation, Append):
                self._puts[key, freeze(value)].append(row)
                if type(value) in _SEQUENCES:
                    self._put_lengths.add(len(value))
            elif value:
                self._appends[key, freeze(value)].append(row)
                self._lengths[key][len(value)] = None

    def begun(self, read: int) -> int:
        """Return how many calls had been invoked when `read` returned."""
        return bisect_left(self.events.invoked, self.events.returned[read] or 0)

    def of(self, read: int, before: int) -> Iterator[Source]:
        """Yield each sequence of writes that explains the result of `read`, the likeliest first.

        A sequence is one write of a whole value and then any appends, given as indexes into the
        history, all below `before`.
        """
        key, result = self.keys[read], self.events.results[read]
        if key not in self._lengths or type(result) not in _SEQUENCES:
            puts = self._puts.get((key, self.events.result_contents[read]), [])
            yield from ((put,) for put in _nearest(puts, read, before))
            return
        # Parse the result from its end. An entry is the length left, and the appends so far.
        pending: list[tuple[int, Source]] = [(len(result), ())]
        while pending:
            left, appends = pending.pop()
            if left in self._put_lengths:
                puts = self._puts.get((key, freeze(result[:left])), [])
                near = appends[0] if appends else read
                yield from ((put, *appends) for put in _nearest(puts, near, before))
            ways = [
                (left - length, (row, *appends))
                for length in self._lengths[key]
                if length <= left
                for row in self._appends.get((key, freeze(result[left - length : left])), ())
                if row < before and row not in appends
            ]
            if len(ways) > 1:
                spend(self.limits, len(ways))
            pending += ways


def _nearest(rows: list[int], near: int, before: int) -> Iterator[int]:
    """Yield the sorted call indexes `rows` that are below `before`, the likeliest writer first.

    That is from the last one before `near` upwards, and then the earlier ones downwards.
    """
    last = max(bisect_left(rows, near) - 1, 0)
    yield from (rows[at] for at in range(last, bisect_left(rows, before)))
    yield from (rows[at] for at in reversed(range(last)))
