"""Novelty detection: the abstractions by which a guided search decides that a state is new.

Progress is in the fields that change seldom: a log or a commit index takes many steps to change,
whereas a term takes one. So the *columns* (the fields that are durable or read by a property) are
ranked by how often they have changed, and a *level* is the first few of them. Each level gives
several abstractions, such as the set of the nodes' shapes, or how the node that moved compares with
each of its peers.

Many bugs need an old message at the right moment. A message is *stale* if its receiver's *clock*,
the column that grows most often and never falls, is ahead of what its sender's was. Once a stale
message has changed a node, its class is a *suspect*, and such messages count for novelty while they
are in flight.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from happysim.search.guided.archive import Share
from happysim.search.guided.model import SCRIPT, Local
from happysim.search.guided.stepper import Position, Stepper
from happysim.search.guided.values import GREATER, LESS, SORT_SHIFT
from happysim.worlds.tables.rows import NOWHERE

# The families of the archive. Those from `_SHAPES` on exist once for each level.
_CONTEXT, _TRANSITIONS, _QUORUMS, _COUNTERS, _USERS = range(5)
_SHAPES, _PEERS, _SUSPECTS, _MIXED, _SCENES, _SUPPORT = range(5, 11)
_PER_LEVEL = 6
# How often each is drawn. That of a level is multiplied by the level's weight.
_WEIGHTS = (1.0, 0.7, 1.5, 0.3, 8.0, 1.2, 1.0, 5.0, 1.0, 9.0, 10.0)
# How much a family prefers shallow states. Those with suspects are large, and need it more.
_POWER, _STEEP_POWER = 3, 16
# The number of columns in each level but the last, which has all, and the weights of the levels.
_LEVEL_SIZES, _LEVEL_WEIGHTS, _LAST_WEIGHT = (1, 2, 3, 5), (0.4, 1.0, 1.0, 0.5), 0.15
# The levels at which a suspect is seen with its two ends, at which it is seen with all nodes, and
# which are combined with the context.
_SUSPECT_LEVELS, _SCENE_LEVEL, _MIXED_LEVELS = (1, 2), 1, (0, 1)
# The level whose counters may say how much of a sequence is final, as a commit index does.
_SUPPORT_LEVEL = 1
# A change of a flag or a role that is not an increase counts this many times, because it may cycle.
_REVERSAL = 3
# The ranking is updated whenever the number of changes has doubled, up to this.
_RANKED_UNTIL = 4096
# The column that acts as a logical clock is not trusted before this many changes.
_CLOCK_KNOWN = 100

# The templates of a node's columns, and their integers.
_Projection = tuple[tuple[int, ...], tuple[int, ...]]
Offer = Callable[[int, Share, Hashable], None]


class Step(NamedTuple):
    """A step of a guided run: by process `slot`, or by the network if that is `NOWHERE`.

    `message` is the number of the message that it delivers, and `event` that of its timer, action
    or request. `delayed` are the messages that it has sent and that the run leaves for later.
    """

    before: Position
    slot: int
    message: int = NOWHERE
    event: int = NOWHERE
    delayed: Sequence[int] = ()


@dataclass
class _Counts:
    """How often one field has changed; `score` also adds a penalty if a flag flips back.

    Fields that change seldom, such as a commit index, are taken to show a protocol's progress.
    """

    changes: int = 0
    score: int = 0
    has_fallen: bool = False


class Novelty:
    """Abstracts each state of a guided run in several ways, to find new states to restart from.

    `offer` passes each abstract state to the archive.
    """

    def __init__(self, stepper: Stepper, offer: Offer) -> None:
        self.stepper, self._offer = stepper, offer
        self._shape, self._compare = cache(stepper.model.shape), cache(stepper.model.compare)
        self._shares_element = cache(stepper.model.shares_element)
        self._counts: dict[int, _Counts] = {}
        self._changes = 0
        self._levels: list[frozenset[int]] = []
        self._suspects: set[int] = set()

    def is_stale_suspect(self, message: int) -> bool:
        """Return whether `message` is stale, and of a class whose stale messages had effects.

        It is stale if its receiver's logical clock, such as a term, is ahead of what its sender's
        was.
        """
        _, target, kind, _ = self.stepper.messages[message]
        return kind in self._suspects and self._is_stale(message, self.stepper.current(target))

    @property
    def has_suspects(self) -> bool:
        """Whether a stale message, such as one from an older term, has ever changed a node."""
        return bool(self._suspects)

    def observe(self, step: Step, waiting: Sequence[int]) -> None:
        """Offer the state after `step` to the archive, under each abstraction that `step` changed.

        `waiting` has the messages that the run has left for later.
        """
        stepper, at, slot = self.stepper, self.stepper.at, step.slot
        context = self._context(at)
        is_new_context = context != self._context(step.before)
        if is_new_context:
            self._add(_CONTEXT, context)
        if at.novelty != step.before.novelty:
            self._add(_USERS, at.novelty)
        changed, is_fault = list[int](), False
        if slot != NOWHERE and at.states[slot] != step.before.states[slot]:
            old, new = stepper.local(slot, step.before.states[slot]), stepper.current(slot)
            if new.kind != SCRIPT:
                is_fault = old.is_up != new.is_up
                changed = self._observe_node(step, old, new, is_fault)
        has_context = (
            stepper.reads_history or stepper.reads_fault_state or stepper.setup.has_monitor
        )
        for index, level in enumerate(self._levels):
            is_changed = is_fault or not level.isdisjoint(changed)
            is_mixed = has_context and index in _MIXED_LEVELS
            if is_changed or (is_mixed and is_new_context):
                shapes = _joint(self._distinct(level))
                if is_mixed:
                    self._add(_MIXED, (shapes, context), index)
                if is_changed:
                    self._add(_SHAPES, shapes, index)
                    self._observe_peers(slot, index)
                    if index == _SUPPORT_LEVEL and not is_fault:
                        self._observe_support(slot, [each for each in changed if each in level])
            if self._suspects and index in _SUSPECT_LEVELS:
                held = at.flight if stepper.setup.is_duplicating else waiting
                self._observe_suspects(held if is_changed else step.delayed, index)

    def _context(self, at: Position) -> tuple[int, int, int]:
        """Return the history, monitor state and fault state of `at`; 0 for any that is not read."""
        stepper = self.stepper
        return (
            at.history * stepper.reads_history,
            at.memory,
            at.fault_state * stepper.reads_fault_state,
        )

    def _add(self, family: int, key: Hashable, level: int = -1) -> None:
        weight = _WEIGHTS[family]
        power = _STEEP_POWER if family in (_SUSPECTS, _SCENES) else _POWER
        columns = self._levels[level] if level >= 0 else frozenset[int]()
        if level >= 0:
            is_last = 0 < level == len(self._levels) - 1
            weight *= _LAST_WEIGHT if is_last else _LEVEL_WEIGHTS[level]
            family += _PER_LEVEL * level
        self._offer(family, Share(weight, power, columns), (key, self.stepper.at.has_crashed))

    # -- a node that has changed -----------------------------------------------------------------

    def _observe_node(self, step: Step, old: Local, new: Local, is_fault: bool) -> list[int]:
        """Offer abstractions of a node's change from `old` to `new` to the archive of states.

        Return the numbers of the tracked fields that changed.
        """
        stepper, values = self.stepper, dict(old.columns)
        changed = [(column, value) for column, value in new.columns if values.get(column) != value]
        if changed and not is_fault:
            self._count(changed, values)
        cause = step.event
        if step.message != NOWHERE:
            message = stepper.messages[step.message]
            cause = self._shape(NOWHERE, message.value).template
            is_stale = self._is_stale(step.message, old)
            if is_stale:
                self._suspects.add(message.kind)
            cause = -2 - (2 * cause + is_stale)
        pairs = enumerate(zip(old.fields, new.fields, strict=False))
        self._add(_TRANSITIONS, (new.kind, cause, *[at for at, (a, b) in pairs if a != b]))
        for column, value in changed:
            if len(self._shape(column, value).integers) == 1:
                self._add(_COUNTERS, (column, value))
        if changed:
            relations = self._relations(step.slot, None)
            for at, (column, _) in enumerate(new.columns):
                census = tuple(sorted(each[at] for each in relations))
                for moved, _ in changed:
                    self._add(_QUORUMS, (moved, column, census))
        return [column for column, _ in changed]

    def _count(self, changed: list[tuple[int, int]], values: dict[int, int]) -> None:
        """Count a change of each field in `changed`, and now and then rank the fields by rarity.

        `changed` has pairs of a field and its new value, and `values` the old values by field.
        """
        self._changes += 1
        is_due = self._changes <= _RANKED_UNTIL and self._changes.bit_count() == 1
        for column, value in changed:
            is_due |= column not in self._counts
            is_reversal = self._compare(values.get(column, value), value) > LESS
            is_flag = not self._shape(column, value).integers
            counts = self._counts.setdefault(column, _Counts())
            counts.changes += 1
            counts.score += _REVERSAL if is_reversal and is_flag else 1
            counts.has_fallen |= is_reversal
        if is_due:
            ranking = sorted(self._counts, key=lambda column: (self._counts[column].score, column))
            sizes = [size for size in _LEVEL_SIZES if size < len(ranking)] + [len(ranking)]
            self._levels = [frozenset(ranking[:size]) for size in sizes]

    def _relations(self, slot: int, level: frozenset[int] | None) -> list[tuple[int, ...]]:
        """Compare the node `slot` field by field with each other node of its class.

        Return a tuple of `compare` results for each. Only the fields in `level` are compared, or
        all tracked ones if it is None.
        """
        stepper, mine, found = self.stepper, self.stepper.current(slot), []
        columns = [each for each in mine.columns if level is None or each[0] in level]
        for peer in stepper.setup.nodes:
            if peer != slot and (other := stepper.current(peer)).kind == mine.kind:
                theirs = dict(other.columns)
                found.append(tuple([self._compare(v, theirs.get(c, v)) for c, v in columns]))
        return found

    def _observe_peers(self, slot: int, index: int) -> None:
        level = self._levels[index]
        relations = sorted(self._relations(slot, level))
        self._add(_PEERS, (_joint([self._project(slot, level)]), *relations), index)

    def _observe_support(self, slot: int, changed: list[int]) -> None:
        """Archive the state by how many nodes share the log entry that a counter points to.

        The counter, such as a commit index, is any of the `changed` fields of the node `slot`.
        """
        stepper = self.stepper
        mine = dict(stepper.current(slot).columns)
        for moved in changed:
            count = mine[moved]
            if len(self._shape(moved, count).integers) != 1:
                continue
            is_first = all(each == (GREATER,) for each in self._relations(slot, frozenset([moved])))
            for column, value in mine.items():
                if self._shares_element(count, value, value) < 0:
                    continue
                others = (dict(stepper.current(each).columns) for each in stepper.setup.nodes)
                held = (each[column] for each in others if column in each)
                holders = sum(self._shares_element(count, value, each) > 0 for each in held)
                self._add(_SUPPORT, (moved, column, holders, is_first), _SUPPORT_LEVEL)

    def _distinct(self, level: frozenset[int]) -> list[_Projection]:
        return sorted({self._project(each, level) for each in self.stepper.setup.nodes})

    def _project(self, slot: int, level: frozenset[int]) -> _Projection:
        local = self.stepper.current(slot)
        templates, integers = [local.kind], list[int]()
        for column, value in local.columns:
            if column in level:
                shape = self._shape(column, value)
                templates += column, shape.template
                integers += shape.integers
        return tuple(templates), tuple(integers)

    # -- stale messages --------------------------------------------------------------------------

    def _is_stale(self, message: int, receiver: Local) -> bool:
        stepper = self.stepper
        if self._changes < _CLOCK_KNOWN or message not in stepper.senders:
            return False
        most, clock, now = 0, NOWHERE, 0
        for column, value in receiver.columns:
            counts = self._counts.get(column)
            if counts and counts.changes > most and not counts.has_fallen:
                most, clock, now = counts.changes, column, value
        sender = stepper.local(stepper.messages[message].source, stepper.senders[message])
        return self._compare(dict(sender.columns).get(clock, now), now) == LESS

    def _observe_suspects(self, messages: Sequence[int], index: int) -> None:
        level = self._levels[index]
        for each in messages:
            source, target, kind, value = self.stepper.messages[each]
            if kind in self._suspects:
                template, integers = self._shape(NOWHERE, value)
                ends = self._project(target, level), self._project(source, level)
                shapes = [*ends, ((template,), tuple(integers))]
                self._add(_SUSPECTS, _joint(shapes), index)
                if index == _SCENE_LEVEL:
                    self._add(_SCENES, _joint(shapes + self._distinct(level)), index)


def _joint(projections: Iterable[_Projection]) -> Hashable:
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
