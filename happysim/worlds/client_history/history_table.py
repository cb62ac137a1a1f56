"""Numbers the histories of a search.

A search visits many histories but few distinct lanes (the calls of one client). So lanes are
numbered too, a history is keyed by the numbers of its lanes, and the effect of an event on a lane
is computed once.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import Any

from happysim.worlds.client_history.events import HistoryError
from happysim.worlds.client_history.history import Call, History, Lane, Record, SharedRecord
from happysim.worlds.client_history.impossible import is_impossible, made_impossible
from happysim.worlds.tables.rows import Numbering

# The numbers of the lanes of a history, in order of client.
_Key = tuple[int, ...]
_NO_LANE = -1
_HASHED = 8


class _LaneKey(tuple[Any, ...]):
    """A lane that hashes only its last calls, because in a long run it grows with every event."""

    __slots__ = ()

    def __hash__(self) -> int:
        client, calls = self
        return hash((client, len(calls), calls[-_HASHED:]))


class HistoryTable:
    """Gives each distinct client history a number, in order of discovery; 0 is the empty one.

    `batches` numbers the lists of invocations and completions that a step appends to a history.
    """

    def __init__(self, batches: Numbering) -> None:
        self.values = [History()]
        self._keys = Numbering(())
        self._lane_keys = Numbering()
        self._lanes: dict[int, Lane] = {}
        # For each lane: its client, and (client, number of completed calls) if there are any.
        self._clients: dict[int, str] = {}
        self._returned: dict[int, tuple[str, int] | None] = {}
        self._batches = batches
        self._records: dict[int, tuple[SharedRecord, ...]] = {}
        # Maps a record, a lane and (for an invocation) the completed calls to the next lane.
        self._following: dict[tuple[object, ...], int] = {}

    def number(self, history: History) -> int:
        """Return the number of `history`. Equal histories have the same number."""
        number = self._keys.number(tuple(map(self._lane_number, history.lanes)))
        if number >= len(self.values):
            self._keep(number, history)
        return number

    def calls(self) -> list[Call]:
        """Return the calls of all histories so far, with repetitions."""
        return [call for _, calls in self._lanes.values() for call in calls]

    def after(self, history: int, batch: int) -> int:
        """Return the number of the history that follows number `history` by the events `batch`.

        `batch` is the number of a list of invocations and completions. If one of them cannot
        follow, the result is an impossible history.
        """
        if is_impossible(self.values[history]):
            return history
        records = self._records.get(batch)
        if records is None:
            records = self._records[batch] = tuple(map(SharedRecord, self._batches.values[batch]))
        key = self._keys.values[history]
        for record in records:
            try:
                key = self._key_after(key, record)
            except HistoryError as error:
                return self.number(made_impossible(History(self._lanes_of(key)), error))
        number = self._keys.number(key)
        if number >= len(self.values):
            self._keep(number, self.values[history].grown(self._lanes_of(key), records))
        return number

    def _keep(self, number: int, history: History) -> None:
        # Ctrl-C may have interrupted an earlier call after it numbered a key, so fill the gap.
        for key in self._keys.values[len(self.values) : number]:
            self.values.append(History(self._lanes_of(key)))
        self.values.append(history)

    def _key_after(self, key: _Key, shared: SharedRecord) -> _Key:
        what, client, _ = shared.record
        at = bisect_left(key, client, key=self._clients.__getitem__)
        has_lane = at < len(key) and self._clients[key[at]] == client
        if what == "abandon":
            if not has_lane or self._lanes[key[at]][1][-1].done:
                return key
            return tuple(map(self._lane_number, self._applied(key, shared.record).lanes))
        question: tuple[object, ...] = shared, key[at] if has_lane else _NO_LANE
        if what == "invoke":
            question += tuple(filter(None, map(self._returned.get, key)))
        lane = self._following.get(question)
        if lane is None:
            lane = self._lane_number(self._applied(key, shared.record).lanes[at])
            self._following[question] = lane
        return (*key[:at], lane, *key[at + has_lane :])

    def _applied(self, key: _Key, record: Record) -> History:
        return History(self._lanes_of(key)).recorded(*record)

    def _lanes_of(self, key: _Key) -> tuple[Lane, ...]:
        return tuple(map(self._lanes.__getitem__, key))

    def _lane_number(self, lane: Lane) -> int:
        (client, calls), number = lane, self._lane_keys.number(_LaneKey(lane))
        self._lanes.setdefault(number, lane)
        count = len(calls) - (not calls[-1].done)
        self._clients[number], self._returned[number] = client, (client, count) if count else None
        return number
