"""One partition of a history (P-compositionality), with the state of its search."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from happysim.content.codec import native_part
from happysim.spec.linearizability.calls import Calls
from happysim.spec.linearizability.judges import ObjectJudge, ValueJudge
from happysim.spec.linearizability.limits import Limits
from happysim.spec.linearizability.numbering import numbered, rows_by_key
from happysim.spec.linearizability.search import OrderSearch
from happysim.spec.objects import SequentialObject
from happysim.worlds.events import Events

# Of the row of an open call: which of other completed and open ones, by place, come too late.
Ends = Callable[[int, Sequence[int], Sequence[int]], tuple[Sequence[int], Sequence[int]]]

_SLICE = 4096  # configurations that are entered without a look at what else wants to run
# To explain what is known to be wrong: configurations that may be entered, times clients.
_EXPLAINED = 50_000


def parts_of(events: Events, object: SequentialObject, ends: Ends | None = None) -> Iterator[Part]:
    """The parts of an object that a history has calls on, each made when it is needed."""
    return (Part(object, key, events, rows, ends) for key, rows in rows_by_key(events, object))


class Part:
    """The calls on one part. `completed` and `opened` are rows of the events of the history.

    They are in order of return, and of invocation; a search gives the places in them. A part ends
    up `done`, with an order that is a witness, or `refuted`.
    """

    def __init__(
        self,
        object: SequentialObject,
        key: Any,
        events: Events,
        rows: Sequence[int],
        ends: Ends | None = None,
    ) -> None:
        self.object, self.key, self.events, self.all_rows = object, key, events, rows
        self.completed, self.opened, self.calls, self.judge = numbered(events, object, key, rows)
        if ends is not None:
            late = [ends(row, self.completed, self.opened) for row in self.opened]
            self.calls = self.calls._replace(ends=late)
        self.search = _search(self.calls, self.judge)
        self.done, self.refuted = self.search.done, self.search.refuted
        # What was found out without a search: calls that are wrong by themselves, or an order.
        self.wrong, self._order = list[int](), list[int]()

    def judge_unique_values(self, limits: Limits) -> None:
        """Find out without a search, where that can be."""
        self.wrong, self._order = self.search.unique_values() or ([], [])
        self.done = bool(self._order)
        if self.wrong:
            # An order that is as long as can be says more, if it is soon found.
            clients = {self.events.clients[row] for row in self.completed}
            self.advance(_EXPLAINED // len(clients), limits)
            self.refuted = True

    def advance(self, turn: int, limits: Limits) -> None:
        """Enter so many configurations, or fewer where a limit is reached."""
        last = limits.entered + limits.room(turn)
        while not self.done and not self.refuted and limits.entered < last and not limits.over():
            # Between two slices Python may end the search.
            limits.entered += self.search.advance(min(last - limits.entered, _SLICE))
            self.done, self.refuted = self.search.done, self.search.refuted

    def witness(self) -> Callable[[], list[int]]:
        """What makes the rows of an order of all calls, once there is one."""
        trail = self._order or self.search.trail
        # Nothing else of the search is kept for it.
        return partial(_rows, trail, self.completed, self.opened)

    def dead_end(self) -> Callable[[], list[int]]:
        """What makes the rows of the longest order found that no call can follow."""
        return partial(_rows, array("i", self.search.dead_end()[0]), self.completed, self.opened)

    def longest(self) -> list[int]:
        """The rows of the longest order so far."""
        ended = self.dead_end()()
        return max(ended, self.rows(self.search.trail), key=self.count)

    def count(self, rows: Sequence[int]) -> int:
        """How many of the calls have returned."""
        returned = self.events.returned
        return sum(returned[row] is not None for row in rows)

    def left(self) -> int:
        """How many completed calls the longest order so far lacks."""
        return len(self.completed) - self.count(self.longest())

    def of(self, calls: Sequence[int]) -> Part:
        """Some of the calls as a part, judged: there is no order of them."""
        made = Part(self.object, self.key, self.events, sorted(self.rows(calls)))
        made.advance(_EXPLAINED, Limits(None, None, None))
        return made

    def rows(self, trail: Sequence[int]) -> list[int]:
        """The rows of the calls of a search."""
        return _rows(trail, self.completed, self.opened)


def _rows(trail: Sequence[int], completed: Sequence[int], opened: Sequence[int]) -> list[int]:
    return [completed[at] if at >= 0 else opened[~at] for at in trail]


def _search(calls: Calls, judge: ObjectJudge | ValueJudge) -> Any:
    """The search in the native library, where there is one and the calls are not too wide."""
    native = native_part("OrderSearch")
    if native is not None:
        try:
            return native(calls, judge)
        except OverflowError:
            pass
    return OrderSearch(calls, judge)
