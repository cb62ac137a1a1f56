"""Reads a message that answers a call, whether a node or a script has made that call."""

from __future__ import annotations

import enum
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, thaw
from happysim.model.commands import NoResult, Rejected, error_text
from happysim.model.script import PassedOn, Response
from happysim.model.waiting.text import result_of

# After these exceptions a request may still take effect.
INDETERMINATE = (TimeoutError, ConnectionError)


class AnswerOutcome(enum.StrEnum):
    """What an answer says about its request."""

    RESULT = "result"
    """It has taken effect."""
    REFUSAL = "refusal"
    """The callee has raised an exception, or has sent `Rejected`."""
    UNKNOWN = "unknown"
    """It may still take effect: the callee has passed on a timeout or a lost connection."""


class Reply(NamedTuple):
    """The contents of a message that answers a call.

    Attributes:
        name: `get.returns` or `get.raises` if a node has called `get`, and `answer` for a script.
        value: The result, or the exception that the calling node gets.
        outcome: `"result"`, `"refusal"` or `"unknown"`.
    """

    name: str
    value: Any
    outcome: AnswerOutcome


def reply_in(message: Frozen) -> Reply | None:
    """Return the contents of the frozen `message`, or None if it does not answer a call."""
    if type(message) is tuple and message[0] is Response:
        value = thaw(message).value
        return Reply("answer", value, outcome_of(value))
    result = result_of(message)
    if result is None:
        return None
    return Reply(result.name, result.value, outcome_of(result.value))


def outcome_of(value: Any) -> AnswerOutcome:
    """Return the outcome of a call that is answered with `value`, which may be an exception."""
    if isinstance(value, (*INDETERMINATE, PassedOn, NoResult)):
        return AnswerOutcome.UNKNOWN
    if isinstance(value, BaseException | Rejected):
        return AnswerOutcome.REFUSAL
    return AnswerOutcome.RESULT


def response_for(error: BaseException) -> Rejected | PassedOn:
    """Return the response to a script whose call has raised `error`."""
    kind = PassedOn if outcome_of(error) is AnswerOutcome.UNKNOWN else Rejected
    return kind(type(error).__name__, error_text(error))
