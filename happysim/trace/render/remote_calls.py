"""The captions of requests for remote methods, of their answers, and of the timers of waits."""

from __future__ import annotations

from typing import NamedTuple

from happysim.content.codec import field_names
from happysim.content.describe import describe
from happysim.model.answers import reply_in
from happysim.model.choice import Choice
from happysim.model.script import PassedOn
from happysim.model.tcp.text import on_connection, split_connection
from happysim.model.waiting.calls import NodeCall
from happysim.model.waiting.requests import RemoteRequest
from happysim.model.waiting.text import Result, result_of
from happysim.worlds.tables.rows import NOWHERE, Envelope
from happysim.worlds.world import World


class Exchange(NamedTuple):
    """A node's `request`, and the `result` that answers it."""

    request: Envelope
    result: Result

    def ending(self, becomes: str) -> str:
        """Return the text that follows the request if both share a row. None is left out."""
        return "" if self.result.text == "None" else f" {_result_text(self.result, becomes)}"


def envelope_of(world: World, choice: Choice) -> Envelope | None:
    """Return the message that `choice` delivers, drops or duplicates in `world`, if any."""
    slots, envelopes = world.tables.slot_of, world.tables.envelopes
    source = slots.get(choice.source, -1)
    number = envelopes.with_text(source, slots.get(choice.node, -1), choice.what)
    return None if number == NOWHERE else envelopes.values[number]


def exchange_of(request: Envelope | None, answer: Envelope | None) -> Exchange | None:
    """Return the two messages as an `Exchange`, if `answer` is the answer to `request`."""
    if request is None or answer is None or not isinstance(request.operation, NodeCall):
        return None
    result = result_of(answer.message)
    if result is None or result.call != request.operation.number:
        return None
    is_reverse = (request.source, request.target) == (answer.target, answer.source)
    return Exchange(request, result) if is_reverse else None


def message_caption(envelope: Envelope, becomes: str) -> str:
    """Return `get('k')` for a request, `get → 3` for its answer, and else the text of a trace.

    The arrows show which answer belongs to a node's call, so its number is left out.
    """
    connection = split_connection(envelope.text)[1]
    if result := result_of(envelope.message):
        return on_connection(f"{result.request} {_result_text(result, becomes)}", connection)
    reply = reply_in(envelope.message)
    if reply is not None and isinstance(reply.value, PassedOn):
        return on_connection(f"raises {reply.value.error}, outcome unknown", connection)
    message: tuple[type, ...] = envelope.message  # type: ignore[assignment]
    is_of_node = isinstance(envelope.operation, NodeCall)
    if issubclass(message[0], RemoteRequest):
        rest = "" if is_of_node else envelope.text.removeprefix(describe(message))
        return _request_text(message) + (rest or on_connection("", connection))
    return on_connection(describe(message), connection) if is_of_node else envelope.text


def _request_text(message: tuple[type, ...]) -> str:
    kind, *values = message
    texts = [describe(value) for value in values]
    if len(texts) > 1:  # Several values are hard to tell apart without their names.
        texts = [f"{name}={text}" for name, text in zip(field_names(kind), texts, strict=True)]
    return f"{kind.__name__}({', '.join(texts)})"


def _result_text(result: Result, becomes: str) -> str:
    return f"{'raises' if result.has_raised else becomes} {result.text}"
