"""Guesses a serial order of transactions, if the reads leave the order of some writes open.

The transactions are replayed on one copy of the data. Each runs once the versions that it read are
current, and a writer waits for all readers of the version that it overwrites. If none can run, the
last few steps are retried in other orders. If that fails too, the transaction that ended first runs
anyway, as if it had read a stale version.

The result is only a guess, which the caller must verify.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from itertools import accumulate

from happysim.spec.linearizability.limits import Limits
from happysim.spec.transactions.observed import INITIAL, Observed, Versions

_NEAR = 50  # a transaction without times is assumed to overlap this many later ones
_BACK, _TRIES = 100, 300  # how many steps to backtrack, and how many orders of them to try
_CHECKED_EVERY = 256  # transactions between two checks of the limits
_SHARE = 10  # the total budget is one retry for this many transactions


Readers = dict[int, list[int]]  # by the writer of the version that they read


class _Database:
    """A simulated single-copy database on which transactions run serially, with undo.

    A version is identified by the transaction that wrote it.
    """

    def __init__(self, seen: Observed, readers: list[Readers]) -> None:
        count = len(seen.transactions)
        self.read: list[list[tuple[int, int]]] = [[] for _ in range(count)]  # keys and versions
        # Keys, each with the new version's position in the known order, or 0 if it follows that.
        self.write: list[list[tuple[int, int]]] = [[] for _ in range(count)]
        self.readers = readers
        self.known = [len(versions.order) for versions in seen.versions]
        self.is_done = bytearray(count)
        # For each key: the current version, its position, and how many readers still need it.
        self.now = [INITIAL] * len(seen.versions)
        self.place = [0] * len(seen.versions)
        self.waiting = [len(each.get(INITIAL, ())) for each in self.readers]
        self._undo: list[tuple[int, list[tuple[int, int, int, int]]]] = []
        for key, versions in enumerate(seen.versions):
            for writer, each in readers[key].items():
                for reader in each:
                    self.read[reader].append((key, writer))
            for place, writer in enumerate(versions.order, 1):
                self.write[writer].append((key, place))
            for writer in versions.later:
                self.write[writer].append((key, 0))

    def can_run(self, each: int) -> bool:
        now, read = self.now, self.read[each]
        for key, version in read:
            if now[key] != version:
                return False
        for key, place in self.write[each]:
            if self.place[key] < (place - 1 if place else self.known[key]):
                return False
            if self.waiting[key] > ((key, now[key]) in read) and not 0 < place <= self.place[key]:
                return False
        return True

    def run(self, each: int) -> None:
        undo = []
        now, places, waiting = self.now, self.place, self.waiting
        self.is_done[each] = 1
        for key, version in self.read[each]:
            if now[key] == version:
                undo.append((key, version, places[key], waiting[key]))
                waiting[key] -= 1
        for key, place in self.write[each]:
            if 0 < place <= places[key]:
                continue  # A later version has already been written.
            undo.append((key, now[key], places[key], waiting[key]))
            now[key], places[key] = each, place or places[key]
            readers = self.readers[key].get(each, ())
            waiting[key] = sum(not self.is_done[reader] for reader in readers)
        self._undo.append((each, undo))

    def undo_last(self) -> None:
        """Undo the last transaction."""
        each, undo = self._undo.pop()
        self.is_done[each] = 0
        for key, now, place, waiting in reversed(undo):
            self.now[key], self.place[key], self.waiting[key] = now, place, waiting


class _OrderGuesser:
    """Greedily builds a serial order of transactions that respects real time, with backtracking."""

    def __init__(self, seen: Observed) -> None:
        given = seen.transactions
        self.count = len(given)
        self.began = [at if each.invoked is None else each.invoked for at, each in enumerate(given)]
        self.ended = [
            at + _NEAR
            if each.invoked is None
            else math.inf
            if each.returned is None
            else each.returned
            for at, each in enumerate(given)
        ]
        self.copy = _Database(seen, [self._timely_readers(versions) for versions in seen.versions])
        self.by_start = sorted(range(self.count), key=self.began.__getitem__)
        self.by_end = sorted(range(self.count), key=self.ended.__getitem__)
        self.rank = [0] * self.count
        for rank, each in enumerate(self.by_end):
            self.rank[each] = rank
        self.next_start = self.first_end = 0
        self.begun: list[int] = []  # begun, but not yet run
        self.order: list[int] = []
        self.others: list[list[int]] = []  # the untried alternatives at each step

    def _timely_readers(self, versions: Versions) -> Readers:
        """Return the readers of each version, except those that began after it was overwritten.

        No order that respects real time can place these, so no writer should wait for them.
        """
        began, ended = self.began, self.ended
        writers = sorted((*versions.order, *versions.later), key=began.__getitem__)
        starts = [began[each] for each in writers]
        # For each writer: the earliest end among it and the writers that began after it.
        ends = accumulate((ended[each] for each in reversed(writers)), min)
        over = [*reversed([*ends]), math.inf]
        return {
            writer: [
                each
                for each in readers
                if began[each]
                <= over[0 if writer == INITIAL else bisect_right(starts, ended[writer])]
            ]
            for writer, readers in versions.readers.items()
        }

    def all(self, limits: Limits) -> list[int]:
        """Run all transactions, and return their order."""
        floor = tries = farthest = 0
        left = _TRIES + self.count // _SHARE
        stuck: list[int] = []  # the order since `floor` at the first dead end
        while len(self.order) < self.count:
            if len(self.order) % _CHECKED_EVERY == 0:
                limits.check()
            able = self._runnable()
            if able:
                self._do(able.pop(), able)
                if len(self.order) > farthest:
                    farthest, tries = len(self.order), 0
                continue
            if not tries:
                floor = max(floor, len(self.order) - _BACK)
                stuck = self.order[floor:]
            tries, left = tries + 1, left - 1
            if tries > min(_TRIES, left) or not self._try_another(floor):
                while len(self.order) > floor:
                    self._undo_last()
                for each in stuck:
                    self._runnable()
                    self._do(each, [])
                self._runnable()
                self._do(self.by_end[self.first_end], [])
                floor = farthest = len(self.order)
                tries = 0
        return self.order

    def _runnable(self) -> list[int]:
        """Return the transactions that can run now, the likeliest last."""
        if len(self.order) == self.count:
            return []
        copy, by_end, by_start = self.copy, self.by_end, self.by_start
        while copy.is_done[by_end[self.first_end]]:
            self.first_end += 1
        now = self.ended[by_end[self.first_end]]
        while self.next_start < self.count and self.began[by_start[self.next_start]] <= now:
            self.begun.append(by_start[self.next_start])
            self.next_start += 1
        able = []
        for each in self.begun:
            if self.began[each] <= now and copy.can_run(each):
                if not copy.write[each]:
                    return [each]  # It is read-only, so it can always run first.
                able.append(each)
        able.sort(key=lambda each: -self.began[each] - self.ended[each])
        return able

    def _do(self, each: int, others: list[int]) -> None:
        self.copy.run(each)
        self.begun.remove(each)
        self.order.append(each)
        self.others.append(others)

    def _try_another(self, floor: int) -> bool:
        """Undo transactions back to the last one with an untried alternative, and run that.

        The first `floor` transactions of the order stay. Return False if there is no alternative.
        """
        while len(self.order) > floor:
            others = self._undo_last()
            if others:
                self._do(others.pop(), others)
                return True
        return False

    def _undo_last(self) -> list[int]:
        """Undo the last transaction, and return the alternatives to it."""
        each = self.order.pop()
        self.copy.undo_last()
        self.begun.append(each)
        self.first_end = min(self.first_end, self.rank[each])
        return self.others.pop()


def guessed_positions(seen: Observed, limits: Limits) -> list[int]:
    """Return the position of each transaction in a plausible serial order."""
    places = [0] * len(seen.transactions)
    for place, each in enumerate(_OrderGuesser(seen).all(limits)):
        places[each] = place
    return places
