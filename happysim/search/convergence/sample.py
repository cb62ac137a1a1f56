"""Chooses the states of guided runs that are continued, so that the runs keep most of the time.

Each new state earns some work, and each continuation spends its own. The last state of a run comes
first, because a divergence tends to last. Other states get what is left, which is usually enough
for all.

The continuations also guide the runs. No field shows that a message was lost, but the repair then
takes more turns, and such a state is closer to one that has no repair.
"""

from __future__ import annotations

from collections import Counter

from happysim.search.property_checker import PropertyChecker
from happysim.spec.convergence.agreement import Repair
from happysim.spec.convergence.answers import Answers
from happysim.spec.property import Property
from happysim.worlds.world import World

# The work that a new state earns. That pays for its repair, unless repairs take many rounds.
_WORK_PER_STATE = 1500
# The work that only the last states of runs may spend, and the work at the start.
_RESERVE = 5_000
_FIRST_CREDIT = 50_000
# One in this many continuations goes on after the values are equal, to see whether they stay so.
_WHOLE_EVERY = 16


class ConvergenceSample:
    """Checks the `converges` properties of `checker` in some states of one series of runs.

    Attributes:
        novelty: Numbers the repair that the last checked state needs.
    """

    def __init__(self, checker: PropertyChecker) -> None:
        self._checker = checker
        self._credit = _FIRST_CREDIT
        self._continued = 0
        self.novelty = 0
        self._numbers: dict[tuple[Repair, ...], int] = {(): 0}
        self._answers: Answers = Counter()

    def wants_new_state(self) -> bool:
        """Count a new state, and return whether to check it."""
        self._credit += _WORK_PER_STATE
        return self._credit > _RESERVE

    def wants_last_state(self) -> bool:
        """Return whether to check the last state of a run."""
        return self._credit > 0

    def failures(self, world: World) -> dict[Property, str]:
        """Return the message of each property that `world` violates."""
        surcharges = self._checker.tables.surcharges
        work_before = surcharges.total
        self._continued += 1
        is_whole = self._continued % _WHOLE_EVERY == 0
        failures = {}
        repairs = []
        for check in self._checker.open_convergence_checks():
            wrong, repair = check.judge(world, self._answers, is_sample=True, is_brief=True)
            if wrong is None and is_whole:
                wrong, _ = check.judge(world, self._answers, is_sample=True)
            if wrong is not None:
                failures[check.prop] = wrong
            repairs.append(repair)
        self.novelty = self.novelty_of(tuple(repairs))
        self._credit -= surcharges.total - work_before
        return failures

    def novelty_of(self, repairs: tuple[Repair, ...]) -> int:
        """Return a number for `repairs`, which has one for each property."""
        return self._numbers.setdefault(repairs, len(self._numbers))

    def new_answers(self) -> Answers | None:
        """Return the answers since the last call, if there are any."""
        if not self._answers:
            return None
        answers = self._answers
        self._answers = Counter()
        return answers
