"""The linearizability checker: `linearize` here, the parts of its search, and `frontier`.

**Source**: Herlihy and Wing, "Linearizability: a correctness condition for concurrent objects",
1990. The search is that of Wing and Gong, "Testing and verifying concurrent objects", 1993, with
the cache of visited configurations of Lowe, "Testing for linearizability", 2017.

The search places calls in order, one by one. A call may come next if it was invoked before any
remaining call had returned. A configuration is the set of placed calls and the state of the object;
`lineup.py` encodes it compactly, whatever the length of the history. No configuration is
expanded twice. An open call may come anywhere after its invocation, or be left out.

Seven facts prune it:
- A read-only call whose result is correct in the current state can come first: no call observes it.
- Among calls with equal operations and results, the first to return can come first, because they
  can be swapped. Among open calls with equal operations, the first to be invoked can, and a
  completed call can come before those.
- An open call that would not change the state can be left out.
- Of two paths to the same completed calls and state, one that used a subset of the other's open
  calls is at least as good.
- A configuration is a dead end if a call that could come next has a wrong result, and stays wrong
  whatever precedes it. Only the model knows that: `SequentialObject.unreachable`.
- The same holds for the first read to return among those that cannot come next yet.
- An open call can wait until another call would be wrong without it.
The last two shorten the orders that explanations show, so only long searches use them.

If each value of a register is written once, a long search is replaced by the direct check in
`unique_values.py`. `search.py` is the search, and `kernel/native/src/order_search.rs` is its Rust
twin. Both have the operations of registers and maps built in. `patterns.py` refutes histories of
queues and locks without a search.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from typing import TYPE_CHECKING, Any

from happysim.content.garbage_collection import without_collecting
from happysim.content.wrong_calls import explained
from happysim.spec.linearizability.commands import as_commands
from happysim.spec.linearizability.explanation import progress, refutation, violation_text
from happysim.spec.linearizability.limits import Limits
from happysim.spec.linearizability.partition import Partition, parts_of
from happysim.spec.linearizability.patterns import violation_in
from happysim.spec.linearizability.timeouts import Deadlines
from happysim.spec.lock_owners import with_callers_as_owners
from happysim.spec.nondeterministic import determinized
from happysim.spec.objects import SequentialObject, as_object
from happysim.spec.remote_operations import with_operations
from happysim.worlds.client_history.events import Events, HistoryError
from happysim.worlds.client_history.history import Call, History

_set = object.__setattr__

_FIRST_TURN = 256  # configurations that a partition may visit before the next one runs
_LONG_TURN = 1024  # the check for unique values runs before the turn of this size


class Outcome(Enum):
    """The three answers of the checker."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNKNOWN = "unknown"


class _Rows:
    """Private slots of `Linearization`, from which its `order` is computed on demand."""

    __slots__ = ("_events", "_history", "_rows")
    _history: History
    _events: Events
    _rows: Callable[[], Iterable[int]]


@dataclass(frozen=True, slots=True)
class Linearization(_Rows):
    """The result of `linearize`. Exactly one of `holds`, `broken` and `unknown` is true.

    Attributes:
        outcome: The same verdict as an enum member.
        order: If the history is linearizable, a witness: all completed calls and the indeterminate
            ones that took effect. Otherwise, the longest valid order that was found for the key
            that failed or was left undecided.
        explanation: Why no call can extend that order, or which limit was reached.
        configurations: How many search configurations were visited.
    """

    outcome: Outcome
    order: tuple[Call, ...]
    explanation: str
    configurations: int

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Build `order` lazily: for a long history that takes longer than the search."""
            if name != "order":
                raise AttributeError(f"a Linearization has no attribute {name!r}")
            lanes, events = dict(self._history.lanes), self._events
            order = [lanes[events.clients[row]][events.indexes[row]] for row in self._rows()]
            _set(self, "order", tuple(order))
            return self.order

    @property
    def holds(self) -> bool:
        """Whether the history is linearizable."""
        return self.outcome is Outcome.LINEARIZABLE

    @property
    def broken(self) -> bool:
        """Whether the history is not linearizable."""
        return self.outcome is Outcome.NOT_LINEARIZABLE

    @property
    def unknown(self) -> bool:
        """Whether a limit was reached before the search could decide."""
        return self.outcome is Outcome.UNKNOWN

    def __bool__(self) -> bool:
        raise TypeError(
            "a Linearization has three possible outcomes, so it is neither true nor false; "
            "use `.holds`, `.broken` or `.unknown`"
        )


@explained
def linearize(
    history: History,
    object: SequentialObject,
    budget: int | None = None,
    *,
    late_effects: bool = True,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Linearization:
    """Check whether a recorded history is linearizable.

    It is if its calls have an order that respects real time and in which `object` returns the same
    results. Independent keys (see `SequentialObject.key`) are searched in turns, so a key with a
    violation ends the search however hard the others are. The cost depends mostly on how many calls
    overlap, and is lowest if no value is written to a register twice.

    Requests to a replicated machine (`ClientRequest`, `ReadRequest`) are checked as their commands:
    retries count as one call, a redirected call stays open, and a `Rejected` call must be one for
    which the model raises.

    Args:
        history: The calls, for example from `History.read` or `History.timed`.
        object: The sequential specification (model), such as `Register()`.
        budget: How many search configurations to visit at most. None is no limit.
        late_effects: Whether a timed-out call may take effect at any later time. If false, it
            takes effect before its client's next call or never, and each client must make one call
            at a time.
        seconds: A limit on wall-clock time.
        memory_mib: A limit on the memory of this process.

    Returns:
        The verdict, which is unknown if a limit was reached.

    Raises:
        ValueError: If a limit is negative.
        HistoryError: If no order of events could have produced `history`.
        UnknownOperation: If `object` does not support an operation.
        ObjectError: If `object` is not a valid sequential specification.
    """
    limits = Limits(budget, seconds, memory_mib)
    object = as_object(object)
    with without_collecting():
        history, events = in_terms_of(history, object)
        if commands := as_commands(events, object):
            history, object = commands
            events = history.events
        events, object = determinized(with_callers_as_owners(history, events, object), object)
        moments = None if late_effects else Deadlines(history)
        ends = partial(moments.ends, history.spans()) if moments else None
        parts = _first_turns(parts_of(events, object, ends), limits)

    def found(
        outcome: Outcome, rows: Callable[[], Iterable[int]], explanation: str
    ) -> Linearization:
        made: Linearization = Linearization.__new__(Linearization)
        kept = outcome, explanation, limits.entered, history, events, rows
        names = "outcome", "explanation", "configurations", "_history", "_events", "_rows"
        for name, value in zip(names, kept, strict=True):
            _set(made, name, value)
        return made

    if not any(each.refuted for each in parts):
        for part in parts:
            if not part.done and (violation := violation_in(events, object, part.all_rows)):
                why = violation_text(part, violation)
                return found(Outcome.NOT_LINEARIZABLE, part.longest().copy, why)
    _search(parts, limits)
    for part in parts:
        if part.refuted:
            return found(Outcome.NOT_LINEARIZABLE, part.dead_end(), refutation(part))
    unfinished = [part for part in parts if not part.done]
    if not unfinished:
        return found(Outcome.LINEARIZABLE, _merged(parts), "linearizable")
    part = max(unfinished, key=lambda part: part.left())
    why = f"unknown: {limits.over()}; {progress(part)}"
    return found(Outcome.UNKNOWN, part.longest().copy, why)


def in_terms_of(history: History, object: SequentialObject) -> tuple[History, Events]:
    """Return `history` and its events, with the operations of `object` for remote methods."""
    events = events_in(history)
    translated = with_operations(history, events, object)
    return translated, events if translated is history else translated.events


def events_in(history: History) -> Events:
    """Return the events of `history`. Raises `HistoryError` if it is not a `History`."""
    if not isinstance(history, History):
        raise HistoryError(
            f"a {type(history).__name__} is not a History; build one from recorded calls with "
            "History.timed([(client, operation, invoked, returned, result), ...])"
        )
    return history.events


def witness_within(
    events: Events, object: SequentialObject, limits: Limits, budget: int
) -> list[int] | None:
    """Search briefly for a linearization of `events`. Return its calls' indexes, or None.

    None does not mean that there is none. The search uses at most `budget` configurations and half
    of `limits`, and counts against `limits`.
    """
    seconds = limits.seconds and limits.seconds / 2
    own = Limits(limits.room(2 * budget) // 2, seconds, limits.memory_mib)
    parts = _first_turns(parts_of(events, object), own)
    _search(parts, own)
    limits.entered += own.entered
    return [*_merged(parts)()] if all(part.done for part in parts) else None


def _first_turns(parts: Iterable[Partition], limits: Limits) -> list[Partition]:
    """Search each per-key partition briefly; return `parts` up to the first that is refuted."""
    made = []
    for part in parts:
        made.append(part)
        part.advance(_FIRST_TURN, limits)
        if part.refuted:
            break
    return made


def _search(parts: Sequence[Partition], limits: Limits) -> None:
    """Search the partitions in turns until one is refuted, all are done, or a limit is hit."""
    turn = 2 * _FIRST_TURN
    unfinished = [part for part in parts if not part.done]
    while unfinished and not any(part.refuted for part in parts) and not limits.over():
        for part in unfinished:
            if turn == _LONG_TURN:
                part.check_unique_values(limits)
            part.advance(turn, limits)
            if part.refuted:
                return
        unfinished = [part for part in unfinished if not part.done]
        turn *= 2


def _merged(parts: Sequence[Partition]) -> Callable[[], Iterable[int]]:
    """Return a function that merges the per-key linearizations of `parts` into one order."""
    # Of the next calls of all parts, the one invoked first can always come next: if a call left
    # over had returned by then, the next call of its part would have been invoked earlier still.
    # Rows are in order of invocation.
    witnesses = [part.witness() for part in parts]
    return lambda: heapq.merge(*[rows() for rows in witnesses])
