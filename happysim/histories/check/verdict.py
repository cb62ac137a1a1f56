"""The linearizability verdict on a history file, and the calls that prove a violation."""

from __future__ import annotations

from typing import Any

from happysim.histories.check.minimize import MinimalViolation, minimize_violation
from happysim.histories.files import FileHistory
from happysim.spec.linearizability import Linearization, Outcome, linearize
from happysim.spec.linearizability.limits import Limits
from happysim.spec.linearizability.numbering import rows_by_key
from happysim.spec.linearizability.patterns import violation_in
from happysim.spec.objects import SequentialObject

# The default budget of configurations: per call, and the minimum.
_BUDGET_A_CALL, _BUDGET_LEAST = 20, 1_000_000
COARSE = (
    "unknown: its times are whole seconds, and the verdict depends on the order within them; "
    "record fractions of seconds"
)


def check_linearizability(
    found: FileHistory,
    object: SequentialObject,
    budget: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Linearization:
    """Check the history `found` for linearizability against the model `object`.

    The limits are those of `linearize`. If none is given, a default budget applies that is far more
    than most histories need. The verdict is unknown if a limit is reached, or if timestamps are
    whole seconds and the verdict depends on how ties are broken.
    """
    limits = limits_for(found, budget, seconds, memory_mib)
    verdict = linearize(found.history, object, **limits)
    if not (verdict.holds and found.unplaced.is_coarse):
        return verdict
    orders = (found.with_ties_broken(backwards=each) for each in (False, True))
    if all(linearize(each, object, **limits).holds for each in orders):
        return verdict
    return Linearization(Outcome.UNKNOWN, (), COARSE, verdict.configurations)


def limits_for(
    found: FileHistory, budget: int | None, seconds: float | None, memory_mib: float | None
) -> dict[str, Any]:
    """Return keyword arguments for `linearize`: the given limits, or else a default budget.

    The default grows with the number of calls in the history `found`.
    """
    if budget is None and seconds is None and memory_mib is None:
        budget = max(_BUDGET_LEAST, _BUDGET_A_CALL * len(found.operations))
    return {"budget": budget, "seconds": seconds, "memory_mib": memory_mib}


def minimal_violation(
    found: FileHistory,
    object: SequentialObject,
    verdict: Linearization,
    limits: Limits | None = None,
) -> MinimalViolation:
    """Return a few calls that prove the failing `verdict` of `check_linearizability`.

    Raises `LimitReached`.
    """
    events = found.history.events
    for _, rows in rows_by_key(events, object):
        if violation := violation_in(events, object, rows):
            places = found.places(events)
            wrong = tuple(places[row] for row in violation.calls)
            return MinimalViolation(tuple(sorted(wrong)), wrong[:-1], wrong[-1], True)
    return minimize_violation(found.calls, object, verdict, limits)
