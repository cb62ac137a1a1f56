"""A best-first search for a run of the model that explains a log.

A *candidate* is a state of the model with a position in each file and the states of the monitors.
Its *level* is the number of events that it has explained. Here a *file* is a `Chain`, so the lines
of each container count as one.

Two reductions keep the time for each event constant:

- Partial-order reduction. With a file for each node, only one file advances from a candidate. That
  is *exact*, which means that it loses no explanation, if steps of different nodes commute, and no
  other node can add a step that fits this file's next event (a persistent set; Godefroid, 1996).
  The first pass reduces even if that is not exact, because any explanation will do.
- Messages that no later event can deliver are removed; see `lost_messages.py`.
"""

from __future__ import annotations

import enum
import heapq
from collections import Counter
from collections.abc import Hashable, Sequence
from copy import copy
from itertools import count
from typing import Any, NamedTuple

from happysim.conformance.lost_messages import LostMessages
from happysim.conformance.mapping import Entry, LogMapping
from happysim.conformance.matching import Matcher, Outcome, handled_by
from happysim.conformance.ordering import Chain, is_timed
from happysim.content.json_form import json_form
from happysim.model.choice import OF_MESSAGES
from happysim.model.faults import unlimited
from happysim.search.run_checker import checker_of
from happysim.spec.judging.monitor_snapshot import snapshot_of
from happysim.spec.linearizability.limits import Limits
from happysim.spec.property import Property, Sort
from happysim.worlds.step_data import Step
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# Lost messages are removed once in so many levels.
_SWEEP_LEVELS = 64


class _Reduction(enum.Enum):
    """When a pass advances only one file from a candidate."""

    ALWAYS = enum.auto()
    IF_EXACT = enum.auto()
    NEVER = enum.auto()


class Candidate(NamedTuple):
    """A state that explains the files up to `positions`, with a checker for each property.

    It follows from `parent` by `step`, which explains `entry`. An unlogged step has no entry, and
    an entry that only observes a state has no step.
    """

    world: World
    positions: tuple[int, ...]
    checkers: list[Any]
    parent: Candidate | None = None
    step: Step | Any = None
    entry: Entry | None = None

    def path(self) -> list[Candidate]:
        """Return the candidates from an initial state to this one."""
        backwards = [self]
        while backwards[-1].parent is not None:
            backwards.append(backwards[-1].parent)
        return backwards[::-1]


class _Frontier:
    """The candidates of one pass that wait to be expanded. `sizes` counts all so far, by level.

    The highest level goes first. But each doubling of a level's size costs it two levels of
    priority, so an endless series of unlogged steps cannot hide a wrong guess just before it.
    Of equal priorities, the oldest goes first.
    """

    def __init__(self) -> None:
        self.sizes = Counter[int]()
        self._heap: list[tuple[int, int, Candidate]] = []
        self._arrivals = count()

    def __bool__(self) -> bool:
        return bool(self._heap)

    def push(self, candidate: Candidate, level: int) -> None:
        self.sizes[level] += 1
        doublings = self.sizes[level].bit_length()
        priority = level - 2 * doublings
        heapq.heappush(self._heap, (-priority, next(self._arrivals), candidate))

    def pop(self) -> Candidate:
        _, _, candidate = heapq.heappop(self._heap)
        return candidate


class Search:
    """A search for an explanation of `chains` that violates none of `properties`.

    `level`, `furthest` and `violations` cover all passes. A reduction only leaves candidates out,
    so those of an earlier pass stay valid, and a later pass may reach a limit before it gets as
    far.

    Attributes:
        level: The highest level so far, or -1 if there is no candidate.
        furthest: The candidates of that level. Two passes may each have added the same state.
        violations: For each violated property, its message and the last such candidate.
        stopped: The limit that ended the last pass, or "".
        is_ambiguous: True if a candidate had several successors.
        reads: "history" and "messages", if a property reads those.
    """

    def __init__(
        self, chains: list[Chain], mapping: LogMapping, properties: list[Property]
    ) -> None:
        self.chains = chains
        self.properties = properties
        self.matcher = Matcher(mapping)
        self.level = -1
        self.furthest: list[Candidate] = []
        self.violations: dict[Property, tuple[str, Candidate]] = {}
        self.stopped = ""
        self.is_ambiguous = False
        self.reads: set[str] = set()
        self._is_timed = is_timed(chains)
        self._lost_messages = LostMessages(chains, self.matcher)
        self._commutes = False
        # Whether the current pass has left out files, and whether that may have lost explanations.
        self._has_reduced = False
        self._has_reduced_inexactly = False

    @property
    def is_complete(self) -> bool:
        return self.level == sum(len(chain.entries) for chain in self.chains)

    def run(self, worlds: Sequence[World], max_states: int, limits: Limits) -> Search:
        """Search from `worlds`, with less reduction in each pass, until the result is exact."""
        self._commutes = self._steps_commute(worlds[0])
        reduction = _Reduction.ALWAYS
        while True:
            try:
                self._run_pass(worlds, reduction, max_states, limits)
            except (HistoryNotKept, IgnoredNotUsedUp) as restart:
                self.reads.add("history" if type(restart) is HistoryNotKept else "messages")
                worlds[0].tables.include_all_crashes()
                continue
            if self.is_complete:
                return self
            if self.violations and self._has_reduced:
                # Even steps that commute may satisfy the property in another order.
                reduction = _Reduction.NEVER
            elif self._has_reduced_inexactly:
                reduction = _Reduction.IF_EXACT
            else:
                return self

    def _run_pass(
        self, worlds: Sequence[World], reduction: _Reduction, max_states: int, limits: Limits
    ) -> None:
        """Expand candidates until one explains all events, none is left, or a limit is reached."""
        self.stopped = ""
        self._has_reduced = self._has_reduced_inexactly = False
        self.is_ambiguous |= len(worlds) > 1
        frontier = _Frontier()
        visited: set[Hashable] = set()
        candidates = [first for first in map(self._initial, worlds) if self.passes(first)]
        while True:
            # A candidate without rivals needs no key, which would copy its monitors.
            has_rivals = frontier or len(candidates) > 1 or self.matcher.mapping.unlogged
            for candidate in candidates:
                if has_rivals:
                    key = _key_of(candidate)
                    if key in visited:
                        continue
                    visited.add(key)
                level = sum(candidate.positions)
                frontier.push(candidate, level)
                self._record_progress(candidate, level)
                if frontier.sizes[level] > max_states:
                    self.stopped = f"over {max_states:,} states fit; log more, or raise max_states"
            self.stopped = self.stopped or limits.over()
            if self.is_complete or self.stopped or not frontier:
                return
            candidates = self._successors(frontier.pop(), reduction)

    def _initial(self, start: World) -> Candidate:
        history = start.history_number if "history" in self.reads else -1
        world = World(start.tables, start.cells, start.ledger, history)
        checkers = [checker_of(prop) for prop in self.properties]
        return Candidate(world, (0,) * len(self.chains), checkers)

    def _record_progress(self, candidate: Candidate, level: int) -> None:
        if level > self.level:
            self.level = level
            self.furthest = [candidate]
        elif level == self.level:
            self.furthest.append(candidate)

    def next_entries(self, candidate: Candidate) -> list[tuple[int, Entry]]:
        """Return the index and the next entry of each file, the most likely first.

        That is the one with the earliest timestamp, or else that of the least advanced file.
        """
        ranked: list[tuple[Any, int, Entry]] = []
        for file, chain in enumerate(self.chains):
            position = candidate.positions[file]
            if position < len(chain.entries):
                entry = chain.entries[position]
                rank = entry.time if self._is_timed else position / len(chain.entries)
                ranked.append((rank, file, entry))
        return [(file, entry) for _, file, entry in sorted(ranked)]

    def _successors(self, parent: Candidate, reduction: _Reduction) -> list[Candidate]:
        """Return the candidates that follow `parent` by a file's next event or an unlogged step."""
        entries = self.next_entries(parent)
        unlogged = list(self.matcher.unlogged(parent.world, "messages" in self.reads))
        may_reduce = len(entries) > 1 and reduction is not _Reduction.NEVER
        branches = len(entries) > 1 or bool(unlogged)
        self.is_ambiguous |= branches
        successors: list[Candidate] = []
        for file, entry in entries:
            outcomes = self.matcher.outcomes(parent.world, entry)
            fitting = [outcome for outcome in outcomes if not outcome.wrong]
            positions = list(parent.positions)
            positions[file] += 1
            children = self._children(parent, fitting, tuple(positions), entry, branches)
            if children and may_reduce and self._reduce_to(children, entry, reduction):
                successors = children
                break
            successors += children
        if unlogged:
            successors += self._children(parent, unlogged, parent.positions, None, branches)
        return successors

    def _children(
        self,
        parent: Candidate,
        outcomes: list[Outcome],
        positions: tuple[int, ...],
        entry: Entry | None,
        branches: bool,
    ) -> list[Candidate]:
        """Return a candidate at `positions` for each of `outcomes` that violates no property.

        `branches` says that `parent` may have other successors too. Only a sole successor can take
        over its monitors without a copy.
        """
        has_siblings = branches or len(outcomes) > 1
        self.is_ambiguous |= has_siblings
        sweeps = sum(positions) % _SWEEP_LEVELS == 0 and "messages" not in self.reads
        children = []
        for outcome in outcomes:
            checkers = parent.checkers
            if has_siblings:
                checkers = [_copied(checker) for checker in checkers]
            world = outcome.after
            if sweeps:
                world = self._lost_messages.removed_from(world, positions)
            children.append(Candidate(world, positions, checkers, parent, outcome.step, entry))
        return [child for child in children if self.passes(child)]

    def _reduce_to(self, children: list[Candidate], entry: Entry, reduction: _Reduction) -> bool:
        """Decide whether to follow only the `children` for `entry`, and leave out other files."""
        is_exact = self._commutes and all(_is_determined(entry, child.step) for child in children)
        if not is_exact and reduction is not _Reduction.ALWAYS:
            return False
        self._has_reduced = True
        self._has_reduced_inexactly |= not is_exact
        return True

    def passes(self, candidate: Candidate) -> bool:
        """Check the properties on the last step of `candidate`, and record a violation.

        Raises `HistoryNotKept` or `IgnoredNotUsedUp` if a property needs more than `reads` has.
        """
        parent, step = candidate.parent, candidate.step
        if parent is not None and step is None:
            return True
        parts_read: list[tuple[Any, ...]] = []
        before = (parent or candidate).world.watched(parts_read)
        after = candidate.world.watched(parts_read)
        for checker in candidate.checkers:
            if step is None:
                violation = checker.first(after)
            elif checker.prop.sort is Sort.STEP_ALWAYS and _delivers_ignored_message(step):
                continue  # A step property does not see such a step in a search either.
            else:
                violation = checker.step(before, step.choice, after)
            if "messages" not in self.reads and _include_messages(parts_read):
                raise IgnoredNotUsedUp
            if violation is not None:
                self.violations[checker.prop] = violation, candidate
                return False
        return True

    def _steps_commute(self, world: World) -> bool:
        """Return whether no event of one file can disable or change a step for another file."""
        if self.matcher.mapping.unlogged or not _each_node_has_one_file(self.chains):
            return False
        if world.tables.tracks_connections:
            return False
        entries = (entry for chain in self.chains for entry in chain.entries)
        names = {name for entry in entries for name in entry.names}
        network = world.tables.network.kind
        crashes_interfere = network == "ordered" or world.tables.faults.down_max < unlimited
        if crashes_interfere and names & {"crash", "restart"}:
            return False
        return not (network == "duplicating" and "drop" in names)


def _each_node_has_one_file(chains: list[Chain]) -> bool:
    """Return whether every event names its node, and no node has events in two of `chains`."""
    earlier_nodes: set[str] = set()
    for chain in chains:
        nodes = {entry.node for entry in chain.entries}
        if "" in nodes or nodes & earlier_nodes:
            return False
        earlier_nodes |= nodes
    return True


def _is_determined(entry: Entry, step: Step | None) -> bool:
    """Return whether no message that is sent later can fit `entry`, which `step` fits now."""
    if entry.choice is not None or step is None:
        return True
    if step.kind in OF_MESSAGES:
        has_all_arguments = json_form(entry.event.arguments) == json_form(step.arguments)
        has_one_name = entry.names == {step.name} and not step.is_of_call
        return has_all_arguments and has_one_name and bool(entry.event.source)
    handled = handled_by(step.world, step.node)
    return (handled | OF_MESSAGES).isdisjoint((*entry.names, "Foreign"))


def _delivers_ignored_message(step: Step) -> bool:
    enabled = find(step.world, step.choice)
    if enabled is None:
        return False
    _choice, _slot, move = enabled
    return is_ignored(move)


def _include_messages(parts_read: list[tuple[Any, ...]]) -> bool:
    """Return whether the keys that `World.watched` has recorded cover messages in flight."""
    return any(key[0] in ("inbox", "all") for key in parts_read)


def _key_of(candidate: Candidate) -> Hashable:
    """Return a key that is equal for candidates with the same future."""
    checkers = candidate.checkers
    monitors = [snapshot_of(checker.monitor) for checker in checkers if _is_monitor(checker)]
    return candidate.world.numbers, candidate.positions, *monitors


def _is_monitor(checker: Any) -> bool:
    return checker.prop.sort is Sort.MONITOR


def _copied(checker: Any) -> Any:
    """Return `checker` with its own copy of its monitor. Other checkers have no state."""
    if _is_monitor(checker):
        checker = copy(checker)
        checker.monitor = snapshot_of(checker.monitor).copy()
    return checker
