"""Decides whether a changed run passes. It is first continued as far as its property needs."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace

from happysim.model.choice import Choice
from happysim.model.raised import is_deadlock
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import QUICK_RUNS, Stalls
from happysim.search.run_checker import RunChecker, checker_of
from happysim.search.runs.work import RECOVERY_COST, call_cost
from happysim.search.schedule import follow_under
from happysim.search.timing.liveness import TimedStalls
from happysim.search.timing.plans import Follower
from happysim.search.validation import forbidden_step
from happysim.spec.liveness.continuation import Ending
from happysim.spec.liveness.dead_states import Trial
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.trace.explanation.changed_runs import ChangedRun, TimedRun
from happysim.trace.needs import Schedule
from happysim.worlds.world import World

# The most steps that are added to bring a run to rest.
_RESTING_MAX = 100
# In cached steps: `converges` checks a state by a short run from it.
_CONVERGENCE_COST = 20
# To scan so many messages in flight costs one cached step.
_MESSAGES_PER_STEP = 16


class SafetyEnding:
    """Checks changed runs from `world` for the property of `verdict`.

    `follower` makes those runs if they are timed. `work` counts the steps that it has checked.
    """

    def __init__(self, verdict: Broken, world: World) -> None:
        prop = verdict.of
        self.work = 0
        self._verdict = verdict
        self._world = world
        # `within` only bounds a search, and a run that goes well often gets further.
        self._rules = verdict.rules.beyond_bound()
        is_timed = self._rules.kind is RunKind.TIMED
        self.follower = Follower(world, prop, self._rules) if is_timed else None
        self._needs_rest = prop.sort is Sort.QUIESCENT or is_deadlock(verdict.reason)
        is_of_states = prop.sort in (Sort.ALWAYS, Sort.QUIESCENT)
        self._checker = _CachedChecker(prop) if is_of_states and not is_timed else None

    def fails(self, run: ChangedRun) -> bool:
        """Return whether `run`, which has no change, fails."""
        return run.has_failed or not self._passes(run.schedule)

    def passing_run(self, run: ChangedRun) -> Schedule | None:
        """Return the steps of `run` if the scenario allows them and they pass."""
        if self._needs_rest and not self._bring_to_rest(run):
            return None
        schedule = run.schedule
        if isinstance(run, TimedRun):
            # A handler that reads its clock is called again, and each step scans the lost messages.
            in_flight = len(run.deliveries()) // _MESSAGES_PER_STEP
            self.work += len(schedule) * (call_cost(self._world) + in_flight)
        is_passing = self._passes(schedule) and is_allowed(self._verdict, schedule)
        return schedule if is_passing else None

    def _passes(self, schedule: Schedule) -> bool:
        checker = self._checker
        self.work += len(schedule)
        run = follow_under(self._rules, self._world, schedule, self._verdict.of, checker=checker)
        if checker is not None:
            self.work += checker.take_work()
        return run.wrong is None and len(run.worlds) > len(run.schedule)

    def _bring_to_rest(self, run: ChangedRun) -> bool:
        """Continue `run` up to a state in which the property applies. Return whether it is one."""
        # `converges` continues each state by itself, and further actions would be updates.
        is_of_convergence = bool(self._verdict.of.divergence)
        is_duplicating = self._world.tables.network.kind == "duplicating"
        delivered: set[Choice] = set()
        for _ in range(_RESTING_MAX):
            self.work += 1
            waiting = (choice for choice in run.deliveries() if choice not in delivered)
            if delivery := next(filter(run.deliver, waiting), None):
                if is_duplicating:
                    delivered.add(delivery)
            elif is_of_convergence or not run.take_any():
                break
        if is_of_convergence or run.has_failed:
            return not run.has_failed
        return follow_under(self._rules, self._world, run.schedule).world.is_terminal


class _CachedChecker(RunChecker):
    """Checks `prop` once in each state, because changed runs share most of their states."""

    def __init__(self, prop: Property) -> None:
        self._checker = checker_of(prop)
        self._memoized = MemoizedProperty.of(prop) if prop.sort is Sort.ALWAYS else None
        self._results: dict[Hashable, str | None] = {}
        self._cost = _CONVERGENCE_COST if prop.divergence else 1
        self._cost += RECOVERY_COST * len(recoveries_in(prop))
        self._counted = 0

    def first(self, world: World) -> str | None:
        key = world.cells, world.ledger, world.history_number
        if key not in self._results:
            memoized = self._memoized
            self._results[key] = memoized(world).wrong if memoized else self._checker.first(world)
        return self._results[key]

    def take_work(self) -> int:
        """Return the work of the checks since the last call."""
        new = len(self._results) - self._counted
        self._counted += new
        return self._cost * new


class LivenessEnding:
    """Like `SafetyEnding`, for a lasso or a stall in `space`. A run passes by reaching its goal."""

    def __init__(self, verdict: Broken, world: World, space: ProductSpace) -> None:
        self._verdict = verdict
        self._world = world
        self._rules = verdict.rules.beyond_bound()
        self._stalls: Stalls
        self.follower: Follower | None = None
        self._speeds: tuple[bool, ...] = (False,)
        if self._rules.kind is RunKind.TIMED:
            self._stalls = TimedStalls(space, world, self._rules)
            self.follower = self._stalls.follower
            self._speeds = self._stalls.speeds
        else:
            self._stalls = Stalls(space)
        self._root = Prefix(space, space.first(world))
        self._is_slow = False
        self._continues = True

    @property
    def work(self) -> int:
        """The work of all continuations."""
        dead = self._stalls.dead
        return dead.steps_taken + call_cost(self._world) * dead.steps.calls

    def fails(self, run: ChangedRun) -> bool:
        """Return whether `run`, which has no change, fails. Choose how runs are continued."""
        seeds = range(QUICK_RUNS if self._verdict.cycle else 1)
        for is_slow in self._speeds:
            self._is_slow = is_slow
            prefix = self._prefix(run)
            if prefix is None:
                return False
            if all(self._recovered(prefix, seed) is None for seed in seeds):
                return True
        # The run fails only by the order in its cycle, so any other order would seem to help.
        self._continues = False
        return prefix is not None and prefix.is_waiting and not self._stalls.space.stays

    def passing_run(self, run: ChangedRun) -> Schedule | None:
        """Return the steps of `run` and those up to its goal, if the scenario allows them."""
        prefix = self._prefix(run)
        if prefix is None:
            return None
        if self._continues:
            prefix = self._recovered(prefix, 0)
        if prefix is None or (prefix.is_waiting and not self._stalls.space.stays):
            return None
        schedule = prefix.schedule
        return schedule if is_allowed(self._verdict, schedule) else None

    def _prefix(self, run: ChangedRun) -> Prefix | None:
        if isinstance(run, TimedRun) and isinstance(self._stalls, TimedStalls):
            return self._stalls.at(run.point.moment, self._is_slow)
        return self._root.along(run.schedule)

    def _recovered(self, prefix: Prefix, seed: int) -> Prefix | None:
        """Return `prefix` with a continuation without new faults, if that reaches the goal."""
        repaired = prefix.repaired()
        if repaired is None:
            return None
        rest = self._stalls.dead.run(repaired.start, Trial(), seed, self._stalls.patience)
        return repaired.along(rest.schedule) if rest.ending is Ending.RECOVERED else None


def is_allowed(verdict: Broken, schedule: Schedule) -> bool:
    """Return whether the validators accept `schedule` as a run of the scenario of `verdict`."""
    return forbidden_step(replace(verdict, schedule=schedule)) is None
