"""Checks strict serializability of register transactions as linearizability of one object.

Unlike the cycle search of `happysim.spec.transactions`, this does not need unique writes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import freeze
from happysim.histories.calls.operations import TimedCall, in_lanes
from happysim.histories.calls.transactions import FileTransactions
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError, RecordedCall, Recording
from happysim.spec.objects import Get, KeyValue, Put, SequentialObject, UnknownOperation
from happysim.spec.transactions.isolated import Transact
from happysim.spec.transactions.transaction import ABORTED, APPEND, READ, UNKNOWN, Transaction


@dataclass(frozen=True)
class Registers(SequentialObject):
    """Registers that a `Transact` reads and writes at once; each holds `default` at first.

    The result is what was read, in order.
    """

    default: Any = None
    initial = ()

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if not isinstance(operation, Transact):
            raise UnknownOperation(f"Registers does not take {operation!r}; it takes Transact")
        each, found = KeyValue(self.default), []
        for kind, key, value in operation.operations:
            if kind == READ:
                found.append(each.apply(state, Get(key))[1])
            else:
                state, _ = each.apply(state, Put(key, value))
        return state, tuple(found)

    def observes(self, operation: Any, result: Any) -> bool:
        return all(kind == READ for kind, _, _ in operation.operations)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        """Whether a value that was read is in no register, and nobody writes it."""
        written = {
            freeze(each[1:])
            for other in (operation, *others)
            for each in other.operations
            if each[0] != READ
        }
        held = {freeze(pair) for pair in state}
        keys = [key for kind, key, _ in operation.operations if kind == READ]
        return any(
            freeze((key, value)) not in written
            and freeze((key, value)) not in held
            and freeze(value) != freeze(self.default)
            for key, value in zip(keys, result, strict=True)
        )


def calls_of_registers(found: FileTransactions) -> FileHistory:
    """The transactions of a file as calls. Raises `FileError` where one has no time, or appends."""
    recorded, calls = [], []
    for line, each in zip(found.lines, found.transactions, strict=True):
        if each.status == ABORTED:
            continue
        call = _call(each, line)
        calls.append(call)
        recorded.append(
            RecordedCall(line, call.client, "txn", None, None, call.invoked, call.returned)
        )
    return FileHistory(Recording(tuple(recorded), is_coarse=found.is_coarse), in_lanes(calls))


def _call(given: Transaction, line: int) -> TimedCall:
    if given.invoked is None or any(kind == APPEND for kind, _, _ in given.operations):
        raise FileError.at(
            line,
            "registers need the time at which each transaction began, and take reads "
            "and writes alone; leave --model out for others",
        )
    plain = [(kind, key, None if kind == READ else value) for kind, key, value in given.operations]
    read = tuple(value for kind, _, value in given.operations if kind == READ)
    returned = None if given.status == UNKNOWN or given.returned is None else int(given.returned)
    return TimedCall(str(given.client), Transact(tuple(plain)), int(given.invoked), returned, read)
