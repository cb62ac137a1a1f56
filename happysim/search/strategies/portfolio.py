"""The portfolio: breadth first and, once that goes on for long, random runs in turn with it.

There is one search, which never begins again: the runs are made while it tells how far it is. A
turn is due at a *mark*, a number of worlds whose steps have all been taken. Kernels differ in how
soon after a mark they tell, so what the search has found beyond the mark is not looked at in a
turn, and turns that are due at its end are still had. Then no result depends on a kernel.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from happysim.errors import ScenarioError
from happysim.kernel.contract import Exploration
from happysim.search.delegated import also_of_runs
from happysim.search.exhaustive import Exhaustive
from happysim.search.judged_search import JudgedSearch, Progress
from happysim.search.programs.rounds import ProgramRounds
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.random_runs import check_seed
from happysim.search.strategies.bfs import Bfs
from happysim.spec.policy import register_policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stopped import STOPPED, stop_in
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# The first mark. Each further one is half as far again.
HEAD_START = 1 << 15
# At a mark, random runs have had one unit of work for so many worlds. A search with a `max_depth`
# is sure to end, and has no use for the steps that runs compute beyond it: there they have less.
_WORLDS_A_UNIT, _WORLDS_A_UNIT_TO_A_DEPTH = 2, 32
_RUNS_A_TICK = 16


@dataclass(frozen=True)
class Portfolio(Bfs):
    """A search with random runs in between; see `portfolio`. To a property of runs it is `Bfs`."""

    seconds: float | None = None
    seed: int = 1
    head_start: int = HEAD_START

    @also_of_runs
    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        bounds = self.limited(bounds)
        if not properties:
            return super().explore(scenario, properties, bounds, progress)
        rounds = ProgramRounds(scenario, properties, bounds, progress, self.seed)
        if not rounds.programs or self.checkpoint or self.resume:
            return self._in_turns(scenario, properties, bounds, progress)
        return rounds.joined(
            rounds.report() or self._in_turns(scenario, properties, rounds.left(), progress)
        )

    def _in_turns(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
    ) -> Report:
        turns = _Turns(self, properties, bounds, progress)
        return turns.joined(super().explore(scenario, properties, bounds, turns))

    def limited(self, bounds: Bounds) -> Bounds:
        """The bounds, with no more time than the portfolio has."""
        if self.seconds is None:
            return bounds
        return replace(bounds, seconds=min(self.seconds, bounds.seconds or math.inf))


class _AllDecided(KeyboardInterrupt):
    """Ends a search from within, with what it has found."""


class _Turns:
    """Listens to a search, and makes the random runs that are due."""

    def __init__(
        self,
        policy: Portfolio,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
    ) -> None:
        self.seed, self.mark = policy.seed, policy.head_start
        self.has_checkpoints = bool(policy.checkpoint or policy.resume)
        self.properties, self.progress = properties, progress
        self.worlds_a_unit = _WORLDS_A_UNIT_TO_A_DEPTH if bounds.max_depth else _WORLDS_A_UNIT
        self.began = time.perf_counter()
        self.deadline = self.began + (bounds.seconds or math.inf)
        # See `explore`: what the search finds is told past this.
        self.found = getattr(progress, "found", None)
        self.told: set[Property] = set()
        self.search: Exhaustive | None = None
        self.mixed: MixedRuns | None = None
        self.is_decided = False

    def follow(self, search: Exhaustive) -> None:
        """See `Exhaustive`."""
        self.search = search

    def __call__(self, explored: Exploration) -> None:
        if self.progress is not None:
            self.progress(explored)
        if self.search is not None:
            self.take_turns(self.search, explored)

    def take_turns(self, search: Exhaustive, explored: Exploration) -> None:
        """Those that are due. Raises `_AllDecided`."""
        while self.mark < explored.worlds - explored.waiting:
            mixed = self.mixed = self.mixed or self.mixed_runs(search)
            undecided = set(self.properties) - self.searched_out(search)
            while undecided - mixed.found.keys() and mixed.work * self.worlds_a_unit < self.mark:
                if time.perf_counter() > self.deadline:
                    return
                mixed.run()
                self.tell(search, mixed, explored)
            if undecided <= mixed.found.keys():
                self.is_decided = True
                raise _AllDecided
            self.mark += (self.mark + 1) // 2

    def mixed_runs(self, search: Exhaustive) -> MixedRuns:
        bounds = replace(
            search.bounds, max_worlds=None, history=search.history, uses_up=search.uses_up
        )
        search.tables.states_in_order = [len(each) for each in search.tables.states]
        beside = JudgedSearch(search.scenario, self.properties, bounds)
        beside.properties, beside.judge = search.properties, search.judge.fork()
        beside.needs_all_steps |= self.has_checkpoints
        return MixedRuns(beside, self.seed)

    def searched_out(self, search: Exhaustive) -> set[Property]:
        """What the search has broken or reached before the mark."""
        return {prop for prop, found in search.judge.findings.items() if found.at < self.mark}

    def tell(self, search: Exhaustive, mixed: MixedRuns, explored: Exploration) -> None:
        for prop in mixed.found:
            if self.found and prop not in self.told and prop not in search.judge.findings:
                self.told.add(prop)
                self.found(prop, partial(mixed.found.__getitem__, prop))
        if self.progress is not None and mixed.runs % _RUNS_A_TICK == 0:
            self.progress(explored)

    def joined(self, report: Report) -> Report:
        """The report of the search, with what the runs add to it."""
        search = self.search
        if search is None or search.explored is None:
            return report
        if report.stopped in (None, "done", "worlds"):
            try:
                self.take_turns(search, search.explored)
            except KeyboardInterrupt:
                report = report.stopped_by("interrupt")
        verdicts = {prop: self.verdict(search, report, prop) for prop in report.verdicts}
        if self.mixed is not None:
            if self.is_decided:
                # How far the search was beyond the mark depends on the kernel.
                report = self.mixed.search.report(self.mixed.explored, {})
            report = replace(report, runs=self.mixed.runs)
        return replace(report, verdicts=verdicts, seconds=time.perf_counter() - self.began)

    def verdict(self, search: Exhaustive, report: Report, prop: Property) -> Verdict:
        """A schedule of the search comes first, for there is no shorter one."""
        verdict, mixed = report[prop], self.mixed
        if self.is_decided and prop not in self.searched_out(search):
            verdict = Unknown(prop, reason="the search ended when every other property was decided")
        if isinstance(verdict, Broken | Holds) and verdict.schedule is not None:
            return verdict
        if mixed is not None and prop in mixed.found:
            return mixed.found[prop]
        is_cut_short = report.stopped in STOPPED and not self.is_decided
        if isinstance(verdict, Unknown) and is_cut_short:
            return _with_what_was_covered(verdict, report, search.bounds, mixed)
        return verdict


def _with_what_was_covered(
    verdict: Unknown, report: Report, bounds: Bounds, mixed: MixedRuns | None
) -> Unknown:
    """The verdict of a search that a budget has ended."""
    # The first world has depth 1, and the deepest level was only begun. Whether a world is at rest
    # shows one level later, when its steps are looked for.
    choices = report.depth - 2 - (verdict.of.sort is Sort.QUIESCENT)
    if mixed is None and (choices < 1 or report.stopped != "seconds"):
        return verdict
    runs = f"run of up to {max(choices, 0):,} step{'s' * (choices != 1)}"
    runs += " within the state constraint" * (bounds.within is not None)
    is_sought = verdict.of.sort is Sort.REACHABLE
    covered = f"no {runs} reaches it" if is_sought else f"no violation in any {runs}"
    if mixed is not None:
        drawn = f"{mixed.runs:,} random run{'s' * (mixed.runs != 1)}"
        covered += f", {'nor do' if is_sought else 'nor in'} {drawn}"
    notes = (*verdict.notes, *(() if mixed is None else mixed.notes))
    stop = stop_in(verdict.reason)
    if stop is None:
        return replace(verdict, reason=f"{verdict.reason}; {covered}", notes=notes)
    advice = stop.advice
    if report.stopped == "seconds":
        advice = "; allow more time" + ", or bound it with within=" * (bounds.within is None)
    stop = replace(stop, after=f"{stop.after}; {covered}", advice=advice)
    return replace(verdict, reason=stop.reason, notes=notes)


@register_policy
def portfolio(seconds: float | None = None, seed: int = 1) -> Portfolio:
    """Return the default strategy: breadth-first search, interleaved with random runs.

    For the first 32,768 states it is exactly `bfs()`. After that, random runs get a turn whenever
    the search has grown by half. `delays`, `uniform` and `pct(depth=5)` have equal shares, with
    runs of 25 to 100 steps (up to 400 for `delays`). If the scenario has timers and no `within`,
    simulations of 1,000 to 16,000 events get a share too. They use only the faults that the
    scenario declares, and a violation counts only after an untimed replay.

    For programs, the search widens step by step after 128 states. It takes turns with random runs,
    with a search that has one value for each random draw and clock read and no overlapping events,
    and with one that has all values and no overlaps. Random runs of programs and external nodes
    compute only the step that they take.

    `Holds` always comes from the exhaustive search, with its counts. A counterexample from a random
    run has a note that says so. It respects `within`, but need not be shortest and may be deeper
    than `max_depth`; use `bfs()` if it must be shortest.

    Turns are measured in work, not time, so the results are the same on every machine and kernel.

    Args:
        seconds: A wall-clock limit. When it is reached, the verdict is `Unknown` and says what was
            covered.
        seed: Seeds the random runs.

    Raises:
        ScenarioError: If `seconds` is not positive, or the seed is not an integer.
    """
    is_number = isinstance(seconds, int | float) and not isinstance(seconds, bool)
    if seconds is not None and not (is_number and seconds > 0):
        raise ScenarioError(f"portfolio(seconds={seconds!r}): give a number above 0, or None")
    check_seed("portfolio", seed)
    return Portfolio(seconds=seconds, seed=seed)
