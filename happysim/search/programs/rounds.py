"""The portfolio for programs: rounds of a growing state search, with random runs in between.

Most bugs of programs show at the end of a run, which a breadth-first search reaches last. So the
further the search still is from the end of a run, the more work the runs get. Each round starts the
search again, which costs little because the programs' steps are cached. Only it gives `Holds`.

A cluster gets adversarial runs in virtual time (`adversarial.py`), above all if it never ends. It
also gets a *narrowed* search, with one value for each draw and without overlapping events. Most of
its states combine known local states, so it is far cheaper than a run per step.
"""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property, partial
from types import SimpleNamespace
from typing import Any

from happysim.kernel.contract import Exploration, Search
from happysim.model.note import NoteKind, info, kind_of
from happysim.model.program_node import is_searched_program, members_of
from happysim.model.program_runs import PickKind
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.exhaustive import Exhaustive
from happysim.search.programs.adversarial import AdversarialRuns
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.live_walk import PATIENCE_SECONDS, has_live_runs
from happysim.search.programs.rounds_account import RoundsAccount
from happysim.search.programs.sampling import EARLY, Samples
from happysim.search.property_checker import is_decided
from happysim.search.runs.meter import Meter
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.sampler import marks
from happysim.search.runs.work import BUDGET_PROGRAM_CALL, BUDGET_TIMED_PROGRAM_STEP
from happysim.search.strategies.bfs import report_of
from happysim.spec.budget import Decision
from happysim.spec.policy import announcer_of
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Broken, Unknown, Verdict, found_after

# The states of the first two searches. Each later one has `_GROWTH` times as many as the last.
_FIRST_WORLDS, _SECOND_WORLDS, _GROWTH = 16, 128, 4
# The steps of all runs for each state of the search. A new state costs 2 to 10 steps.
_STEPS_MIN, _STEPS_MAX, _STEPS_IF_ENDLESS = 0.5, 64, 8
# The work of `MixedRuns` for each state, in a world with both programs and nodes.
_MIXED_WORK = 8
# If a search uses up `max_worlds`, one complete run follows for each `_WORLDS_PER_LAST_RUN` of its
# states, up to `_LAST_RUNS_MAX`. A single program may take `_LAST_STEPS` to end.
_WORLDS_PER_LAST_RUN, _LAST_RUNS_MAX, _LAST_STEPS = 4, 32, 4096
# The states of a narrowed search for each of the full one: if it leaves out values, and if not.
_NARROWED_FACTORS = {True: 32, False: 4}
# A counterexample from a run is not announced until searches of up to this many states have looked
# for a shorter one.
_PROOF_WORLDS = 512
# The steps of adversarial runs for each state, if the programs never end: if the search can prove
# something, and if it cannot because it only samples their random draws.
_TIMED_STEPS = {False: 8, True: 300}
# They take at most so many steps for each state of `max_worlds`.
_TIMED_STEPS_MAX = 16
# Until the narrowed search has had the round of `_EARLY_WORLDS`, they get only this share of the
# other work, and at least so many steps. That search reaches a dozen steps in seconds, and would
# otherwise wait for minutes of runs.
_EARLY_WORLDS, _EARLY_TIMED_SHARE, _EARLY_TIMED_STEPS = 2048, 1 / 2, 1200
# A search of states pauses, for them and for the default budget, whenever it has grown so much.
_PAUSE_GROWTH = 1 + 1 / 16
# The runs take their turn in a pause if their steps can grow this much, because workers must start.
_TIMED_GROWTH = 1.25
_CUT_SHORT = "seconds", "memory", "interrupt", "budget"
_NO_TIME = 1e-9
_SAMPLE_STEPS = 200
_DECIDED = "the search ended when every other property was decided"
_NO_SHORTER = "found by the portfolio, and shortest among the runs in which {}"
_ONE_VALUE = "each draw and clock read has one value"
_RUNS_WITHOUT = {
    PickKind.VALUE: _ONE_VALUE,
    PickKind.CLOCK: _ONE_VALUE,
    PickKind.OVERLAP: "nothing overlaps",
}


def has_programs(scenario: Scenario) -> bool:
    """Return whether `scenario` has a node that runs programs, as `ProgramRounds` needs."""
    return any(is_searched_program(each.kind) for each in scenario.tables.nodes)


class ProgramRounds:
    """The default search for programs: ever larger state searches, with random runs in between.

    `found` has the verdicts on the properties violated or reached so far. `places` has the keyword
    arguments `workers` and `executor`, which say where the random runs are made.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
        seed: int,
        **places: Any,
    ) -> None:
        self.scenario, self.properties, self.bounds = scenario, properties, bounds
        self.seed, self.places = seed, places
        # Hide `progress.found`, because a round's schedule is shortest only within its bound.
        self.progress = progress and partial(progress)
        self.announce = announcer_of(progress)
        self.found: dict[Property, Verdict] = {}
        self.tables = scenario.tables
        assert self.tables.programs is not None
        self.programs = self.tables.programs
        self.began, self.misses = time.perf_counter(), self.tables.misses
        self._last_depth = 0
        self.announced = set[Property]()
        self.sampler: CompleteRuns | MixedRuns | None = None
        self.timed: AdversarialRuns | None = None
        self.left_out: set[PickKind] = set()
        self.narrows = not (self.programs.is_alone or self.programs.has_servers)
        self.account = RoundsAccount(bounds.budget, self.tables, self._undecided)

    def report(self) -> Report:
        """Search until every property is decided or a budget is used up, and return the report."""
        worlds, most = _FIRST_WORLDS, self.bounds.max_worlds
        report = self._search(worlds)
        while report.stopped == "worlds" and not self._is_decided:
            is_last = most is not None and worlds >= most
            if worlds > _PROOF_WORLDS:
                self._announce()
            try:
                with interruptible(PATIENCE_SECONDS):
                    report = self._between(report, min(worlds, most or worlds), is_last)
            except KeyboardInterrupt:
                return self._joined(report.stopped_by("interrupt"))
            if is_last or (self._is_decided and not self._may_be_shorter(report, worlds)):
                break
            if self.account.decision is Decision.STOP:
                return self._joined(report.stopped_by("budget"))
            worlds = _SECOND_WORLDS if worlds == _FIRST_WORLDS else _GROWTH * worlds
            last, report = report, self._search(worlds)
            self._last_depth = last.depth
            if report.stopped in _CUT_SHORT and report.worlds < last.worlds:
                report = last.stopped_by(str(report.stopped))
        return self._joined(report)

    def _between(self, report: Report, worlds: int, is_last: bool) -> Report:
        """Try cheaper ways to find bugs, after an exhaustive search of `worlds` states.

        They are random runs, and a search with fewer nondeterministic choices. Return `report`, the
        exhaustive search's, with the counts of that other search if it decided every property.
        """
        if self.account.decision is not Decision.GO_ON:
            return report
        narrows = self.narrows and not is_last
        if narrows and worlds >= _SECOND_WORLDS:
            last = self._search_narrowed(worlds)
            if self._is_decided:  # Keep only its counts: a pass in it proves nothing.
                return replace(report, worlds=last.worlds, steps=last.steps, depth=last.depth)
        is_early = narrows and self.narrows and worlds < _EARLY_WORLDS
        self._adversarial_runs(worlds, self._early_timed_steps if is_early else math.inf)
        is_large = any(len(members_of(each.kind)) > 2 for each in self.scenario.tables.nodes)
        if narrows and worlds < _SECOND_WORLDS and is_large:
            return report  # In a larger cluster, the first narrowed search pays best.
        if has_live_runs(self.tables):
            self._complete_runs(report, worlds, is_last)
        elif worlds >= _SECOND_WORLDS and not is_last:
            self._sample(worlds)
            self.sampler = self.sampler or MixedRuns(self._side_search(), self.seed)
            self._advance(_MIXED_WORK * worlds, report)
        return report

    def _may_be_shorter(self, report: Report, worlds: int) -> bool:
        """Return whether the next, larger search is cheap and may find a shorter counterexample.

        `report` is that of the last search, which was limited to `worlds` states.
        """
        reach = 3 * report.depth if worlds == _FIRST_WORLDS else report.depth + 2
        lengths = [len(getattr(each, "schedule", ())) for each in self.found.values()]
        is_small = _GROWTH * max(worlds, report.worlds) <= _PROOF_WORLDS
        return is_small and min(lengths) <= reach

    def _joined(self, report: Report) -> Report:
        """Add the findings of earlier searches and random runs to the last search's `report`."""
        verdicts = dict(report.verdicts)
        is_done = self._is_decided and report.stopped == "worlds"
        # Each search has its own property for this.
        raised = [each for prop, each in self.found.items() if prop.sort is Sort.NO_RAISE]
        for prop, verdict in verdicts.items():
            if raised and prop.sort is Sort.NO_RAISE:
                of = raised[0].of if raised[0].of.scenario.loose else prop
                self.found.setdefault(prop, replace(raised[0], of=of))
            if prop in self.found and getattr(verdict, "schedule", None) is None:
                verdicts[prop] = self.found[prop]
            elif is_done and prop not in self.found:
                verdicts[prop] = Unknown(prop, reason=_DECIDED)
        return replace(
            report,
            verdicts=verdicts,
            stopped="done" if is_done else report.stopped,
            seconds=time.perf_counter() - self.began,
            handler_calls=self.tables.misses - self.misses,
            runs=self._runs,
            warnings=(*report.warnings, *getattr(self.sampler, "warnings", ())),
            held_fixed=self.tables.held_fixed,
        )

    @property
    def _runs(self) -> int:
        return sum(each.runs for each in (self.sampler, self.timed) if each)

    def _left(self) -> Bounds:
        """Return the bounds, with the time that is left."""
        seconds, lasted = self.bounds.seconds, time.perf_counter() - self.began
        return replace(self.bounds, seconds=seconds and max(_NO_TIME, seconds - lasted))

    @property
    def _is_decided(self) -> bool:
        return is_decided(self.properties, self.found, self.tables)

    @property
    def _should_continue(self) -> bool:
        """Whether runs, and the narrowed search, may go on."""
        has_time = self._left().seconds != _NO_TIME
        return not self._is_decided and has_time and self.account.decision is Decision.GO_ON

    def _undecided(self) -> list[Property]:
        return [prop for prop in self.properties if prop not in self.found]

    def _announce(self) -> None:
        """Pass the verdicts so far to `progress.found`, before a long search for the others."""
        if self.announce is not None:
            for prop in [each for each in self.found if each not in self.announced]:
                self.announced.add(prop)
                self.announce(prop, partial(self.found.__getitem__, prop))

    # -- state searches ----------------------------------------------------------------------------

    def _bfs(
        self, scenario: Scenario, worlds: int, factor: int = 1
    ) -> tuple[Report, dict[Property, Verdict]]:
        """Search breadth first, in the round of `worlds` states, up to `factor` times as many.

        Return the report, and its verdicts on the properties that were violated or reached.
        """
        most = min(factor * worlds, self.bounds.max_worlds or factor * worlds)
        bounds = replace(self._left(), max_worlds=most)
        search = Exhaustive(scenario, self.properties, bounds, self.progress, "exact", False)
        plan, search.meter = search.plan(), Meter(len(search.tables.names))
        with search.start(plan) as traversal:
            try:
                stopped = self._advance_in_turns(search, traversal, worlds)
            except KeyboardInterrupt:
                stopped = "interrupt"
            explored = traversal.finish()
        report = report_of(search, plan, replace(explored, stopped=stopped))
        verdicts = report.verdicts.items()
        found = {p: v for p, v in verdicts if getattr(v, "schedule", None) is not None}
        if scenario is not self.scenario:  # The levels of a narrowed search are much smaller.
            for prop in found.keys() & search.checker.findings.keys():
                states = search.checker.findings[prop].at + 1
                found[prop] = found_after(found[prop], states, Unit.STATES)
        return report, found

    def _advance_in_turns(self, search: Exhaustive, traversal: Search, worlds: int) -> str | None:
        """Advance `traversal`, with turns for the timed runs. Return why it has stopped early."""
        account, is_full = self.account, search.scenario is self.scenario
        account.begin_search(search, is_full)
        pauses = marks(1, _PAUSE_GROWTH)
        while True:
            explored = traversal.advance(next(pauses))
            account.count_search(explored)
            if explored.stopped is not None or not explored.waiting:
                return explored.stopped
            if self._is_decided:  # It only looks for a shorter run.
                continue
            decision = account.ask()
            if decision is Decision.STOP or (decision is Decision.FINISH and not is_full):
                return "budget"
            steps = self._early_timed_steps
            taken = self.timed.steps if self.timed else 0
            if steps >= _TIMED_GROWTH * max(_EARLY_TIMED_STEPS, taken):
                with interruptible(PATIENCE_SECONDS):
                    self._adversarial_runs(worlds, steps)
                if self._is_decided:
                    return "worlds"

    def _search(self, worlds: int) -> Report:
        report, found = self._bfs(self.scenario, worlds)
        self.found |= found
        return report

    @cached_property
    def _narrowed(self) -> Scenario:
        return self.scenario.with_new_tables()

    def _search_narrowed(self, worlds: int) -> Report:
        """Search with fewer choices: no overlapping events, and one value for each random draw.

        Record any findings, and return the last report. The limit on states is a multiple of
        `worlds`. Raises `KeyboardInterrupt` if it is interrupted.
        """
        for has_one_value, factor in sorted(_NARROWED_FACTORS.items()):
            if has_one_value != (_ONE_VALUE in self._restrictions):
                continue
            with self.programs.narrowed() as left_out:
                report, found = self._bfs(self._narrowed, worlds, factor)
            self.left_out |= left_out
            self._note_narrowed(found)
            if report.stopped == "interrupt":
                raise KeyboardInterrupt
            self.narrows = report.stopped in ("worlds", "budget") and bool(self.left_out)
            if not (self.narrows and self._should_continue):
                break
        return report

    @property
    def _restrictions(self) -> list[str]:
        return sorted({_RUNS_WITHOUT[each] for each in self.left_out})

    def _note_narrowed(self, found: dict[Property, Verdict]) -> None:
        runs = " and ".join(self._restrictions)
        for prop, verdict in found.items():
            key, own = prop, verdict
            if prop.scenario is self._narrowed:  # Its tables are incomplete, so do not expose them.
                key = no_handler_raises(self.scenario)
                own = replace(own, of=key)
            if isinstance(own, Broken) and runs:
                own = replace(own, shortest=False, notes=(info(_NO_SHORTER.format(runs)),))
            if not getattr(self.found.get(key), "shortest", False):
                self.found[key] = own

    # -- random runs -------------------------------------------------------------------------------

    def _side_search(self) -> CheckedSearch:
        return CheckedSearch(self.scenario, self.properties, replace(self.bounds, max_worlds=None))

    @property
    def _early_timed_steps(self) -> float:
        """The steps of all adversarial runs that their share of the work so far allows."""
        work = _EARLY_TIMED_SHARE * self.account.work_without_timed_runs
        return max(_EARLY_TIMED_STEPS, work / BUDGET_TIMED_PROGRAM_STEP)

    def _adversarial_runs(self, worlds: int, steps_max: float) -> None:
        """Run a cluster in virtual time up to `steps_max`, after a search of `worlds` states."""
        is_alone = self.programs.is_alone and not self.tables.names[1:]
        if is_alone or self.programs.has_servers or self.tables.externals or self.bounds.within:
            return
        if self.account.decision is not Decision.GO_ON:
            return
        is_sampled = kind_of(self.tables.gap) is NoteKind.SAMPLED
        proof_worlds = worlds if worlds >= _PROOF_WORLDS else 0
        if steps := _TIMED_STEPS[is_sampled] * (worlds if is_sampled else proof_worlds):
            policy = SimpleNamespace(seed=self.seed, **self.places)
            bounds = replace(self._left(), by=policy, budget=self.account.of_timed_runs)
            self.timed = self.timed or AdversarialRuns(self.scenario, self.properties, bounds)
            most = _TIMED_STEPS_MAX * (self.bounds.max_worlds or steps)
            self.timed.advance(int(min(steps, most, steps_max)), proof_worlds)
            self.found = self.timed.found | self.found

    def _complete_runs(self, report: Report, worlds: int, is_last: bool) -> None:
        if not isinstance(runs := self.sampler, CompleteRuns):
            runs = self.sampler = CompleteRuns(self._side_search(), self.seed, **self.places)
        runs.decided |= self.found.keys()
        if not runs.had_choice and not runs.length:
            self._one_run(runs, _LAST_STEPS if is_last else _GROWTH * worlds, report)
        if not runs.had_choice:  # All runs are alike, as far as they went.
            return
        if runs.length:
            # At its present pace, the search needs this many more rounds to reach the end of a run.
            rounds = (runs.length - report.depth) / max(1, report.depth - self._last_depth)
            steps = 2 ** min(rounds - 1, _STEPS_MAX.bit_length())
        else:
            steps = _STEPS_MIN if self.narrows else _STEPS_IF_ENDLESS
        self._advance(int(worlds * min(_STEPS_MAX, max(_STEPS_MIN, steps))), report)
        if is_last and self.programs.is_alone and not runs.length:
            self._one_run(runs, _LAST_STEPS, report)
        count = min(_LAST_RUNS_MAX, worlds // _WORLDS_PER_LAST_RUN)
        while is_last and runs.length and runs.runs < count and self._should_continue:
            self._one_run(runs, 0, report)

    def _one_run(self, runs: CompleteRuns, patience: int, report: Report) -> None:
        runs.patience_min = patience
        self._advance(runs.work + 1, report)
        runs.patience_min = 0

    def _advance(self, work: int, report: Report) -> None:
        """Make random runs until all so far have cost `work`, in the units of `Sampler.advance`.

        Meanwhile, show their number and the counts of `report` as progress.
        """
        assert self.sampler is not None
        if not self._should_continue:
            return
        for _ in self.sampler.advance(work):
            self.found = self.sampler.found | self.found
            self.account.of_runs = self.sampler.budget_work
            self.account.run_length = getattr(self.sampler, "length", 0)
            if not self._is_decided:
                self.account.ask()
            if not self._should_continue:
                return
            if self.progress is not None:
                counts = Exploration(report.worlds, report.steps, report.depth, runs=self._runs)
                self.progress(counts)

    @cached_property
    def _samples(self) -> Samples:
        made = Samples(self.scenario, self.properties, self.bounds, EARLY)
        made.is_searched = False
        return made

    def _sample(self, steps: int) -> None:
        """Try other values for random draws that are too large to enumerate, up to `steps` in all.

        This cannot wait for the end of the exhaustive search, which may never come.
        """
        if kind_of(self.tables.gap) is not NoteKind.SAMPLED or self.bounds.samples == 0:
            return
        samples = self._samples
        while samples.steps < steps and self._should_continue:
            if samples.take(_SAMPLE_STEPS, self._left().seconds) == "interrupt":
                raise KeyboardInterrupt
            self.found = samples.found | self.found
            self.account.of_samples = BUDGET_PROGRAM_CALL * samples.steps
