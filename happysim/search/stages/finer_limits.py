"""The limits of the searches that follow the first one of a scenario with finer steps or states."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Sequence
from dataclasses import fields, is_dataclass, replace
from typing import Any

from happysim.search.stages.checkpoints import without_checkpoint
from happysim.spec.budget import SECOND, Budget, FinalBudget, Reserve, follow_up_budget
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Turn

# The work for finer steps, and for finer states, for each unit of a first search that is a sample.
# The latter is less, because any run has such states.
SHARE_OF_STEPS = 1 / 4
SHARE_OF_STATES = 1 / 16
# The part of a budget that may follow a proof. A session has hundreds of tests, and most of them
# use a tiny part of theirs.
_SPARE_SHARE = 1 / 2
_SPARE_SHARE_OF_TEST = 1 / 40
# For a test with `max_worlds` in place of a budget: the nominal CPU seconds for each such state.
_SECONDS_PER_STATE = 0.002
# The least budget, in nominal CPU seconds.
_BUDGET_MIN = 0.25
# The limits of a strategy that count its runs or the steps of all of them.
_SIZES = "runs", "steps_max", "run_steps"
# After a search that has ended and is no proof: the factor on its states, and so many more.
_GROWTH = 4
_SPARE_STATES = 1000


def reserve_for(share: float, is_needed: Callable[[Sequence[Property]], bool]) -> Reserve:
    """Return the part of a budget for a search that gets `share` of the work of the first."""
    return Reserve(share / (1 + share), is_needed)


class FinerLimits:
    """Divides what the first search has left of its `bounds` among those that follow it."""

    def __init__(self, bounds: Bounds, is_of_test: bool) -> None:
        self.bounds = bounds
        self._is_of_test = is_of_test
        self._given: tuple[Budget, ...] = ()

    def after(self, report: Report, has_proof: bool, share: float) -> Bounds:
        """Return the limits after `report`: those of a proof again, or a `share` of a sample's."""
        policy = without_checkpoint(self.bounds.by)  # That file has the first search's states.
        budget = self._budget(has_proof, share)
        if budget is not None:
            self._given += (budget,)
        bounds = replace(self.bounds, by=policy, coverage=False, budget=budget)
        if bounds.seconds is not None:
            left = max(1e-9, bounds.seconds - report.seconds)
            bounds = replace(bounds, seconds=left if bounds.has_time_limit else Turn(left))
        if has_proof:
            return bounds
        if report.stopped is None and not report.runs:
            states = min(_GROWTH * report.worlds + _SPARE_STATES, bounds.max_worlds or sys.maxsize)
            return replace(bounds, max_worlds=states)
        states_max = bounds.max_worlds and math.ceil(share * bounds.max_worlds)
        return replace(bounds, by=_smaller(bounds.by, share), max_worlds=states_max)

    def _budget(self, has_proof: bool, share: float) -> Budget | None:
        first = self.bounds.budget
        states = self.bounds.max_worlds
        if first is None:
            is_priced = self._is_of_test and capabilities(self.bounds.by).has_all_searches
            return _final_budget(states * _SECONDS_PER_STATE) if is_priced and states else None
        if first.wants_proof and has_proof:
            return Budget(first.seconds, wants_proof=True, on_pause=first.on_pause)
        used = first.work / SECOND
        left = first.seconds - used - sum(budget.work for budget in self._given) / SECOND
        spare_share = _SPARE_SHARE_OF_TEST if self._is_of_test else _SPARE_SHARE
        spare = min(spare_share * first.seconds, left)
        return _final_budget(max(share * used, spare), first.on_pause)


def _final_budget(seconds: float, on_pause: Callable[[], None] | None = None) -> FinalBudget:
    return follow_up_budget(max(_BUDGET_MIN, seconds), on_pause)


def _smaller(policy: Any, share: float) -> Any:
    """Return `policy` with a `share` of its runs."""
    if not is_dataclass(policy) or isinstance(policy, type):
        return policy
    names = [part.name for part in fields(policy) if part.name in _SIZES]
    sizes = {name: getattr(policy, name) for name in names}
    parts = {name: math.ceil(share * size) for name, size in sizes.items() if type(size) is int}
    return replace(policy, **parts)
