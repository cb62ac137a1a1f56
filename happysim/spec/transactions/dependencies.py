"""The dependency graph of transactions: Adya's direct serialization graph.

An edge is packed into one integer: its target, its key and its kind. If every transaction of one
set precedes every one of another, the edges go through a junction node, so that the graph stays
linear in the size of the history.

Reads may leave the order of some writes open. The writes to a key that are known to be consecutive
form a block, and the order of the blocks is a choice.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, pairwise
from operator import itemgetter

from happysim.spec.transactions.level import Level, Order, Rules
from happysim.spec.transactions.observed import INITIAL, Observed, Versions
from happysim.spec.transactions.transaction import COMMITTED

# Kinds of edges: write-write, write-read and read-write (anti-dependency); consecutive transactions
# of a client; out of a junction; real-time order.
WW, WR, RW, CLIENT, ON, REAL = range(6)
_KIND, _CHOSEN, _KEY, _TARGET = 7, 8, 4, 32

Edges = list[list[int]]
Choice = tuple[int, int, int]  # a key, and the first writers of two of its blocks, in order


def redirected(edge: int, target: int) -> int:
    """Return the same edge, redirected to the node `target`."""
    return edge & (1 << _TARGET) - 1 | target << _TARGET


def kind_of(edge: int) -> int:
    """Return the kind of an edge, such as `WW`."""
    return edge & _KIND


def key_of(edge: int) -> int:
    """Return the key of an edge, as an index into `Observed.versions`."""
    return (edge & (1 << _TARGET) - 1) >> _KEY


class Dependencies:
    """Builds the dependency edges between the transactions in `seen`, for isolation `level`.

    `edges` hold in every order of the writes. `blocks` has, per key, the runs of consecutive
    writers whose relative order the reads leave open.
    """

    def __init__(self, seen: Observed, level: Level) -> None:
        self.seen, self.level = seen, level
        self.edges: Edges = [[] for _ in seen.transactions]
        # By key: its blocks except the first, each under its first writer.
        self.blocks: dict[int, dict[int, list[int]]] = {}
        for key, versions in enumerate(seen.versions):
            self._add_key(key, versions)
        if level.order is not Order.NONE:
            self._add_clients()

    def _add_key(self, key: int, versions: Versions) -> None:
        rules = self.level.rules
        first, *others = self._blocks(versions)
        if len(others) == 1:
            first += others.pop()
        for block in (first, *others):
            for writer, following in pairwise(block):
                self._follow(self.edges, key, writer, following)
            if rules is not Rules.WRITES:
                for writer in block:
                    if writer != INITIAL:
                        self._add_edges(writer, versions.readers.get(writer, ()), key, WR)
        if others:
            junction = len(self.edges)
            self.edges.append([])
            self._follow(self.edges, key, first[-1], junction)
            self._add_edges(junction, (block[0] for block in others), key, ON)
            # If no later version was read, any order that the other edges allow will do. Only
            # snapshot isolation also forbids two writers of one key to overlap.
            is_open = any(writer in versions.readers for writer in versions.later)
            if rules is Rules.SNAPSHOT or (rules is Rules.SERIAL and is_open):
                self.blocks[key] = {block[0]: block for block in others}
                if self.level.order is Order.REAL:
                    self._add_real_time(key, versions, others)

    def _add_real_time(self, key: int, versions: Versions, blocks: list[list[int]]) -> None:
        """Add real-time edges between the `blocks` (runs of consecutive writers) of `key`.

        If a writer or reader of one block ended before one of another block began, its block comes
        first. The junctions are chained by each block's earliest end, which omits some edges if
        blocks overlap.
        """
        timed = []
        for block in blocks:
            both = [*block, *(each for one in block for each in versions.readers.get(one, ()))]
            given = [self.seen.transactions[each] for each in both]
            ended = min(math.inf if each.returned is None else each.returned for each in given)
            timed.append((ended, max(each.invoked or -math.inf for each in given), block))
        timed.sort(key=itemgetter(0))
        ends = [ended for ended, _, _ in timed]
        junction = len(self.edges)
        self.edges += [[] for _ in timed]
        for at, (_, began, block) in enumerate(timed):
            self._follow(self.edges, key, block[-1], junction + at)
            before = min(at, bisect_left(ends, began))
            if at:
                self._add_edges(junction + at - 1, [junction + at], key, ON)
            if before:
                self._add_edges(junction + before - 1, block[:1], key, ON)

    def _add_edges(self, source: int, targets: Iterable[int], key: int, kind: int) -> None:
        self.edges[source] += [
            each << _TARGET | key << _KEY | kind for each in targets if each != source
        ]

    def _follow(self, edges: Edges, key: int, writer: int, following: int, chosen: int = 0) -> None:
        """Add the ww and rw edges for `following` overwriting the version of `key` by `writer`.

        Both are transactions. `chosen` is a flag for edges that rest on an assumed order of writes.
        """
        edge = following << _TARGET | key << _KEY | chosen
        if writer not in (INITIAL, following):
            edges[writer].append(edge | WW)
        if self.level.rules >= Rules.SNAPSHOT:
            for reader in self.seen.versions[key].readers.get(writer, ()):
                if reader != following:
                    edges[reader].append(edge | RW)

    def _blocks(self, versions: Versions) -> list[list[int]]:
        """Group the writers of one key into runs that are known to be consecutive.

        The first run starts at the initial version.
        """
        first = [INITIAL, *versions.order]
        if self.level.rules < Rules.SNAPSHOT:
            return [first, *([each] for each in versions.later)]
        # A transaction that reads a version and writes the key is next. Two such are a lost update.
        waiting = dict.fromkeys(versions.later)
        readers = versions.readers
        begin = len(first) - 1
        follows = {
            reader
            for writer in versions.later
            for reader in readers.get(writer, ())
            if reader in waiting and reader != writer
        }
        blocks = [first]
        self._extend(first, begin, waiting, readers)
        for writer in (*(each for each in versions.later if each not in follows), *versions.later):
            if writer in waiting:
                del waiting[writer]
                blocks.append([writer])
                self._extend(blocks[-1], 0, waiting, readers)
        return blocks

    @staticmethod
    def _extend(
        block: list[int], begin: int, waiting: dict[int, None], readers: dict[int, list[int]]
    ) -> None:
        for writer in islice(block, begin, None):  # It also visits those that are appended.
            for reader in readers.get(writer, ()):
                if reader in waiting:
                    del waiting[reader]
                    block.append(reader)

    def _add_clients(self) -> None:
        """Add edges from each transaction to its client's next one, or several if they overlap."""
        spans: dict[object, list[tuple[float, float, int]]] = {}
        for at, each in enumerate(self.seen.transactions):
            if self.seen.happened[at]:
                # Without times, they ran in the order listed.
                began = at if each.invoked is None else each.invoked
                ended = math.inf if each.returned is None else each.returned
                if each.invoked is None and each.status == COMMITTED:
                    ended = at
                spans.setdefault(each.client, []).append((began, ended, at))
        for own in spans.values():
            recent: list[tuple[float, float, int]] = []
            for span in sorted(own):
                over = [each for each in recent if each[1] <= span[0]]
                # One that ended before another of these began already has a path through that one.
                latest = max((began for began, _, _ in over), default=-math.inf)
                last = [each for each in over if each[1] > latest or each[0] == latest]
                for _, _, at in last:
                    self.edges[at].append(span[2] << _TARGET | CLIENT)
                recent = [*last, *(each for each in recent if each[1] > span[0]), span]

    def with_order(self, choices: Sequence[Choice], places: Sequence[int] | None = None) -> Edges:
        """Return the dependency edges, plus those that follow from an assumed order of writes.

        A block is a run of consecutive writers of one key. Each of `choices` orders two blocks. If
        `places`, a position for each transaction, is given, all other blocks are ordered by it.
        """
        edges = [[*each] for each in self.edges]
        for key, before, after in choices:
            self._follow(edges, key, self.blocks[key][before][-1], after, _CHOSEN)
        if places is not None:
            for key, blocks in self.blocks.items():
                order = sorted(blocks, key=places.__getitem__)
                pairs = [(before, after) for at, before, after in choices if at == key]
                if pairs:
                    order = _reordered(order, pairs)
                for before, after in pairwise(order):
                    self._follow(edges, key, blocks[before][-1], after, _CHOSEN)
        return edges

    def choices_of(self, cycle: Sequence[tuple[int, int]]) -> Iterator[Choice]:
        """Yield the assumed write orders that gave rise to edges of `cycle`.

        `cycle` is a list of (transaction, outgoing edge) pairs.
        """
        for at, (source, edge) in enumerate(cycle):
            if edge & _CHOSEN:
                key, after = key_of(edge), cycle[(at + 1) % len(cycle)][0]
                readers = self.seen.versions[key].readers
                for before, block in self.blocks[key].items():
                    from_here = (
                        source == block[-1]
                        if kind_of(edge) == WW
                        else source in readers.get(block[-1], ())
                    )
                    if from_here and before != after:
                        yield key, before, after
                        break


def _reordered(order: list[int], pairs: Sequence[tuple[int, int]]) -> list[int]:
    """Return `order`, changed so that the first of each of `pairs` precedes the second."""
    left, found = dict.fromkeys(order), []
    while left:
        following = next(
            each for each in left if not any(q == each and p in left for p, q in pairs)
        )
        found.append(following)
        del left[following]
    return found
