"""Finds the timeouts of handlers that wait, and the messages that could have prevented each."""

from __future__ import annotations

from happysim.model.choice import Kind
from happysim.model.timer import DataTimer, is_named
from happysim.model.waiting.calls import NodeCall
from happysim.model.waiting.tasks import CALL_TIMEOUT, UNTIL_TIMEOUT
from happysim.model.waiting.text import result_of
from happysim.trace.explanation.original import Original, Step
from happysim.trace.render.remote_calls import envelope_of


def is_timeout(step: Step) -> bool:
    """Return whether `step` ends a `call`, a `call_all` or an `until` by its timeout."""
    choice = step.choice
    return choice.kind is Kind.FIRE and is_named(choice.what, (CALL_TIMEOUT, UNTIL_TIMEOUT))


def awaited_messages(timeout: Step, original: Original) -> list[Step]:
    """Return the deliveries that `timeout` has not waited for. They come later, or never.

    A call waits for its requests, for the calls that these cause, and for their answers. Any
    message to its node might end an `until`.
    """
    deliveries = [step for step in original.steps if step.choice.kind is Kind.DELIVER]
    deliveries += original.missing
    if is_named(timeout.choice.what, (CALL_TIMEOUT,)):
        awaited = _of_call(timeout, deliveries, original)
    else:
        own = (step for step in deliveries if step.choice.node == timeout.choice.node)
        awaited = [step for step in own if (step.sent or 0) < timeout.number]
    return [step for step in awaited if step.number > timeout.number]


def _of_call(timeout: Step, deliveries: list[Step], original: Original) -> list[Step]:
    """Return those `deliveries` that belong to the call of `timeout`, or to one that it causes."""
    requests = [step for step in deliveries if _is_request_of(timeout, step, original)]
    # Earlier calls may have had the same number.
    sent = max((step.sent or 0 for step in requests), default=0)
    found = [step for step in requests if step.sent == sent]
    causes = {step.number for step in found}
    for step in [*original.steps, *original.missing]:
        if step.is_turn and step.due in causes:
            causes.add(step.number)
        elif step.sent in causes and step in deliveries and _is_of_a_call(step, original):
            causes.add(step.number)
            found.append(step)
    return found


def _is_request_of(timeout: Step, step: Step, original: Original) -> bool:
    if step.choice.source != timeout.choice.node or (step.sent or 0) >= timeout.number:
        return False
    envelope = envelope_of(original.run.world, step.choice)
    if envelope is None or not isinstance(envelope.operation, NodeCall):
        return False
    return DataTimer(CALL_TIMEOUT, envelope.operation.number) == timeout.choice.what


def _is_of_a_call(step: Step, original: Original) -> bool:
    envelope = envelope_of(original.run.world, step.choice)
    if envelope is None:
        return False
    return isinstance(envelope.operation, NodeCall) or result_of(envelope.message) is not None
