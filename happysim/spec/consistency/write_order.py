"""Decides session guarantees, given the source of each read, by ordering the writes.

A client has two *logs*, which grow as its calls return: the writes that it made, and those that it
saw. Each guarantee says that a call depends on the writes that were in one of the logs when it was
invoked. So a call's transitive dependencies are a length for each log: a vector clock.

A write comes after its dependencies. A dependency of a read that its result does not show was
overwritten, so it comes before the write that the read does show. An order exists unless these
edges form a cycle. Each prefix of a log is a node of the graph, so that a call needs one edge for
each log, not for each write.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Any

from happysim.spec.consistency.models import (
    MONOTONIC_READS,
    MONOTONIC_WRITES,
    READ_YOUR_WRITES,
    WRITES_FOLLOW_READS,
    Finding,
    Reason,
    sessions_of,
)
from happysim.spec.consistency.read_sources import INITIAL, ReadSources, Source, spend

# For each guarantee: whether it constrains reads, whether it uses the log of seen writes, and its
# text.
_RULES = {
    READ_YOUR_WRITES: (True, False, "{0} must see {1}, of the same client"),
    MONOTONIC_READS: (True, True, "{0} must see {1}, as {2} did"),
    MONOTONIC_WRITES: (False, False, "{0} depends on {1}, of the same client"),
    WRITES_FOLLOW_READS: (False, True, "{0} depends on {1}, which {2} saw"),
}
_ANY_KEY = object()
_SLICE = 256  # events between two checks of the limits

Clock = dict["_Log", int]


class _Log:
    """The writes that one client has made, or has seen, in order and without repeats.

    Each entry is a write and the call that added it. `clock` is the vector clock of all of them.
    """

    def __init__(self) -> None:
        self.entries: list[tuple[int, int]] = []
        self.places: dict[int, int] = {}
        self.clock: Clock = {}
        # By key: the positions of its writes, and for each the graph node of the prefix ending
        # there.
        self.by_key: dict[Any, tuple[list[int], list[int]]] = defaultdict(lambda: ([], []))


def _joined(clocks: Sequence[Clock]) -> Clock:
    made: Clock = {}
    for clock in clocks:
        for log, length in clock.items():
            if made.get(log, 0) < length:
                made[log] = length
    return made


class WriteOrder:
    """The graph of constraints that session `guarantees` put on the order of writes.

    `seen` maps each read to the writes that produced its result. Raises `LimitReached`.
    """

    def __init__(
        self, sources: ReadSources, seen: Mapping[int, Source], guarantees: Sequence[str]
    ) -> None:
        self.sources, self.seen, self.guarantees = sources, seen, guarantees
        events = sources.events
        self._rows, self._clients = len(events.clients), sessions_of(events)
        self._logs: dict[tuple[str, bool], _Log] = defaultdict(_Log)
        # For each node: its predecessors, each with the call that implies the edge. A write's node
        # is its row, and the prefixes of logs have higher numbers.
        self._before: dict[int, dict[int, int]] = {row: {} for row in (INITIAL, *sources.writes)}
        self._clocks: dict[int, Clock] = {INITIAL: {}}
        self._bound: dict[int, list[tuple[str, _Log, int]]] = {}
        # For a log and a source: how many writes of the key have their edges.
        self._covered: dict[tuple[_Log, Source], int] = {}
        rows = [*sources.writes, *seen]
        steps = [(events.invoked[row], False, row) for row in rows]
        steps += [(end, True, row) for row in rows if (end := events.returned[row]) is not None]
        for at, (_, returns, row) in enumerate(sorted(steps)):
            if at % _SLICE == 0:
                spend(sources.limits, min(_SLICE, len(steps) - at))
            (self._return if returns else self._invoke)(row)

    def _invoke(self, row: int) -> None:
        is_read, bound = row in self.seen, []
        for guarantee in self.guarantees:
            of_reads, of_seen, _ = _RULES[guarantee]
            log = self._logs[self._clients[row], of_seen]
            if of_reads is is_read and log.entries:
                bound.append((guarantee, log, len(log.entries)))
                if not is_read:
                    self._before[row][log.by_key[_ANY_KEY][1][-1]] = row
        self._bound[row], self._clocks[row] = bound, _joined([log.clock for _, log, _ in bound])

    def _return(self, row: int) -> None:
        source = self.seen.get(row)
        if source is not None:
            for first, second in pairwise(source):
                self._before[second].setdefault(first, row)
            clock = _joined([self._clocks.pop(row), *(self._clocks[each] for each in source)])
            for log, length in clock.items():
                for node in self._overwritten(row, log, length):
                    self._before[source[0]].setdefault(node, row)
        log = self._logs[self._clients[row], source is not None]
        for write in source or (row,):
            if write != INITIAL and write not in log.places:
                self._append(log, write, row)

    def _append(self, log: _Log, write: int, call: int) -> None:
        log.places[write] = len(log.entries)
        for key in (_ANY_KEY, self.sources.keys[write]):
            (places, nodes), node = log.by_key[key], self._rows + len(self._before)
            self._before[node] = dict.fromkeys([write, *nodes[-1:]], call)
            places.append(len(log.entries))
            nodes.append(node)
        log.entries.append((write, call))
        log.clock = _joined([log.clock, self._clocks[write], {log: len(log.entries)}])

    def _overwritten(self, read: int, log: _Log, length: int) -> Iterator[int]:
        """Yield graph nodes for the writes that `read` must have seen but its result does not show.

        They are the writes to its key in `log[:length]`, the writes that one client made or saw, so
        they must have been overwritten.
        """
        source, (places, nodes) = self.seen[read], log.by_key[self.sources.keys[read]]
        shown = {log.places[each] for each in source if each in log.places}
        whole, end = bisect_left(places, min([length, *shown])), bisect_left(places, length)
        if whole:
            yield nodes[whole - 1]
        if whole + 1 < end:
            begin = self._covered.get((log, source), whole)
            self._covered[log, source] = max(begin, end)
            yield from (log.entries[at][0] for at in places[begin:end] if at not in shown)

    def finding(self) -> Finding:
        """Return a topological order of the writes, or an explanation of why there is none."""
        for node, read in self._before[INITIAL].items():
            write = node if node < self._rows else next(iter(self._before[node]))
            missed = Reason("But {0} does not show {1}.", (read, write))
            return self._refutation([*self._chain(read, write), missed], read)
        try:
            order = [*TopologicalSorter(self._before).static_order()]
        except CycleError as error:
            writes = sorted({node for node in error.args[1] if node < self._rows})
            cycle = min(map(self._cycle, (writes[0], writes[-1])), key=len)
        else:
            return Finding(True, [node for node in order if 0 <= node < self._rows])
        cycle.sort()
        reasons = [reason for edge in cycle for reason in self._reasons(*edge)]
        last = max(call for call, _, _ in cycle if call in self.seen)
        return self._refutation([*reasons, Reason("No order of the writes fits all that.")], last)

    def _refutation(self, reasons: list[Reason], read: int) -> Finding:
        calls = sorted({row for reason in reasons for row in reason.rows})
        return Finding(False, (), calls, (read,), [*dict.fromkeys(reasons)])

    def _cycle(self, start: int) -> list[tuple[int, int, int]]:
        """Return a shortest cycle of order constraints through the write `start`.

        Each edge is (the call that requires it, the earlier write, the later write).
        """
        following: dict[int, tuple[int, int]] = {}
        pending = deque([start])
        while start not in following:
            node = pending.popleft()
            for earlier, call in self._before[node].items():
                if earlier not in following:
                    following[earlier] = (node, call) if node < self._rows else following[node]
                    (pending.append if earlier < self._rows else pending.appendleft)(earlier)
        cycle, first = list[tuple[int, int, int]](), start
        while not cycle or first != start:
            second, call = following[first]
            cycle.append((call, first, second))
            first = second
        return cycle

    def _reasons(self, call: int, first: int, second: int) -> list[Reason]:
        """Explain why `call` orders the write `first` before `second`."""
        if call == second:
            return self._chain(call, first)
        rows = call, first, second
        if first in self.seen[call]:
            return [Reason("{0} shows {1} before {2}.", rows)]
        return [*self._chain(call, first), Reason("So {2}, which {0} shows, overwrote {1}.", rows)]

    def _chain(self, call: int, write: int) -> list[Reason]:
        """Explain why `call` depends on `write`, in the fewest steps."""
        source = [each for each in self.seen.get(call, ()) if each != INITIAL]
        reasons = {each: Reason("{0} shows {1}.", (call, each)) for each in source}
        pending, looked = deque([call, *source]), dict[_Log, int]()
        while write not in reasons:
            row = pending.popleft()
            for guarantee, log, length in self._bound[row]:
                text = f"{_RULES[guarantee][2]} ({guarantee})."
                for earlier, by in log.entries[looked.get(log, 0) : length]:
                    if earlier not in reasons:
                        reasons[earlier] = Reason(text, (row, earlier, by))
                        pending.append(earlier)
                looked[log] = max(looked.get(log, 0), length)
        chain = [reasons[write]]
        while chain[-1].rows[0] != call:
            chain.append(reasons[chain[-1].rows[0]])
        return chain[::-1]
