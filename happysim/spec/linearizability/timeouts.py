"""Deadlines for timed-out operations under `late_effects=False`.

Such an operation takes effect before its client's next call, or never. A history does not order two
invocations without a return between them, so another client's call counts as later only if a call
returned in between. No correct history is rejected because of that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Any

from happysim.worlds.client_history.history import Call, History, Span

# A call: its lane, and its index in that lane.
Key = tuple[str, int]


class Deadlines:
    """For each timed-out call whose client made a later call: the calls that it must precede."""

    def __init__(self, history: History) -> None:
        self._next: dict[Key, tuple[int, frozenset[Key]]] = {}
        by_client: dict[str, list[tuple[int, tuple[int, int], Key, Call]]] = {}
        for lane, calls in history.lanes:
            client, order = client_of(lane)
            for index, call in enumerate(calls):
                entry = _returned_before(call, index), order, (lane, index), call
                by_client.setdefault(client, []).append(entry)
        for own in by_client.values():
            own.sort(key=lambda entry: entry[:2])
            for at, (_, _, key, call) in enumerate(own[:-1]):
                if not call.done:
                    later = frozenset(each[2] for each in own[at + 1 :])
                    self._next[key] = own[at + 1][0], later

    def __bool__(self) -> bool:
        return bool(self._next)

    def ends(self, spans: Sequence[Span], call: int, *others: Sequence[int]) -> Any:
        """Return `too_late` for `call` and each list of `others`, all as indexes into `spans`."""
        return tuple([self.too_late(spans[call], [spans[at] for at in each]) for each in others])

    def too_late(self, span: Span, others: Sequence[Span]) -> list[int]:
        """Return the indexes of the calls in `others` that the timed-out `span` must precede."""
        known = self._next.get((span.call.client, span.index))
        return [] if known is None else [*_after(others, *known)]


def _after(spans: Sequence[Span], returned: int, later: Collection[Key]) -> Iterator[int]:
    for at, span in enumerate(spans):
        key = span.call.client, span.index
        if key in later or _returned_before(span.call, span.index) > returned:
            yield at


def _returned_before(call: Call, index: int) -> int:
    """Return how many calls had returned when `call`, its client's `index`th, was invoked."""
    return index + sum(last + 1 for _, last in call.after)


def client_of(lane: str) -> tuple[str, tuple[int, int]]:
    """Split a `lane` name such as `c~1` or `c/2` into its client and a sort key.

    A lane is a sequence of calls that do not overlap. A search moves a timed-out call to a lane
    `c~1`. A recorded history instead puts the next call in a lane `c/2`. The key orders a client's
    lanes if no return does.
    """
    for place, mark in enumerate("~/"):
        client, _, number = lane.rpartition(mark)
        if client and number.isdecimal():
            return client, (place, int(number))
    return lane, (1, 1)
