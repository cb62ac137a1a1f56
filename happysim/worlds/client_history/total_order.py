"""Reconstructs a total order of a history's events from the real-time order in `Call.after`."""

from __future__ import annotations

from itertools import count
from operator import itemgetter
from typing import Any

from happysim.worlds.client_history.events import Events, HistoryError


def events_of(lanes: tuple[tuple[str, tuple[Any, ...]], ...]) -> Events:
    """Put the invocations and returns of a history in one order. `lanes` has each client's calls.

    Raises `HistoryError` if no order of events fits them.
    """
    # The set of completed calls only grows, so its size orders the invocations.
    ranked = [
        (index + len(call.after) + sum([last for _, last in call.after]), client, index, call)
        for client, calls in lanes
        for index, call in enumerate(calls)
    ]
    ranked.sort(key=itemgetter(0))
    timing = _Timing(dict(lanes))
    for returns, client, index, call in ranked:
        timing.return_up_to(client, index - 1)
        returned = timing.returned
        for other, last in call.after:
            if other not in returned or len(returned[other]) <= last:
                timing.return_up_to(other, last)
        if timing.returns != returns or len(timing.invoked[client]) != index:
            raise HistoryError(
                f"no order of events fits this history: {client}[{index}] {call} is after "
                f"{call.after!r}; build histories with invoke() and complete()"
            )
        timing.invoked[client].append(next(timing.clock))
    for client, calls in lanes:
        timing.return_up_to(client, len(calls) - 1)
    contents = [call.content for *_, call in ranked]
    known: dict[Any, Any] = {}
    return Events(
        clients=[client for _, client, _, _ in ranked],
        indexes=[index for _, _, index, _ in ranked],
        invoked=[timing.invoked[client][index] for _, client, index, _ in ranked],
        returned=[
            timing.returned[client][index] if call.done else None
            for _, client, index, call in ranked
        ],
        operations=[call.operation for *_, call in ranked],
        results=[call.result for *_, call in ranked],
        operation_contents=[known.setdefault(content[3], content[3]) for content in contents],
        result_contents=[content[4] for content in contents],
    )


class _Timing:
    """The event numbers assigned so far, by client. Each call returns as late as possible."""

    def __init__(self, lanes: dict[str, tuple[Any, ...]]) -> None:
        self.lanes = lanes
        self.invoked: dict[str, list[int]] = {client: [] for client in lanes}
        self.returned: dict[str, list[int]] = {client: [] for client in lanes}
        self.clock, self.returns = count(), 0

    def return_up_to(self, client: str, last: int) -> None:
        """Give event numbers to the returns of the calls of `client`, up to its call index `last`.

        This stops at a call that is open, or whose invocation has no number yet.
        """
        returned = self.returned.get(client, [])
        while len(returned) <= last:
            index = len(returned)
            if index >= len(self.invoked.get(client, ())) or not self.lanes[client][index].done:
                return
            returned.append(next(self.clock))
            self.returns += 1
