"""Sequential objects: a queue and a lock, as clients of a service see them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import freeze
from happysim.spec.objects import SequentialObject, UnknownOperation


@dataclass(frozen=True)
class Enqueue:
    """Add `value` to the end of the queue `key`. The result is None."""

    value: Any
    key: Any = None


@dataclass(frozen=True)
class Dequeue:
    """Remove the first value of the queue `key`. The result is that value, or None."""

    key: Any = None


@dataclass(frozen=True)
class Acquire:
    """Try to acquire the lock `key`. The result is True if it was free."""

    key: Any = None


@dataclass(frozen=True)
class Release:
    """Release the lock `key`. The result is True if the caller held it; see `Lock`."""

    key: Any = None


@dataclass(frozen=True)
class Queue(SequentialObject):
    """A FIFO queue that supports `Enqueue` and `Dequeue`. Each key is a separate queue.

    Attributes:
        initial: The values that the queue starts with.
    """

    initial: tuple[Any, ...] = ()

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        match operation:
            case Enqueue(value):
                return (*state, value), None
            case Dequeue():
                return (state[1:], state[0]) if state else (state, None)
        raise UnknownOperation(f"Queue does not take {operation!r}; it takes Enqueue, Dequeue")

    def key(self, operation: Any) -> Any:
        return getattr(operation, "key", None)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        if not isinstance(operation, Dequeue):
            return False
        # Every value ahead of the wanted one has to be dequeued first.
        taken = sum(isinstance(other, Dequeue) for other in others)
        if result is None and None not in state:
            return taken < len(state)
        needed = freeze(result)
        if any(freeze(value) == needed for value in state[: taken + 1]):
            return False
        added = (other.value for other in others if isinstance(other, Enqueue))
        return taken < len(state) or all(freeze(value) != needed for value in added)


@dataclass(frozen=True)
class Lock(SequentialObject):
    """A mutex that supports `Acquire` and `Release`. Each key is a separate lock.

    Attributes:
        initial: True if the lock is held at the start. Any client can then release it.
        owners: Whether only the client that has acquired the lock can release it. If False, any
            client can.
    """

    initial: bool = False
    owners: bool = True

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        # The state is False, True or `(owner,)`. A checker adds the owners; see `lock_owners.py`.
        held = (operation.owner,) if self.owners and hasattr(operation, "owner") else True
        match operation:
            case Acquire():
                return state or held, not state
            case Release():
                is_released = bool(state) and (state is True or held in (True, state))
                return False if is_released else state, is_released
        raise UnknownOperation(f"Lock does not take {operation!r}; it takes Acquire, Release")

    def key(self, operation: Any) -> Any:
        return getattr(operation, "key", None)

    def observes(self, operation: Any, result: Any) -> bool:
        return result is False
