"""The verdict on the calls of a file, and which of them are wrong."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.histories.calls.operations import TimedCall
from happysim.histories.check.locks import wrong_in_lock
from happysim.histories.check.minimize import WrongPart, smallest_part
from happysim.histories.check.queues import wrong_in_queue
from happysim.histories.files import FileHistory
from happysim.spec.linearizability import Linearization, Outcome, linearize
from happysim.spec.objects import SequentialObject
from happysim.spec.queue_and_lock import Lock, Queue

_LOOKS = {Queue: wrong_in_queue, Lock: wrong_in_lock}
# Configurations that are tried where nobody says how many: for each call, and in any case.
_BUDGET_A_CALL, _BUDGET_LEAST = 20, 1_000_000
COARSE = (
    "unknown: its times are whole seconds, and the verdict depends on the order within them; "
    "save the times with their fractions"
)


def judge(
    found: FileHistory,
    object: SequentialObject,
    budget: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Linearization:
    """Judge the calls of a file, within the limits of `linearize`.

    Without any of them far more is tried than most histories need, and then the answer is unknown.
    """
    if _seen_to_be_wrong(found.calls, object) is not None:
        why = "not linearizable: some calls are wrong whatever else happened"
        return Linearization(Outcome.NOT_LINEARIZABLE, (), why, 0)
    limits = limits_for(found, budget, seconds, memory_mib)
    verdict = linearize(found.history, object, **limits)
    if not (verdict.holds and found.recording.is_coarse):
        return verdict
    orders = (found.one_by_one(backwards=each) for each in (False, True))
    if not any(linearize(each, object, **limits).broken for each in orders):
        return verdict
    return Linearization(Outcome.UNKNOWN, (), COARSE, verdict.configurations)


def limits_for(
    found: FileHistory, budget: int | None, seconds: float | None, memory_mib: float | None
) -> dict[str, Any]:
    """The limits that were named, or else a budget for a file of that length."""
    if budget is None and seconds is None and memory_mib is None:
        budget = max(_BUDGET_LEAST, _BUDGET_A_CALL * len(found.calls))
    return {"budget": budget, "seconds": seconds, "memory_mib": memory_mib}


def wrong_part(found: FileHistory, object: SequentialObject, verdict: Linearization) -> WrongPart:
    """The smallest part that is wrong of calls that `judge` has found broken."""
    wrong = _seen_to_be_wrong(found.calls, object)
    if wrong is None:
        return smallest_part(found.calls, object, verdict)
    return WrongPart(tuple(sorted(wrong)), wrong[:-1], wrong[-1], True)


def _seen_to_be_wrong(
    calls: Sequence[TimedCall], object: SequentialObject
) -> tuple[int, ...] | None:
    """What is seen to be wrong in one of the queues or locks, without trying orders."""
    look = _LOOKS.get(type(object))
    if look is None:
        return None
    parts: dict[Frozen, list[int]] = {}
    for at, call in enumerate(calls):
        parts.setdefault(freeze(call.operation.key), []).append(at)
    for own in parts.values():
        wrong = look([calls[at] for at in own])
        if wrong is not None:
            return tuple(own[at] for at in wrong)
    return None
