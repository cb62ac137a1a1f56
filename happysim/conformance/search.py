"""Searches for a run of the model that explains a log.

A *candidate* is a state of the model with a position in each file and the states of the monitors.
Its *level* is the number of events that it has explained. The highest level goes first, but loses
priority as it grows, so an endless series of unlogged steps cannot hide a wrong guess just before.
Here a *file* is a `Chain`, so the lines of each container count as one.

Two reductions keep the time for each event constant:

- Partial-order reduction. With a file for each node, only one file advances from a candidate. That
  loses no explanation if steps of different nodes commute, and no other node can add a step that
  fits this file's next event (a persistent set; Godefroid, 1996).
- Messages that no later event can deliver are removed, or lost ones would pile up in each state.
  That is exact on a network without order, unless a property reads the messages in flight.
"""

from __future__ import annotations

import functools
import heapq
from collections import Counter, defaultdict
from collections.abc import Sequence
from copy import copy
from typing import Any, NamedTuple

from happysim.conformance.mapping import Entry, LogMapping
from happysim.conformance.matching import Matcher, handled_by
from happysim.conformance.ordering import Chain, is_timed
from happysim.content.json_form import json_form
from happysim.model.choice import OF_MESSAGES, unlimited
from happysim.search.run_checker import checker_of, snapshot_of
from happysim.spec.linearizability.limits import Limits
from happysim.spec.property import Property, Sort
from happysim.worlds.step_data import Step
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Cell, is_ignored
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# Messages are removed once in so many levels, but the newest ones stay for the report.
_SWEEP_LEVELS, _NEWEST = 64, 16
_ATOMS = int, str


class Candidate(NamedTuple):
    """A state that explains the files up to `positions`, after `step` for `entry` from `parent`."""

    world: World
    positions: tuple[int, ...]
    checkers: list[Any]
    parent: Candidate | None = None
    step: Step | Any = None
    entry: Entry | None = None

    def path(self) -> list[Candidate]:
        """Return the candidates from an initial state to this one."""
        found = [self]
        while found[-1].parent is not None:
            found.append(found[-1].parent)
        return found[::-1]


class Search:
    """A search for an explanation of `chains` that violates none of `properties`.

    Attributes:
        furthest: The candidates of the highest `level`.
        violations: For each violated property, its message and the last such candidate.
        stopped: The limit that ended the search, or "".
        is_ambiguous: True if a candidate had several successors.
        reads: "history" and "messages", if a property reads those.
    """

    def __init__(
        self, chains: list[Chain], mapping: LogMapping, properties: list[Property]
    ) -> None:
        self.chains, self.matcher, self.properties = chains, Matcher(mapping), properties
        self._is_timed = is_timed(chains)
        self.violations: dict[Property, tuple[str, Candidate]] = {}
        self.level, self.furthest, self.stopped = -1, list[Candidate](), ""
        self.is_ambiguous, self.reads = False, set[str]()
        # By node and name, by the paths of some arguments and by their values: the last position
        # of such an event in each file.
        self._wanted: Any = defaultdict(lambda: defaultdict(lambda: defaultdict(dict)))
        for number, chain in enumerate(chains):
            for at, entry in enumerate(chain.entries):
                given = {} if entry.names & {"drop", "duplicate"} else _atoms(entry.event.arguments)
                for name in [entry.choice.what] if entry.choice else entry.names:
                    self._wanted[entry.node, name][*given,][*given.values(),][number] = at

    @property
    def is_complete(self) -> bool:
        return self.level == sum(len(chain.entries) for chain in self.chains)

    def run(self, worlds: Sequence[World], max_states: int, limits: Limits) -> Search:
        """Search from `worlds`, with less reduction each time, until the result is exact."""
        self._commutes, reduce = self._steps_commute(worlds[0]), "always"
        while True:
            # For each time that files were left out: whether that was exact.
            self._reduced: set[bool] = set()
            try:
                self._search(worlds, reduce, max_states, limits)
            except (HistoryNotKept, IgnoredNotUsedUp) as restart:
                self.reads.add("history" if type(restart) is HistoryNotKept else "messages")
                worlds[0].tables.include_all_crashes()
                continue
            # A property may depend on the order of steps that commute.
            if self.is_complete or (not self._reduced if self.violations else all(self._reduced)):
                return self
            reduce = "never" if self.violations else "if exact"

    def _search(self, worlds: Sequence[World], reduce: str, most: int, limits: Limits) -> None:
        queue, seen, sizes = list[Any](), set[Any](), Counter[int]()
        found, self.stopped = [], ""
        self.is_ambiguous |= len(worlds) > 1
        for each in worlds:
            history = each.history_number if "history" in self.reads else -1
            world = World(each.tables, each.cells, each.ledger, history)
            first = Candidate(world, (0,) * len(self.chains), [*map(checker_of, self.properties)])
            if self.passes(first):
                found.append(first)
        while True:
            for made in found:
                # A candidate without rivals needs no key, which would copy its monitors.
                if queue or found[1:] or self.matcher.mapping.unlogged:
                    monitors = (snapshot_of(e.monitor) for e in made.checkers if _is_monitor(e))
                    if (key := (made.world.numbers, made.positions, *monitors)) in seen:
                        continue
                    seen.add(key)
                sizes[level := sum(made.positions)] += 1
                heapq.heappush(queue, (2 * sizes[level].bit_length() - level, len(seen), made))
                if level > self.level:
                    self.level, self.furthest = level, []
                if level == self.level:
                    self.furthest.append(made)
                if sizes[level] > most:
                    self.stopped = f"over {most:,} states fit; log more, or raise max_states"
            self.stopped = self.stopped or limits.over()
            if self.is_complete or self.stopped or not queue:
                return
            found = self._successors(heapq.heappop(queue)[2], reduce)

    def next_entries(self, candidate: Candidate) -> list[tuple[int, Entry]]:
        """Return the index and the next entry of each file, the most likely first.

        That is the one with the earliest timestamp, or else that of the least advanced file.
        """
        left: list[tuple[Any, int, Entry]] = []
        for number, (at, chain) in enumerate(zip(candidate.positions, self.chains, strict=True)):
            if at < len(chain.entries):
                entry = chain.entries[at]
                rank = entry.time if self._is_timed else at / len(chain.entries)
                left.append((rank, number, entry))
        return [each[1:] for each in sorted(left)]

    def _successors(self, parent: Candidate, reduce: str) -> list[Candidate]:
        entries, found = self.next_entries(parent), list[Candidate]()
        unlogged = [*self.matcher.unlogged(parent.world, "messages" in self.reads)]

        def after(outcomes: Any, positions: Any, entry: Entry | None = None) -> list[Candidate]:
            is_shared = bool(outcomes[1:] or unlogged or entries[1:])
            self.is_ambiguous |= is_shared
            made = []
            for step, world, *_ in outcomes:
                checkers = [*map(_copied, parent.checkers)] if is_shared else parent.checkers
                kept = world if sum(positions) % _SWEEP_LEVELS else self._swept(world, positions)
                made.append(Candidate(kept, positions, checkers, parent, step, entry))
            return [*filter(self.passes, made)]

        for number, entry in entries:
            fitting = [e for e in self.matcher.outcomes(parent.world, entry) if not e.wrong]
            positions = tuple(at + (e == number) for e, at in enumerate(parent.positions))
            found += (made := after(fitting, positions, entry))
            if made and entries[1:] and reduce != "never":
                is_exact = self._commutes and all(_is_determined(entry, e.step) for e in made)
                if is_exact or reduce == "always":
                    self._reduced.add(is_exact)
                    found = made
                    break
        return found + after(unlogged, parent.positions)

    def passes(self, made: Candidate) -> bool:
        """Check the properties on the last step of the candidate `made`, and note a violation."""
        reads: list[tuple[Any, ...]] = []
        before, after = (each.world.watched(reads) for each in (made.parent or made, made))
        step = made.step and made.step.choice
        if made.parent and not step:
            return True
        for checker in made.checkers:
            # As in a search, a step property does not see the delivery of an ignored message.
            found = step and checker.prop.sort is Sort.STEP_ALWAYS and find(made.step.world, step)
            if found and is_ignored(found[2]):
                continue
            wrong = checker.step(before, step, after) if step else checker.first(after)
            if "messages" not in self.reads and any(key[0] in ("inbox", "all") for key in reads):
                raise IgnoredNotUsedUp
            if wrong is not None:
                self.violations[checker.prop] = wrong, made
                return False
        return True

    def _steps_commute(self, world: World) -> bool:
        """Return whether no event of one file can disable or change a step for another file."""
        owners = [{each.node for each in chain.entries} for chain in self.chains]
        names = {name for chain in self.chains for each in chain.entries for name in each.names}
        network, is_limited = world.tables.network.kind, world.tables.faults.down_max < unlimited
        is_apart = sum(map(len, owners)) == len({""}.union(*owners)) - 1
        by_crashes = names & {"crash", "restart"} and (network == "ordered" or is_limited)
        by_drops = network == "duplicating" and "drop" in names
        return is_apart and not (self.matcher.mapping.unlogged or by_crashes or by_drops)

    def _swept(self, world: World, positions: tuple[int, ...]) -> World:
        """Return `world` without the older messages that no event from `positions` on can fit."""
        tables, cells = world.tables, list(world.cells)
        if "messages" in self.reads or tables.network.consumes_no_ops:
            return world
        for slot, cell in enumerate(cells):
            state, inbox = tables.cells[slot].values[cell]
            older = sorted(tables.network.heads(inbox))[:-_NEWEST]
            lost = {e for e in older if not self._fits(self.matcher.message(world, e), positions)}
            kept = tuple(e for e in inbox if (e if isinstance(e, int) else e[0]) not in lost)
            cells[slot] = tables.cells[slot].number(Cell(state, kept))
        return World(tables, tuple(cells), world.ledger, world.history_number)

    def _fits(self, step: Step, positions: tuple[int, ...]) -> bool:
        """Return whether the message of `step` may still be needed at `positions`."""
        names = step.name, step.choice.what, *OF_MESSAGES
        for key in ((node, name) for node in (step.node, "") for name in names):
            for keys, by_values in self._wanted.get(key, {}).items():
                values: Any = tuple(functools.reduce(_part, path, step.arguments) for path in keys)
                if any(type(each) not in (*_ATOMS, type(None)) for each in values):
                    return True
                if any(at >= positions[number] for number, at in by_values.get(values, {}).items()):
                    return True
        return not self.matcher.mapping.unlogged.isdisjoint((step.node, *names))


def _atoms(logged: Any, *path: str) -> dict[tuple[str, ...], Any]:
    """Return the numbers and strings in the nested objects `logged`, by their paths."""
    if isinstance(logged, dict):
        return {at: e for key in logged for at, e in _atoms(logged[key], *path, key).items()}
    return {path: logged} if type(logged) in _ATOMS else {}


def _part(value: Any, key: str) -> Any:
    """Return the part `key` of a value of the model: None if it has no parts, () if unsure."""
    if value is None or type(value) in _ATOMS:
        return None
    return value.get(key, ()) if isinstance(value, dict) else getattr(value, str(key), ())


def _is_determined(entry: Entry, step: Step | None) -> bool:
    """Return whether no message that is sent later can fit `entry`, which `step` fits now."""
    if entry.choice is not None or step is None:
        return True
    if step.kind in OF_MESSAGES:
        is_whole = json_form(entry.event.arguments) == json_form(step.arguments)
        is_one = entry.names == {step.name} and not step.is_of_call
        return is_whole and is_one and bool(entry.event.source)
    handled = handled_by(step.world, step.node)
    return (handled | OF_MESSAGES).isdisjoint((*entry.names, "Foreign"))


def _is_monitor(checker: Any) -> bool:
    return checker.prop.sort is Sort.MONITOR


def _copied(checker: Any) -> Any:
    if _is_monitor(checker):
        checker = copy(checker)
        checker.monitor = snapshot_of(checker.monitor).copy()
    return checker
