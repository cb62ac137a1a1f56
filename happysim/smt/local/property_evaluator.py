"""Evaluates a property on all combinations of local states, with few calls.

The property is called on one combination while its reads are recorded. The result also applies to
every combination that agrees on the values read. Those form a box: a product of one set of local
states per process. Splitting the space at each read leaves smaller boxes, which are evaluated in
turn. Each call yields one box, and the boxes partition the space.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from happysim.smt.errors import NotCoveredError, TooLargeError
from happysim.smt.local.state_products import Box, with_states
from happysim.spec.identity.observation import unobserved
from happysim.spec.memoization.statelessness_check import StatelessnessCheck
from happysim.spec.property import PropertyError
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept

# Returns None if the property holds, and otherwise the reason why it fails.
PropertyFunction = Callable[..., str | None]

# The kinds of read that touch only local states.
_LOCAL = frozenset({"field", "status", "timers", "state", "past"})


class BoxResult(NamedTuple):
    """A property's result, and the set of global states (`box`) that all give that result."""

    box: Box
    wrong: str | None
    # The property raised an exception. That only matters if the box is reachable.
    raised: bool = False


class PropertyEvaluator:
    """Evaluates a property on global states that consist only of local states.

    Raises `TooLargeError` at `deadline` (of `time.perf_counter`).
    """

    def __init__(
        self, tables: Tables, function: PropertyFunction, deadline: float = math.inf
    ) -> None:
        self.tables, self.function, self.deadline = tables, function, deadline
        self.evaluations = 0
        name = getattr(function, "__name__", "")
        owner = getattr(function, "__self__", None)
        name = getattr(owner, "name", name)
        self._again = StatelessnessCheck(name, function, getattr(owner, "function", None))

    def world(self, states: Sequence[int]) -> World:
        """Build a `World` from local `states`, with empty inboxes and no history."""
        cells = self.tables.cells
        numbers = tuple(cells[slot].number(Cell(state, ())) for slot, state in enumerate(states))
        return World(self.tables, numbers, 0, -1)

    def evaluate(self, *combinations: Sequence[int]) -> tuple[str | None, bool, list[Any]]:
        """Call the property. Return its result, whether it raised, and its reads in order.

        Raises `NotCoveredError` if it reads more than local states.
        """
        self.evaluations += 1
        if not self.evaluations % 64 and time.perf_counter() > self.deadline:
            raise TooLargeError(f"the time ran out after {self.evaluations:,} evaluations")
        reads: list[tuple[int, tuple[Any, ...]]] = []
        worlds = [
            self.world(states).watched(_ReadLog(which, reads))
            for which, states in enumerate(combinations)
        ]
        raised = False
        try:
            with unobserved():
                wrong = self.function(*worlds)
        except HistoryNotKept:
            raise NotCoveredError("the history") from None
        except PropertyError as error:
            wrong, raised = str(error), True
        else:
            self._again.note([self.world(states) for states in combinations], wrong is None)
        for world in worlds:
            world.end_watch(self._again.ended)
        for _, key in reads:
            if key[0] not in _LOCAL:
                raise NotCoveredError(_PARTS.get(key[0], "more than local states"))
        return wrong, raised, list(dict.fromkeys(reads))

    def boxes(self, space: Box, before: tuple[int, int] | None = None) -> Iterator[BoxResult]:
        """Partition the global states `space` into boxes; yield the property's result for each.

        A box, like `space`, is a product of one set of local states per process. For a step
        property, `before` is `(slot, state)`. The property then gets two worlds, which differ only
        in that process `slot` is in `state` in the first.
        """
        waiting = [space]
        while waiting:
            box = waiting.pop()
            if all(box):
                result, rest = self._evaluate_first(box, before)
                waiting += rest
                yield result
        self._again.ask_at_end()

    def evaluate_around(self, space: Box, states: Sequence[int]) -> BoxResult:
        """Evaluate the property on the local `states`, one per process.

        The result's `box` is the subset of the global states `space` that agree on the values that
        the property read.
        """
        first = [
            (state, *(other for other in every if other != state))
            for state, every in zip(states, space, strict=True)
        ]
        return self._evaluate_first(tuple(first), None)[0]

    def _evaluate_first(
        self, box: Box, before: tuple[int, int] | None
    ) -> tuple[BoxResult, list[Box]]:
        """Evaluate the property on the first global state of the state set `box`.

        Returns the result with the subset of `box` that it applies to, and the remaining subsets.
        `before` is as in `boxes`.
        """
        states = [each[0] for each in box]
        combinations = [states]
        if before is not None:
            slot, state = before
            combinations = [[*states[:slot], state, *states[slot + 1 :]], states]
        wrong, raised, reads = self.evaluate(*combinations)
        others: list[Box] = []
        for which, key in reads:
            if before is not None and which == 0 and key[1] == before[0]:
                continue
            box, rest = self._cut(box, key)
            others += rest
        return BoxResult(box, wrong, raised), others

    def _cut(self, box: Box, key: tuple[Any, ...]) -> tuple[Box, list[Box]]:
        """Split the global states `box` into those that agree with the first on `key`, and others.

        `key` identifies a value that the property read, such as one field of one node.
        """
        slot = key[1]
        values = [self._value(slot, state, key) for state in box[slot]]
        agree = tuple(s for s, value in zip(box[slot], values, strict=True) if value == values[0])
        if len(agree) == len(values):
            return box, []
        differ = tuple(s for s, value in zip(box[slot], values, strict=True) if value != values[0])
        return with_states(box, slot, agree), [with_states(box, slot, differ)]

    def _value(self, slot: int, state: int, key: tuple[Any, ...]) -> Any:
        value = self.tables.states[slot].values[state]
        match key[0]:
            case "field":
                return value.fields[key[2]]
            case "past":
                return value.past[key[2]]
            case "timers":
                return value.timers
            case "status":
                return value.status
        return state


_PARTS = {
    "inbox": "the messages in flight",
    "ledger": "the remaining fault budget",
    "all": "the whole global state",
    "history": "the history",
}


class _ReadLog:
    """Records a property's reads of one of its `World` arguments."""

    def __init__(self, which: int, reads: list[tuple[int, tuple[Any, ...]]]) -> None:
        self.which, self.reads = which, reads

    def append(self, key: tuple[Any, ...]) -> None:
        self.reads.append((self.which, key))
