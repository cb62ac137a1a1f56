"""Decides whether a state is *dead*: whether the goal stays out of reach once faults have stopped.

One continuation that misses the goal proves little, because recovery may be slow or need luck. So
several must miss it, one of them must be long, and that one must not be counting towards a timeout
(`counting.py`). The result is evidence, not a proof.

Source: Killian et al., *Life, Death, and the Critical Transition* (MaceMC), NSDI 2007.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from typing import Literal, NamedTuple

from happysim.model.adoption.adopted_outside import RANDOMNESS_ASSUMED, UNTRIED_DRAWS
from happysim.model.choice import Choice
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.liveness.continuation import Continuation, Demand, Ending, Start, Steps
from happysim.spec.liveness.counting import CENTURY, Outlook, forecast
from happysim.spec.liveness.durations import OUTLASTS, longest_declared
from happysim.spec.liveness.fairness import Duty
from happysim.spec.liveness.stall import COUNTS, TOO_LONG, Stall, Suspicion
from happysim.spec.liveness.stall_analysis import stall_of
from happysim.worlds.local_world import MessagesRead

# The goal must be reached once; after each of several triggers; or for good.
Goal = Literal["once", "recurring", "lasting"]

# A dead state has `RUNS` continuations of `ROUNDS` rounds that fail, and one of `_LONG_ROUNDS`.
RUNS, ROUNDS, _LONG_ROUNDS = 8, 16, 96
# The long one goes on until it has cost `_LONG_WORK`, so cheap rounds give more evidence.
_LONG_WORK = 30_000
# A run is too slow to decide anything if it costs more than this for each round.
_WORK_PER_ROUND = 4_000
# The most steps of a long run that has to see `ROUNDS` timeouts, each of which counts many ticks.
_STEPS_FOR_TIMEOUTS = 20_000
# The most work of a long run that has to outlast a declared duration.
_WORK_FOR_DURATION = 1_000_000
# A handler call whose conditions are watched costs as much as this many others.
_WATCHED_CALL = 3
# The number of phases between timers that are tried.
PHASES = 32
# The rounds in which a trigger may come, and for which a lasting goal must hold: briefly, or for
# long enough to see timeouts that count ticks.
_TRIGGER_ROUNDS, _BRIEFLY, _FOR_LONG = 3, 3, 32


class Trial(NamedTuple):
    """How to continue from a state. Without a `phase`, each run gets another one.

    With `is_strict`, a lasting goal must hold for longer. With `is_hasty`, a run counts as
    recovered once it reaches a state from which another has recovered, whatever its timers' phase.
    `spares_writes` is for a first test only; see `Continuation`.
    """

    phase: int | None = None
    is_strict: bool = False
    is_hasty: bool = False
    spares_writes: bool = False


class DeadStates:
    """Makes continuations under `rule` for one `goal`. Use it inside `Tables.using_up(True)`.

    `duty` gives the fairness of timers and actions, and `fills_rows` is as for `Steps`.
    `steps_taken` counts the steps of all runs, and
    `undecided` the runs that were too slow or unfair to count as a failure. `slowest` is the most
    rounds that a recovery has taken. `cleared` counts the states that were only counting ticks.
    `suspicion` describes the last state that did not recover, but could not be shown to be dead.
    """

    def __init__(
        self,
        rule: ContinuationRule,
        goal: Goal,
        duty: Callable[[Choice], Duty],
        fills_rows: bool = False,
    ) -> None:
        self.steps, self.goal = Steps(rule, duty, fills_rows), goal
        # The seconds that the long run must outlast. A search adds those of its suite.
        self.duration = longest_declared(rule.tables)
        self.steps_taken = self.undecided = self.slowest = self.cleared = 0
        # The last run that stopped short of the goal, raised an exception or violated a monitor.
        self.disproof: Continuation | None = None
        # The last fair run that still waited after all its rounds.
        self.last_failed: Continuation | None = None
        self.suspicion: Suspicion | None = None
        self._recovering: set[Hashable] = set()

    def run(
        self, start: Start, trial: Trial, seed: int, rounds: int = ROUNDS, is_long: bool = False
    ) -> Continuation:
        """Return the continuation number `seed` from `start`, after at most `rounds` rounds.

        If `is_long`, it goes on while rounds are cheap, and to outlast the declared durations.
        """
        lasting = _FOR_LONG if trial.is_strict else _BRIEFLY
        demand = Demand(
            after=_TRIGGER_ROUNDS if self.goal == "recurring" else 0,
            lasting=lasting if self.goal == "lasting" else 0,
        )
        phase = seed if trial.phase is None else trial.phase
        run = (start.kind or Continuation)(self.steps, start, demand, phase, seed)
        run.recovering = self._recovering if trial.is_hasty else ()
        run.spares_writes = trial.spares_writes
        try:
            if is_long:
                _advance_far(run, rounds)
                _outlast(run, OUTLASTS * self.duration)
            else:
                run.advance(rounds, _WORK_PER_ROUND * (rounds + demand.lasting))
        except MessagesRead:
            self.steps.needs_inboxes = True
            return self.run(start, trial, seed, rounds, is_long)
        self.steps_taken += len(run.taken)
        if run.ending in (Ending.STOPPED, Ending.VIOLATED):
            self.disproof = run
        if run.ending is Ending.RECOVERED:
            self.slowest = max(self.slowest, run.rounds - demand.lasting)
            self._recovering.update(run.quiet_states)
        return run

    def has_failed(self, run: Continuation, rounds: int = ROUNDS) -> bool:
        """Return whether `run` was fair, and still waits after `rounds` rounds."""
        if run.ending is not None:
            return run.ending is Ending.STOPPED
        is_fair = all(since > run.rounds // 2 for since in run.passed_over.values())
        has_failed = is_fair and run.rounds >= rounds
        if has_failed:
            self.last_failed = run
        else:
            self.undecided += 1
        if is_fair and not has_failed and run.observer.wait is not None:
            self._suspect(run, TOO_LONG)
        return has_failed

    def can_recover(self, start: Start) -> bool:
        """Return whether one of `RUNS` continuations, or a long one, reaches the goal."""
        trial = Trial(spares_writes=True)
        if any(self.run(start, trial, seed).ending is Ending.RECOVERED for seed in range(RUNS)):
            return True
        return self.run(start, trial, RUNS, _LONG_ROUNDS, is_long=True).ending is Ending.RECOVERED

    def seems_dead(self, start: Start, trial: Trial, runs: int, rounds: int) -> bool:
        """Return whether the first `runs` continuations all still wait after `rounds` rounds."""
        made = (self.run(start, trial, seed, rounds) for seed in range(runs))
        return all(self.has_failed(each, rounds) for each in made)

    def stall(self, start: Start, trial: Trial) -> Stall | None:
        """Return the full evidence that `start` is dead under `trial`, or None if it is not."""
        first = self.run(start, trial, 0)
        others = (self.run(start, trial, seed) for seed in range(1, RUNS - 1))
        if first.ending or not self.has_failed(first) or not all(map(self.has_failed, others)):
            return None
        longest = self.run(start, trial, RUNS - 1, _LONG_ROUNDS, is_long=True)
        if longest.ending or not self.has_failed(longest):
            return None
        if longest.seconds < OUTLASTS * self.duration:
            self.undecided += 1
            self._suspect(longest, TOO_LONG, first)
            return None
        outlook, calls, place, period, is_random = forecast(longest)
        self.steps.calls += _WATCHED_CALL * calls
        if outlook is Outlook.RECOVERS:
            self.cleared += 1
            return None
        if outlook is Outlook.UNDECIDED:
            self.undecided += 1
            self._suspect(longest, COUNTS.format(place) if place else TOO_LONG, first)
            return None
        if not self._has_had_its_chances(start, trial, longest, period, is_random):
            return None
        return stall_of(first, longest, RUNS, trial.phase is not None)

    def trials(self) -> Iterator[Trial]:
        """Yield each trial under which a search may find a state dead, the most telling first."""
        yield Trial()
        if self.goal == "lasting":
            yield Trial(is_strict=True)
        yield from map(Trial, range(PHASES))

    def _has_had_its_chances(
        self, start: Start, trial: Trial, run: Continuation, period: float, is_random: bool
    ) -> bool:
        """Return whether a run misses the goal in `ROUNDS` timeouts that count `period` rounds.

        `run` is the longest from `start` so far. Unless the protocol `is_random`, that may do.
        """
        rounds = ROUNDS * period
        if run.rounds >= rounds:
            return True
        if rounds * len(run.taken) <= _STEPS_FOR_TIMEOUTS * run.rounds:
            again = self.run(start, trial, RUNS, round(rounds))
            return again.ending is None and self.has_failed(again, round(rounds))
        if is_random or not {RANDOMNESS_ASSUMED, UNTRIED_DRAWS}.isdisjoint(run.tables.assumptions):
            self.undecided += 1
            self._suspect(run, TOO_LONG)
            return False
        return True

    def _suspect(self, run: Continuation, why: str, short: Continuation | None = None) -> None:
        """Note that `run` decides nothing, and `why`. The run `short` shows what repeats."""
        changing = () if short is None else stall_of(short, run, RUNS, False).changing
        self.suspicion = Suspicion(why, run.observer.unmet, len(run.taken), changing)


def _advance_far(run: Continuation, rounds: int) -> None:
    """Advance `run` by `rounds` rounds, or by more if they are cheap and by fewer if not."""
    while run.ending is None and (run.rounds < rounds or run.work < _LONG_WORK):
        before = run.rounds
        run.advance(before + ROUNDS, run.work + _WORK_PER_ROUND * ROUNDS)
        is_costly = run.rounds < before + ROUNDS or run.work > 3 * _LONG_WORK
        if is_costly or (run.seconds > CENTURY and run.rounds > 2 * ROUNDS):
            return


def _outlast(run: Continuation, seconds: float) -> None:
    """Advance `run` until it has lasted `seconds`, unless that would cost too much."""
    while run.ending is None and run.seconds < seconds:
        if run.work * seconds >= _WORK_FOR_DURATION * run.seconds:
            return
        run.advance(run.rounds + ROUNDS, _WORK_FOR_DURATION)
