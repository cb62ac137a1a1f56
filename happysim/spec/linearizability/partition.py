"""One partition of a history (P-compositionality), with the state of its search."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from happysim.content.codec import native_part
from happysim.spec.linearizability.calls import Calls
from happysim.spec.linearizability.evaluators import ModelEvaluator, ValueEvaluator
from happysim.spec.linearizability.limits import Limits
from happysim.spec.linearizability.numbering import numbered, rows_by_key
from happysim.spec.linearizability.search import OrderSearch
from happysim.spec.objects import SequentialObject
from happysim.worlds.client_history.events import Events

# Takes the row of an open call, and completed and open rows. Returns the indexes of those that the
# call must precede.
Ends = Callable[[int, Sequence[int], Sequence[int]], tuple[Sequence[int], Sequence[int]]]

_SLICE = 4096  # configurations between two checks of limits and interrupts
# The budget for explaining a known violation: configurations times clients.
_EXPLAINED = 50_000


def parts_of(
    events: Events, object: SequentialObject, ends: Ends | None = None
) -> Iterator[Partition]:
    """Partition `events` by `object.key`, and lazily yield a search for each key.

    With `ends`, a timed-out call has a deadline: it returns the calls that one must precede.
    """
    return (Partition(object, key, events, rows, ends) for key, rows in rows_by_key(events, object))


class Partition:
    """The linearizability search for the calls on one key (P-compositionality).

    `completed` has the history's rows of the calls that returned, in order of return, and `opened`
    those of the others, in order of invocation. The search refers to calls by their indexes in
    these lists. It ends up `done`, with a linearization, or `refuted`.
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
        self.completed, self.opened, self.calls, self.evaluator = numbered(
            events, object, key, rows
        )
        if ends is not None:
            late = [ends(row, self.completed, self.opened) for row in self.opened]
            self.calls = self.calls._replace(ends=late)
        self.search = _search(self.calls, self.evaluator)
        self.done, self.refuted = self.search.done, self.search.refuted
        # The result of the check for unique values: a few violating calls, or a valid order.
        self.wrong, self._order = list[int](), list[int]()

    def check_unique_values(self, limits: Limits) -> None:
        """Decide without a search, if this is a register whose writes are unique."""
        self.wrong, self._order = self.search.unique_values() or ([], [])
        self.done = bool(self._order)
        if self.wrong:
            # A longest valid order explains more, so search briefly for one.
            clients = {self.events.clients[row] for row in self.completed}
            self.advance(_EXPLAINED // len(clients), limits)
            self.refuted = True

    def advance(self, turn: int, limits: Limits) -> None:
        """Continue the search for up to `turn` configurations, or until one of `limits` is hit."""
        last = limits.entered + limits.room(turn)
        while not self.done and not self.refuted and limits.entered < last and not limits.over():
            # Between two slices, Python can handle an interrupt.
            limits.entered += self.search.advance(min(last - limits.entered, _SLICE))
            self.done, self.refuted = self.search.done, self.search.refuted

    def witness(self) -> Callable[[], list[int]]:
        """Return a function that lists the linearization, as indexes of calls in the history.

        The search must be `done`.
        """
        trail = self._order or self.search.trail
        # The function must not keep the whole search alive.
        return partial(_rows, trail, self.completed, self.opened)

    def dead_end(self) -> Callable[[], list[int]]:
        """Return a function that lists, as rows, the longest order that could not be extended."""
        return partial(_rows, array("i", self.search.dead_end()[0]), self.completed, self.opened)

    def longest(self) -> list[int]:
        """Return the longest partial linearization found so far, as rows of the history."""
        ended = self.dead_end()()
        return max(ended, self.rows(self.search.trail), key=self.count)

    def count(self, rows: Sequence[int]) -> int:
        """Return how many of the calls in `rows` have returned."""
        returned = self.events.returned
        return sum(returned[row] is not None for row in rows)

    def left(self) -> int:
        """Return how many completed calls the longest partial linearization so far lacks."""
        return len(self.completed) - self.count(self.longest())

    def of(self, calls: Sequence[int]) -> Partition:
        """Run a new search on only `calls`, a non-linearizable subset, to explain the violation."""
        made = Partition(self.object, self.key, self.events, sorted(self.rows(calls)))
        made.advance(_EXPLAINED, Limits(None, None, None))
        return made

    def rows(self, trail: Sequence[int]) -> list[int]:
        """Convert the order `trail` from the search's call numbers to indexes into the history."""
        return _rows(trail, self.completed, self.opened)


def _rows(trail: Sequence[int], completed: Sequence[int], opened: Sequence[int]) -> list[int]:
    return [completed[at] if at >= 0 else opened[~at] for at in trail]


def _search(calls: Calls, evaluator: ModelEvaluator | ValueEvaluator) -> Any:
    """Return the native search, or the Python one if that is missing or too many calls overlap."""
    native = native_part("OrderSearch")
    if native is not None:
        try:
            return native(calls, evaluator)
        except OverflowError:
            pass
    return OrderSearch(calls, evaluator)
