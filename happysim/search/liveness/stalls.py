"""Finds and replays counterexamples that end in a dead state; see `dead_states.py`."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import NamedTuple

from happysim.model.choice import Choice
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.probe_limit import CutShort
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.walk import Lasso, Walk
from happysim.spec.continuation_rule import ruled_out_text
from happysim.spec.liveness.continuation import Continuation, Ending, Start
from happysim.spec.liveness.dead_states import ROUNDS, DeadStates, Goal, Trial
from happysim.spec.liveness.durations import longest_declared
from happysim.spec.liveness.stall import NO_BUDGET, Stall, Suspicion

# A continuation is suspicious after this many rounds, or twice as many as a recovery has taken.
_PATIENCE = 6
# The state that a failed continuation has reached after so many rounds, or all, may be dead.
_ROUNDS_BEFORE_DEATH = (0, 1, 3, -1)
# A dead state must also last this many times as long as the slowest recovery of the search.
_MARGIN = 10
# The continuations of a quick test.
QUICK_RUNS = 3


class Violation(NamedTuple):
    """A run whose last step raises an exception or violates a monitor."""

    schedule: tuple[Choice, ...]


class Stalls:
    """Examines runs of `space` for dead states. Use it inside `Tables.using_up(True)`.

    `suspicion` is about the shortest run that could be neither confirmed nor cleared.
    """

    def __init__(self, space: ProductSpace) -> None:
        goal: Goal = "lasting" if space.stays else "once" if space.asks_at_start else "recurring"
        self.space = space
        self.dead = DeadStates(space.rule, goal, space.labels.duty)
        self.dead.duration = longest_declared(space.tables, space.prop.scenario)
        self.suspicion: Suspicion | None = None

    @property
    def patience(self) -> int:
        return max(_PATIENCE, 2 * self.dead.slowest)

    def probe(self, prefix: Prefix, trial: Trial, seed: int) -> Lasso | Violation | None:
        """Continue `prefix` once, and return the counterexample to which that leads, if any.

        `prefix` must be `repaired`.
        """
        self.dead.suspicion = None
        found = self._probed(prefix, trial, seed)
        self._note_suspicion(prefix)
        return found

    def _note_suspicion(self, prefix: Prefix) -> None:
        if self.dead.suspicion is not None:
            found = self.dead.suspicion._replace(schedule=prefix.schedule)
            self.suspicion, self.dead.suspicion = shortest(self.suspicion, found), None

    def _probed(self, prefix: Prefix, trial: Trial, seed: int) -> Lasso | Violation | None:
        patience, self.dead.disproof = self.patience, None
        run = self.dead.run(prefix.start, trial._replace(spares_writes=True), seed, patience)
        if run.ending is not None or not self.dead.has_failed(run, patience):
            return self._disproved(prefix)
        # The continuation may have caused the damage itself, by the order of its first steps.
        ends, general = [0, *run.round_ends], Trial(is_strict=trial.is_strict)
        longer = (prefix.along(run.schedule[: ends[at]]) for at in _ROUNDS_BEFORE_DEATH)
        attempts = chain(((each, general) for each in longer), [(prefix, Trial(trial.phase))])
        before = self.dead.undecided + self.dead.cleared
        for each, how in attempts:
            if each and (found := self.confirmed(each, how) or self._disproved(each)):
                return found
            if self.dead.undecided + self.dead.cleared > before:
                break  # The other attempts would be as costly, and decide as little.
        return None

    def _disproved(self, prefix: Prefix) -> Lasso | Violation | None:
        """Return the last continuation of `prefix` that is a counterexample by itself, if any."""
        run, self.dead.disproof = self.dead.disproof, None
        if run is None:
            return None
        if run.ending is Ending.VIOLATED:
            return Violation((*prefix.schedule, *run.schedule))
        return self._stopped(prefix, run)

    def fails_once(self, trial: Trial, seed: int, start: Start) -> bool:
        """Return whether the continuation number `seed` from `start` misses the goal."""
        patience = self.patience
        run = self.dead.run(start, trial._replace(spares_writes=True), seed, patience)
        return self.dead.has_failed(run, patience)

    def recovers(self, prefix: Prefix) -> bool:
        """Return whether a few continuations of `prefix` all reach the goal."""
        trials = [Trial(is_strict=not seed, spares_writes=True) for seed in range(QUICK_RUNS)]
        runs = (self.dead.run(prefix.start, trial, seed) for seed, trial in enumerate(trials))
        return all(each.ending is Ending.RECOVERED for each in runs)

    def confirmed(self, prefix: Prefix, trial: Trial) -> Lasso | None:
        """Return `prefix` as a counterexample if its last state is dead under `trial`."""
        if not self.dead.seems_dead(prefix.start, trial, QUICK_RUNS, self.patience):
            return None
        try:
            return self._with_full_evidence(prefix, trial)
        except CutShort:
            self._suspect_unconfirmed(prefix)
            raise

    def _suspect_unconfirmed(self, prefix: Prefix) -> None:
        """Note that `prefix` seems dead, unless such states have only been counting ticks."""
        run = self.dead.last_failed
        if run is not None and not self.dead.cleared:
            self.dead.suspicion = Suspicion(NO_BUDGET, run.observer.unmet, len(run.taken))
            self._note_suspicion(prefix)

    def _with_full_evidence(self, prefix: Prefix, trial: Trial) -> Lasso | None:
        stall = self.dead.stall(prefix.start, trial)
        rounds = _MARGIN * self.dead.slowest
        if stall is None or (
            rounds > _MARGIN * ROUNDS and not self.dead.seems_dead(prefix.start, trial, 1, rounds)
        ):
            return None
        return Lasso(prefix.schedule, self._reason(prefix, stall), 0, stall.steps, stall)

    def replayed(self, prefix: Prefix, is_thorough: bool = True) -> tuple[Lasso, Trial] | None:
        """End the faults of `prefix` that must end. If it is then dead, return it and its trial.

        Unless `is_thorough`, only the first trial is made.
        """
        if (ended := prefix.repaired()) is None:
            return None
        before = self.dead.undecided + self.dead.cleared
        for trial in self.dead.trials() if is_thorough else [Trial()]:
            run = self.dead.run(ended.start, trial, 0)
            if run.ending is Ending.STOPPED and (found := self._stopped(ended, run)):
                return found, trial
            if self.dead.has_failed(run) and (found := self.confirmed(ended, trial)):
                return found, trial
            if self.dead.undecided + self.dead.cleared > before + 1:
                break  # The other trials would be as costly, and decide as little.
        self._note_suspicion(ended)
        return None

    def _stopped(self, prefix: Prefix, run: Continuation) -> Lasso | None:
        """Return `prefix` and its continuation `run`, after which nothing has to happen."""
        walk = Walk(self.space, prefix.first)
        for choice in (*prefix.schedule, *run.schedule):
            walk.choose(choice)
        return walk.lasso(0)

    def _reason(self, prefix: Prefix, stall: Stall) -> str:
        unmet = "the monitor stays hot" if self.space.is_monitor else self.space.unmet_text
        return self._explained(prefix, stall.unmet or unmet, stall.evidence)

    def _explained(self, prefix: Prefix, *said: str) -> str:
        parts = [*said]
        for choice in prefix.repairs():
            word = choice.kind.value
            parts.append(f"no {word} has to happen{self.space.unless_fair('weakly_fair', word)}")
        parts.append(ruled_out_text(self._ruled_out(prefix)))
        return "; ".join(dict.fromkeys(filter(None, parts)))

    def _ruled_out(self, prefix: Prefix) -> Iterable[Choice]:
        if self.space.rule.assumption is None:
            return ()
        return self.dead.run(prefix.start, Trial(), 0).ruled_out_steps


def shortest(*suspicions: Suspicion | None) -> Suspicion | None:
    """Return the one of `suspicions` with the fewest steps, if there is any."""
    return min(filter(None, suspicions), key=lambda each: len(each.schedule or ()), default=None)
