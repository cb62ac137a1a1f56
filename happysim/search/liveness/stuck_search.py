"""The search for dead states: guided runs reach rare states, and each is then left to recover.

After a guided run, a *probe* spends some of the remaining fault budgets, ends the faults that the
fairness rules end, and continues in virtual time (`stalls.py`). The search needs no bound or view,
because it looks for no cycle.
"""

from __future__ import annotations

import gc
from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from functools import partial
from operator import sub

from happysim.content.plain_text import count_of
from happysim.content.prng import Random
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.episode import Episode, Limits, Plan
from happysim.search.liveness.last_faults import drops_of, with_last_faults, with_needed_losses
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.probe_limit import CutShort, ProbeLimit
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import Stalls, Violation, shortest
from happysim.search.liveness.walk import Lasso
from happysim.search.runs.side_jobs import SideJobs, SideRun
from happysim.search.runs.work import BUDGET_STUCK, STUCK_CALL, STUCK_STATE, STUCK_STEP
from happysim.search.vacuity.observed_runs import faults_of
from happysim.spec.evidence import Seen, count_run, recovery_from
from happysim.spec.liveness.dead_states import PHASES, Trial
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Bounds, Scenario
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The share of guided runs that are probed although they have archived no new state.
_UNFRUITFUL = 0.1
# The share of probes that begin by losing all messages in flight. It is less if a `patient` rule
# keeps those few.
_LOSE_ALL = 0.6
_LOSE_ALL_OF_FEW = 0.2
# The shares of probes that are not hasty, and that are strict too; see `Trial`.
_CAREFUL, _STRICT = 1 / 8, 1 / 48
# The work for each state of an exhaustive search. It is small if that is likely to end, because it
# has a bound or because no timer drives the nodes on.
_SHARE, _SMALL_SHARE = 200, 4
# Wear begins once the last so many runs take so many steps for each new handler call.
_RECENT_RUNS, _STEPS_PER_CALL, _WEAR_MAX = 32, 16, 20_000
# The search ends once so many runs in a row have reached nothing new.
_QUIET_RUNS = 1000
# An episode ends after this many handler calls of its probes, to free their memory.
_CALLS_MAX = 60_000
# It also ends once a delay has grown to this many seconds, before a back-off overflows.
_DELAY_MAX = 1e100


def has_timers(tables: Tables) -> bool:
    """Return whether a process of `tables` may set a timer."""
    return any(e.site.timers or isinstance(e, ScriptProcess) for e in tables.processes)


def stuck_work(tables: Tables, bounds: Bounds, states: int) -> int:
    """Return the work that is due to a `StuckSearch` once an exhaustive one has `states` states."""
    may_end = not has_timers(tables) or bounds.has_size_bound or bounds.max_depth is not None
    work = states * (_SMALL_SHARE if may_end else _SHARE)
    return work if bounds.max_worlds is None else min(work, STUCK_STATE * bounds.max_worlds)


class Prober:
    """Makes the `probes` for the liveness property `prop`, determined by `seed`.

    Attributes:
        limit: The limit on each probe. By default there is none.
    """

    def __init__(self, prop: Property, seed: int, limit: ProbeLimit | None = None) -> None:
        self.limit = limit or ProbeLimit()
        # Otherwise a message can wait for free, and the probe decides whether it is lost.
        self._has_patience = prop.liveness.has_patience
        self.probes, self.random = 0, Random(seed, "probes")
        # What happened in the current run and its probe, if that is observed.
        self.seen: Seen | None = None
        # Continues a run whose faults have ended.
        self.examine: Callable[[Stalls, Prefix, Trial, int], Lasso | Violation | None] = (
            Stalls.probe
        )

    def probe(self, stalls: Stalls, prefix: Prefix) -> Lasso | Violation | None:
        """Add some last faults to `prefix`. Return the counterexample that follows, if any.

        Raises `CutShort` at the `limit`.
        """
        stalls.dead.steps.spend = self.limit.spend
        random = self.random
        ended = with_last_faults(prefix, random).repaired(random.choice)
        if ended is None:
            return None
        if self.seen is not None:
            self.seen |= faults_of(ended.schedule) | recovery_from(ended.state.world)
        care = random.unit()
        trial = Trial(random.below(PHASES), care < _STRICT, is_hasty=care >= _CAREFUL)
        share = _LOSE_ALL_OF_FEW if self._has_patience else _LOSE_ALL
        if random.unit() < share and drops_of(ended):
            self.probes += 1
            ended = with_needed_losses(
                ended, partial(stalls.fails_once, trial, self.probes), random
            )
            if ended is not None and self.seen is not None:
                self.seen |= faults_of(ended.schedule)
        else:
            if stalls.dead.goal == "once" and not ended.is_waiting:
                return None
            self.probes += 1
        return None if ended is None else self.examine(stalls, ended, trial, self.probes)


class StuckSearch(Prober):
    """An endless series of probes for the liveness property `prop`, determined by `seed`.

    The first episode (series of guided runs) shares the cached steps of `scenario`. `work`
    estimates the cost so far. `worn_work` counts runs for more, the fewer handler calls they need:
    an exhaustive search is then likely to end, and should get the time. The last `quiet_runs` of
    all `runs` reached nothing new. `suspicion` is as for `Stalls`.
    """

    def __init__(
        self,
        scenario: Scenario,
        prop: Property,
        bounds: Bounds,
        seed: int,
        limit: ProbeLimit | None = None,
    ) -> None:
        super().__init__(prop, seed, limit)
        self.prop, self.seed = prop, seed
        self.bounds = replace(bounds, by=None, uses_up=True)
        self.scenario = scenario
        self.runs = self.quiet_runs = self.undecided = self._episodes = 0
        self.work = self.worn_work = 0
        self.suspicion: Suspicion | None = None
        self.seen_marks = 0
        # Moving sums over the recent runs.
        self._steps = self._calls = 0
        self._begin_episode()

    @property
    def summary(self) -> str:
        """What was tried so far, for a verdict."""
        text = f"{count_of(self.probes, 'timed run')} from rare states"
        undecided = f", {self.undecided:,} too long to decide" if self.undecided else ""
        return f"{text} (none stuck{undecided})"

    @property
    def is_saturated(self) -> bool:
        """Whether further runs are unlikely to reach anything new."""
        return self.quiet_runs >= _QUIET_RUNS

    def run_beside(self, jobs: SideJobs) -> list[tuple[str, Lasso | Violation]]:
        """Like `run`, but take the run from `jobs` if they are due."""
        if not jobs.is_due(STUCK_STEP * self.work - jobs.work):
            return self.run()
        series = partial(_series, self.scenario, self.prop, self.limit.for_jobs())
        if (run := jobs.next_run(series)) is None:
            self.quiet_runs = _QUIET_RUNS  # The time is up.
            return []
        worn_work, probes, undecided = run.counts
        self.runs, self.probes = self.runs + 1, self.probes + probes
        self.work, self.worn_work = self.work + run.work // STUCK_STEP, self.worn_work + worn_work
        self.undecided += undecided
        self.seen_marks |= run.seen_marks
        self.suspicion = shortest(self.suspicion, run.suspicion)
        return [*run.found]

    def run(self) -> list[tuple[str, Lasso | Violation]]:
        """Make a guided run and its probe. Return each finding, with its initial state's name."""
        if self._episode.is_over or self._stalls.dead.steps.calls > _CALLS_MAX:
            slowest = self._stalls.dead.slowest
            self._begin_episode()
            self._stalls.dead.slowest = slowest
            gc.collect()  # Tables are cyclic, and collections are rare during a search.
        with self._episode.search.setting_uses_up():
            return [*self._run()]

    def _run(self) -> Iterator[tuple[str, Lasso | Violation]]:
        episode = self._episode
        before = self._counts()
        surcharges = episode.search.tables.surcharges
        charged = surcharges.total
        self.limit.begin()
        self.seen = run.seen if (run := episode.run()) else None
        for hit in episode.result.hits.values():
            yield self._roots[hit.start][0], Violation(hit.schedule)
        episode.result.hits.clear()
        if self._counts()[2] > before[2] or self.random.unit() < _UNFRUITFUL:
            name, root = self._roots[episode.start]
            if found := self._counted_probe(self._last_run(root)):
                yield name, found
        count_run(self.bounds, self.seen)
        self.seen_marks |= self._stalls.space.seen_marks
        steps, calls, entries = map(sub, self._counts(), before)
        self._charge(steps, calls, entries, surcharges.total - charged)

    def _charge(self, steps: int, calls: int, entries: int, surcharge: int = 0) -> None:
        """Add a run with these numbers of `steps`, handler `calls` and new archive `entries`."""
        self.runs += 1
        self.quiet_runs = 0 if calls or entries else self.quiet_runs + 1
        self._steps += steps - self._steps // _RECENT_RUNS
        self._calls += calls * _RECENT_RUNS - self._calls // _RECENT_RUNS
        staleness = self._steps * _RECENT_RUNS // (_STEPS_PER_CALL * (1 + self._calls))
        work = steps + STUCK_CALL * (1 + calls) + surcharge // BUDGET_STUCK
        if self.limit.is_reached:  # The counts lack the last continuation.
            work = max(work, self.limit.spent // BUDGET_STUCK + 1)
        self.work += work
        self.worn_work += work * min(1 + staleness**2, _WEAR_MAX)

    def _counts(self) -> tuple[int, int, int]:
        """Return this episode's steps, handler calls and archived states."""
        steps, calls, _, entries = self._episode.runs.counts()
        dead = self._stalls.dead
        return steps + dead.steps_taken, calls + dead.steps.calls, entries

    def _last_run(self, prefix: Prefix) -> Prefix:
        """Follow the last guided run from `prefix`, as far as its steps are allowed."""
        episode = self._episode
        for choice in episode.model.schedule(episode.runs.steps()):
            if (after := prefix.then(choice)) is None:
                break
            prefix = after
        episode.is_over |= any(high > _DELAY_MAX for _, high in prefix.delays.values())
        return prefix

    def _counted_probe(self, prefix: Prefix) -> Lasso | Violation | None:
        """Probe `prefix`, and note if that was too long to decide."""
        dead = self._stalls.dead
        undecided = dead.undecided
        try:
            found = self.probe(self._stalls, prefix)
        except CutShort:
            self.undecided += 1
            found = None
        else:
            self.undecided += dead.undecided > undecided
        self.suspicion = shortest(self.suspicion, self._stalls.suspicion)
        return found

    def _begin_episode(self) -> None:
        prop = self.prop
        scenario = self.scenario.with_new_tables() if self._episodes else self.scenario
        search = CheckedSearch(scenario, [prop] if prop.sort is Sort.MONITOR else [], self.bounds)
        space = ProductSpace(prop, search.tables, self.bounds.within, search.history)

        def progress(world: World) -> Hashable:
            if self._has_patience:
                _ = world.faults_left  # A lost message must differ from one that is in flight.
            if space.is_monitor:
                return None
            is_good = space.good.judge(world) is None
            asks = space.asks.judge(world) is None
            space.noted_marks(not is_good, asks)
            return is_good, asks

        def is_patient(timer: Choice) -> bool:
            return space.labels.duty(timer).is_patient

        patience = is_patient if self._has_patience else None
        plan = Plan(scenario, (), self.bounds, self.seed, progress, True, patience)
        self._episode = Episode(search, search.checker, plan, self._episodes, Limits())
        self._roots = [(k, Prefix(space, space.first(each))) for k, each in search.starts.items()]
        self._stalls = Stalls(space)
        self._episodes += 1


def _series(
    scenario: Scenario, prop: Property, limit: ProbeLimit, bounds: Bounds, seed: int
) -> Iterator[SideRun]:
    """Yield the runs of a job; see `StuckSearch.run_beside`."""
    scenario = scenario.with_new_tables()
    search = StuckSearch(scenario, prop, bounds, seed, limit)
    while True:
        work, worn = search.work, search.worn_work
        probes, undecided = search.probes, search.undecided
        found = search.run()
        counts = search.worn_work - worn, search.probes - probes, search.undecided - undecided
        work = STUCK_STEP * (search.work - work)
        yield SideRun(
            work,
            counts,
            (*found,),
            search.suspicion,
            seen_marks=search.seen_marks,
            notes=scenario.tables.step_notes,
        )
