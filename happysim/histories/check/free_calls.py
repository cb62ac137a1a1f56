"""Linearizability of a subset of a history, used to minimize a counterexample.

The calls outside the subset are *free*: each may take effect at any time, or never.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.histories.calls.operations import TimedCall
from happysim.spec.linearizability import linearize
from happysim.spec.objects import (
    Append,
    Cas,
    Delete,
    Get,
    KeyValue,
    Put,
    PutIf,
    Read,
    SequentialObject,
    Write,
    answer,
)
from happysim.worlds.client_history.history import History

# Limits on visited configurations: for all searches of one `FreeCalls`, and for each search.
_BUDGET, _BUDGET_OF_ONE = 100_000, 5_000


class BudgetExceeded(Exception):
    """Minimizing a counterexample has exceeded its budget."""


@dataclass(frozen=True)
class _Free:
    """Wraps an operation that may take effect at any time, or never.

    If `is_done`, the call returned `result`, and it takes effect only in a state that gives that.
    """

    operation: Any
    result: Any
    is_done: bool


class _WithFree(SequentialObject):
    """Wraps the model `object` so that it also accepts `_Free` operations.

    If `reads` is not None, no other calls depend on the state. A free append then takes effect only
    if one of them can see it, which spares the search all the orders of appends that nobody read.
    """

    def __init__(self, object: SequentialObject, reads: Sequence[TimedCall] | None) -> None:
        self.object, self.initial = object, object.initial
        self._reads = reads

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if not isinstance(operation, _Free):
            return answer(self.object, state, operation)
        before = freeze(state)
        following, result = answer(self.object, state, operation.operation)
        fits = not operation.is_done or freeze(result) == freeze(operation.result)
        takes_effect = fits and not self._is_unseen(operation.operation, following)
        return (following if takes_effect else thaw(before)), None

    def _is_unseen(self, operation: Any, state: Any) -> bool:
        """Return whether `operation` is an append, and no read's value begins with its `state`."""
        if self._reads is None or not isinstance(operation, Append):
            return False
        return all(
            self.object.unreachable(state, read.operation, read.result, [operation])
            for read in self._reads
        )

    def observes(self, operation: Any, result: Any) -> bool:
        return not isinstance(operation, _Free) and self.object.observes(operation, result)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        plain = [each.operation if isinstance(each, _Free) else each for each in others]
        return self.object.unreachable(state, operation, result, plain)


class FreeCalls:
    """Checks subsets of `calls`, which all use one key of `object`, for linearizability.

    The calls in the subset are *held*: they keep their times and results. The others are *free*:
    each may take effect at any time, or never.
    """

    def __init__(self, calls: Sequence[TimedCall], object: SequentialObject) -> None:
        self.calls, self.object = calls, object
        self._only_gets_read = type(object) is KeyValue and all(
            isinstance(call.operation, Get | Put | Append) for call in calls
        )
        self._left = _BUDGET
        self._effective = [
            at
            for at, call in enumerate(calls)
            if not isinstance(call.operation, Read | Get)
            and (call.returned is None or not object.observes(call.operation, call.result))
        ]
        self._writers: dict[Frozen, list[int]] | None = defaultdict(list)
        for at in self._effective:
            written = _written(calls[at].operation, object)
            if written is None:
                # For other operations, it is unknown which calls depend on which.
                self._writers = None
                break
            self._writers[freeze(written[0])].append(at)

    def order(self, held: Collection[int]) -> tuple[bool, tuple[int, ...]]:
        """Check whether the calls with indexes `held` are linearizable, with the others optional.

        Returns the verdict and a linearization, or the longest partial one if there is none. Raises
        `BudgetExceeded` if the budget runs out.
        """
        events = [(str(at), *self.calls[at][1:]) for at in held]
        for at in self._useful_free_calls(held):
            call = self.calls[at]
            free = _Free(call.operation, call.result, call.returned is not None)
            # Free calls begin before the held ones, in their recorded order, which is tried first.
            events.append((str(at), free, at - len(self.calls), None, None))
        budget = min(self._left, _BUDGET_OF_ONE)
        with_free = _WithFree(self.object, self._reads_among(held))
        found = linearize(History.timed(events), with_free, budget)
        self._left -= found.configurations
        if found.unknown:
            raise BudgetExceeded
        return found.holds, tuple(int(call.client) for call in found.order)

    def _reads_among(self, held: Collection[int]) -> list[TimedCall] | None:
        """Return the answered gets among `held`, or None if other calls depend on the state too."""
        if not self._only_gets_read:
            return None
        answered = (self.calls[at] for at in held if self.calls[at].returned is not None)
        return [call for call in answered if isinstance(call.operation, Get)]

    def can_join(self, at: int, order: Sequence[int]) -> bool:
        """Return whether call `at` fits into the linearization `order`, by its times and result."""
        first = max((n for n, each in enumerate(order, 1) if self.is_before(each, at)), default=0)
        last = next((n for n, each in enumerate(order) if self.is_before(at, each)), len(order))
        return any(
            self._gives_recorded_results([*order[:place], at, *order[place:]])
            for place in range(first, last + 1)
        )

    def is_before(self, one: int, other: int) -> bool:
        """Return whether the call `one` had returned when `other` was invoked."""
        returned = self.calls[one].returned
        return returned is not None and returned < self.calls[other].invoked

    def _gives_recorded_results(self, order: Sequence[int]) -> bool:
        """Return whether the calls at the indexes `order`, run in turn, give their results."""
        state = freeze(self.object.initial)
        for at in order:
            call = self.calls[at]
            following, result = answer(self.object, thaw(state), call.operation)
            if call.returned is not None and freeze(result) != freeze(call.result):
                return False
            state = freeze(following)
        return True

    def _useful_free_calls(self, held: Collection[int]) -> Iterator[int]:
        """Yield the indexes of other calls that may write a value which the calls `held` read."""
        if self._writers is None or any(self.calls[at].result is False for at in held):
            read = [self.calls[at].result for at in held if self.calls[at].returned is not None]
            others = (at for at in self._effective if at not in held)
            yield from (at for at in others if _may_be_in(self.calls[at].operation, read))
            return
        needed = [value for at in held for value in _needed(self.calls[at])]
        seen = set[Frozen]()
        while needed:
            value = freeze(needed.pop())
            if value in seen:
                continue
            seen.add(value)
            # Between two held calls no write is needed twice.
            writers = [at for at in self._writers.get(value, ()) if at not in held]
            for at in writers[-len(held) - 1 :]:
                needed += _needed(self.calls[at])
                yield at


def _may_be_in(operation: Any, read: Sequence[Any]) -> bool:
    """Return False if `operation` appends a string or list that none of the `read` values has."""
    if not isinstance(operation, Append) or not isinstance(operation.value, str | tuple):
        return True
    if isinstance(operation.value, str):
        return any(isinstance(each, str) and operation.value in each for each in read)
    return any(isinstance(each, tuple) and {*operation.value} <= {*each} for each in read)


def _written(operation: Any, object: SequentialObject) -> tuple[Any] | None:
    """Return the value that `operation` writes to a register as a 1-tuple, or None."""
    match operation:
        case Write(value) | Cas(_, value) | Put(_, value) | PutIf(_, _, value):
            return (value,)
        case Delete() if type(object) is KeyValue:
            return (object.default,)
    return None


def _needed(call: TimedCall) -> tuple[Hashable, ...]:
    """Return the value that `call` read or compared with, as a 1-tuple; () if there is none."""
    match call.operation:
        case Read() | Get() if call.returned is not None:
            return (call.result,)
        case Cas(expect, _) | PutIf(_, expect, _) if call.result is not False:
            return (expect,)
    return ()
