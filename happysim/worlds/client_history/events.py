"""A history in columnar form, with each call's position in a total order of all events.

A history stores the real-time order of calls but no timestamps, so many orders of events give the
same history. One of them is canonical. Consecutive invocations are sorted by client. So are
consecutive returns, except that the client that invokes next comes first. `recorded` computes this
order from timestamped calls in one pass.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from operator import itemgetter
from typing import Any, NamedTuple

from happysim.content.codec import native_part
from happysim.content.freeze import Frozen, freeze
from happysim.content.garbage_collection import without_collecting
from happysim.errors import HappysimError


class HistoryError(HappysimError):
    """A history is impossible (one client has two open calls, say), or its file is unreadable."""


class Events(NamedTuple):
    """The calls of a history as columns, with one row per call in order of invocation.

    `invoked` and `returned` number the events from 0, and `returned` is None for an open call.
    `indexes` is each call's index among its client's calls, from 0. The last two columns are the
    frozen operations and results. Equal frozen operations are the same object.
    """

    clients: Sequence[str]
    indexes: Sequence[int]
    invoked: Sequence[int]
    returned: Sequence[int | None]
    operations: Sequence[Any]
    results: Sequence[Any]
    operation_contents: Sequence[Frozen]
    result_contents: Sequence[Frozen]


def recorded(calls: Iterable[Any]) -> Events:
    """Convert timestamped `calls` to `Events`. See `History.timed` for their format."""
    with without_collecting():
        rows, native = [*calls], native_part("record_events")
        made = native(rows, freeze) if native is not None else None
        if made is not None:
            return Events(*made)
        clients, operations, invoked, returned, results = _columns(rows)
        if None in returned:  # ignore any result that is given for an open call
            pairs = zip(results, returned, strict=True)
            results = [None if end is None else result for result, end in pairs]
        try:
            lanes = lanes_of(clients, invoked, returned)
            order, begins, ends = _numbered(lanes, invoked, returned)
        except TypeError:
            raise HistoryError(
                "the times of these calls cannot be compared with each other; give them all as "
                "numbers in the same unit"
            ) from None
        try:
            contents = _contents(operations), _contents(results)
        except (TypeError, HappysimError):
            _raise_invalid_value(lanes, (operations, invoked, returned, results))
            raise
        pick = _picker(order)
        indexes, counts = list[int](), dict.fromkeys(lanes, 0)
        for lane in pick(lanes):
            indexes.append(counts[lane])
            counts[lane] += 1
        columns: Any = operations, results, *contents
        return Events(pick(lanes), indexes, begins, ends, *map(pick, columns))


def _picker(order: list[int]) -> Callable[[Sequence[Any]], Sequence[Any]]:
    """Return a function that permutes a column into `order`."""
    if len(order) > 1:
        return itemgetter(*order)
    return lambda column: [column[at] for at in order]


def _columns(rows: list[Any]) -> Sequence[Any]:
    """Transpose `rows` into clients, operations, invocation times, return times and results."""
    if not rows:
        return (), (), (), (), ()
    try:
        clients, operations, invoked, returned, results = zip(*rows, strict=True)
        times = zip(invoked, returned, strict=True)
        if all(start <= (start if end is None else end) for start, end in times):
            return [*map(str, clients)], operations, invoked, returned, results
    except (TypeError, ValueError):
        pass
    culprit = next((row for row in rows if not _is_call(row)), rows[0])
    raise HistoryError(
        f"{culprit!r} is not a valid timed call; give (client, operation, invoked, returned, "
        "result), where returned is at least invoked, or None if there was no response"
    )


def _is_call(row: Any) -> bool:
    try:
        _, _, invoked, returned, _ = row
        return bool(invoked <= (invoked if returned is None else returned))
    except (TypeError, ValueError):
        return False


def lanes_of(clients: Sequence[str], invoked: Any, returned: Any) -> list[str]:
    """Return a name for each call's client, such that no two calls under one name overlap.

    It is the client's own name `c`, or `c/2` and so on if calls of `c` overlap.
    """
    busy: dict[str, Any] = {}
    # For each client with open calls: its first lane that no open call occupies forever.
    first: dict[str, int] = {}
    lanes = [*clients]
    for at in sorted(range(len(lanes)), key=invoked.__getitem__):
        client, end = clients[at], returned[at]
        lane, number = client, first.get(client, 1)
        if number > 1:
            lane = f"{client}/{number}"
        while lane in busy and busy[lane] >= invoked[at]:
            number += 1
            lane = f"{client}/{number}"
        if end is None and number == first.get(client, 1):
            first[client] = number + 1
        lanes[at], busy[lane] = lane, math.inf if end is None else end
    return lanes


def _numbered(
    lanes: list[str], invoked: Any, returned: Any
) -> tuple[list[int], list[int], list[int | None]]:
    """Number all invocations and returns in time order. `lanes` has each call's client.

    Returns the indexes of the calls in order of invocation, and in that order the numbers of their
    invocations and of their returns (None for an open call).
    """
    count, lane_of = len(lanes), lanes.__getitem__
    rank = {lane: at for at, lane in enumerate(sorted({*lanes}), 1)}
    width = len(rank) + 1
    # Sort each event by the number of earlier events of the other kind, then by its client.
    stops = sorted([end for end in returned if end is not None])
    after = [bisect_left(stops, start) for start in invoked]
    places = [each * width + rank[lane] for each, lane in zip(after, lanes, strict=True)]
    order = sorted(range(count), key=places.__getitem__)
    begins = [at + after[call] for at, call in enumerate(order)]

    starts, following = sorted(invoked), [*map(lane_of, order), ""]
    ends: list[int | None] = [None] * count
    answered = list[tuple[int, int, int]]()
    for call, end in enumerate(returned):
        if end is not None:
            number, lane = bisect_right(starts, end), lanes[call]
            place = number * width + (rank[lane] if lane != following[number] else 0)
            answered.append((place, number, call))
    answered.sort()
    for at, (_, number, call) in enumerate(answered):
        ends[call] = at + number
    return order, begins, [ends[call] for call in order]


def _contents(values: Sequence[Any]) -> list[Frozen]:
    """Freeze `values`. Raises if one of them cannot be hashed or frozen."""
    deque(map(hash, values), maxlen=0)
    known: dict[Frozen, Frozen] = {}
    return [known.setdefault(content, content) for content in map(freeze, values)]


def _raise_invalid_value(lanes: list[str], columns: Any) -> None:
    """Raise the error for the earliest operation or result that cannot be hashed or frozen."""
    operations, invoked, returned, results = columns
    events = [(start, False, at) for at, start in enumerate(invoked)]
    events += [(end, True, at) for at, end in enumerate(returned) if end is not None]
    for _, returns, at in sorted(events):
        if returns:
            check_value(results[at], f"the result of client {lanes[at]!r}")
        else:
            check_value(operations[at], f"the operation of client {lanes[at]!r}")


def check_value(value: Hashable, where: str) -> None:
    """Raise `HistoryError` if `value` is unhashable, or `FreezeError` if it cannot be frozen."""
    try:
        hash(value)
    except TypeError:
        raise HistoryError(
            f"{where} cannot be hashed: {value!r}; use a frozen dataclass, with tuples and "
            "frozensets instead of lists and sets"
        ) from None
    freeze(value, where)
