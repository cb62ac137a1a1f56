"""Drives a guided search: runs its episodes here or on workers, and merges their runs in one order.

The first episode runs in this process, and alone at first, because most bugs need no more. Then the
second, which redelivers, catches up, and they alternate run by run, so that both get equal work.
After a few seconds they pause for the third, which floods and is short. From then on a worker
can make the second, and a finding in either waits for no other episode to end. The later episodes
follow one after the other, and any number of workers can make them in advance.

If fields grow large in the first episode, two series of *small runs* take turns with those above:
a few capped episodes (`caps.py`), and the flooding one, which then starts early. Small runs are
made in this process, end after some seconds, and change no run of another episode.

The order depends only on counts, so the results do not depend on the workers.
"""

from __future__ import annotations

import gc
import math
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import count, islice
from typing import Any

from happysim.cluster.forked_workers import processors, results
from happysim.cluster.runs import results_on
from happysim.content.plain_text import count_of
from happysim.errors import NotReproduced
from happysim.kernel.contract import Exploration
from happysim.model.note import origin
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.batches import Batch, Slices, whole_episode
from happysim.search.guided.checker import Novelty
from happysim.search.guided.episode import Episode, Hit, Limits, Plan, Run, Tally
from happysim.search.guided.model import FLOODING, REDELIVERIES
from happysim.search.property_checker import Finding, PropertyChecker
from happysim.search.runs.work import BUDGET_GUIDED_SHARE, BUDGET_GUIDED_STEP, GUIDED_STEP, SECOND
from happysim.search.schedule import follow_under
from happysim.search.vacuity.reached import Reached
from happysim.spec.evidence import count_run
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Verdict, found_after

# The work before which no worker starts, and that for which the first episode runs alone.
_WORK_ALONE, _WORK_FIRST = 7 * SECOND // 2, SECOND
# It has all of `_WORK_ALONE` in a model in one node, which has no redeliveries, and if the search
# has fewer runs than this, which are too few for two archives.
_RUNS_TO_SHARE = 10_000
# A stale step counts as this many more towards the `work` and the `at_least` of `advance`. Such
# steps are cheap, but they suggest that an exhaustive search will end, so it should get the time.
_WEAR, _SLIGHT_WEAR = 64, 1
# How far fields may grow in each capped episode, and the most work that one gets.
_CAPS = (2, 3, 5)
_CAPPED_WORK = 3 * SECOND // 2
# A series of small runs gets this many times as much time as the starved runs, until it ends.
_SMALL_SHARE = 2
_ENDLESS = 1 << 30
# If the last half of the runs, or this many, saw nothing new, the search counts as saturated.
_QUIET_RUNS = 1000


@dataclass(frozen=True)
class Options:
    """The arguments of the strategy `guided`, and `tick`, which gets the totals after each run.

    `reached` records the first episode, which is always made in this process, if that shares the
    step cache of the search.
    """

    seed: int
    novelty: Novelty | None = None
    limits: Limits = Limits()  # noqa: RUF009 - a tuple
    workers: int | None = None
    executor: Any = None
    tick: Callable[[Tally], None] | None = None
    reached: Reached | None = None


class GuidedSearch:
    """Makes runs that restart from rarely seen states, in series called *episodes*; a `Sampler`.

    If `property_checker` is given, the first episode uses it and the step cache of `search`. An
    exhaustive search with the same cache then need not compute those steps again. Call `close` at
    the end, to stop the workers.

    Attributes:
        tally: The counts of all runs.
        handlers: Whether each handler has run in an episode that has ended.
        other_work: The work of the caller between turns. The second episode gets that much more
            than the first, so that its worker is as busy as this process.
        may_run_ahead: Whether spare workers make episodes long before they are due.
    """

    def __init__(
        self, search: CheckedSearch, options: Options, property_checker: PropertyChecker | None
    ) -> None:
        self.search, self.options = search, options
        self.found: dict[Property, Verdict] = {}
        self.notes: tuple[str, ...] = ()
        self.tally, self.handlers = Tally(), dict[str, bool]()
        self.other_work, self.may_run_ahead = 0, False
        self.deadline = search.began + (search.bounds.seconds or math.inf)
        # Coverage is read from the tables of `search`, so then all episodes use them.
        shares = search.bounds.coverage and property_checker is not None
        scenario = search.scenario if shares else search.scenario.with_new_tables()
        bounds = replace(search.bounds, by=None, history=search.history, uses_up=search.uses_up)
        properties = search.properties[:-1]
        plan = Plan(scenario, properties, bounds, options.seed, options.novelty, shares)
        self._plan = replace(plan, may_guess=not shares)  # A guess must not count as coverage.
        self._is_local = shares or bool(search.tables.externals)
        first = (
            self._plan.episode(0, options.limits)
            if property_checker is None
            else Episode(
                search, property_checker, self._plan, 0, options.limits, reached=options.reached
            )
        )
        is_shared = len(first.model.setup.nodes) > 1 and options.limits.runs >= _RUNS_TO_SHARE
        self._small_work = 0
        self._is_starved = False
        self._flooding = self._flooding_episode()
        self._runs = self._in_order(self._first_episode(first), is_shared)
        if is_shared and not self._is_local:
            self._runs = self._with_small_runs(self._runs)

    @property
    def runs(self) -> int:
        """See `Sampler`."""
        return self.tally.runs

    @property
    def budget_work(self) -> int:
        """See `Sampler`."""
        calls_and_checks = self.tally.work - GUIDED_STEP * self.tally.steps
        ordinary = BUDGET_GUIDED_SHARE * calls_and_checks + BUDGET_GUIDED_STEP * self.tally.steps
        return int(ordinary) + self.tally.surcharge

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        return f"{count_of(self.runs, 'guided run')} of up to {count_of(self.tally.depth, 'step')}"

    @property
    def outlook(self) -> str:
        """A phrase for the verdict that says whether the runs still found new kinds of state."""
        tally = self.tally
        if _is_saturated(tally.runs, tally.quiet_runs):
            return f"no new kind of state in the last {count_of(tally.quiet_runs, 'guided run')}"
        if _is_saturated(tally.streak.runs, tally.streak.quiet_runs):
            runs = count_of(tally.streak.quiet_runs, "guided run")
            return f"hardly any new kind of state in the last {runs}"
        return "new states were still turning up"

    @property
    def explored(self) -> Exploration:
        """The counts of the runs, in which each step counts as a state."""
        return explored_by(self.tally, self.options.limits)

    def report(self) -> Report:
        """See `ReportingSampler`."""
        return self.search.report(replace(self.explored, stopped="done"), {})

    def advance(self, work: float, at_least: int = 0) -> Iterator[None]:
        """See `Sampler`. Stale steps soon use up `work`; the runs then go on up to `at_least`."""
        while self._worn(_WEAR) < work or self._worn(_SLIGHT_WEAR) < at_least:
            if (run := next(self._runs, None)) is None:
                return
            self._take(run)
            yield

    def run(self) -> Iterator[None]:
        """Search until a limit is reached or all properties are decided. Yield after each run.

        Once the time has run out, it only takes the runs that workers have made already.
        """
        self.may_run_ahead = True
        return self.advance(math.inf)

    def close(self) -> None:
        """End the series of runs, and stop the workers."""
        self._runs.close()
        self._flooding.close()

    # -- the order of the runs -------------------------------------------------------------------

    def _in_order(self, first: Iterator[Run], is_shared: bool) -> Generator[Run, None, None]:
        alone = min(_WORK_FIRST, _WORK_ALONE) if is_shared else _WORK_ALONE
        for run in first:
            yield run
            if self._ordinary_work >= alone and not self._is_local:
                break
        if not self.tally.runs or self._is_late():
            return
        episode = self._plan.episode(1, self._left())
        second = self._within_limits(self._made_here(episode))
        while self._ordinary_work < _WORK_ALONE:
            is_first_due = 2 * episode.result.tally.work > self._ordinary_work
            if (due := next(first if is_first_due else second, None)) is None:
                break
            yield due
        yield from self._flooding
        if self._is_late():
            return
        with ExitStack() as for_second, ExitStack() as for_later:
            later: Iterator[Run] | None = None
            if self.options.executor is None or self._is_local:
                second = self._second_episode(episode, for_second)
            else:
                job = partial(whole_episode, self._plan, 1, episode.limits, math.inf)
                made = results_on(self.options.executor, job, _ENDLESS, Batch.agrees_with)
                batches = for_later.enter_context(made)
                second = islice(self._received(batches, 1), episode.result.tally.runs, None)
                later = self._received(islice(batches, 1, None))
            del episode  # Its memory is freed when it ends.
            for run, is_alone in self._alternating(first, self._within_limits(second)):
                has_spare_workers = is_alone or (self.may_run_ahead and self._workers > 2)
                if later is None and has_spare_workers:
                    later = self._later_episodes(for_later)
                yield run
            for_second.close()
            yield from self._within_limits(later or self._later_episodes(for_later))

    @property
    def _ordinary_work(self) -> int:
        return self.tally.work - self._small_work

    def _with_small_runs(self, ordinary: Generator[Run, None, None]) -> Generator[Run, None, None]:
        """Yield the `ordinary` runs, and small ones between them once the former are starved."""
        with closing(ordinary):
            for run in ordinary:
                yield run
                if self._is_starved:
                    break
            rest = self._within_limits(ordinary)
            costs = dict.fromkeys([rest, self._capped_episodes(), self._flooding], 0)
            while rest in costs:
                series = min(costs, key=costs.__getitem__)
                if (due := next(series, None)) is None:
                    del costs[series]
                    continue
                cost = due.work + due.values_read  # A value takes about one unit of work.
                if series is rest:
                    costs[series] += _SMALL_SHARE * cost
                else:
                    costs[series] += cost
                    self._small_work += due.work
                yield due

    def _alternating(
        self, first: Iterator[Run], second: Iterator[Run]
    ) -> Iterator[tuple[Run, bool]]:
        """Yield the runs of two episodes, always from the one that has had less work.

        Each comes with whether the other episode has ended. `first` gets at least a third.
        """
        before, of_first, of_second = self.other_work, 0, 0
        while True:
            is_first_due = of_first + min(self.other_work - before, of_second // 2) < of_second
            if (run := next(first if is_first_due else second, None)) is None:
                break
            if is_first_due:
                of_first += run.work
            else:
                of_second += run.work
            yield run, False
        for run in second if is_first_due else first:
            yield run, True

    def _within_limits(self, runs: Iterator[Run]) -> Iterator[Run]:
        """Yield `runs`, but only the steps of one that reaches the limit on steps.

        A worker does not know how many steps are left, so it may have cut that run elsewhere.
        """
        for run in runs:
            left = self._left().steps
            yield run if run.steps < left else Run(left, 0, 0, 0, self.tally.quiet_runs, ())

    # -- where the runs are made -----------------------------------------------------------------

    @cached_property
    def _workers(self) -> int:
        return 1 if self._is_local else self.options.workers or processors()

    def _first_episode(self, episode: Episode) -> Iterator[Run]:
        for run in self._made_here(episode):
            self._is_starved = episode.is_starved
            yield run

    def _flooding_episode(self) -> Generator[Run, None, None]:
        yield from self._within_limits(self._made_here(self._plan.episode(FLOODING, self._left())))

    def _capped_episodes(self) -> Iterator[Run]:
        for growth in _CAPS:
            limits = self._left()._replace(quiet_runs=_QUIET_RUNS)
            episode = replace(self._plan, growth=growth).episode(REDELIVERIES, limits)
            episode.work_max = _CAPPED_WORK
            for run in self._within_limits(self._made_here(episode)):
                # A lack of new states below a cap says nothing about the whole scenario.
                yield run._replace(stale_steps=0, quiet_runs=None, streak=None)
            del episode
            gc.collect()  # Its tables are cyclic, and collections are rare.

    def _second_episode(self, episode: Episode, stack: ExitStack) -> Iterator[Run]:
        if self._workers == 1:
            return self._made_here(episode)
        job = partial(Slices, self._plan, 1, episode.limits, episode.result.tally.runs)
        made = results(
            job(self.deadline, episode),
            _ENDLESS,
            self.options.workers,
            portable=job(math.inf),
            agree=Batch.agrees_with,
            is_serial=True,
        )
        return self._received(stack.enter_context(made), episodes=1)

    def _later_episodes(self, stack: ExitStack) -> Iterator[Run]:
        if self._workers == 1 or self._is_late():
            return self._later_episodes_here()
        job = partial(whole_episode, self._plan, 3, self._left())
        made = results(
            partial(job, self.deadline),
            _ENDLESS,
            self.options.workers,
            portable=partial(job, math.inf),
            agree=Batch.agrees_with,
        )
        return self._received(stack.enter_context(made))

    def _later_episodes_here(self) -> Iterator[Run]:
        for number in count(3):
            if self._is_late():
                return
            yield from self._made_here(self._plan.episode(number, self._left()))

    def _made_here(self, episode: Episode) -> Iterator[Run]:
        while not episode.is_over:
            if self._is_late():
                return
            if (run := episode.run()) is not None:
                yield run
        self._note_handlers(episode.audit())
        self.search.tables.add_step_notes(episode.search.tables.step_notes)

    def _received(self, batches: Iterator[Batch], episodes: float = math.inf) -> Iterator[Run]:
        """Yield the runs of `batches`, until so many `episodes` have ended or the time ran out."""
        for runs, handlers, notes in batches:
            self.search.tables.add_step_notes(notes)
            yield from runs
            if handlers is not None:
                self._note_handlers(handlers)
                episodes -= 1
            if not (runs and episodes):
                return

    def _worn(self, wear: int) -> int:
        return self.tally.work + wear * GUIDED_STEP * self.tally.stale_steps

    def _is_late(self) -> bool:
        # An intercepted clock costs as much as a tenth of a short run.
        return self.deadline < math.inf and time.perf_counter() >= self.deadline

    def _left(self) -> Limits:
        limits, used = self.options.limits, self.tally
        return limits._replace(steps=limits.steps - used.steps, runs=limits.runs - used.runs)

    # -- the results -----------------------------------------------------------------------------

    def _take(self, run: Run) -> None:
        """Add the counts and findings of the next `run`, and stop if that was the last."""
        self.tally.add(run)
        count_run(self.search.bounds, run.seen)
        if run.answers:
            self.search.checker.answers.update(run.answers)
        for index, hit in run.hits:
            prop = self.search.properties[index]
            if prop not in self.found and (verdict := self._verdict(prop, hit)) is not None:
                self.found[prop] = verdict
        if self.options.tick is not None:
            self.options.tick(self.tally)
        asked = self.search.properties[:-1]
        is_decided = bool(run.hits and asked) and all(each in self.found for each in asked)
        if is_decided or self.tally.has_reached(self.options.limits):
            self.close()

    def _note_handlers(self, handlers: dict[str, bool]) -> None:
        for name, has_run in handlers.items():
            self.handlers[name] = self.handlers.get(name, False) or has_run

    def _verdict(self, prop: Property, hit: Hit) -> Verdict | None:
        """Replay the guided run `hit` to confirm it, and return the verdict on `prop`.

        Return None if it was a wrong guess.
        """
        search = self.search
        start, world = list(search.starts.items())[hit.start]
        rules = search.rules if hit.is_guess else UNTIMED
        with search.tables.using_up(True):
            run = follow_under(rules, world, hit.schedule, prop, skip_missing=hit.is_guess)
        if run.wrong is None:
            if hit.is_guess:
                return None
            raise NotReproduced.of(prop.name)
        verdict = search.verdict(prop, Finding(0, run.wrong), run.schedule, start)
        verdict = found_after(verdict, self.runs, Unit.RUNS)
        return replace(verdict, notes=(origin(f"found in guided run {self.runs:,}"),))


def _is_saturated(runs: int, quiet_runs: int) -> bool:
    return quiet_runs >= max(1, min(_QUIET_RUNS, runs // 2))


def explored_by(tally: Tally, limits: Limits) -> Exploration:
    """Convert the `tally` of guided runs to the counts that a `progress` callback receives."""
    worlds = min(tally.steps, limits.steps)
    return Exploration(worlds, max(0, worlds - tally.runs), tally.depth + 1, runs=tally.runs)
