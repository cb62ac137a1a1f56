"""Checks strict serializability of register transactions as linearizability of one object.

Unlike the cycle search of `happysim.spec.transactions`, this does not need unique writes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import freeze
from happysim.histories.calls.transactions import transactions_of
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError, Recording
from happysim.spec.linearizability.limits import Limits
from happysim.spec.objects import Get, KeyValue, Put, SequentialObject, UnknownOperation
from happysim.spec.transactions.isolated import Transact
from happysim.spec.transactions.transaction import APPEND, READ


@dataclass(frozen=True)
class Registers(SequentialObject):
    """A model of many registers, which one `Transact` operation reads and writes atomically.

    Each register starts as `default`. A transaction's result is the tuple of the values it read.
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
        """Return whether the transaction `operation` can never read the values in `result`.

        That is so if one is not the default, not in `state`, and written neither by it nor by
        `others`.
        """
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


def calls_of_registers(recording: Recording, limits: Limits) -> FileHistory:
    """Convert each transaction in `recording` to one call on a model of all registers together.

    Raises `FileError` if a transaction has an append or no start time.
    """
    recording = recording.without_failed()
    found = transactions_of(recording, limits)
    operations, results = [], []
    for row, each in sorted(zip(found.rows, found.transactions, strict=True)):
        if each.invoked is None or any(kind == APPEND for kind, _, _ in each.operations):
            raise FileError.at(
                recording.lines[row],
                "the model registers needs the start time of each transaction, and has only reads "
                "and writes; remove --model",
            )
        asked = [(kind, key, None if kind == READ else x) for kind, key, x in each.operations]
        operations.append(Transact(tuple(asked)))
        results.append(tuple(value for kind, _, value in each.operations if kind == READ))
    return FileHistory(recording, operations, results)
