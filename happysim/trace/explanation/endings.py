"""Continues a nearest run as far as its property needs, and decides whether it passes."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from itertools import product
from typing import Any

from happysim.model.raised import is_deadlock
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import QUICK_RUNS, Stalls
from happysim.search.run_checker import checker_of
from happysim.search.runs.work import call_cost
from happysim.search.timing.liveness import TimedStalls
from happysim.spec.liveness.continuation import Ending
from happysim.spec.liveness.dead_states import ROUNDS, Trial
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.trace.explanation.changed_run import ChangedRun, Sequel
from happysim.trace.explanation.states import Refuted, Stepper
from happysim.trace.explanation.timed_run import TimedRun
from happysim.trace.needs import Schedule
from happysim.worlds.world import World

# A run that has to come to rest takes each timer and action up to this often.
_RESTING_TURNS = 1_000
# The work of `converges` that takes as long as a cached step.
CONVERGENCE_WORK_PER_STEP = 30
# A goal has to be reached within the rounds after which a search calls a state dead.
_LONG_ROUNDS = 96
# A continuation for liveness takes this many steps in the time of a cached step of a changed run.
_STEPS_PER_STEP = 2

# The evidence for a need. It is only built if it is shown, because that repeats a timed run.
Evidence = Callable[[], Schedule]


class SafetyEnding:
    """Continues the runs of `stepper`, for the safety property or the `converges` of `verdict`.

    If it `is_brief`, it takes no timer or action unless the run has to come to rest. `last` is the
    state in which the run of `verdict` ends.
    """

    def __init__(self, verdict: Broken, last: World, stepper: Stepper, is_brief: bool) -> None:
        prop = verdict.of
        self._prop = prop
        self._checker = checker_of(prop)
        self._needs_rest = prop.sort is Sort.QUIESCENT or is_deadlock(verdict.reason)
        # Beside a heartbeat no run comes to rest, so it is enough that the cycle does not form.
        self._is_of_cycle = prop.judge_cycles(last) is not None
        self._turns_max = 0 if is_brief else None
        if self._needs_rest:
            self._turns_max = _RESTING_TURNS
        self._convergence = None
        if prop.divergence and prop.divergence.covers(stepper.tables):
            self._convergence = prop.divergence.new_continuations(stepper.tables)
        if self._convergence or stepper.recoveries:
            # The property continues the state by itself, and for `converges` without a write.
            self._turns_max = 0

    @property
    def work(self) -> int:
        """The work that the stepper has not counted."""
        return self._convergence.work // CONVERGENCE_WORK_PER_STEP if self._convergence else 0

    def fails(self, run: ChangedRun[Any], again: Callable[[], ChangedRun[Any]]) -> bool:
        """Return whether `run`, which has no change, fails; see `evidence` for `again`."""
        return run.state.is_wrong or self.evidence(run, again) is None

    def evidence(
        self, run: ChangedRun[Any], again: Callable[[], ChangedRun[Any]]
    ) -> Evidence | None:
        """Return `run` with a continuation that passes, or None. `again` repeats `run`.

        A continuation may meet the same bug by a race of its own, so other orders are tried too.
        """
        # Without an old message, the last order would repeat the first.
        sequels = [*Sequel] if run.has_held_messages else [Sequel.OLDEST_FIRST, Sequel.NEWEST_FIRST]
        for sequel in sequels:
            if sequel is not Sequel.OLDEST_FIRST:
                run = again()
            if self._passes(run, sequel):
                return run.schedule
        return None

    def _passes(self, run: ChangedRun[Any], sequel: Sequel) -> bool:
        try:
            run.go_on(sequel, self._turns_max)
        except Refuted:
            return False
        world = run.world
        if self._convergence is not None:
            return bool(self._convergence.outcome(world).answer.passes)
        if any(recovery.is_undecided(world) for recovery in recoveries_in(self._prop)):
            return False
        if self._prop.sort is Sort.QUIESCENT:
            if not self._prop.applies_to(world):
                return self._is_of_cycle
            return self._prop.judge(world) is None
        return (world.is_terminal or not self._needs_rest) and self._checker.last(world) is None


class LivenessEnding:
    """Like `SafetyEnding`, for a lasso or a stall in `space`. A run passes by reaching its goal."""

    def __init__(self, verdict: Broken, world: World, space: ProductSpace) -> None:
        rules = verdict.rules.beyond_bound()
        self.stalls: Stalls
        self._speeds: tuple[bool, ...] = (False,)
        if rules.kind is RunKind.TIMED:
            self.stalls = TimedStalls(space, world, rules)
            self._speeds = self.stalls.speeds
        else:
            self.stalls = Stalls(space)
        self._call_cost = call_cost(world)
        self._is_slow = False
        # A state may be dead only for some offsets between its timers.
        self._trials = [Trial()] if verdict.stall is None else [*self.stalls.dead.trials()]
        self._trial = Trial()
        self._continues = True
        self._rests: dict[Hashable, Schedule | None] = {}

    @property
    def work(self) -> int:
        """The work of all continuations."""
        dead = self.stalls.dead
        return dead.steps_taken // _STEPS_PER_STEP + self._call_cost * dead.steps.calls

    def fails(self, run: ChangedRun[Any], again: Callable[[], ChangedRun[Any]]) -> bool:
        """Return whether `run`, which has no change, fails. Choose how runs are continued."""
        for trial, is_slow in product(self._trials, self._speeds):
            self._trial = trial
            self._is_slow = is_slow
            prefix = self._prefix(run)
            if prefix is None:
                return False
            repaired = prefix.repaired()
            if repaired is None:
                return True
            if all(self._rest(repaired, seed) is None for seed in range(QUICK_RUNS)):
                return True
        # The run fails only by the order in its cycle, so any other order would seem to help.
        self._continues = False
        return prefix is not None and prefix.is_waiting and not self.stalls.space.stays

    def evidence(
        self, run: ChangedRun[Any], again: Callable[[], ChangedRun[Any]]
    ) -> Evidence | None:
        """Return `run` with its steps up to the goal, or None."""
        prefix = self._prefix(run)
        if prefix is not None and self._continues:
            prefix = self._recovered(prefix, is_timed=isinstance(run, TimedRun))
        if prefix is None or (prefix.is_waiting and not self.stalls.space.stays):
            return None
        return lambda: prefix.schedule

    def _prefix(self, run: ChangedRun[Any]) -> Prefix | None:
        if isinstance(run, TimedRun) and isinstance(self.stalls, TimedStalls):
            return self.stalls.at(run.moment, self._is_slow)
        prefix: Prefix = run.state.at.prefix
        return prefix

    def _recovered(self, prefix: Prefix, is_timed: bool) -> Prefix | None:
        """Return `prefix` with a continuation, if two out of three reach the goal."""
        repaired = prefix.repaired()
        if repaired is None:
            return None
        key = repaired if is_timed else (repaired.identity, tuple(sorted(repaired.delays.items())))
        if key not in self._rests:
            rests = [self._rest(repaired, 0), self._rest(repaired, 1)]
            if rests.count(None) == 1:
                rests.append(self._rest(repaired, 2))
            found = [rest for rest in rests if rest is not None]
            self._rests[key] = found[0] if len(found) > 1 else None
        rest = self._rests[key]
        return None if rest is None else repaired.along(rest)

    def _rest(self, prefix: Prefix, seed: int) -> Schedule | None:
        """Return the continuation number `seed` of `prefix`, if it reaches the goal."""
        rounds = max(ROUNDS, self.stalls.patience) if seed else _LONG_ROUNDS
        rest = self.stalls.dead.run(prefix.start, self._trial, seed, rounds)
        return tuple(rest.schedule) if rest.ending is Ending.RECOVERED else None
