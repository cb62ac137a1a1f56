"""A counter model for increments that return a value, such as Redis's INCR or fetch-and-add."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.histories.files import FileHistory
from happysim.histories.recording import Recording
from happysim.spec.objects import SequentialObject


@dataclass(frozen=True)
class Add:
    """Add `value` to the counter `key`."""

    value: int
    key: Any


@dataclass(frozen=True)
class BlindAdd(Add):
    """An add whose result was not recorded."""


@dataclass(frozen=True)
class FetchingCounter(SequentialObject):
    """A counter whose adds return the new value if `returns_new`, and otherwise the old one."""

    initial: int
    returns_new: bool

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        new = state + operation.value
        return new, None if type(operation) is BlindAdd else new if self.returns_new else state

    def key(self, operation: Any) -> Any:
        return operation.key


def has_add_results(found: Recording) -> bool:
    """Return whether an add returned a number that is not just Jepsen's copy of its argument."""
    calls = zip(found.kinds, found.values, found.results, strict=True)
    return any(
        kind == "add" and type(result) is int and (found.has_results or result != value)
        for kind, value, result in calls
    )


def adds_of(found: Recording) -> FileHistory:
    """Return the history of the counter increments in `found` that did not fail, with results."""
    adds = found.only([row for row, x in enumerate(found.kinds) if x == "add"]).without_failed()
    ends = zip(adds.results, adds.returned, strict=True)
    results = [x if type(x) is int and end is not None else None for x, end in ends]
    calls = zip(adds.values, adds.keys or [None] * len(results), results, strict=True)
    return FileHistory(adds, [(BlindAdd if x is None else Add)(n, k) for n, k, x in calls], results)
