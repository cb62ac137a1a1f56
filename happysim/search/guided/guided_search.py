"""Drives a guided search: runs its episodes here or on workers, and merges their results in order.

Where an episode runs changes nothing in its result, so the search does not depend on the workers.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from happysim.cluster.forked_workers import results
from happysim.cluster.runs import results_on
from happysim.errors import NotReproduced
from happysim.kernel.contract import Exploration
from happysim.model.note import info
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.checker import Novelty
from happysim.search.guided.episode import (
    Episode,
    Hit,
    Limits,
    Plan,
    Result,
    Tally,
    guarded,
    ignore,
)
from happysim.search.property_checker import Finding, PropertyChecker
from happysim.search.schedule import follow
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict

# A standalone search starts workers only after this many steps, which take a second at most.
_STEPS_BEFORE_WORKERS = 15_000
_ENDLESS = 1 << 30
# If the last half of the runs, or this many, saw nothing new, the search counts as saturated.
_QUIET_RUNS = 1000


@dataclass(frozen=True)
class Options:
    """The arguments of the strategy `guided`, and a progress callback.

    `tick` gets the totals after each run that is not made on a worker.
    """

    seed: int
    novelty: Novelty | None = None
    limits: Limits = Limits()  # noqa: RUF009 - a tuple
    workers: int | None = None
    executor: Any = None
    tick: Callable[[Tally], None] = ignore


class GuidedSearch:
    """Makes runs that restart from rarely seen states, in series called *episodes*; a `Sampler`.

    `handlers` says which handlers have run in any episode. If `property_checker` is given, the
    first episode uses it and the step cache of `search`. An exhaustive search with the same cache
    then need not compute those steps again.
    """

    def __init__(
        self, search: CheckedSearch, options: Options, property_checker: PropertyChecker | None
    ) -> None:
        self.search, self.options = search, options
        self.found: dict[Property, Verdict] = {}
        self.notes: tuple[str, ...] = ()
        self.handlers: dict[str, bool] = {}
        self.deadline = search.began + (search.bounds.seconds or math.inf)
        # Coverage is read from the tables of `search`, so then all episodes use them.
        shares = search.bounds.coverage and property_checker is not None
        scenario = search.scenario if shares else search.scenario.with_new_tables()
        bounds = replace(search.bounds, by=None, history=search.history, uses_up=search.uses_up)
        properties = search.properties[:-1]
        self._plan = Plan(scenario, properties, bounds, options.seed, options.novelty, shares)
        self._is_local = shares or bool(search.tables.externals)
        self._first: Episode | None = (
            self._plan.episode(0, options.limits)
            if property_checker is None
            else Episode(search, property_checker, self._plan, 0, options.limits)
        )
        self._finished, self._episodes = Tally(), 0
        # The tally of the episode that is under way in this process.
        self._present = self._first.result.tally
        self._pid = os.getpid()
        self._is_over = False

    @property
    def tally(self) -> Tally:
        """The counts of all runs."""
        return self._finished + self._present

    @property
    def runs(self) -> int:
        """See `Sampler`."""
        return self._finished.runs + self._present.runs

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        runs, depth = self.runs, self.tally.depth
        return f"{runs:,} guided run{'s' * (runs != 1)} of up to {depth:,} step{'s' * (depth != 1)}"

    @property
    def outlook(self) -> str:
        """A phrase for the verdict that says whether the runs were still finding new states."""
        tally = self.tally
        if tally.quiet_runs < max(1, min(_QUIET_RUNS, tally.runs // 2)):
            return "new states were still turning up"
        return f"no new kind of state in the last {tally.quiet_runs:,} guided runs"

    @property
    def explored(self) -> Exploration:
        """The counts of the runs, in which each step counts as a state."""
        return explored_by(self.tally, self.options.limits)

    def report(self) -> Report:
        """See `Sampler`."""
        return self.search.report(replace(self.explored, stopped="done"), {})

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`. Only the first episode (series of runs) pauses; later ones run whole."""
        yield from self._advance_first(lambda tally: tally.work < work)
        if self._first is not None and self._first.is_over:
            self._take(self._first.audited())
        if self._first is None and not self._is_over:
            each = self._finished.work // self._episodes
            yield from self._whole_episodes((work - self._finished.work) // each)

    def run(self) -> Iterator[None]:
        """Search until a limit is reached or all properties are decided.

        Yield after each run or episode, so that the caller can read `found`.
        """
        yield from self._advance_first(
            lambda tally: (
                tally.steps < _STEPS_BEFORE_WORKERS and time.perf_counter() < self.deadline
            )
        )
        if self._first is not None and self._first.is_over:
            self._take(self._first.audited())
        if not self._is_over:
            yield from self._whole_episodes(_ENDLESS)

    def _advance_first(self, is_due: Callable[[Tally], bool]) -> Iterator[None]:
        first = self._first
        while first is not None and not first.is_over and is_due(first.result.tally):
            first.run()
            self._note_hits(first.result)
            self.options.tick(first.result.tally)
            yield

    def _whole_episodes(self, count: int) -> Iterator[None]:
        if count <= 0:
            return
        with self._results(count) as made:
            for result in made:
                left = self._left()
                is_beyond = result.tally.steps >= left.steps or result.tally.runs > left.runs
                # A worker did not know how much the episodes before its own would take.
                is_redone = is_beyond and result.limits != left
                self._take(self._result(self._episodes, 0) if is_redone else result)
                yield
                if self._is_over or (result.is_cut_short and not result.tally.runs):
                    return

    def _results(self, count: int) -> AbstractContextManager[Iterator[Result]]:
        options, agree = self.options, Result.agrees_with
        portable = partial(self._plan.result, self._episodes, self._left())
        if options.executor is None or self._is_local:
            job, workers = partial(self._result, self._episodes), options.workers
            workers = 1 if self._is_local else workers
            return results(job, count, workers, worthwhile=2, portable=portable, agree=agree)
        return results_on(options.executor, portable, count, agree)

    def _result(self, first: int, offset: int) -> Result:
        """Finish the episode (series of runs) `first + offset`, here or in a forked process."""
        number, limits = first + offset, self._left()
        is_home = os.getpid() == self._pid

        def tick(tally: Tally) -> None:
            self.options.tick(self._finished + tally)

        def finish() -> Result:
            # The first episode is freed before another one fills memory.
            episode, self._first = self._first if number == 0 else None, None
            episode = episode or self._plan.episode(number, limits)
            self._present = episode.result.tally
            return episode.finish(self.deadline, tick if is_home else ignore)

        if time.perf_counter() >= self.deadline and number > 0:
            return Result(limits, is_cut_short=True)
        return guarded(finish, limits)

    def _left(self) -> Limits:
        limits, used = self.options.limits, self._finished
        return limits._replace(steps=limits.steps - used.steps, runs=limits.runs - used.runs)

    def _take(self, result: Result) -> None:
        """Add the counts and findings of the next series of runs, and decide whether to stop."""
        if result.restart is not None:
            raise result.restart
        self._note_hits(result)
        self._finished += result.tally
        self._first, self._present = None, Tally()
        self._episodes += 1
        for name, has_run in result.handlers.items():
            self.handlers[name] = self.handlers.get(name, False) or has_run
        left, asked = self._left(), self.search.properties[:-1]
        self._is_over = (
            min(left.steps, left.runs) <= 0
            or result.tally.quiet_runs >= left.quiet_runs
            or not (result.tally.runs or result.is_cut_short)
            or (bool(asked) and all(each in self.found for each in asked))
        )

    def _note_hits(self, result: Result) -> None:
        for index, hit in result.hits.items():
            if (prop := self.search.properties[index]) not in self.found:
                self.found[prop] = self._verdict(prop, hit)

    def _verdict(self, prop: Property, hit: Hit) -> Verdict:
        """Replay the guided run `hit` to confirm it, and return the verdict on `prop`."""
        search = self.search
        start, world = list(search.starts.items())[hit.start]
        with search.tables.using_up(True):
            if follow(world, hit.schedule, prop).wrong is None:
                raise NotReproduced.of(prop.name)
        verdict = search.verdict(prop, Finding(0, hit.reason), hit.schedule, start)
        how = info(f"found in guided run {self._finished.runs + hit.run:,}")
        return replace(verdict, notes=(how,))


def explored_by(tally: Tally, limits: Limits) -> Exploration:
    """Convert the `tally` of guided runs to the counts that a `progress` callback receives."""
    worlds = min(tally.steps, limits.steps)
    return Exploration(worlds, max(0, worlds - tally.runs), tally.depth + 1)
