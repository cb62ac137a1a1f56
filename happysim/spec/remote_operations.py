"""Reads the calls of remote methods as the operations of a built-in specification.

A method stands for the operation of its name: `write(value)` is `Write(value)`. A call that has
raised a declared exception had no effect. It shows nothing either, unless that exception is how
Python says that a key is missing or a queue is empty.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from happysim.model.answers import INDETERMINATE
from happysim.model.client_role import CallAll
from happysim.model.commands import NoResult, Rejected
from happysim.model.waiting.requests import RemoteRequest
from happysim.spec.objects import (
    Append,
    Cas,
    CasRegister,
    Delete,
    Get,
    KeyValue,
    Put,
    PutIf,
    Read,
    Register,
    SequentialObject,
    UnknownOperation,
    Write,
)
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Lock, Queue, Release
from happysim.spec.remote_parameters import bound_parameters, has_optional_key, required_fields
from happysim.worlds.client_history.events import Events
from happysim.worlds.client_history.history import Call, History

_OF_REGISTERS = {"read": Read, "get": Read, "write": Write, "put": Write, "set": Write}
_OF_MAPS = {"get": Get, "read": Get, "put": Put, "write": Put, "set": Put, "append": Append}
_SWAPS = ("cas", "compare_and_set", "compare_and_swap")
# By the `apply` of each specification, which a subclass may override to take other operations.
_OPERATIONS: dict[Any, dict[str, type]] = {
    Register.apply: _OF_REGISTERS,
    CasRegister.apply: _OF_REGISTERS | dict.fromkeys(_SWAPS, Cas),
    KeyValue.apply: _OF_MAPS | {"delete": Delete} | dict.fromkeys(("put_if", *_SWAPS), PutIf),
    Queue.apply: {"enqueue": Enqueue, "put": Enqueue, "dequeue": Dequeue, "get": Dequeue},
    Lock.apply: {"acquire": Acquire, "lock": Acquire, "release": Release, "unlock": Release},
}
_WITHOUT_RESULT = (Write, Put, Append, Delete, Enqueue)
_WITH_BOOL = (Acquire, Release, Cas, PutIf)
# The exceptions of an empty list, `queue.Queue` and `asyncio.Queue`.
_OF_EMPTY_QUEUES = ("IndexError", "Empty", "QueueEmpty")
_OWNER = "the calling client is the owner, so a server can use host.sender"
_BRACKET = "record the operation with host.invoke and host.complete"


def operations_of(model: SequentialObject) -> Mapping[str, type]:
    """Return the operation of `model` that each name of a method stands for, if it is built in."""
    return _OPERATIONS.get(type(model).apply, {})


def as_operation(request: Any, model: SequentialObject) -> Any:
    """Return the operation of `model` that `request` stands for, or else `request` itself.

    Raises `UnknownOperation` for a call that `model` cannot take.
    """
    if type(request) is CallAll:
        raise unbracketed(request)
    if not isinstance(request, RemoteRequest) or not (operations := operations_of(model)):
        return request
    method: type = type(request)
    name = method.__name__
    kind = operations.get(name)
    if kind is None or (bound := bound_parameters(method, kind)) is None:
        takes = ", ".join(_signature(*item) for item in operations.items())
        raise UnknownOperation(
            f"{type(model).__name__} does not take the call {name}({', '.join(vars(request))}); "
            f"it takes the methods {takes}; {_remedy(kind)}, or {_BRACKET}"
        )
    return kind(**{field: getattr(request, parameter) for field, parameter in bound})


def _remedy(kind: type | None) -> str:
    """Return the advice for a method that does not fit `kind`, the operation of its name."""
    if kind is None:
        return "name yours so"
    if not has_optional_key(kind):
        return "omit any other parameter"
    remedy = "if a parameter says which one is meant, call it `key`; omit any other"
    return f"{_OWNER}; {remedy}" if kind in (Acquire, Release) else remedy


def unbracketed(operation: CallAll) -> UnknownOperation:
    """Return the error for a checker that has come upon `operation`."""
    return UnknownOperation(
        f"a client calls {operation.request} with call_all, and only it knows what the answers "
        f"amount to; {_BRACKET}, or use host.gather if each call is an operation"
    )


def _signature(name: str, kind: type) -> str:
    optional = ["[key]"] if has_optional_key(kind) else []
    return f"{name}({', '.join([*required_fields(kind), *optional])})"


def with_operations(history: History, events: Events, model: SequentialObject) -> History:
    """Return `history` with the operations of `model` in the place of calls of remote methods.

    `events` are those of `history`.
    """
    kinds = set(map(type, events.operations))
    is_remote = any(issubclass(kind, RemoteRequest) for kind in kinds) and operations_of(model)
    if not (is_remote or CallAll in kinds):
        return history
    calls = {lane: [_as_call(call, model) for call in own] for lane, own in history.lanes}
    # For each call: the new index of the last call of its lane that is kept, up to it.
    indexes = {lane: _kept_indexes(own) for lane, own in calls.items()}
    lanes = []
    for lane, own in calls.items():
        kept = [_reordered(call, indexes) for call in own if call is not None]
        if kept:
            lanes.append((lane, tuple(kept)))
    return History(tuple(lanes))


def _kept_indexes(calls: list[Call | None]) -> list[int]:
    indexes = [-1]
    for call in calls:
        indexes.append(indexes[-1] + (call is not None))
    return indexes[1:]


def _reordered(call: Call, indexes: Mapping[str, list[int]]) -> Call:
    after = tuple((lane, indexes[lane][at]) for lane, at in call.after if indexes[lane][at] >= 0)
    return Call(call.client, call.operation, after, call.done, call.result)


def _as_call(call: Call, model: SequentialObject) -> Call | None:
    """Return `call` in the terms of `model`, or None if it had no effect and shows nothing."""
    operation = as_operation(call.operation, model)
    if operation is call.operation:
        return call
    result = call.result
    if isinstance(result, NoResult):
        return Call(call.client, operation, call.after, call.done, result)
    if isinstance(result, Rejected):
        if not means_no_value(result, operation):
            return None
        result = getattr(model, "default", None)
    elif isinstance(operation, _WITHOUT_RESULT):
        if not (result is None or result is True or result in ("ok", "OK")):
            raise UnknownOperation(
                f"{type(call.operation).__name__} has returned {result!r:.60}, but "
                f"{type(operation).__name__} has no result; return None, and raise an exception of "
                f"@remote(raises=...) if it had no effect; or {_BRACKET}"
            )
        result = None
    elif call.done and isinstance(operation, _WITH_BOOL) and type(result) is not bool:
        raise UnknownOperation(
            f"{type(call.operation).__name__} has returned {result!r:.60}; return True or False, "
            f"which says whether it has succeeded; or {_BRACKET}"
        )
    return Call(call.client, operation, call.after, call.done, result)


def means_no_value(refusal: Rejected, operation: Any) -> bool:
    """Return whether `refusal` is how Python says that `operation` has found nothing.

    A subclass of `KeyError` does not count, because it may say that the key is on another shard.
    """
    if isinstance(operation, Dequeue):
        return refusal.error in _OF_EMPTY_QUEUES
    if not (isinstance(operation, Get) and refusal.error == "KeyError"):
        return False
    texts = repr(operation.key), str(operation.key)
    return any(re.search(rf"(?<!\w){re.escape(text)}(?!\w)", refusal.message) for text in texts)


def is_read(kind: type) -> bool:
    """Return whether `kind` is a built-in operation whose result shows the state."""
    return kind in (Read, Get, Dequeue)


def only_reads(kind: type) -> bool:
    """Return whether `kind` is a built-in operation that changes nothing."""
    return kind in (Read, Get)


def has_result(kind: type) -> bool:
    """Return whether the built-in operation `kind` has a result, which can be wrong."""
    return not issubclass(kind, _WITHOUT_RESULT)


def unchecked_errors(declared: Iterable[type], operation: type) -> list[str]:
    """Return the names of the `declared` exceptions that may stand for a result of `operation`."""
    if not has_result(operation):
        return []
    names: list[str] = []
    for kind in declared:
        is_empty_queue = operation is Dequeue and kind.__name__ in _OF_EMPTY_QUEUES
        is_missing_key = operation is Get and kind is KeyError  # See `means_no_value`.
        if not (is_empty_queue or is_missing_key or issubclass(kind, INDETERMINATE)):
            names.append(kind.__name__)
    return names
