"""Sequential consistency: one order of all calls that preserves each client's own order.

Trying every interleaving of a long history is infeasible. But most violations involve only a few
calls, which have no valid order even if all other calls are *free* to take effect anywhere, or
never. So whenever a round of the search ends undecided, the calls near its deepest point are
checked alone. The same test shrinks the explanation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator

from happysim.spec.consistency.interleaving import Entries, Interleaving, Value
from happysim.spec.consistency.models import Finding, Reason
from happysim.spec.consistency.read_sources import ReadSources, why_no_sessions
from happysim.spec.consistency.sessions import refute_by_sessions
from happysim.spec.linearizability.limits import Limits
from happysim.spec.objects import SequentialObject
from happysim.worlds.client_history.events import Events

# Budgets in configurations: for checking one subset of the calls, and for all shrinking.
_QUESTION, _SHRINKING = 2_000, 200_000
_WIDTHS = 1, 3, 8, 24, 64  # calls of each lane on either side of the deepest point


def check_sequential(events: Events, object: SequentialObject, limits: Limits) -> Finding:
    """Check whether `events` are sequentially consistent. May raise `LimitReached`."""
    entries = Entries(events, object)
    search, few = Interleaving(entries, entries.by_row), SubsetChecker(entries, limits)
    turn = first = _QUESTION + 4 * len(events.clients)
    while not search.advance(turn, limits):
        for calls in few.around(search.longest):
            if few.are_refuted(calls, turn // len(_WIDTHS)):
                return few.refutation(calls)
        if turn == first and not limits.over() and not why_no_sessions(events, object):
            found = refute_by_sessions(ReadSources(events, object, limits))
            if not found.holds:
                return found
        if search.holds is False:
            return few.refutation(entries.by_row)
        if limits.over():
            return Finding(None, search.longest)
        turn *= 2
    return Finding(True, search.longest)


class SubsetChecker:
    """Refutes sequential consistency from small subsets of the calls, and shrinks those subsets."""

    def __init__(self, entries: Entries, limits: Limits) -> None:
        self.entries, self.limits = entries, limits
        self._lanes: dict[str, list[int]] = defaultdict(list)
        self._writers: dict[Value | None, list[int]] = defaultdict(list)
        self._changers: dict[int, list[int]] = defaultdict(list)
        # The last call of each lane that needs a value.
        self._last_readers: dict[Value | None, dict[str, int]] = defaultdict(dict)
        for row, lane in enumerate(entries.events.clients):
            entry = entries.by_row[row]
            self._lanes[lane].append(row)
            if entry.gives:
                self._writers[entry.gives].append(row)
            if entry.needs:
                self._last_readers[entry.needs][lane] = row
            if not entry.observes:
                self._changers[entry.part].append(row)

    def around(self, order: list[int]) -> Iterator[set[int]]:
        """Yield growing sets of calls that may violate sequential consistency on their own.

        They are near the end of `order`, the longest valid order so far. Each set also has the
        writer and the last readers of the values that its calls use.
        """
        events, by_row = self.entries.events, self.entries.by_row
        placed = {events.clients[row]: events.indexes[row] + 1 for row in order}
        for width in _WIDTHS:
            calls = set[int]()
            for lane, rows in self._lanes.items():
                at = placed.get(lane, 0)
                calls.update(rows[max(at - width, 0) : at + width])
            for value in {each for row in calls for each in (by_row[row].needs, by_row[row].gives)}:
                if len(self._writers[value]) <= 1:
                    calls.update(self._writers[value], self._last_readers[value].values())
            yield calls

    def _free(self, held: Collection[int]) -> list[int]:
        """Return the writes outside the calls `held` that could help to explain their results."""
        by_row, is_plain = self.entries.by_row, self.entries.is_plain
        parts = {by_row[row].part for row in held}
        free = [row for part in parts if not is_plain[part] for row in self._changers[part]]
        for value in {by_row[row].needs for row in held}:
            if value and is_plain[value[0]]:
                # A read needs at most one write, and a write that returned a result is invalid.
                results = self.entries.events.results
                free += [row for row in self._writers[value] if results[row] is None][: len(held)]
        return [row for row in free if row not in held]

    def are_refuted(self, calls: Collection[int], turn: int = _QUESTION) -> bool:
        """Return whether `calls` have no valid order, whatever the other calls did.

        Returns False if a search of `turn` configurations does not decide it.
        """
        if self.limits.over():
            return False
        free = self._free(calls)
        self.limits.entered += self.limits.room(len(calls) + len(free))
        return Interleaving(self.entries, calls, free).advance(turn, self.limits) is False

    def refutation(self, wrong: Collection[int]) -> Finding:
        """Shrink `wrong`, a set of calls that has no sequentially consistent order.

        Return the violation, with the longest valid order of the remaining calls.
        """
        calls, last = sorted(wrong), self.limits.entered + _SHRINKING
        size = len(calls)
        while size > 1:
            size = (size + 1) // 2
            for at in reversed(range(0, len(calls), size)):
                if self.limits.entered >= last or self.limits.over():
                    break
                if self.are_refuted({*calls[:at], *calls[at + size :]}):
                    del calls[at : at + size]
        held = {*calls}
        search = Interleaving(self.entries, held, self._free(held), gives_up=False)
        search.advance(_QUESTION, Limits(None, None, None))
        order, events = [row for row in search.longest if row in held], self.entries.events
        left = sorted(held - {*order}, reverse=True)
        stuck = {events.clients[row]: row for row in left if events.returned[row] is not None}
        text = (
            f"No order of these {len(calls):,} calls fits their results and each client's order"
            if len(calls) > 1
            else "This call cannot return its result"
        )
        if len(calls) < len(events.clients):
            text += ", whatever the other calls did"
        return Finding(False, order, calls, sorted(stuck.values()), [Reason(f"{text}.")])
