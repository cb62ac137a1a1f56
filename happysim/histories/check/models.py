"""Selects the sequential specification for a history, by name or from its operations."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.histories.calls.operations import TimedCall
from happysim.histories.recording import FileError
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
    Write,
)
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Lock, Queue, Release

_TAKES: dict[str, tuple[type, ...]] = {
    "register": (Read, Write, Get, Put),
    "cas": (Read, Write, Cas, Get, Put, PutIf),
    "kv": (Get, Put, Append, Delete, PutIf),
    "queue": (Enqueue, Dequeue),
    "lock": (Acquire, Release),
}
MODELS = tuple(_TAKES)


def model_of(name: str | None, calls: Sequence[TimedCall], initial: Any = None) -> SequentialObject:
    """The object of that name; without one, the first that takes all calls.

    A register with keys is one register for each. Raises `FileError` where it does not take a call.
    """
    kinds = {type(call.operation) for call in calls}
    if name is None:
        name = next((each for each, takes in _TAKES.items() if kinds <= set(takes)), "kv")
    for number, call in enumerate(calls, 1):
        if not isinstance(call.operation, _TAKES[name]):
            fitting = [each for each, takes in _TAKES.items() if kinds <= set(takes)]
            hint = f"take --model {fitting[0]}" if fitting else "split the file by object"
            raise FileError(f"a {name} does not take call {number}, {call.operation!r}; {hint}")
    if name in ("queue", "lock"):
        return Queue() if name == "queue" else Lock()
    if kinds & {Get, Put, PutIf, Append, Delete} or name == "kv":
        return KeyValue(default=_default(calls) if initial is None else initial)
    return Register(initial) if name == "register" else CasRegister(initial)


def _default(calls: Sequence[TimedCall]) -> Any:
    """What a key holds that was never written: nothing, or an empty text or list, as was read."""
    read = [c.result for c in calls if isinstance(c.operation, Get) and c.returned is not None]
    appended = [call.operation.value for call in calls if isinstance(call.operation, Append)]
    if appended:
        return type(appended[0])()
    return "" if "" in read and None not in read else None
