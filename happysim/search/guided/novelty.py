"""Novelty detection: the abstractions by which a guided search decides that a state is new.

Most abstractions look at one or two columns (fields; see `columns.py`), and only at how their
values compare. So each has a few hundred states, whatever the protocol, and a rare one is an
anomaly: a commit index that is ahead of a peer's while its log is older, say. Such a state is often
a few steps from a bug.

Progress is in the columns that change seldom: a log or a commit index takes many steps to change,
whereas a term takes one. So columns are ranked by how often they have changed, and a *level* is
the first few of them. The shapes of all processes at one level are an abstraction too.

Each abstraction is a family of the archive. A state is new in it if it shows a new:

- *pairs*: comparison of the process that moved with one peer, in two columns;
- *quorums*: count of such peers for one column, at the moment at which another changes;
- *orders*: comparison of a changed number or length with another of its process, or of a process
  of another class;
- *shapes*: multiset of the processes' shapes, which mask names and keep only the order of numbers;
- *transitions*: effect of a kind of message or timer on the columns and on what is sent;
- *counters*: value of a number or a length, so that a bug at a high count is reached;
- *context*: history, state of a monitor or fault state, if a property reads it.

No family looks at the messages in flight, because that does not pay on `benchmarks/bugs/find.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from happysim.search.guided.archive import Share
from happysim.search.guided.stepper import Column, Part, Position, Stepper
from happysim.search.guided.values import LESS, SORT_SHIFT, order_of
from happysim.worlds.tables.rows import NOWHERE

# The families of the archive, and how often each is drawn. The last two exist once for each level.
_CONTEXT, _USERS, _TRANSITIONS, _COUNTERS, _QUORUMS, _PAIRS, _ORDERS, _SHAPES, _MIXED = range(9)
_WEIGHTS = (1.0, 8.0, 1.0, 0.3, 1.5, 14.0, 4.0, 1.2, 1.0)
_PER_LEVEL = 2
# The columns of each level together change at most this often in a step.
_LEVEL_RATES = (0.03, 0.1, 0.25, 0.6, 1.5)
_LEVEL_WEIGHTS = (0.4, 1.0, 1.0, 0.5, 0.6)
# This many levels are also combined with the context.
_MIXED_LEVELS = 2
# Every level adds a column, unless `_FEW` are taken and the next changes this often in a step.
# That leaves out the network of a model in one node, by which every state would be new.
_RESTLESS, _FEW = 0.6, 3
# A change of a flag or a role that is not an increase counts this many times, because it may cycle.
_REVERSAL = 3
# The changes of a column that is not `is_core` count this many times.
_VOLATILE = 2
# The ranking is updated whenever the number of steps that changed a node has doubled, up to this.
_RANKED_UNTIL = 4096
# Maps a result of `Values.relation` to that for its arguments exchanged.
_MIRRORED = (0, 2, 1, 3, 5, 4)

# The templates of a part's columns, and their integers.
_Projection = tuple[tuple[int, ...], tuple[int, ...]]
Offer = Callable[[int, Share, Hashable], None]


class Step(NamedTuple):
    """A step of a guided run: by process `slot`, or by the network if that is `NOWHERE`.

    `cause` numbers the class of the message that it delivers, or the name of its timer or action.
    `sent` has the numbers of the messages that it sends.
    """

    before: Position
    slot: int
    cause: int = NOWHERE
    sent: Sequence[int] = ()


@dataclass
class _Counts:
    """How often one column has changed, its `score` for the ranking, and in which steps."""

    steps: list[int]
    score: int = 0


class Novelty:
    """Abstracts each state of a guided run in several ways, to find new states to restart from.

    `offer` passes each abstract state to the archive.
    """

    def __init__(self, stepper: Stepper, offer: Offer) -> None:
        self._stepper, self._values, self._offer = stepper, stepper.model.values, offer
        self._counts: dict[int, _Counts] = {}
        self._steps = 0
        self._levels: list[frozenset[int]] = []

    def observe(self, step: Step) -> None:
        """Offer the state after `step` to the archive, under each abstraction that it changed."""
        stepper, at, slot = self._stepper, self._stepper.at, step.slot
        context = self._context(at)
        is_new_context = context != self._context(step.before)
        if is_new_context:
            self._add(_CONTEXT, context)
        if at.novelty != step.before.novelty:
            self._add(_USERS, at.novelty)
        parts = [part for each in stepper.setup.nodes for part in stepper.current(each).parts]
        moved, is_fault = set[int](), False
        if slot in stepper.setup.nodes and at.states[slot] != (old := step.before.states[slot]):
            is_fault = stepper.local(slot, old).is_up != stepper.current(slot).is_up
            for part, changed in self._observe_changes(step, is_fault):
                self._observe_peers(parts, part, changed)
                self._observe_orders(parts, part, changed)
                moved.update(each.number for each in changed)
        is_seen = stepper.reads_history or stepper.reads_fault_state or stepper.setup.has_monitor
        for index, level in enumerate(self._levels):
            is_changed = is_fault or not level.isdisjoint(moved)
            is_mixed = is_seen and index < _MIXED_LEVELS and (is_changed or is_new_context)
            if is_changed or is_mixed:
                shapes = joint(sorted(self._project(each, level) for each in parts))
                if is_mixed:
                    self._add(_MIXED, (shapes, context), index)
                if is_changed:
                    self._add(_SHAPES, shapes, index)

    def _context(self, at: Position) -> tuple[int, int, int]:
        """Return the history, monitor state and fault state of `at`; 0 for any that is not read."""
        stepper = self._stepper
        return (
            at.history if stepper.reads_history else 0,
            at.memory,
            at.fault_state if stepper.reads_fault_state else 0,
        )

    def _add(self, family: int, key: Hashable, level: int = -1) -> None:
        share = Share(_WEIGHTS[family])
        if level >= 0:
            share = Share(share.weight * _LEVEL_WEIGHTS[level], self._levels[level])
            family += _PER_LEVEL * level
        self._offer(family, share, (key, self._stepper.at.has_crashed))

    # -- a node that has changed -----------------------------------------------------------------

    def _observe_changes(self, step: Step, is_fault: bool) -> list[tuple[Part, list[Column]]]:
        """Offer what `step` did to its node. Return each part that changed, with those columns."""
        stepper, values = self._stepper, self._values
        self._steps += not is_fault
        is_due = not is_fault and self._steps <= _RANKED_UNTIL and self._steps.bit_count() == 1
        changes, effects = stepper.changes(step.slot, step.before.states[step.slot]), []
        for _, changed in changes:
            for column, before in changed:
                order = values.compare(before, column.value)
                effects.append((column.number, order))
                if (size := values.measure(column.value)) is not None:
                    self._add(_COUNTERS, (column.number, size))
                if not is_fault:
                    is_due |= column.number not in self._counts
                    self._count(column, order)
        if is_due:
            self._rank()
        sent = frozenset(stepper.messages[each].kind for each in step.sent)
        self._add(_TRANSITIONS, (step.cause, sent, *sorted(effects)))
        return [(part, [column for column, _ in changed]) for part, changed in changes]

    def _count(self, column: Column, order: int) -> None:
        if self._steps > _RANKED_UNTIL and column.number in self._counts:
            return
        is_reversal = order > LESS and not self._values.shape(column.sort, column.value).integers
        counts = self._counts.setdefault(column.number, _Counts([]))
        counts.steps.append(self._steps)
        counts.score += (_REVERSAL if is_reversal else 1) * (1 if column.is_core else _VOLATILE)

    def _rank(self) -> None:
        """Update the levels. Of columns that always changed together, only the first is taken."""
        distinct: dict[tuple[int, ...], int] = {}
        for column in sorted(self._counts, key=lambda each: (self._counts[each].score, each)):
            distinct.setdefault(tuple(self._counts[column].steps), column)
        ranking, steps = [*distinct.values()], min(self._steps, _RANKED_UNTIL)
        size, total, self._levels = 0, 0, []
        for rate in _LEVEL_RATES:
            before = size
            for column in ranking[before:]:
                changes = len(self._counts[column].steps)
                is_needed = size == before and (size < _FEW or changes < _RESTLESS * steps)
                if not is_needed and total + changes > rate * steps:
                    break
                size, total = size + 1, total + changes
            if size > before:
                self._levels.append(frozenset(ranking[:size]))

    def _is_watched(self, column: Column) -> bool:
        """Return whether `column` has ever changed, and is core or in a level."""
        if column.number not in self._counts:
            return False
        return column.is_core or column.number in self._levels[-1]

    def _observe_peers(self, parts: list[Part], part: Part, changed: list[Column]) -> None:
        """Offer how the columns of `part` compare with its peers', after some have `changed`.

        A *quorum* counts the peers in each relation for one column, at a change of another. A
        *pair* has the relations to one peer in two columns.
        """
        columns = [each for each in part.columns.values() if self._is_watched(each)]
        rows = [
            [self._values.relation(e.value, peer.columns.get(e.number, e).value) for e in columns]
            for peer in parts
            if peer is not part and peer.kind == part.kind
        ]
        for at, column in enumerate(columns):
            if column.is_core:
                census = sorted(row[at] for row in rows)
                for each in changed:
                    self._add(_QUORUMS, (each.number, column.number, *census))
            if column not in changed:
                continue
            for row in rows:
                for other in range(len(columns)):
                    if other != at:
                        first, last = min(at, other), max(at, other)
                        seen = row[first], row[last]
                        key = min(seen, (_MIRRORED[seen[0]], _MIRRORED[seen[1]]))
                        self._add(_PAIRS, (columns[first].number, columns[last].number, key))

    def _observe_orders(self, parts: list[Part], part: Part, changed: list[Column]) -> None:
        """Offer how the size of each `changed` column compares with those of other columns.

        These are in `part` itself, or in parts of other kinds.
        """
        measure = self._values.measure
        for column in filter(self._is_watched, changed):
            if (size := measure(column.value)) is None:
                continue
            for other in (each for each in parts if each is part or each.kind != part.kind):
                for each in filter(self._is_watched, other.columns.values()):
                    if each.number != column.number and (theirs := measure(each.value)) is not None:
                        self._add(_ORDERS, (column.number, each.number, order_of(size, theirs)))

    def _project(self, part: Part, level: frozenset[int]) -> _Projection:
        templates, integers = [part.kind], list[int]()
        for column in part.columns.values():
            if column.number in level:
                shape = self._values.shape(column.sort, column.value)
                templates += column.number, shape.template
                integers += shape.integers
        return tuple(templates), tuple(integers)


def joint(projections: Iterable[_Projection]) -> Hashable:
    """Return a key for the nodes' values in which only the order of their integers matters.

    Each of `projections` has numbers for one node's values without their integers, and then those
    integers. An integer is replaced by its rank among 0 and the others of its kind, such as terms;
    see `Shape`.
    """
    templates, integers = list[Hashable](), list[int]()
    for each in projections:
        templates.append(each[0])
        integers += each[1]
    commands = list(dict.fromkeys(each for each in integers if not each >> SORT_SHIFT))
    zeros = {(each >> SORT_SHIFT << 1 | 1) << (SORT_SHIFT - 1) for each in integers}
    ranks = {each: at for at, each in enumerate(sorted(zeros.union(integers).difference(commands)))}
    ranks |= {each: -1 - at for at, each in enumerate(commands)}
    return *templates, *map(ranks.__getitem__, integers)
