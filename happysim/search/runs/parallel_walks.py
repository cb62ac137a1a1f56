"""Spreads the runs of a random strategy over workers, with the same result for any number of them.

A run depends only on its number. The first runs are made in this process. After that, *scouts* make
them in batches, each with its own cache of steps, and send back their counts. This process repeats
only a run that has a new finding, or that reaches the limit on states. A single worker is a scout
too, so that the search's own cache and counts are always the same.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from copy import copy
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

from happysim.cluster.forked_workers import results
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.walk import PlainWalks, RandomStrategy, Schedules, Walks
from happysim.search.runs.work import CACHED_STATES, CHECK, SECOND, call_work
from happysim.search.stages.coverage import handlers_run
from happysim.spec.evidence import Seen, count_run
from happysim.spec.property import Property
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.tables.local_steps import StepNotes

# The work of the runs before any worker starts. A batch has this part of their number.
_WORK_ALONE, _BATCHES = 2 * SECOND, 16


class _Counts(NamedTuple):
    """The counts of one run. `found` has the indexes of the properties that its scout has decided.

    `depth` is the greatest of the runs so far.
    """

    worlds: int
    steps: int
    depth: int
    quiescent: int
    waiting: int
    found: tuple[int, ...]
    seen: Seen | None
    # The names of the `converges` properties for which its scout has had an undecided state.
    undecided: frozenset[str]


def _seen(walks: Walks, policy: RandomStrategy) -> Seen | None:
    """Return what happened in the last run. Native runs are not observed, with either kernel."""
    is_native = type(walks) is PlainWalks and getattr(policy, "native_picker", None)
    return None if is_native else getattr(walks, "seen", None)


def _undecided(search: CheckedSearch) -> frozenset[str]:
    answers = search.checker.answers
    return frozenset(counted.name for counted in answers if counted.answer.is_undecided)


class _Batch(NamedTuple):
    """The counts of consecutive runs, with None once a scout has decided all properties."""

    runs: list[_Counts | None]
    handlers: dict[str, bool]
    notes: StepNotes

    def agrees_with(self, other: _Batch) -> bool:
        pairs = zip(self.runs, other.runs, strict=True)
        return all(one[:2] == two[:2] for one, two in pairs if one and two)


class ParallelWalks:
    """The `Walks` of `policy` for `search`, on `workers` processes that live until `stack` closes.

    Runs must be asked for in order. `handlers` says which handlers the scouts have run.
    """

    def __init__(
        self,
        policy: RandomStrategy,
        search: CheckedSearch,
        schedules: Schedules,
        workers: int | None,
        stack: ExitStack,
    ) -> None:
        self._search, self._schedules = search, schedules
        self._workers, self._stack = workers, stack
        self._walks, self._call_work = policy.walks(search, schedules), call_work(search)
        self._scouted: Iterator[_Counts | None] | None = None
        self.worlds = self.steps = self.depth = 0
        self.stopped: str | None = None
        self.handlers: dict[str, bool] = {}
        # Coverage is read from the search's tables. Programs and external nodes are not forked.
        tables = search.tables
        is_local = search.bounds.coverage or tables.has_programs or bool(tables.externals)
        self._next_look = policy.runs if is_local else 1

    @property
    def calls(self) -> int:
        """See `Walks`. It covers only the runs before the workers started."""
        return self._walks.calls

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings from runs of programs, such as that a failure did not repeat."""
        return getattr(self._walks, "warnings", ())

    def run(self, number: int, policy: RandomStrategy) -> None:
        """See `Walks`."""
        if number == self._next_look:
            self._look_at_work(number, policy)
        if self._scouted is None:
            walks = self._walks
            walks.run(number, policy)
            self.worlds, self.steps, self.depth = walks.worlds, walks.steps, walks.depth
            self.stopped = walks.stopped
            count_run(self._search.bounds, _seen(walks, policy))
            return
        counts, checker = next(self._scouted), self._search.checker
        if counts is None or self._must_repeat(counts):
            self._repeat(number, policy)
            return
        self._add(counts)
        count_run(self._search.bounds, counts.seen)
        checker.quiescent_worlds += counts.quiescent
        checker.waiting_worlds += counts.waiting

    def _look_at_work(self, done: int, policy: RandomStrategy) -> None:
        """Start the scouts if the runs that are `done` were costly, and as many are left."""
        search, size = self._search, 1 + done // _BATCHES
        work = self._call_work * self.calls + self.worlds // CACHED_STATES
        if work + CHECK * search.checker.evaluations < _WORK_ALONE or policy.runs < 2 * done:
            self._next_look += size
            return
        bounds = replace(
            search.bounds, by=None, max_worlds=None, history=search.history, uses_up=search.uses_up
        )
        scenario, starts = search.scenario.with_new_tables(), range(done, policy.runs, size)
        scout: Callable[[], _Scout] = partial(
            _Scout, policy, scenario, search.properties[:-1], bounds, starts
        )
        made = results(
            scout(), len(starts), self._workers, portable=scout(), agree=_Batch.agrees_with
        )
        self._scouted = self._runs_of(self._stack.enter_context(made))

    def _runs_of(self, batches: Iterator[_Batch]) -> Iterator[_Counts | None]:
        for runs, handlers, notes in batches:
            self._search.tables.add_step_notes(notes)
            self.handlers |= {name: True for name, has_run in handlers.items() if has_run}
            yield from runs

    def _must_repeat(self, counts: _Counts) -> bool:
        search, most = self._search, self._search.bounds.max_worlds
        if most is not None and self.worlds + counts.worlds >= most:
            return True
        if counts.undecided - _undecided(search):
            return True
        return any(search.properties[each] not in search.checker.findings for each in counts.found)

    def _repeat(self, number: int, policy: RandomStrategy) -> None:
        search = copy(self._search)
        if (most := search.bounds.max_worlds) is not None:
            search.bounds = replace(search.bounds, max_worlds=most - self.worlds)
        walks = policy.walks(search, self._schedules)
        walks.run(number, policy)
        self._add(walks)
        count_run(search.bounds, _seen(walks, policy))
        self.stopped = walks.stopped

    def _add(self, counts: _Counts | Walks) -> None:
        self.worlds += counts.worlds
        self.steps += counts.steps
        self.depth = max(self.depth, counts.depth)


@dataclass(eq=False)
class _Scout:
    """A job whose n-th result is the batch of runs of `policy` that begins at `starts[n]`."""

    policy: RandomStrategy
    scenario: Scenario
    properties: list[Property]
    bounds: Bounds
    starts: range
    _made: tuple[CheckedSearch, Walks] | None = None

    def __call__(self, index: int) -> _Batch:
        if self._made is None:
            search = CheckedSearch(self.scenario, self.properties, self.bounds)
            self._made = search, self.policy.walks(search, {})
        (search, walks), first = self._made, self.starts[index]
        numbers = range(first, min(first + self.starts.step, self.starts.stop))
        with search.setting_uses_up():
            runs = [self._counts_of(search, walks, number) for number in numbers]
        search.audit()
        return _Batch(runs, handlers_run(search.tables), search.tables.step_notes)

    def _counts_of(self, search: CheckedSearch, walks: Walks, number: int) -> _Counts | None:
        checker, worlds, steps = search.checker, walks.worlds, walks.steps
        checker.quiescent_worlds = checker.waiting_worlds = 0
        if not walks.stopped:
            walks.run(number, self.policy)
        if walks.stopped:
            return None
        found = tuple(map(search.properties.index, checker.findings))
        ends = checker.quiescent_worlds, checker.waiting_worlds
        counts = walks.worlds - worlds, walks.steps - steps, walks.depth
        return _Counts(*counts, *ends, found, _seen(walks, self.policy), _undecided(search))
