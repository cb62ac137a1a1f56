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
from collections.abc import Generator
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import cached_property, partial
from types import SimpleNamespace
from typing import Any

from happysim.kernel.contract import Exploration, Search
from happysim.model.note import NoteKind, info, kind_of
from happysim.model.program_node import is_searched_program, members_of
from happysim.model.program_runs import PickKind
from happysim.sandbox.watchdog import interruptible, limit_reached
from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.interleaved.unknown import has_run, joined_verdicts
from happysim.search.programs.adversarial import AdversarialRuns
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.live_walk import PATIENCE_SECONDS, has_live_runs
from happysim.search.programs.rounds_account import RoundsAccount
from happysim.search.property_checker import is_decided
from happysim.search.runs.meter import Meter
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.sampler import marks
from happysim.search.runs.work import BUDGET_TIMED_PROGRAM_STEP
from happysim.search.strategies.bfs import report_of
from happysim.search.strategies.guided import Guided
from happysim.search.turn_loop import TurnLoop, Turns, turn_of, work_of
from happysim.spec.budget import Decision, Outlook
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Broken, Verdict, found_after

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
# A search of states repeats a step for each of its lines at which a thread may be preempted. Beyond
# so many lines in a run, its first round takes longer than hundreds of runs.
_MANY_LINES = 1000
# The runs that then come first, for each line that touches a variable which threads share.
_RUNS_PER_SHARED_LINE = 8
_CUT_SHORT = "seconds", "memory", "interrupt", "budget"
_NO_SHORTER = "this run is the shortest among the runs in which {}"
_ONE_VALUE = "each draw and clock read has one value"
_RUNS_WITHOUT = {
    PickKind.VALUE: _ONE_VALUE,
    PickKind.CLOCK: _ONE_VALUE,
    PickKind.OVERLAP: "nothing overlaps",
}


def has_programs(scenario: Scenario) -> bool:
    """Return whether `scenario` has a node that runs programs, as `ProgramRounds` needs."""
    return any(is_searched_program(each.kind) for each in scenario.tables.nodes)


class ProgramRounds(TurnLoop):
    """The default search for programs: ever larger state searches, with random runs in between.

    `policy` has the seed and the workers of the runs.
    """

    def __init__(self, search: CheckedSearch, progress: Progress | None, policy: Guided) -> None:
        super().__init__(search, progress)
        self.search = search
        self.scenario = search.scenario
        self.properties = search.properties[:-1]
        self.policy = policy
        self.tables = search.tables
        assert self.tables.programs is not None
        self.programs = self.tables.programs
        # The report of the largest full search so far.
        self.searched = Report.empty(self.scenario, self.properties, "interrupt")
        self.sampler: CompleteRuns | MixedRuns | None = None
        self.timed: AdversarialRuns | None = None
        self.left_out: set[PickKind] = set()
        self.narrows = not (self.programs.is_alone or self.programs.has_servers)
        self.account = RoundsAccount(self.tables)
        self.participants.append(self.account)
        self._last_depth = 0

    def searching(self) -> AbstractContextManager[None]:
        return interruptible(PATIENCE_SECONDS)

    def turns(self) -> Turns:
        worlds = _FIRST_WORLDS
        most = self.bounds.max_worlds
        if self.programs.has_preemptions and has_live_runs(self.tables):
            yield from self._runs_before_long_steps()
            if self.searched.stopped == "done":
                return
        is_found_by_run = bool(self.found) and not self.undecided()
        yield from self._bfs(self.scenario, worlds)
        while self.searched.stopped == "worlds" and (self.undecided() or is_found_by_run):
            is_found_by_run = False
            is_last = most is not None and worlds >= most
            yield from self._between(min(worlds, most or worlds), is_last)
            if is_last or not (self.undecided() or self._may_be_shorter(worlds)):
                return
            if self.decision is Decision.STOP:
                self.stop("budget")
            worlds = _SECOND_WORLDS if worlds == _FIRST_WORLDS else _GROWTH * worlds
            self._last_depth = self.searched.depth
            yield from self._bfs(self.scenario, worlds)

    def _runs_before_long_steps(self) -> Turns:
        """Preempt at the shared lines in random runs, if the threads run too many for a search."""
        runs = self._run_sampler()
        yield from self._one_run(runs, _GROWTH * _FIRST_WORLDS)
        if runs.profile.lines.total() <= _MANY_LINES:
            return
        while runs.runs < _RUNS_PER_SHARED_LINE * len(runs.profile.shared) and self.wants_runs():
            yield from self._one_run(runs, 0)
            yield
        if not self.undecided():
            self.searched = Report.empty(self.scenario, self.search.properties, "done")

    def _between(self, worlds: int, is_last: bool) -> Turns:
        """Try cheaper ways to find bugs, after an exhaustive search of `worlds` states.

        They are random runs, and a search with fewer nondeterministic choices.
        """
        if not self.wants_runs():
            return
        narrows = self.narrows and not is_last
        if narrows and worlds >= _SECOND_WORLDS:
            yield from self._search_narrowed(worlds)
            if not self.undecided():
                return
        is_early = narrows and self.narrows and worlds < _EARLY_WORLDS
        self._adversarial_runs(worlds, self._early_timed_steps if is_early else math.inf)
        is_large = any(len(members_of(each.kind)) > 2 for each in self.scenario.tables.nodes)
        if narrows and worlds < _SECOND_WORLDS and is_large:
            return  # In a larger cluster, the first narrowed search pays best.
        if has_live_runs(self.tables):
            yield from self._complete_runs(worlds, is_last)
        elif worlds >= _SECOND_WORLDS and not is_last:
            if self.sampler is None:
                self.sampler = MixedRuns(self._side_search(), self.policy.seed)
                self.participants.append(self.sampler)
            yield from self._advance(_MIXED_WORK * worlds)

    def _may_be_shorter(self, worlds: int) -> bool:
        """Return whether the next, larger search is cheap and may find a shorter counterexample.

        The last search was limited to `worlds` states.
        """
        report = self.searched
        reach = 3 * report.depth if worlds == _FIRST_WORLDS else report.depth + 2
        lengths = [len(getattr(each, "schedule", ())) for each in self.found.values()]
        is_small = _GROWTH * max(worlds, report.worlds) <= _PROOF_WORLDS
        return is_small and min(lengths) <= reach

    def undecided(self) -> list[Property]:
        if is_decided(self.properties, self.found, self.tables):
            return []
        left = [prop for prop in self.properties if prop not in self.found]
        # The current turn may have decided some, whose verdicts come only at its end.
        if self.timed is not None:
            left = self.timed.without_findings(left)
        return [prop for prop in left if prop not in self.account.findings]

    def announceable(self) -> list[Property]:
        if self.searched.worlds > _PROOF_WORLDS and self.undecided():
            return [*self.found]
        return []

    def counts(self) -> Exploration:
        return self.account.largest

    def frontiers(self) -> list[Frontier]:
        return [self.account.frontier]

    def outlook(self) -> Outlook:
        if self.tables.gap:
            return Outlook.ENDLESS
        if self.account.frontier.is_past_peak:
            return Outlook.ENDING
        return Outlook.UNCLEAR

    def conclude(self) -> Report:
        report = self.searched
        if self.stopped == "interrupt" and not (report.worlds or limit_reached()):
            raise KeyboardInterrupt  # There is no result to keep.
        if self.stopped is not None and self.stopped != report.stopped:
            report = report.stopped_by(self.stopped)
        if report.stopped == "worlds" and not self.undecided():
            report = replace(report, stopped="done")
        # Each search has its own property for this.
        raised = [each for prop, each in self.found.items() if prop.sort is Sort.NO_RAISE]
        for prop in report.verdicts:
            if raised and prop.sort is Sort.NO_RAISE:
                of = raised[0].of if raised[0].of.scenario.loose else prop
                self.found.setdefault(prop, replace(raised[0], of=of))
        samplers: list[Any] = [each for each in (self.sampler, self.timed) if each]
        return replace(
            report,
            verdicts=joined_verdicts(report, self.found, self.bounds, samplers),
            seconds=self.seconds,
            handler_calls=self.tables.misses - self.search.misses,
            runs=self.runs,
            warnings=(*report.warnings, *getattr(self.sampler, "warnings", ())),
            held_fixed=self.tables.held_fixed,
        )

    # -- state searches ----------------------------------------------------------------------------

    def _bfs(self, scenario: Scenario, worlds: int, factor: int = 1) -> Turns:
        """Search breadth first, in the round of `worlds` states, up to `factor` times as many."""
        most = min(factor * worlds, self.bounds.max_worlds or factor * worlds)
        bounds = replace(self.search.bounds_left(), max_worlds=most)
        # Hide `progress.found`, because a round's schedule is shortest only within its bound.
        progress = self.progress and partial(self.progress)
        search = Exhaustive(scenario, self.properties, bounds, progress, "exact", False)
        search.meter = Meter(len(search.tables.names))
        plan = search.plan()
        ending: BaseException | None = None
        with search.start(plan) as traversal:
            try:
                stopped = yield from self._advance_in_turns(search, traversal, worlds)
            except (GeneratorExit, KeyboardInterrupt) as error:
                ending = error  # The findings so far still count.
                stopped = self.stopped or "interrupt"
            explored = traversal.finish()
        with interruptible(math.inf):
            self._end_round(search, report_of(search, plan, replace(explored, stopped=stopped)))
        if ending is not None:
            raise ending
        if stopped == "interrupt":
            raise KeyboardInterrupt

    def _advance_in_turns(
        self, search: Exhaustive, traversal: Search, worlds: int
    ) -> Generator[None, None, str | None]:
        """Advance `traversal`, with turns for the timed runs. Return why it has stopped early."""
        is_full = search.scenario is self.scenario
        only_shortens = not self.undecided()
        pauses = marks(1, _PAUSE_GROWTH)
        while True:
            explored = traversal.advance(next(pauses))
            self.account.count(search, explored, is_full)
            if explored.stopped is not None or not explored.waiting:
                return explored.stopped
            if only_shortens:
                continue
            yield
            steps = self._early_timed_steps
            taken = self.timed.steps if self.timed else 0
            if steps >= _TIMED_GROWTH * max(_EARLY_TIMED_STEPS, taken):
                with self.searching():
                    self._adversarial_runs(worlds, steps)
            if not self.undecided():
                return "worlds"

    def _end_round(self, search: Exhaustive, report: Report) -> None:
        """Keep the findings and counts of `search`, which has ended with `report`."""
        self.account.end_round()
        found = {prop: verdict for prop, verdict in report.verdicts.items() if has_run(verdict)}
        if search.scenario is self.scenario:
            self.found |= found
            if report.stopped in _CUT_SHORT and report.worlds < self.searched.worlds:
                report = self.searched.stopped_by(str(report.stopped))
            self.searched = report
            return
        # The levels of a narrowed search are much smaller.
        for prop in found.keys() & search.checker.findings.keys():
            states = search.checker.findings[prop].at + 1
            found[prop] = found_after(found[prop], states, Unit.STATES)
        self._note_narrowed(found)
        self.narrows = report.stopped in ("worlds", "budget") and bool(self.left_out)
        if not self.undecided():  # Keep only its counts: a pass in it proves nothing.
            self.searched = replace(
                self.searched, worlds=report.worlds, steps=report.steps, depth=report.depth
            )

    @cached_property
    def _narrowed(self) -> Scenario:
        return self.scenario.with_new_tables()

    def _search_narrowed(self, worlds: int) -> Turns:
        """Search with fewer choices: no overlapping events, and one value for each random draw.

        The limit on states is a multiple of `worlds`.
        """
        for has_one_value, factor in sorted(_NARROWED_FACTORS.items()):
            if has_one_value != (_ONE_VALUE in self._restrictions):
                continue
            with self.programs.narrowed() as left_out:
                left_out.update(self.left_out)
                self.left_out = left_out
                yield from self._bfs(self._narrowed, worlds, factor)
            if not (self.narrows and self.wants_runs()):
                break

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

    @property
    def _arguments(self) -> dict[str, Any]:
        """The seed of the runs, and where they are made."""
        return {name: getattr(self.policy, name) for name in ("seed", "workers", "executor")}

    def _side_search(self) -> CheckedSearch:
        return CheckedSearch(self.scenario, self.properties, replace(self.bounds, max_worlds=None))

    @property
    def _early_timed_steps(self) -> float:
        """The steps of all adversarial runs that their share of the work so far allows."""
        others = [each for each in self.participants if each is not self.timed]
        work = _EARLY_TIMED_SHARE * work_of(others)
        return max(_EARLY_TIMED_STEPS, work / BUDGET_TIMED_PROGRAM_STEP)

    def _adversarial_runs(self, worlds: int, steps_max: float) -> None:
        """Run a cluster in virtual time up to `steps_max`, after a search of `worlds` states."""
        is_alone = self.programs.is_alone and not self.tables.names[1:]
        if is_alone or self.programs.has_servers or self.tables.externals or self.bounds.within:
            return
        if self.decision is not Decision.GO_ON:
            return
        is_sampled = kind_of(self.tables.gap) is NoteKind.SAMPLED
        proof_worlds = worlds if worlds >= _PROOF_WORLDS else 0
        if steps := _TIMED_STEPS[is_sampled] * (worlds if is_sampled else proof_worlds):
            if self.timed is None:
                bounds = replace(self.search.bounds_left(), by=SimpleNamespace(**self._arguments))
                self.timed = AdversarialRuns(
                    self.scenario, self.properties, bounds, self.ask_budget
                )
                self.participants.append(self.timed)
            most = _TIMED_STEPS_MAX * (self.bounds.max_worlds or steps)
            self.timed.advance(int(min(steps, most, steps_max)), proof_worlds)
            self.take_findings()

    def _run_sampler(self) -> CompleteRuns:
        if not isinstance(runs := self.sampler, CompleteRuns):
            runs = self.sampler = CompleteRuns(self._side_search(), **self._arguments)
            self.participants.append(runs)
        return runs

    def _complete_runs(self, worlds: int, is_last: bool) -> Turns:
        runs = self._run_sampler()
        runs.decided |= self.found.keys()
        if not runs.had_choice and not runs.length:
            yield from self._one_run(runs, _LAST_STEPS if is_last else _GROWTH * worlds)
        if not runs.had_choice:  # All runs are alike, as far as they went.
            return
        if runs.length:
            # At its present pace, the search needs this many more rounds to reach the end of a run.
            depth = self.searched.depth
            rounds = (runs.length - depth) / max(1, depth - self._last_depth)
            steps = 2 ** min(rounds - 1, _STEPS_MAX.bit_length())
        else:
            steps = _STEPS_MIN if self.narrows else _STEPS_IF_ENDLESS
        yield from self._advance(int(worlds * min(_STEPS_MAX, max(_STEPS_MIN, steps))))
        if is_last and self.programs.is_alone and not runs.length:
            yield from self._one_run(runs, _LAST_STEPS)
        count = min(_LAST_RUNS_MAX, worlds // _WORLDS_PER_LAST_RUN)
        while is_last and runs.length and runs.runs < count and self.wants_runs():
            yield from self._one_run(runs, 0)
            yield

    def _one_run(self, runs: CompleteRuns, patience: int) -> Turns:
        runs.patience_min = patience
        yield from self._advance(runs.work + 1)
        runs.patience_min = 0

    def _advance(self, work: int) -> Turns:
        """Make random runs until all so far have cost `work`, in the units of `Sampler.advance`."""
        assert self.sampler is not None
        return turn_of(self.sampler.advance(work), self.wants_runs)
