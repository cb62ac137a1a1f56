"""Finds a write that a client has given up and then made again, as two operations of a history."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.commands import CommandRequest, Rejected, attempt
from happysim.spec.nondeterministic import NondeterministicObject
from happysim.spec.objects import SequentialObject, answer
from happysim.spec.remote_operations import as_operation
from happysim.worlds.client_history.history import Call, History

# The most states of a model in which an operation is tried, to see whether it can write.
_STATES_MAX = 32


def retried_write(history: History, model: SequentialObject) -> Call | None:
    """Return a call that was given up, was made again, and can change the state of `model`."""
    states: list[Frozen] = []
    for call in _repeated_calls(history, model):
        # The checker takes all requests with one serial number for one operation.
        is_request = isinstance(call.operation, CommandRequest)
        if is_request and getattr(call.operation, "serial", None) is not None:
            continue
        states = states or _reachable_states(history, model)
        if _can_write(call.operation, states, model):
            return call
    return None


def _repeated_calls(history: History, model: SequentialObject) -> Iterator[Call]:
    """Yield each call that was given up, if an equal one has followed it in its lane."""

    def operation_of(call: Call) -> Frozen:
        # The methods of a proxy and of its server are different requests.
        return freeze(as_operation(call.operation, model))

    given_up: set[tuple[str, Frozen]] = set()
    for name, calls in history.lanes:
        lane, _, number = name.rpartition("~")
        if not (lane and number.isdecimal()):
            continue
        call = calls[0]
        operation = operation_of(call)
        later = history.of(lane)[dict(call.after).get(lane, -1) + 1 :]
        if (lane, operation) in given_up or operation in map(operation_of, later):
            yield call
        given_up.add((lane, operation))


def _reachable_states(history: History, model: SequentialObject) -> list[Frozen]:
    """Return the initial state of `model`, and some states that the calls in `history` lead to."""
    states = [freeze(model.initial)]
    for call in history.calls:
        following = [it for state in states for it in _next_states(model, state, call.operation)]
        states = [*dict.fromkeys(states + following)][:_STATES_MAX]
    return states


def _can_write(request: Any, states: list[Frozen], model: SequentialObject) -> bool:
    """Return whether `request` changes one of the `states` of `model`."""
    return any(it != state for state in states for it in _next_states(model, state, request))


def _next_states(model: SequentialObject, state: Frozen, request: Any) -> list[Frozen]:
    """Return the states of `model` after `request`. There are none if `model` rejects it."""

    def apply() -> list[Frozen]:
        command = request.command if isinstance(request, CommandRequest) else request
        operation = as_operation(command, model)
        if isinstance(model, NondeterministicObject):
            return [freeze(after) for after, _ in model.outcomes(thaw(state), operation)]
        return [freeze(answer(model, thaw(state), operation)[0])]

    states = attempt(apply)
    return [] if isinstance(states, Rejected) else states
