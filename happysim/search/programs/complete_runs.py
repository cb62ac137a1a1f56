"""The random runs of the default strategy for programs: one endless, numbered series.

Runs are made in batches. A run depends only on the seed, on its number, and on what the batches
before its own have seen. Results are read in order, and work is counted in steps. So the series is
the same in one process, on forked workers, and on an executor.

A run goes on to its end. It is cut short only if it has reached no new line of code for a long
time, and is far longer than any run that has ended. That limit, its *patience*, varies as in Luby's
restart strategy.

Daemons may go on for far longer than their clients, which would spread faults and stalls thinly.
Then about half of the steps go to *short runs*, which end with the clients.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any, NamedTuple

from happysim.cluster import forked_workers
from happysim.cluster.forked_workers import results
from happysim.cluster.runs import results_on
from happysim.content.plain_text import count_of
from happysim.content.prng import Random
from happysim.model.choice import Choice
from happysim.model.note import Note, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.live_walk import LiveWalker, RunResult
from happysim.search.programs.mixed_scheduler import MixedScheduler, Profile
from happysim.search.programs.run_script import RunScript
from happysim.search.runs.work import budget_of_run_step
from happysim.spec.evidence import count_run
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.seen_states import note_states
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Verdict, found_after

# Starting and closing the programs costs about as much as this many steps.
_START_WORK = 4
# The least patience, in steps.
_PATIENCE = 16
# The most short runs for each run that goes on to its end.
_SHORT_RUNS_MAX = 4
# A batch goes to other processes only if it would take this many seconds here: without real
# servers, and with them, because each process must start its own. This decides only where runs are
# made, so it may depend on a clock.
_WORTHWHILE_SECONDS, _WORTHWHILE_WITH_SERVERS = 1.0, 8.0


class _Batch(NamedTuple):
    """The inputs of a batch of random runs, numbered from `first` on, which earlier runs determine.

    `profile_with_clients` describes only the steps before the daemons were left alone. `longest` is
    the most scheduling decisions of a finished run. No run is cut short before `patience_min`
    steps. `skip` has the indexes of decided properties.
    """

    first: int
    profile: Profile
    profile_with_clients: Profile
    longest: int
    patience_min: int
    skip: tuple[int, ...]


class _Result(NamedTuple):
    walked: RunResult
    seen: Profile
    seen_with_clients: Profile
    # See `ProgramControl.learned`; None for a run that was made in the search's process.
    learned: object


@dataclass
class _Plan:
    """The inputs that determine all random runs of programs. It can be sent to workers."""

    scenario: Scenario
    properties: list[Property]
    bounds: Bounds
    seed: int
    # The process and the thread of the search.
    home: tuple[int, int] | None

    def __getstate__(self) -> dict[str, Any]:
        sent = {name: each for name, each in vars(self).items() if name != "walker"}
        return sent | {"home": None}

    @cached_property
    def walker(self) -> LiveWalker:
        return LiveWalker(CheckedSearch(self.scenario, self.properties, self.bounds))

    def result(self, batch: _Batch, offset: int) -> _Result:
        """Make the run numbered `batch.first + offset`."""
        number = batch.first + offset
        random = Random(self.seed, f"complete run {number}")
        is_short = self._is_short(batch, random)
        known = batch.profile_with_clients if is_short else batch.profile
        mix = MixedScheduler(random, known, number, self.seed)
        patience = max(batch.patience_min, _PATIENCE * _luby(number + 1))

        def should_continue(steps: int) -> bool:
            if is_short and mix.seen_with_clients is not None:
                return False
            return mix.seen.steps < patience + 2 * max(mix.last_novelty, batch.longest)

        walked = self.walker.walk(mix, *self.walker.beginning(random), should_continue, batch.skip)
        learned = None if self._is_home else self.walker.programs.learned()
        return _Result(walked, mix.seen, mix.seen_with_clients or mix.seen, learned)

    def _is_short(self, batch: _Batch, random: Random) -> bool:
        """Draw whether a run of `batch` ends as soon as only daemons are left."""
        undecided = (prop for at, prop in enumerate(self.properties) if at not in batch.skip)
        needs_end = any(p.sort is Sort.QUIESCENT and not p.is_of_deadlock for p in undecided)
        times_longer = batch.profile.steps // max(1, batch.profile_with_clients.steps)
        if needs_end or batch.patience_min or times_longer < 2:
            return False
        return random.below(1 + min(times_longer, _SHORT_RUNS_MAX)) != 0

    def result_on_executor(self, batch: _Batch, offset: int) -> _Result | None:
        """Make the run `batch.first + offset` as an executor's task, and return its result.

        Return None on another thread of the search's own process: a run swaps the globals of its
        process, so two cannot be made there at once.
        """
        is_other_thread = self._is_home and self.home != (os.getpid(), threading.get_ident())
        return None if is_other_thread else self.result(batch, offset)

    @property
    def _is_home(self) -> bool:
        return self.home is not None and self.home[0] == os.getpid()


class CompleteRuns:
    """The portfolio's `Sampler` for a world of only programs: random runs that go on to their end.

    Attributes:
        decided: Properties that the runs need not check.
        length: The most steps of a run that has ended, or 0.
        patience_min: The number of steps before which no later run is cut short.
        had_choice: Whether any run could have gone another way.
    """

    outlook, notes = "", tuple[str, ...]()

    def __init__(
        self, search: CheckedSearch, seed: int, workers: int | None = None, executor: Any = None
    ) -> None:
        self.search, self._workers, self._executor = search, workers, executor
        self.found: dict[Property, Verdict] = {}
        self.decided: set[Property] = set()
        self.runs = self.work = self.budget_work = self.length = self.patience_min = 0
        self.had_choice = False
        bounds = replace(search.bounds, by=None)
        home = os.getpid(), threading.get_ident()
        self._plan = _Plan(search.scenario, search.properties[:-1], bounds, seed, home)
        self._plan.walker = LiveWalker(search)
        self._profile, self._longest = Profile(), 0
        self._profile_with_clients = Profile()
        self._batch, self._batch_end = _Batch(0, Profile(), Profile(), 0, 0, ()), 0
        self._seconds_a_run = 0.0

    @property
    def warnings(self) -> tuple[Note, ...]:
        """Warnings from the runs, such as that a failure did not repeat."""
        return self._plan.walker.warnings

    @property
    def profile(self) -> Profile:
        """The statistics of all runs so far."""
        return self._profile

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        return count_of(self.runs, "random run")

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`."""
        while self.work < work:
            if self.runs == self._batch_end:
                decided = self.decided.union(self.found)
                skip = tuple(at for at, p in enumerate(self.search.properties) if p in decided)
                profiles = self._profile, self._profile_with_clients
                self._batch = _Batch(0, *profiles, self._longest, self.patience_min, skip)
                due = (work - self.work) * self.runs // max(1, self.work)
                self._batch_end += max(1, min(self.runs, due))
            with self._results(self._batch_end - self.runs) as made:
                began, first = time.perf_counter(), self.runs
                for each in made:
                    result = each or self._plan.result(self._batch._replace(first=self.runs), 0)
                    self._take(result)
                    if result.learned is None:
                        self._seconds_a_run = (time.perf_counter() - began) / (self.runs - first)
                    yield

    def _results(self, count: int) -> AbstractContextManager[Iterator[_Result | None]]:
        batch, programs = self._batch._replace(first=self.runs), self._plan.walker.programs
        least = _WORTHWHILE_WITH_SERVERS if programs.has_servers else _WORTHWHILE_SECONDS
        if count * self._seconds_a_run < least or (
            self._executor is None and (self._workers or forked_workers.processors()) == 1
        ):
            return results(partial(self._plan.result, batch), count, workers=1)
        programs.close()  # A fork copies no threads, so a paused instance would hang in a worker.
        if self._executor is None:
            return results(partial(self._plan.result, batch), count, self._workers, agree=_agree)
        job = partial(self._plan.result_on_executor, batch)
        return results_on(self._executor, job, count, _agree)

    def _take(self, result: _Result) -> None:
        steps, has_ended, had_choice, suspect, seen = result.walked
        count_run(self.search.bounds, seen if is_of_suite(self.search.scenario) else None)
        note_states([f"{steps} {[*result.seen.sites.values()]}"])  # It keeps no real states.
        if has_ended:
            self.length = max(self.length, steps)
            self._longest = max(self._longest, result.seen.steps)
        self.had_choice |= had_choice
        work = steps + _START_WORK
        self.runs, self.work = self.runs + 1, self.work + work
        self.budget_work += work * budget_of_run_step(self.search.tables)
        self._profile |= result.seen
        self._profile_with_clients |= result.seen_with_clients
        if result.learned is not None:
            self._plan.walker.programs.learn(result.learned)
        if suspect and not {self.search.properties[at] for at in suspect.found} <= {*self.found}:
            self._plan.walker.confirm(suspect, partial(self._note, suspect.script))

    def _note(self, script: RunScript, start: int, schedule: list[Choice]) -> None:
        search = self.search
        how = info(f"found in random run {self.runs:,} of the portfolio", detail=script)
        for prop, finding in search.checker.findings.items():
            if prop not in self.found:
                verdict = search.verdict(prop, finding, (*schedule,), [*search.starts][start])
                verdict = found_after(verdict, self.runs, Unit.RUNS)
                self.found[prop] = replace(verdict, notes=(how,))


def _agree(one: _Result | None, other: _Result | None) -> bool:
    return not (one and other) or (one.walked.steps, one.seen) == (other.walked.steps, other.seen)


def _luby(number: int) -> int:
    """Return element `number` of 1, 2, 1, 4, 1, 2, 1, 8 ...: a factor for a run's step limit.

    As in Luby's restart strategy, each length gets an equal share of the steps.
    """
    return number & -number
