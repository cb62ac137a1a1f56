"""Deadlines for timed-out operations under `late_effects=False`.

Such an operation takes effect before its client's next call, or never. A history does not order two
invocations without a return between them, so another client's call counts as later only if a call
returned in between. No correct history is rejected because of that.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any

from happysim.worlds.history import Call, History, Span

# A call: its lane, and its place there.
Key = tuple[str, int]


class LastMoments:
    """For each call that its client gave up and went on: which calls come too late for it."""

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

    def ends(
        self, spans: Sequence[Span]
    ) -> Callable[[int, Sequence[int], Sequence[int]], tuple[list[int], list[int]]]:
        """The same for calls and others that are named by their places in all spans."""

        def ends(call: int, *others: Sequence[int]) -> Any:
            span = spans[call]
            return tuple([self.too_late(span, [spans[at] for at in each]) for each in others])

        return ends

    def too_late(self, span: Span, others: Sequence[Span]) -> list[int]:
        """The places of those among the others that cannot come before an open call."""
        known = self._next.get((span.call.client, span.index))
        return [] if known is None else [*_after(others, *known)]


def _after(spans: Sequence[Span], returned: int, later: Collection[Key]) -> Iterator[int]:
    for at, span in enumerate(spans):
        key = span.call.client, span.index
        if key in later or _returned_before(span.call, span.index) > returned:
            yield at


def _returned_before(call: Call, index: int) -> int:
    """How many calls had returned when this one was invoked."""
    return index + sum(last + 1 for _, last in call.after)


def client_of(lane: str) -> tuple[str, tuple[int, int]]:
    """Whose calls a lane holds, and the order of its lanes where no call returned in between.

    A search puts a call that was given up in a lane `c~1`, and a recorded history the call after
    it in a lane `c/2`.
    """
    for place, mark in enumerate("~/"):
        client, _, number = lane.rpartition(mark)
        if client and number.isdecimal():
            return client, (place, int(number))
    return lane, (1, 1)
