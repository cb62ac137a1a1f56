"""The portfolio: breadth-first search, interleaved with random and guided runs once it is large.

One loop advances the search to a *mark*, a number of expanded states, and then gives the samplers
the work that is due at that mark. A kernel may overshoot a mark, even to the end of the search. So
a turn ignores what the search has found beyond its mark, and every mark that the search has passed
gets its turn. That keeps the results independent of the kernel and of its threads. A few early
turns come at numbers of visited states instead, by the same rules.

`_Interleaving.searchers_for` lists the samplers, each with its turns.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain
from typing import Any

from happysim.cluster.executors import check_executor
from happysim.errors import ScenarioError
from happysim.kernel.contract import Exploration, Plan, Search
from happysim.model.note import info
from happysim.search.checked_search import CheckedSearch
from happysim.search.exhaustive import EXTERNAL_STOPS, Exhaustive
from happysim.search.guided.episode import Limits
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.search.liveness.recovery_runs import RecoveryRuns
from happysim.search.liveness.stuck_search import stuck_work
from happysim.search.programs.rounds import ProgramRounds, has_programs
from happysim.search.property_checker import STATE_SORTS
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.random_runs import check_counts, check_seed
from happysim.search.runs.sampler import HEAD_START, Sampler, Searcher, Turn, marks, samplers_of
from happysim.search.strategies.bfs import TOO_COARSE, Bfs, report_of
from happysim.search.strategies.guided import Guided
from happysim.search.strategies.uniform import uniform
from happysim.spec.liveness.recovery_search import RecoverySearch, recoveries_in
from happysim.spec.policy import LivenessSearch, announcer_of, register_policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import STOPPED, stop_in
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# A search with a state constraint is likely to end, so guided runs get less work during its first
# this many states.
_BOUNDED_STATES = 1 << 16
# Guided runs get an early turn when the visited states reach these multiples of the head start,
# provided that the head start divided by `_EARLY_MARK` is expanded by then.
_EARLY_TURNS, _EARLY_MARK = (1, 2, 4), 32
# A search with `max_depth` is sure to end, and has no use for the steps beyond its depth. So its
# samplers get one unit of work for this many states.
_DEPTH_BOUNDED = 32
_RUNS_PER_TICK = 16
# A state costs this many others if `recovers` searches from it. So the search for dead states gets
# its first turn after only `_FEW` of them.
_RECOVERY_STATE, _FEW = 4, 64
# Samplers get their work divided by this in a search by fields, whose states are that much cheaper
# than the handler calls of a run.
_BY_FIELD = 32


@dataclass(frozen=True)
class Portfolio(Bfs):
    """The default strategy: BFS interleaved with random and guided runs; see `portfolio`.

    Liveness properties and monitors use a graph search, and a search for dead states, instead.
    """

    seconds: float | None = None
    seed: int = 1
    head_start: int = HEAD_START
    workers: int | None = field(default=None, compare=False)

    @property
    def seconds_max(self) -> float | None:
        """See `Capabilities`."""
        return self.seconds

    @property
    def liveness_search(self) -> LivenessSearch:
        """See `Capabilities`."""
        monitors = Guided(self.seed, workers=self.workers)
        return replace(super().liveness_search, runs=uniform(self.seed), monitors=monitors)

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        bounds = self.limited(bounds)
        if properties and has_programs(scenario) and not (self.checkpoint or self.resume):
            return self._in_rounds(scenario, properties, bounds, progress)
        try:
            with self._prepared(scenario, properties, bounds, progress) as (search, plan):
                if not properties or self.reduce or self.executor is not None:
                    return report_of(search, plan, search.visit(plan))
                interleaving = _Interleaving(self, search)
                return interleaving.joined(report_of(search, plan, interleaving.visit(plan)))
        except TOO_COARSE as error:
            return self._started_over(error, scenario, properties, bounds, progress)

    def _in_rounds(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None,
    ) -> Report:
        """Check `properties` over a `scenario` with programs; see `ProgramRounds`."""
        places = {"workers": self.workers, "executor": self.executor}
        rounds = ProgramRounds(scenario, properties, bounds, progress, self.seed, **places)
        report = rounds.report()
        if rounds.sampler is None or report.stopped not in STOPPED:
            return report
        verdicts = {
            prop: _with_coverage_text(each, report, bounds, [rounds.sampler])
            for prop, each in report.verdicts.items()
            if isinstance(each, Unknown)
        }
        return replace(report, verdicts={**report.verdicts, **verdicts})

    def in_one_process(self) -> Portfolio:
        """See `Capabilities`."""
        return replace(self, workers=1, executor=None)

    def limited(self, bounds: Bounds) -> Bounds:
        """Return `bounds` with at most the portfolio's own time limit."""
        if self.seconds is None:
            return bounds
        return replace(bounds, seconds=min(self.seconds, bounds.seconds or math.inf))


class _Interleaving:
    """An exhaustive search, and the random and guided runs (`Sampler`s) that take turns with it."""

    def __init__(self, policy: Portfolio, search: Exhaustive) -> None:
        self.policy, self.search = policy, search
        self.properties = search.properties[:-1]
        self.deadline = search.began + (search.bounds.seconds or math.inf)
        # The present turn counts only findings in this many expanded states, and this many visited.
        self.mark, self.visited = policy.head_start, 0
        self.searchers = self.searchers_for(search)
        self.announced: set[Property] = set()
        self.is_decided = self.is_interrupted = False
        self.explored, self.ticks = Exploration(), 0

    def searchers_for(self, search: Exhaustive) -> list[Searcher]:
        """Return the searches that take turns with `search`, each with its share of the work.

        If several of them find a property, the first in the list counts. The turns of at least
        one must never end.
        """
        head_start = self.policy.head_start
        random = (Turn(at, _random_work(search, at)) for at in marks(head_start))
        if search.tables.has_programs:
            return [Searcher(self.mixed_runs, random)]
        guided = (Turn(at, _guided_work(search, at)) for at in marks(head_start))
        # With many successors per state, it takes long to expand the first `head_start` states.
        early = [
            Turn(head_start // _EARLY_MARK, _guided_work(search, visited // 2), visited)
            for visited in (head_start * each for each in _EARLY_TURNS)
        ]
        return [
            # A turn without work only creates the sampler.
            Searcher(self.mixed_runs, chain([early[0]._replace(work=0)], random)),
            Searcher(self.guided_search, chain(early, guided)),
            *(
                Searcher(partial(self.recovery_runs, prop, each), self.recovery_turns())
                for prop in self.properties
                for each in recoveries_in(prop)
            ),
        ]

    def recovery_turns(self) -> Iterator[Turn]:
        tables, bounds = self.search.tables, self.search.bounds
        return (Turn(at, stuck_work(tables, bounds, _RECOVERY_STATE * at)) for at in marks(_FEW))

    def recovery_runs(self, prop: Property, recovery: RecoverySearch) -> RecoveryRuns:
        return RecoveryRuns(self.side_search(), prop, recovery, self.policy.seed)

    @property
    def samplers(self) -> list[Sampler]:
        return samplers_of(self.searchers)

    def visit(self, plan: Plan) -> Exploration:
        """Alternate between the search of `plan` and the samplers, and return the search's counts.

        It ends when the search does, or when every property is decided.
        """
        divisor = _BY_FIELD if self.search.is_by_field(plan) else 1
        with self.search.start(plan) as search:
            try:
                while not self.is_decided:
                    due = self.next_turns()
                    is_reached = self.advance_to(search, due[0][1])
                    if not is_reached and not self.visited:
                        break
                    for each, turn in due:
                        if is_reached:
                            self.take_turn(self.started(each), math.ceil(turn.work / divisor))
                        each.end_turn()
                    self.is_decided = is_reached and not self.undecided()
            except KeyboardInterrupt:
                self.is_interrupted = True
            return search.finish()

    def next_turns(self) -> list[tuple[Searcher, Turn]]:
        """Return the searchers that have a turn at the next pause of the search, with their turns.

        The order of the pauses must not depend on the kernel. So those at numbers of visited states
        all come just before the one at `head_start` expanded states.
        """

        def place(turn: Turn) -> tuple[int, ...]:
            if turn.visited:
                return self.policy.head_start, 0, turn.visited, turn.expanded
            return turn.expanded, 1

        turns = [(each, each.turn) for each in self.searchers if each.turn is not None]
        first = min(place(turn) for _, turn in turns)
        return [(each, turn) for each, turn in turns if place(turn) == first]

    def advance_to(self, search: Search, turn: Turn) -> bool:
        """Advance `search` until `turn` is due. Return False if it ends before that."""
        self.mark, self.visited = turn.expanded, turn.visited
        wanted = self.mark + 1
        while True:
            explored = self.explored = search.advance(wanted)
            if explored.worlds > self.visited or explored.stopped or not explored.waiting:
                break
            wanted = explored.expanded + explored.expanded // 2 + 1
        is_past = explored.worlds > self.visited and explored.expanded > self.mark
        return is_past and explored.stopped not in EXTERNAL_STOPS

    def started(self, searcher: Searcher) -> Sampler:
        if not self.samplers:  # From now on, local states are not numbered in the search's order.
            tables = self.search.tables
            tables.states_in_order = [len(each) for each in tables.states]
        return searcher.started()

    def mixed_runs(self) -> MixedRuns:
        return MixedRuns(self.side_search(), self.policy.seed)

    def guided_search(self) -> GuidedSearch:
        side, policy = self.side_search(), self.policy
        if self.search.symmetry is not None:
            # The search's checker evaluates every symmetric image, which needs whole states.
            side.checker = side.checker_of(side.properties)
        # A checkpoint replays the tables' steps in order, so guided runs must not add partial ones.
        has_checkpoints = policy.checkpoint or policy.resume
        limits = Limits(steps=self.search.bounds.max_worlds or Limits().steps)
        options = Options(policy.seed, limits=limits, workers=policy.workers, tick=self.tick)
        return GuidedSearch(side, options, None if has_checkpoints else side.checker)

    def tick(self, _: object = None) -> None:
        """Report the exhaustive search's counts now and then, while runs are made instead of it."""
        self.ticks += 1
        if self.search.progress is not None and self.ticks % _RUNS_PER_TICK == 0:
            self.search.progress(self.explored)

    def side_search(self) -> CheckedSearch:
        """Return a context for random runs: it shares the search's caches, but not its findings."""
        search = self.search
        bounds = replace(
            search.bounds, max_worlds=None, history=search.history, uses_up=search.uses_up
        )
        side = CheckedSearch(search.scenario, self.properties, bounds)
        side.began = search.began
        side.properties, side.checker = search.properties, search.checker.fork()
        side.needs_all_steps |= bool(self.policy.checkpoint or self.policy.resume)
        return side

    def take_turn(self, sampler: Sampler, work: int) -> None:
        """Make runs of `sampler` until they have cost `work` in all, or are no longer needed."""
        if not self.wants_runs():
            return
        for _ in sampler.advance(work):
            self.announce(sampler)
            self.tick()
            if not self.wants_runs():
                return

    def wants_runs(self) -> bool:
        return bool(self.undecided()) and time.perf_counter() <= self.deadline

    def undecided(self) -> set[Property]:
        """Return the properties that no run has decided, nor the search in `found_before_mark`."""
        sampled = (each.found for each in self.samplers)
        return set(self.properties).difference(self.found_before_mark(), *sampled)

    def found_before_mark(self) -> set[Property]:
        """Return the properties that the exhaustive search decided before its planned pause.

        Later findings are ignored, because they depend on how far the kernel ran past that point.
        """
        findings = self.search.checker.findings
        checked = max(self.mark, self.visited)
        return {
            prop
            for prop, found in findings.items()
            if found.at < (checked if prop.sort in STATE_SORTS else self.mark)
        }

    def announce(self, sampler: Sampler) -> None:
        """Pass new verdicts of `sampler` to `progress.found`, unless the search has them too."""
        found = announcer_of(self.search.progress)
        for prop in sampler.found:
            if found and prop not in self.announced and prop not in self.search.checker.findings:
                self.announced.add(prop)
                found(prop, partial(sampler.found.__getitem__, prop))

    def joined(self, report: Report) -> Report:
        """Add the random and guided runs' verdicts and counts to the search's `report`."""
        if self.is_interrupted and report.stopped != "interrupt":
            report = report.stopped_by("interrupt")
        verdicts = {prop: self.verdict(report, prop) for prop in report.verdicts}
        if self.is_decided:
            # The counts of the search depend on how far the kernel overshot the mark.
            report = next((s for s in self.samplers if s.found), self.samplers[0]).report()
        runs = sum(each.runs for each in self.samplers)
        seconds = time.perf_counter() - self.search.began
        ran = {name: True for each in self.samplers for name, has in each.handlers.items() if has}
        return replace(report, verdicts=verdicts, runs=runs, seconds=seconds, handlers=ran)

    def verdict(self, report: Report, prop: Property) -> Verdict:
        """Return the verdict on `prop`, from the exhaustive search's `report` or from a run.

        If both have a schedule, the search's is preferred, because it is shortest.
        """
        verdict = report[prop]
        if self.is_decided and prop not in self.found_before_mark():
            verdict = Unknown(prop, reason="the search ended when every other property was decided")
        if isinstance(verdict, Broken | Holds) and verdict.schedule is not None:
            return verdict
        for sampler in self.samplers:
            if prop in sampler.found:
                return sampler.found[prop]
        is_cut_short = report.stopped in STOPPED and not self.is_decided
        if isinstance(verdict, Unknown) and is_cut_short:
            return _with_coverage_text(verdict, report, self.search.bounds, self.samplers)
        return verdict


def _random_work(search: Exhaustive, mark: int) -> int:
    """Return the total work of the random runs once `search` has expanded `mark` states."""
    if search.bounds.max_depth:
        return math.ceil(mark / _DEPTH_BOUNDED)
    if search.tables.has_programs:
        return math.ceil(mark / 2)
    return min(math.ceil(mark / 2), (mark + 2 * HEAD_START) // 4)


def _guided_work(search: Exhaustive, mark: int) -> int:
    """Return the total work of the guided runs once `search` has expanded `mark` states.

    They take about three quarters of the time, for as long as they keep reaching new local states.
    """
    if search.bounds.max_depth:
        return math.ceil(mark / _DEPTH_BOUNDED)
    held_back = 0 if search.bounds.within is None else min(mark, _BOUNDED_STATES)
    return (5 * mark - 4 * held_back) // 2


def _with_coverage_text(
    verdict: Unknown, report: Report, bounds: Bounds, samplers: Sequence[Sampler]
) -> Unknown:
    """Add the depth and the runs that were covered to the `verdict` of a stopped search."""
    # An initial state has depth 1, and the deepest level is incomplete. Quiescence is detected one
    # level later, when a state is expanded.
    choices = report.depth - 2 - (verdict.of.sort is Sort.QUIESCENT)
    if not samplers and (choices < 1 or report.stopped != "seconds"):
        return verdict
    runs = f"run of up to {max(choices, 0):,} step{'s' * (choices != 1)}"
    runs += " within the state constraint" * (bounds.within is not None)
    is_sought = verdict.of.sort is Sort.REACHABLE
    covered = f"no {runs} reaches it" if is_sought else f"no violation in any {runs}"
    if active := [each for each in samplers if each.runs]:
        drawn = " and ".join(each.summary for each in active)
        covered += f", {'nor do' if is_sought else 'nor in'} {drawn}"
        covered += "".join(f"; {each.outlook}" for each in active if each.outlook)
    notes = (*verdict.notes, *(info(note) for each in samplers for note in each.notes))
    stop = stop_in(verdict.reason)
    if stop is None:
        return replace(verdict, reason=f"{verdict.reason}; {covered}", notes=notes)
    advice = stop.advice
    if report.stopped == "seconds":
        advice = "; allow more time" + ", or bound it with within=" * (bounds.within is None)
    stop = replace(stop, after=f"{stop.after}; {covered}", advice=advice)
    return replace(verdict, reason=stop.reason, notes=notes)


@register_policy
def portfolio(
    seconds: float | None = None,
    seed: int = 1,
    *,
    workers: int | None = None,
    executor: Any = None,
) -> Portfolio:
    """Return the default strategy: breadth-first search, interleaved with guided and random runs.

    For the first 32,768 states it is exactly `bfs()`. After that, the runs get a turn whenever the
    search has grown by half. Those of `guided` take most of the time while they keep reaching new
    local states, and little once they do not. They get less in the first 65,536 states of a search
    with `within`, and little with `max_depth`.

    Of the random runs, `delays`, `uniform` and `pct(depth=5)` have equal shares, with runs of 25 to
    100 steps (up to 400 for `delays`). If the scenario has timers and no `within`, simulations of
    1,000 to 16,000 events get a share too. They use only the faults that the scenario declares, and
    a violation counts only after an untimed replay.

    Programs get complete random runs instead, as soon as their search has 16 states. The runs keep
    no states. They schedule threads, tasks, connections and programs by a mix of stalls, priorities
    and uniform draws, with all fault budgets. They get up to half of the time, and more while the
    search is far from the end of a run. Several programs without a real server also get a search
    that has one value for each random draw and clock read, and no overlapping events. Random runs
    of external nodes, and of programs beside nodes, compute only the step that they take.

    `Holds` always comes from the exhaustive search, with its counts. A counterexample from a
    run has a note that says so. It respects `within`, but need not be shortest and may be deeper
    than `max_depth`; use `bfs()` if it must be shortest.

    Turns are measured in work, not time, so the results are the same on every machine and kernel.

    Args:
        seconds: A wall-clock limit. When it is reached, the verdict is `Unknown` and says what was
            covered.
        seed: Seeds the guided and the random runs.
        workers: The number of processes for guided runs and for the runs of programs; by default
            one per CPU. They start only in searches of several million states, or once the runs of
            programs take seconds.
        executor: Makes the runs of programs, as for `swarm`. A scenario without programs is
            searched as by `bfs(executor=...)`.

    Raises:
        ScenarioError: If `seconds` or `workers` is not positive, or the seed is not an integer.
    """
    is_number = isinstance(seconds, int | float) and not isinstance(seconds, bool)
    if seconds is not None and not (is_number and seconds > 0):
        raise ScenarioError(f"portfolio(seconds={seconds!r}): give a number above 0, or None")
    check_seed("portfolio", seed)
    check_counts("portfolio", workers=1 if workers is None else workers)
    check_executor(executor, workers)
    return Portfolio(seconds=seconds, seed=seed, workers=workers, executor=executor)
