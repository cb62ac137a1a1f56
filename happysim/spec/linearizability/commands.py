"""Histories of a replicated state machine: from requests and answers to commands and results.

All attempts at one command become one call, from the first attempt to the first result. A command
without a result stays open even if it was redirected, because a network may have duplicated it.

A state machine may reject a command by raising. So the model's exceptions are results here: a
`Rejected` call is linearizable only at a point where the model raises too, and any other only at a
point where it does not.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.commands import CommandRequest, InvalidRequest, NoResult, Rejected, attempt
from happysim.spec.linearizability.timeouts import client_of
from happysim.spec.nondeterministic import NondeterministicObject
from happysim.spec.objects import (
    Append,
    SequentialObject,
    UnknownOperation,
    WrappedObject,
    answer,
    kind_of,
)
from happysim.worlds.client_history.events import Events
from happysim.worlds.client_history.history import History


@dataclass(frozen=True)
class _AnyRejection:
    """Stands for any `Rejected` result, because a model may word its errors differently."""

    def __repr__(self) -> str:
        return "rejected"


@dataclass(frozen=True)
class DifferentResults:
    """The conflicting results of one command's retries. No model returns this value."""

    results: tuple[Any, ...]


_REJECTED = _AnyRejection()


@dataclass
class _Command:
    client: str
    command: Any
    invoked: int
    returned: int | None
    results: dict[Frozen, Any]

    @property
    def result(self) -> Any:
        found = tuple(self.results.values())
        return DifferentResults(found) if len(found) > 1 else next(iter(found), None)


def as_commands(
    events: Events, model: SequentialObject, *, drop_rejected: bool = False
) -> tuple[History, SequentialObject] | None:
    """Convert the client requests in `events` to a history of state machine commands.

    Retries are merged into one call. Also returns `model`, wrapped so that its exceptions are
    results. With `drop_rejected`, rejected commands are left out and `model` is unchanged.

    Returns None if there are no requests or rejections, or if `model` was written for the requests
    themselves.
    """
    if not _has(events.operations, CommandRequest) and not _has(events.results, Rejected):
        return None
    if _takes_requests(model, events.operations):
        return None
    commands = [each for each in _commands(events) if _may_matter(each, model)]
    if drop_rejected or isinstance(model, NondeterministicObject):
        commands = [each for each in commands if each.result is not _REJECTED]
    else:
        _check_kinds(model, commands)
        model = _Rejecting(model)
    rows = [(c.client, c.command, c.invoked, c.returned, c.result) for c in commands]
    return History.timed(rows), model


def _has(values: Iterable[Any], kind: type) -> bool:
    return any(issubclass(each, kind) for each in set(map(type, values)))


def _commands(events: Events) -> list[_Command]:
    found: dict[Hashable, _Command] = {}
    for row, request in enumerate(events.operations):
        returned, result = events.returned[row], events.results[row]
        if isinstance(result, InvalidRequest):
            continue
        client, _ = client_of(events.clients[row])
        is_request = isinstance(request, CommandRequest)
        is_numbered = is_request and getattr(request, "serial", None) is not None
        key = (client, events.operation_contents[row]) if is_numbered else row
        command = request.command if is_request else request
        made = found.setdefault(key, _Command(client, command, events.invoked[row], None, {}))
        if returned is not None and not isinstance(result, NoResult):
            made.returned = returned if made.returned is None else min(made.returned, returned)
            result = _REJECTED if isinstance(result, Rejected) else result
            made.results[freeze(result)] = result
    return list(found.values())


def _may_matter(call: _Command, model: SequentialObject) -> bool:
    """Return whether `call` may have affected `model`, and so must stay in the history.

    It cannot have if it was rejected or never returned, and `model.key` raises for its command.
    """
    if call.returned is not None and call.result is not _REJECTED:
        return True
    return not isinstance(attempt(model.key, call.command), Rejected)


def _apply_at_start(model: SequentialObject, operation: Any) -> Any:
    state = thaw(freeze(model.initial))
    if isinstance(model, NondeterministicObject):
        return list(model.outcomes(state, operation))
    return answer(model, state, operation)


def _takes_requests(model: SequentialObject, operations: Sequence[Any]) -> bool:
    """Return whether `model` accepts the request wrappers in `operations`, not their commands."""
    samples = {
        (type(each), type(each.command)): each
        for each in operations
        if isinstance(each, CommandRequest)
    }.values()

    def takes(operation: Any) -> bool:
        return not isinstance(attempt(_apply_at_start, model, operation), Rejected)

    return any(map(takes, samples)) and not any(takes(each.command) for each in samples)


def _check_kinds(model: SequentialObject, calls: Sequence[_Command]) -> None:
    """Raise `UnknownOperation` if a built-in `model` lacks a command that succeeded in `calls`."""
    if not kind_of(model).__module__.startswith("happysim."):
        return
    done = (each for each in calls if each.returned is not None and each.result is not _REJECTED)
    for command in {type(each.command): each.command for each in done}.values():
        try:
            _apply_at_start(model, command)
        except UnknownOperation:
            # Whether a map takes an Append depends on the value that it finds.
            if not isinstance(command, Append):
                raise


class _Rejecting(WrappedObject):
    """Wraps `model` so that an exception becomes the result "rejected", with no state change."""

    def __init__(self, model: SequentialObject) -> None:
        self._model, self.initial = model, model.initial
        self.wrapped = model.wrapped if isinstance(model, WrappedObject) else model

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        # A model may change its state before it raises.
        made = attempt(answer, self._model, thaw(freeze(state)), operation)
        if isinstance(made, Rejected):
            return state, _REJECTED
        return (made[0], _REJECTED) if isinstance(made[1], Rejected) else made

    def key(self, operation: Any) -> Hashable:
        return self._model.key(operation)

    def observes(self, operation: Any, result: Any) -> bool:
        return result == _REJECTED or self._model.observes(operation, result)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        if result == _REJECTED:
            return False
        return attempt(self._model.unreachable, state, operation, result, others) is True
