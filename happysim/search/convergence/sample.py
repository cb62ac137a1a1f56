"""Chooses the states of guided runs that are continued, so that the runs keep most of the time.

Each new state earns some work, and each continuation spends its own. The last state of a run comes
first, because a divergence tends to last. Other states get what is left, which in a small model is
enough for all.
"""

from __future__ import annotations

from collections import Counter

from happysim.search.property_checker import PropertyChecker
from happysim.spec.convergence.answers import Answers
from happysim.spec.property import Property
from happysim.worlds.world import World

# The work that a new state earns. That is about the cost of the step to it.
_WORK_PER_STATE = 100
# The work that only the last states of runs may spend, and the work at the start.
_RESERVE = 5_000
_FIRST_CREDIT = 50_000


class ConvergenceSample:
    """Checks the `converges` properties of `checker` in some states of one series of runs."""

    def __init__(self, checker: PropertyChecker) -> None:
        self._checker = checker
        self._credit = _FIRST_CREDIT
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
        failures = self._checker.divergences(world, self._answers, is_sample=True)
        self._credit -= surcharges.total - work_before
        return failures

    def new_answers(self) -> Answers | None:
        """Return the answers since the last call, if there are any."""
        if not self._answers:
            return None
        answers = self._answers
        self._answers = Counter()
        return answers
