"""Selects the sequential specification for a history, by name or from its operations."""

from __future__ import annotations

from typing import Any

from happysim.histories.calls.names import READS
from happysim.histories.fields.edn_types import MapValue, SetValue
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError, Recording, shown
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


def model_name(name: str | None, found: FileHistory) -> str:
    """Return the model `name` or, if None, the first model that supports all calls in `found`.

    A model is a sequential specification, such as "register". Raises `FileError` if it lacks one of
    the operations.
    """
    kinds = set(map(type, found.operations))
    fitting = [each for each, takes in _TAKES.items() if kinds <= set(takes)]
    name = name or next(iter(fitting), "kv")
    if name not in fitting:
        row = next(at for at, each in enumerate(found.operations) if type(each) not in _TAKES[name])
        hint = f"use --model {fitting[0]}" if fitting else "name another, or split the file"
        raise FileError.at(
            found.unplaced.lines[row],
            f"the model {name} has no operation {shown(found.operations[row])}; {hint}",
        )
    return name


def model_of(name: str | None, found: FileHistory, initial: Any = None) -> SequentialObject:
    """Return the sequential specification called `name`, or infer one from the calls in `found`.

    `initial` is the initial value of a register. Calls with keys get one register per key.
    """
    name = model_name(name, found)
    _check_reads(found.unplaced, initial)
    if name in ("queue", "lock"):
        return Queue() if name == "queue" else Lock(owners=False)
    if name == "kv" or found.unplaced.keys is not None:
        return KeyValue(default=_default(found) if initial is None else initial)
    return Register(initial) if name == "register" else CasRegister(initial)


def _check_reads(found: Recording, initial: Any) -> None:
    """Raise `FileError` if all reads returned collections, but only single values were written."""
    nested = {tuple, SetValue, MapValue}
    if nested.isdisjoint(map(type, found.results)) or "append" in found.kinds:
        return
    written, reads = [initial], []
    for row, kind in enumerate(found.kinds):
        if kind not in READS:
            written += found.values[row] if kind == "cas" else [found.values[row]]
        elif found.returned[row] is not None and found.results[row] is not None:
            reads.append(row)
    is_flat = len(written) > 1 and nested.isdisjoint(map(type, written))
    if reads and is_flat and all(type(found.results[row]) in nested for row in reads):
        raise FileError.at(
            found.lines[reads[0]],
            f"a read returned {shown(found.results[reads[0]])}, but only single values are "
            "written; record the value itself, or pass --model module:Object",
        )


def _default(found: FileHistory) -> Any:
    """Return the value of an unwritten key: None, or an empty string or list if reads show one."""
    for operation in found.operations:
        if type(operation) is Append:
            return type(operation.value)()
    calls = zip(found.operations, found.unplaced.returned, found.results, strict=True)
    read = [result for each, end, result in calls if type(each) is Get and end is not None]
    return "" if "" in read and None not in read else None


def without_nil_reads(found: Recording) -> Recording:
    """Return `found` without the reads that returned nil; the same object if there are none."""
    calls = enumerate(zip(found.kinds, found.returned, found.results, strict=True))
    return found.only(
        [row for row, (kind, end, x) in calls if kind != "read" or end is None or x is not None]
    )
