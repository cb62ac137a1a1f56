"""A key-value model for deletes that return whether the key existed, such as Redis's DEL."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from happysim.histories.fields.outcome_words import NO, YES, word_of
from happysim.histories.files import FileHistory
from happysim.histories.recording import Recording
from happysim.spec.objects import Delete, Get, KeyValue, Put, SequentialObject

_EXISTING = KeyValue(default=False)


@dataclass(frozen=True)
class Remove(Delete):
    """A delete that returns whether the key existed."""


@dataclass(frozen=True)
class RemovingStore(SequentialObject):
    """A key-value model that wraps `store` and also tracks which keys exist.

    The values do not show that, because a key may hold the default value.
    """

    store: KeyValue
    initial = ((), ())

    @property
    def default(self) -> Any:
        """The value that a read of a missing key returns."""
        return self.store.default

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        values, result = self.store.apply(state[0], operation)
        existing = state[1]
        if not self.store.observes(operation, result):
            if isinstance(operation, Remove):
                _, result = _EXISTING.apply(existing, Get(operation.key))
            exists = not isinstance(operation, Delete)
            existing, _ = _EXISTING.apply(existing, Put(operation.key, exists))
        return (values, existing), result

    def key(self, operation: Any) -> Any:
        return operation.key

    def observes(self, operation: Any, result: Any) -> bool:
        return self.store.observes(operation, result)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        return self.store.unreachable(state[0], operation, result, others)


def delete_results(found: Recording) -> dict[int, bool]:
    """Map the row of each delete with a true or false result to whether its key existed."""
    words = {
        row: word_of(found.results[row])
        for row, kind in enumerate(found.kinds)
        if kind == "delete" and found.returned[row] is not None
        if found.has_results or found.results[row] != found.values[row]
    }
    return {row: word in YES for row, word in words.items() if word in YES or word in NO}


def with_removals(found: FileHistory, store: KeyValue) -> tuple[FileHistory, SequentialObject]:
    """Return the history `found` and the model `store`, adapted to check what deletes return."""
    operations, results = [*found.operations], [*found.results]
    existed = delete_results(found.unplaced)
    for row, result in existed.items():
        operations[row], results[row] = Remove(operations[row].key), result
    made = FileHistory(found.unplaced, operations, results)
    return made, RemovingStore(store) if existed else store
