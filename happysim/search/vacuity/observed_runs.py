"""Observes the runs of engines that take their steps in a scenario's tables; see `Evidence`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache, partial
from itertools import filterfalse
from typing import Any

from happysim.model.choice import Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.search.checked_search import CheckedSearch
from happysim.spec.evidence import STRIDE, Seen, faults_among, is_true, sometimes_of
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.suite import is_of_suite
from happysim.worlds.local_world import EmptyCells
from happysim.worlds.world import World


def is_observed(number: int) -> bool:
    """Return whether to observe the guided run `number`. Most take only a few new steps."""
    return number < 32 or not number % 16


class ObservedRuns:
    """Like `RunObserver` for all runs of `search`, with a cache of the predicates' results."""

    def __init__(self, search: CheckedSearch) -> None:
        self._tables, self._sometimes = search.tables, sometimes_of(search.scenario) or ()
        self._first, self._keeps_history = next(iter(search.starts.values())), search.history
        self._empty = [EmptyCells(each.number) for each in self._tables.cells]
        self._slots = [self._tables.slot_of[each.name] for each in self._first.own_nodes()]
        self._of_nodes = [*dict.fromkeys(each.holds for each in self._sometimes if each.nodes)]
        self._in_state = cache(self._true_of)
        self._at_end = [
            MemoizedProperty(name, partial(_name_if_true, name, holds))
            for name, holds, nodes, *_ in self._sometimes
            if not nodes
        ]

    @classmethod
    def of(cls, search: CheckedSearch) -> ObservedRuns | None:
        """Return an observer, or None if `search` does not report its evidence."""
        is_counted = getattr(search.bounds, "runs_seen", None) is not None
        return cls(search) if is_counted and is_of_suite(search.scenario) else None

    def _true_of(self, slot: int, state: int) -> list[tuple[Any, str]]:
        """Return each predicate that is true of a node in the local `state`, with its name."""
        cells, name = [*self._first.cells], self._tables.names[slot]
        cells[slot] = self._empty[slot][state]
        world = World(self._tables, tuple(cells), self._first.ledger, -1)
        nodes = world.nodes() if self._tables.has_programs else [world[name]]
        return [(e, n.name) for e in self._of_nodes for n in nodes if is_true(e, world, n)]

    def seen(self, states: list[Sequence[int]], history: int, steps: Iterable[Choice]) -> Seen:
        """Return what happened in a run of `steps`, from some `states`, the last one first.

        Each has the local states of all processes.
        """
        found = {e for some in states for at in self._slots for e in self._in_state(at, some[at])}
        true = [holds for holds, _ in found]
        names = [e.name for e in self._sometimes if 0 < e.nodes <= true.count(e.holds)]
        if self._at_end:
            cells = tuple(map(dict.__getitem__, self._empty, states[0]))
            end = World(
                self._tables, cells, self._first.ledger, history if self._keeps_history else -1
            )
            names += filter(None, (each(end).wrong for each in self._at_end))
        return faults_of(steps).union(names)

    def along(self, worlds: Sequence[World], steps: Iterable[Choice]) -> Seen:
        """Return what happened in the run of `steps` through `worlds`."""
        slots = range(len(self._empty))
        states: list[Sequence[int]] = [[*map(e.state_number, slots)] for e in worlds[::-STRIDE]]
        return self.seen(states, worlds[-1].history_number, steps)

    def after(self, start: World, steps: Sequence[Any]) -> Seen:
        """Return what happened in a run from `start`. Each step is an `Effect` or a `Choice`."""
        now, history = [*map(start.state_number, range(len(self._empty)))], start.history_number
        states: list[Sequence[int]] = [now]
        choices, slot_of = [], self._tables.slot_of
        for count, step in enumerate(steps, 1):
            choices.append(step if type(step) is Choice else step.choice)
            if type(step) is not Choice and step.raised is None:
                now[slot_of[step.choice.node]] = step.state
                if step.record and self._keeps_history:
                    history = self._tables.record(history, step.record)
            if not count % STRIDE:
                states.append(now.copy())
        return self.seen(states, history, choices)


def _name_if_true(name: str, holds: Any, world: World) -> str | None:
    return name if is_true(holds, world) else None


def faults_of(steps: Iterable[Choice]) -> Seen:
    """Return the names of the faults among `steps`, with the crashes inside handlers."""
    faults = filterfalse(is_clock_start, steps)
    return faults_among({Kind.CRASH if each.crashing else each.kind for each in faults})
