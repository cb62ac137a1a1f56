"""The history of client operations and their results: the input of a linearizability check.

A history is an immutable part of a world's state, so it has no timestamps. It stores only the
real-time order: which calls had completed before each call was invoked. Two runs that agree on this
order have equal histories, and a search visits them once.

This module is independent of nodes, networks and specifications.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.garbage_collection import without_collecting
from happysim.worlds.client_history.events import (
    Events,
    HistoryError,
    check_value,
    recorded,
)
from happysim.worlds.client_history.total_order import events_of

_first = itemgetter(0)


class _CachedHash:
    """A base class with slots that cache an immutable value's frozen form and its hash."""

    __slots__ = ("_content", "_hash")
    _content: Any
    _hash: int


@dataclass(frozen=True, slots=True)
class Call(_CachedHash):
    """One operation in a `History`. Equality also compares the types of the values.

    Attributes:
        client: The name of the client.
        operation: The request.
        after: The real-time order. For each other client that had completed a call when this one
            was invoked, its name and the index of its last completed call, sorted by name.
        done: False while the call is open. An open call may have taken effect, may do so later, or
            may never do so.
        result: The response, if the call is done.
    """

    client: str
    operation: Any
    after: tuple[tuple[str, int], ...] = ()
    done: bool = False
    result: Any = None

    @property
    def content(self) -> Frozen:
        """For the engine: the whole call as a hashable key that includes the types of values."""
        try:
            return self._content  # type: ignore[no-any-return]
        except AttributeError:
            frozen = freeze(self.operation), freeze(self.result)
            content = (self.client, self.after, self.done, *frozen)
            object.__setattr__(self, "_content", content)
            return content

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Call):
            return NotImplemented
        return self is other or self.content == other.content

    def __hash__(self) -> int:
        try:
            return self._hash
        except AttributeError:
            made = hash(self.content)
            object.__setattr__(self, "_hash", made)
            return made

    def __str__(self) -> str:
        return f"{self.operation!r} " + (f"-> {self.result!r}" if self.done else "(open)")


Lane = tuple[str, tuple[Call, ...]]
# An event: "invoke", "complete" or "abandon"; the client; and the frozen operation or result.
Record = tuple[str, str, Frozen]


class SharedRecord:
    """A client event shared by many histories. It is compared by identity, so is a cheap key."""

    __slots__ = ("record",)

    def __init__(self, record: Record) -> None:
        self.record = record


@dataclass(frozen=True, slots=True)
class Span:
    """A call with its position in a total order of the history's events.

    Attributes:
        call: The call.
        index: Its index among its client's calls, starting at 0.
        invoked: The number of its invocation event, starting at 0.
        returned: The number of its response event, or None if the call is open.
    """

    call: Call
    index: int
    invoked: int
    returned: int | None

    def __str__(self) -> str:
        return f"{self.call.client}[{self.index}] {self.call}"


class _WithOrigin(_CachedHash):
    """`__slots__` for a history's source: an earlier history of a search, or recorded events."""

    __slots__ = ("_events", "_origin")
    _origin: tuple[History, tuple[SharedRecord, ...]]
    _events: Events


@dataclass(frozen=True, slots=True)
class History(_WithOrigin):
    """An immutable history of concurrent client operations, as used to check linearizability.

    Get one from `World.history`, `History.read` or `History.timed`, or build one from `History()`
    with `invoke` and `complete`. It stores no timestamps, only which calls had completed before
    each call was invoked.

    Attributes:
        lanes: Pairs of a client's name and its calls in order, sorted by name. Only the last call
            of a lane can be open. An indeterminate call has its own lane, such as `c1~1`.
    """

    lanes: tuple[Lane, ...] = ()

    def __hash__(self) -> int:
        try:
            return self._hash
        except AttributeError:
            made = hash(self.lanes)
            _set_hash(self, made)
            return made

    @classmethod
    def timed(cls, calls: Iterable[tuple[str, Hashable, float, float | None, Hashable]]) -> History:
        """Build a history from calls with timestamps, in any unit but from a single clock.

        One call precedes another only if it returned strictly before the other was invoked.
        Overlapping calls of one client go into the lanes `c1`, `c1/2` and so on.

        Args:
            calls: Tuples of `(client, operation, invoked, returned, result)`. If `returned` is
                None, the call is indeterminate: it may take effect at any later time, or never.

        Raises:
            HistoryError: If a call is malformed.
        """
        history: History = cls.__new__(cls)
        _set_events(history, recorded(calls))
        return history

    @classmethod
    def read(
        cls,
        path: str | Path,
        operations: Mapping[str, Callable[..., Any]] | None = None,
        *,
        columns: Mapping[str, str] | None = None,
    ) -> History:
        """Read a history from a file, such as a Jepsen EDN file or log, JSON or CSV.

        Args:
            path: The file. Its format is detected automatically.
            operations: Your own operation classes, keyed by their names in the file.
            columns: The heading to use for a field, such as `{"code": "db_status"}`, as with
                `--column`. An empty heading means that the file lacks the field.

        Raises:
            HistoryError: If the file is malformed or ambiguous, or if a column that would be
                ignored may say how calls ended.
        """
        from happysim.histories.files import read_history  # noqa: PLC0415 - it knows operations

        return read_history(path, operations, columns).history

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Build the `lanes` of a recorded history on first access."""
            if name != "lanes":
                raise AttributeError(f"a History has no attribute {name!r}")
            lanes = _lanes_of(self._events)
            object.__setattr__(self, "lanes", lanes)
            return lanes

    def invoke(self, client: str, operation: Hashable) -> History:
        """Return a new history in which `client` has also invoked `operation`.

        Raises:
            HistoryError: If the client has an open call, or the operation is not hashable.
            FreezeError: If the operation holds something that is not data, such as a function.
        """
        check_value(operation, f"the operation of client {client!r}")
        calls = self.of(client)
        if calls and not calls[-1].done:
            raise HistoryError(
                f"client {client!r} invoked {operation!r} while its {calls[-1].operation!r} is "
                "open; complete or abandon that call first, or invoke this one from another client"
            )
        call = Call(client, operation, self._returned_to(client))
        return self._with_last(client, calls, len(calls), call)

    def _returned_to(self, client: str) -> tuple[tuple[str, int], ...]:
        """Return the name and last completed call's index of each client but `client` that has one.

        That is `Call.after` for a call that `client` invokes now.
        """
        return tuple(
            [
                (other, len(theirs) - (1 if theirs[-1].done else 2))
                for other, theirs in self.lanes
                if theirs[0].done and other != client
            ]
        )

    def complete(self, client: str, result: Hashable) -> History:
        """Return a new history in which the open call of `client` has returned `result`.

        Raises:
            HistoryError: If the client has no open call, or the result is not hashable.
            FreezeError: If the result holds something that is not data, such as a function.
        """
        check_value(result, f"the result of client {client!r}")
        calls = self.of(client)
        if not calls or calls[-1].done:
            raise HistoryError(
                f"client {client!r} got {result!r} but has no open call; invoke one first"
            )
        call = Call(client, calls[-1].operation, calls[-1].after, True, result)
        return self._with_last(client, calls, len(calls) - 1, call)

    def recorded(self, what: str, client: str, frozen: Frozen) -> History:
        """For the engine: return this history after `client` did `what`, with the value `frozen`.

        `what` is "invoke", "complete" or "abandon", and the errors are those of the method of that
        name.
        """
        if what == "abandon":
            return self.abandon(client)
        made = (self.complete if what == "complete" else self.invoke)(client, thaw(frozen))
        _set_origin(made, (self, (SharedRecord((what, client, frozen)),)))
        return made

    @property
    def before(self) -> tuple[History, str] | None:
        """For the engine: the history before the last event and the client that returned in it.

        The client is empty if the event was an invocation. The result is None if the previous
        history is unknown, or if the event abandoned a call.
        """
        history, records = self.origin
        what, client, _ = records[-1].record if records else ("abandon", "", None)
        if what == "abandon":
            return None
        for shared in records[:-1]:
            history = history.recorded(*shared.record)
        return history, client if what == "complete" else ""

    def grown(self, lanes: tuple[Lane, ...], records: tuple[SharedRecord, ...]) -> History:
        """For the engine: return a history with the calls `lanes`, noting that it follows this one.

        `records` are the invocations and completions that lead from this history to it.
        """
        first, before = self.origin
        made = object.__new__(History)
        _set_lanes(made, lanes)
        _set_origin(made, (first, before + records))
        return made

    @property
    def origin(self) -> tuple[History, tuple[SharedRecord, ...]]:
        """For the engine: an earlier history (or this one), and the clients' events since then."""
        return getattr(self, "_origin", None) or (self, ())

    def abandon(self, client: str) -> History:
        """Return a new history in which the open call of `client` is indeterminate.

        Use this if the client crashed or timed out. The call may take effect at any later time, or
        never. It moves to its own lane, such as `client~1`, so that the client can invoke again.
        """
        calls = self.of(client)
        if not calls or calls[-1].done:
            return self
        # The numbers in use have no gaps, so a binary search finds the first free one.
        numbers = range(len(self.lanes) + 1)
        free = bisect_left(numbers, True, 1, key=lambda number: not self.of(f"{client}~{number}"))
        lane = f"{client}~{free}"
        lost, kept = calls[-1], calls[:-1]
        own = ((client, len(kept) - 1),) if kept else ()
        moved = Call(lane, lost.operation, tuple(sorted((*lost.after, *own))))
        return self._with(client, kept)._with(lane, (moved,))

    def _with_last(self, client: str, calls: tuple[Call, ...], index: int, call: Call) -> History:
        """Return a history in which `client` has its `calls` before `index`, and then `call`."""
        return self._with(client, calls[:index] + (call,))  # noqa: RUF005 - unpacking copies twice

    def _with(self, client: str, calls: tuple[Call, ...]) -> History:
        lanes = self.lanes
        at = bisect_left(lanes, client, key=_first)
        following = at + (at < len(lanes) and lanes[at][0] == client)
        lane = ((client, calls),) if calls else ()
        return History(lanes[:at] + lane + lanes[following:])

    def of(self, client: str) -> tuple[Call, ...]:
        """Return the calls of `client` in order, or an empty tuple if it has made none."""
        at = bisect_left(self.lanes, client, key=_first)
        if at < len(self.lanes) and self.lanes[at][0] == client:
            return self.lanes[at][1]
        return ()

    @property
    def calls(self) -> tuple[Call, ...]:
        """All calls, grouped by client."""
        return tuple(call for _, calls in self.lanes for call in calls)

    @property
    def completed(self) -> tuple[Call, ...]:
        """The calls that have returned, grouped by client."""
        return tuple(call for call in self.calls if call.done)

    @property
    def open(self) -> tuple[str, ...]:
        """The names of the lanes that have an open call, sorted."""
        return tuple(client for client, calls in self.lanes if not calls[-1].done)

    def precedes(self, first: Call, second: Call) -> bool:
        """Return whether `first` returned before `second` was invoked: the real-time order.

        Both must be taken from this history, for example from `calls` or `completed`.

        Raises:
            HistoryError: If one of them is not a call of this history.
        """
        index, later = self._index(first), self._index(second)
        if first.client == second.client:
            return index < later
        return index <= dict(second.after).get(first.client, -1)

    def _index(self, call: Call) -> int:
        """Return the position of `call` in its lane. Equal calls are compared by identity."""
        lane = self.of(call.client) if isinstance(call, Call) else ()
        found = [at for at, each in enumerate(lane) if each is call]
        if len(found) != 1:
            found = [at for at, each in enumerate(lane) if each == call]
        if len(found) != 1:
            problem = f"matches {len(found)} calls" if found else "is not a call"
            raise HistoryError(f"{call} {problem} of this history; take it from `history.calls`")
        return found[0]

    def spans(self) -> tuple[Span, ...]:
        """Return the calls in order of invocation, with their positions in one order of events.

        Concurrent events are ordered by client.

        Raises:
            HistoryError: If no order of events is consistent with the history. This cannot happen
                if it was built with `invoke` and `complete`.
        """
        lanes, events = dict(self.lanes), self.events
        rows = zip(events.clients, events.indexes, events.invoked, events.returned, strict=True)
        return tuple([Span(lanes[row[0]][row[1]], *row[1:]) for row in rows])

    @property
    def events(self) -> Events:
        """For the engine: this history as columns. A recorded history has them already."""
        try:
            return self._events
        except AttributeError:
            return events_of(self.lanes)

    def __str__(self) -> str:
        """Return one line per call. `after` lists only additions since the client's last call."""
        return "\n".join(
            f"{client}[{index}] {call}{_new_predecessors(calls, index)}"
            for client, calls in self.lanes
            for index, call in enumerate(calls)
        )


def _lanes_of(events: Events) -> tuple[Lane, ...]:
    """Build the lanes of a recorded history from its `events`, computing each `Call.after`."""
    clients, indexes, invoked, _, operations, results = events[:6]
    returned: Sequence[Any] = events.returned
    lanes: dict[str, list[Call]] = {client: [] for client in sorted({*clients})}
    answered = [at for at, end in enumerate(returned) if end is not None]
    answered.sort(key=returned.__getitem__)
    # The last call that each client had completed, in order of client.
    names, last = list[str](), list[tuple[str, int]]()
    done = 0
    with without_collecting():
        for row, client in enumerate(clients):
            while done < len(answered) and returned[answered[done]] < invoked[row]:
                call = answered[done]
                done += 1
                at = bisect_left(names, clients[call])
                if at == len(names) or names[at] != clients[call]:
                    names.insert(at, clients[call])
                    last.insert(at, ("", 0))
                last[at] = clients[call], indexes[call]
            own = bisect_left(names, client)
            after = last[:own] + last[own + (own < len(names) and names[own] == client) :]
            ended = returned[row] is not None
            lanes[client].append(Call(client, operations[row], (*after,), ended, results[row]))
    return tuple([(client, (*calls,)) for client, calls in lanes.items()])


def _new_predecessors(calls: tuple[Call, ...], index: int) -> str:
    known: Iterable[tuple[str, int]] = calls[index - 1].after if index else ()
    news = [f"{other}[{last}]" for other, last in calls[index].after if (other, last) not in known]
    return f"  after {', '.join(news)}" if news else ""


# Setters for the slots of the frozen dataclass.
_set_lanes = vars(History)["lanes"].__set__
_set_hash: Callable[[History, int], None] = vars(_CachedHash)["_hash"].__set__
_set_events: Callable[[History, Events], None] = vars(_WithOrigin)["_events"].__set__
_set_origin = vars(_WithOrigin)["_origin"].__set__
