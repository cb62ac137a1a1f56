"""Records what guided runs reach, to compare a bound with: handlers, witnesses and second winners.

A search's cached steps are not evidence, because reductions and the prover also call handlers in
unreachable states. So a fact counts only with a run that leads to it. Recording changes no run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Sequence, Set
from functools import partial
from typing import Any, NamedTuple

from happysim.errors import NoClock
from happysim.model.choice import Choice
from happysim.model.note import Note, info
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.search.vacuity.facts import Rivalry, handler_of
from happysim.search.vacuity.field_values import FieldValues
from happysim.search.vacuity.rivalries import Rivalries
from happysim.search.vacuity.witnesses import companion_of
from happysim.spec.evidence_rule import Handler
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import PARTS
from happysim.spec.witness import CONTEST, Contest, Witness, is_companion
from happysim.worlds.tables.rows import Effect
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The beginnings of so many runs are kept, if they differ in their first few steps.
_BEGINNINGS = 32
_FIRST_STEPS = 3
_BEGINNING_STEPS = 40
# A run is kept whole if it is this much longer than all that were.
_LONGER = 1.25
# The most steps of a run that is kept whole. They suffice for timeouts that are counted in ticks.
_STEPS_MAX = 400
# The most steps of all runs that are kept for their local states. Each takes 8 bytes.
_STEPS_TO_STATES_MAX = 1_000_000


class Path(NamedTuple):
    """A run: the index of its initial state, and its steps."""

    start: int
    schedule: tuple[Choice, ...]


def is_witness(prop: Property) -> bool:
    """Return whether `prop` is a companion that any state can satisfy, and not only a last one."""
    return is_companion(prop) and prop.sort is Sort.REACHABLE


class Reached:
    """What some episodes have reached, including the second winners of the `properties`.

    Attributes:
        paths: Each handler that had an effect, and each witness, with a run that ends there. A
            handler is listed again if a shorter run reaches it.
        contested: A new companion for each `Contest` that has had a second winner.
        open_contests: The other contests.
        contests_of_runs: The properties with a contest that no single state can show.
        rivalries: If there are any, each `Rivalry` with a run that ends there, as in `paths`.
        varied_runs: Some runs with different beginnings, and of very different lengths.
        values: A run to each value of the fields that have few.
        local_states: For each process and local state that runs in `tables` have reached, the
            first such run.
        work: The work of all runs; see `runs/work.py`.
        error: The error or hang of the user's code that has ended a sample early, or None.
    """

    def __init__(self, properties: Sequence[Property] = (), tables: Tables | None = None) -> None:
        self.tables = tables
        self.local_states: dict[tuple[int, int], Path] = {}
        self.paths: list[tuple[Handler | Property, Path]] = []
        self.contested: list[Property] = []
        self.open_contests = [
            _Winners(prop, contest)
            for prop in properties
            for part in PARTS.of(prop.function) or (prop,)
            if (contest := CONTEST.of(part.function))
        ]
        self.contests_of_runs = [
            (winners.prop, winners.contest)
            for winners in self.open_contests
            if not winners.contest.is_in_one_run
        ]
        self.rivalries: list[tuple[Rivalry, Path]] = []
        self.varied_runs: list[Path] = []
        self.values = FieldValues[Path]()
        self.work = 0
        self.error: Exception | None = None

    @property
    def facts(self) -> set[Handler | Property]:
        """The handlers and witnesses that have a run."""
        return {fact for fact, _ in self.paths}

    def has_reached(self, wanted: Set[Handler | Property | Rivalry]) -> bool:
        """Return whether each of `wanted` has a run."""
        return wanted <= {*self.facts, *(rivalry for rivalry, _ in self.rivalries)}

    @property
    def runs(self) -> list[Path]:
        """All runs that it has kept: first those to facts, then to values, then the varied ones."""
        return [*(path for _, path in self.paths), *self.values.runs, *self.varied_runs]

    @property
    def notes(self) -> list[Note]:
        """The note on `error`, if there is one."""
        if self.error is None:
            return []
        why = str(self.error).partition("\n")[0]
        if isinstance(self.error, NoClock):  # Its advice is wrong if the scenario has a timing.
            why = "they are untimed, and a handler reads a clock"
        return [info(f"the runs to compare the bound with ended early: {why}")]


class Recorder:
    """Adds the runs of one episode to `reached`. Their steps are numbered in `start.tables`."""

    def __init__(self, reached: Reached, start: World) -> None:
        self._reached = reached
        tables = self._tables = start.tables
        contests = [contest for _, contest in reached.contests_of_runs]
        self._rivalries = Rivalries(start, contests) if contests else None
        # The handler of each step that was computed, but that no run has taken yet.
        self._untaken: dict[int, Handler] = {}
        # Likewise the process and the next state of each step that gives a field a new value.
        self._with_new_value: dict[int, tuple[int, int]] = {}
        # By process: the local states that have no such value. Many steps lead to each.
        self._without_new_value: defaultdict[int, set[int]] = defaultdict(set)
        # Likewise of each step that leads to a new local state.
        self._with_new_state: dict[int, tuple[int, int]] = {}
        # The further steps that it may keep of runs to those. Other tables have other numbers.
        self._steps_left = _STEPS_TO_STATES_MAX if tables is reached.tables else 0
        self._depths: dict[Handler, int] = {}
        self._longest = 0
        self._beginnings: set[tuple[int, ...]] = set()
        self.rivals = {
            winners: MemoizedProperty(winners.prop.name, winners.add)
            for winners in reached.open_contests
        }
        self._without_path: list[Property] = []
        # The accessors of a violated property are not called again.
        self._may_read = True

    def add_steps(
        self, first: int, effects: Sequence[Effect], slot: int, state: int, envelope: int
    ) -> None:
        """Note the `effects` of one call, which are numbered from `first`; see `handler_of`."""
        for number, effect in enumerate(effects, first):
            if effect.idle or effect.raised is not None:
                continue
            if self._has_new_value(slot, effect.state):
                self._with_new_value[number] = slot, effect.state
            if self._steps_left > 0 and (slot, effect.state) not in self._reached.local_states:
                self._with_new_state[number] = slot, effect.state
            if effect.cost:
                continue
            if handler := handler_of(self._tables, slot, state, envelope, effect.choice):
                self._untaken[number] = handler
                if self._rivalries is not None:
                    self._rivalries.add_step(number, handler, slot, effect.state, envelope)

    def _has_new_value(self, slot: int, state: int) -> bool:
        if state in self._without_new_value[slot]:
            return False
        if self._reached.values.new_in(self._tables, slot, state):
            return True
        self._without_new_value[slot].add(state)
        return False

    def finds_rival(self, world: World, decided: Container[Property]) -> bool:
        """Return whether `world` shows a new second winner. If so, call `add_findings` next.

        The accessors of a property that is `decided` are not called again.
        """
        for winners, find_rival in [*self.rivals.items()]:
            if winners.prop not in decided and find_rival(world).wrong is not None:
                del self.rivals[winners]
                self._reached.open_contests.remove(winners)
                self._without_path.append(winners.companion())
        return bool(self._without_path)

    def add_findings(self, found: Sequence[Property], path: Path) -> None:
        """Record that `path` leads to the properties `found`, and to the new second winners."""
        witnesses = filter(is_witness, found)
        if any(prop in found for prop, _ in self._reached.contests_of_runs):
            self._may_read = False
        self._reached.contested += self._without_path
        self._reached.paths += [(fact, path) for fact in (*witnesses, *self._without_path)]
        self._without_path.clear()

    def add_run(
        self, steps: list[int], path_of: Callable[[Sequence[int]], Path], work: int
    ) -> None:
        """Record a run, whose `steps` are from an initial state, and its `work`."""
        reached = self._reached
        reached.work += work
        for index in sorted(map(steps.index, self._untaken.keys() & steps)):
            handler = self._untaken.pop(steps[index])
            if index < self._depths.get(handler, len(steps)):
                self._depths[handler] = index
                reached.paths.append((handler, path_of(steps[: index + 1])))
        for index in sorted(map(steps.index, self._with_new_value.keys() & steps)):
            slot, state = self._with_new_value.pop(steps[index])
            reached.values.add(self._tables, slot, state, partial(path_of, steps[: index + 1]))
        if self._rivalries is not None:
            for rivalry, depth in self._rivalries.new_in(steps, self._may_read):
                reached.rivalries.append((rivalry, path_of(steps[:depth])))
        if self._steps_left > 0:
            self._add_local_states(steps, path_of)
        if length := self._steps_to_keep(steps):
            start, schedule = path_of(steps[:length])
            reached.varied_runs.append(Path(start, schedule[:_STEPS_MAX]))

    def _add_local_states(self, steps: list[int], path_of: Callable[[Sequence[int]], Path]) -> None:
        known = self._reached.local_states
        taken = sorted(self._with_new_state.keys() & steps)
        new = [local for local in map(self._with_new_state.pop, taken) if local not in known]
        if new:
            path = path_of(steps)
            known.update(dict.fromkeys(new, path))
            self._steps_left -= len(path.schedule)

    def _steps_to_keep(self, steps: list[int]) -> int:
        length = min(len(steps), _STEPS_MAX)
        if length > _LONGER * self._longest:
            self._longest = length
            return length
        first = tuple(steps[:_FIRST_STEPS])
        if len(self._beginnings) == _BEGINNINGS or first in self._beginnings:
            return 0
        self._beginnings.add(first)
        return _BEGINNING_STEPS


class _Winners:
    """The first winner of each prize of the `contest` of `prop`, over all runs."""

    def __init__(self, prop: Property, contest: Contest) -> None:
        self.prop = prop
        self.contest = contest
        self._winners_in = without_randomness(contest.winners)
        self._first: dict[Any, Any] = {}

    def add(self, world: World) -> str | None:
        """Record the winners in `world`. Like a property, return None unless one is a second."""
        winners = self._winners_in(world)
        if self.contest.is_in_one_run:
            self._first.clear()
        if all(self._first.setdefault(prize, winner) == winner for prize, winner in winners):
            return None
        return "a second winner"

    def companion(self) -> Property:
        """Return the hidden property that looks for a second winner."""
        return companion_of(self.prop, Witness(self._has_rival, self.contest.lack))

    def _has_rival(self, world: World) -> bool:
        winners = self.contest.winners(world)
        if self.contest.is_in_one_run:
            return len(set(winners)) > len(dict(winners))
        return any(self._first.get(prize, winner) != winner for prize, winner in winners)
