"""The explanation of a verdict, made once for its diagram, its page and its JSON."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from happysim.sandbox.intercept import patched
from happysim.search.schedule import Run
from happysim.spec.verdict import Broken, Verdict
from happysim.trace.needs import (
    Explanation,
    Fault,
    Lag,
    LongWait,
    Need,
    Order,
    Ordering,
    Silence,
    Timeout,
)
from happysim.trace.render.explanation_text import cause_text, explanation_lines


def explanation_of(verdict: Verdict, run: Run) -> Explanation:
    """Return what `run`, that of `verdict`, needs. A witness has an empty explanation."""
    if not isinstance(verdict, Broken):
        return Explanation()
    cache = vars(verdict)  # Verdicts are equal even if the times of their steps differ.
    if "_explanation" not in cache:
        from happysim.trace.explanation.explain import explain  # noqa: PLC0415 - only for failures

        output_tap = import_module("happysim.front.debugging.output_tap")
        with patched(), output_tap.muted():
            cache["_explanation"] = explain(verdict, run)
    explanation: Explanation = cache["_explanation"]
    return explanation


def explanation_fields(verdict: Broken, run: Run) -> dict[str, Any]:
    """Return the JSON object `explanation` for `run`, the counterexample of `verdict`."""
    explanation = explanation_of(verdict, run)
    return {
        "lines": explanation_lines(explanation, run),
        "replayed": explanation.is_replayed,
        "cut_short": explanation.is_cut_short,
        "needs": [_need_fields(need, run) for need in explanation.needs],
        "other_faults": [_cause_fields(fault, run) for fault in explanation.other_faults],
    }


def _cause_fields(cause: Fault | Ordering, run: Run) -> dict[str, Any]:
    return {"text": cause_text(cause, run), "steps": list(cause.steps)}


def _need_fields(need: Need, run: Run) -> dict[str, Any]:
    cause = need.cause
    fields = {"kind": "fault", **_cause_fields(cause, run)}
    if isinstance(cause, Order):
        fields |= _order_fields(cause)
    elif isinstance(cause, Timeout):
        fields["kind"] = "timeout"
    elif isinstance(cause, LongWait):
        fields |= {"kind": "long wait", "due": cause.due}
    elif isinstance(cause, Silence):
        fields["kind"] = "silence"
    elif isinstance(cause, Lag):
        fields |= {"kind": "lagging task", "turn": str(cause.turn), "due": cause.due}
        fields |= {"before": cause.before, "after": None}
    fields["passing_run"] = [{"choice": str(step), "time_ns": step.at} for step in need.passing_run]
    return fields


def _order_fields(order: Order) -> dict[str, Any]:
    fields: dict[str, Any] = {"kind": "order"}
    if order.of_reply or order.is_reply:
        fields["kind"] = "late reply"
    elif order.late_message is not None:
        fields["kind"] = "late message"
    if order.message is not None:
        fields["delivery"] = str(order.message.delivery)
        fields["sent"] = order.message.sent
        fields["arrives"] = order.message.arrives
    fields["before"] = order.first
    fields["after"] = order.second
    return fields
