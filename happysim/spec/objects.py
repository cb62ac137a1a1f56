"""Sequential specifications (models): how a correct object answers one operation at a time.

An object is a pure function from a state and an operation to the next state and a result.
Operations are frozen dataclasses, so that a protocol can use them as its request messages.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from happysim.content.freeze import freeze
from happysim.errors import HappysimError
from happysim.model.map_operations import Append as Append  # noqa: PLC0414
from happysim.model.map_operations import Delete as Delete  # noqa: PLC0414
from happysim.model.map_operations import Get as Get  # noqa: PLC0414
from happysim.model.map_operations import Put as Put  # noqa: PLC0414
from happysim.model.map_operations import PutIf as PutIf  # noqa: PLC0414
from happysim.spec import sorted_pairs


class UnknownOperation(HappysimError, TypeError):
    """A sequential specification was given an operation that it does not support."""


class ObjectError(HappysimError):
    """A sequential specification is invalid, or returned an invalid result."""


class SequentialObject(ABC):
    """The base class of a sequential specification (a model) to check histories against.

    To define one, set `initial` and implement `apply`::

        class Counter(SequentialObject):
            initial = 0

            def apply(self, state, operation):
                return state + 1, state + 1

    States and results must be plain data, like the fields of a `Node`, and are compared by value.
    `key`, `observes` and `unreachable` are optional, and only speed up the checker.

    Attributes:
        initial: The state before the first operation.
    """

    initial: Any

    @abstractmethod
    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        """Return the next state and the result of applying `operation` to `state`.

        It must depend only on its arguments. `state` is a copy, which it may change and return.

        Raises:
            UnknownOperation: If the operation is not supported.
        """

    def key(self, operation: Any) -> Hashable:
        """Return the independent part of the object that `operation` uses, or None for all of it.

        The checker checks each part separately, which is much faster (locality: Herlihy and Wing
        1990, theorem 1). Return a key for every operation or for none.
        """
        return None

    def observes(self, operation: Any, result: Any) -> bool:
        """Return whether `operation` leaves the state unchanged whenever it returns `result`.

        The checker linearizes such a call as soon as its result is correct, without trying
        alternatives. False is always safe.
        """
        return False

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        """Return whether `operation` cannot return `result` from `state`, even after `others`.

        That must be so for any subset of `others` in any order. The checker uses it to backtrack
        early. False is always safe.
        """
        return False


class StateMachine(Protocol):
    """The interface that `as_object` accepts besides a `SequentialObject`."""

    @property
    def initial(self) -> Any: ...

    def apply(self, state: Any, operation: Any, /) -> tuple[Any, Any]: ...


class WrappedObject(SequentialObject):
    """An adapter for the user's model `wrapped`, whose name it uses in messages."""

    wrapped: Any


class _Machine(WrappedObject):
    """Adapts a replicated state machine that was not written as a `SequentialObject`."""

    def __init__(self, machine: Any) -> None:
        self.initial, self.wrapped = machine.initial, machine

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        return answer(self.wrapped, state, operation)


def answer(object: SequentialObject, state: Any, operation: Any) -> tuple[Any, Any]:
    """Call `object.apply`. Raises `ObjectError` unless it returns a state and a result."""
    made = object.apply(state, operation)
    if not isinstance(made, tuple) or len(made) != 2:
        raise ObjectError(
            f"{kind_of(object).__name__}.apply() returned {made!r:.60} for {operation!r:.60}; "
            "return the next state and the result: `return state, result`"
        )
    return made


def kind_of(object: SequentialObject) -> type:
    """Return the class of the user's model, looking through any adapter."""
    return type(object.wrapped if isinstance(object, WrappedObject) else object)


def as_object(given: Any) -> SequentialObject:
    """Return `given` as a `SequentialObject`, wrapping any object with `initial` and `apply`.

    Raises `ObjectError` for anything else.
    """
    name = given.__name__ if isinstance(given, type) else type(given).__name__
    if isinstance(given, type):
        raise ObjectError(f"{name} is a class; give an instance, {name}()")
    if not hasattr(given, "apply"):
        raise ObjectError(
            f"{name} is not a sequential specification; give one such as Register(), or your own "
            "class with `initial` and `apply(state, operation)`, which returns the next state "
            "and a result"
        )
    if not hasattr(given, "initial"):
        raise ObjectError(f"{name} has no initial state; set its class attribute `initial`")
    return given if isinstance(given, SequentialObject) else _Machine(given)


@dataclass(frozen=True)
class Read:
    """Read a register. The result is its value."""


@dataclass(frozen=True)
class Write:
    """Set a register to `value`. The result is None."""

    value: Any


@dataclass(frozen=True)
class Cas:
    """Compare and swap: set a register to `update` if its value is `expect`.

    The result is True if it was set.
    """

    expect: Any
    update: Any


@dataclass(frozen=True)
class Register(SequentialObject):
    """A register that supports `Read` and `Write`, and starts with the value `initial`."""

    initial: Any = None

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        match operation:
            case Read():
                return state, state
            case Write(value):
                return value, None
        raise _unknown(self, operation, Read, Write)

    def observes(self, operation: Any, result: Any) -> bool:
        return isinstance(operation, Read)

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        return _never_holds(state, operation, result, others)


@dataclass(frozen=True)
class CasRegister(SequentialObject):
    """A register that supports `Read`, `Write` and `Cas`, and starts with the value `initial`."""

    initial: Any = None

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        match operation:
            case Read():
                return state, state
            case Write(value):
                return value, None
            case Cas(expect, update):
                return (update, True) if _same(state, expect) else (state, False)
        raise _unknown(self, operation, Read, Write, Cas)

    def observes(self, operation: Any, result: Any) -> bool:
        return isinstance(operation, Read) or result is False

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        return _never_holds(state, operation, result, others)


@dataclass(frozen=True)
class KeyValue(SequentialObject):
    """A key-value store that supports `Get`, `Put`, `Append`, `Delete` and `PutIf`.

    Each key is checked separately. The state is a sorted tuple of `(key, value)` pairs, without the
    keys that have the default value.

    Attributes:
        default: The value of a key that was never written, or was deleted. `Append` needs a default
            of the type that it appends, such as an empty string.
    """

    default: Any = None
    initial = ()

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if not isinstance(operation, Get | Put | Append | Delete | PutIf):
            raise _unknown(self, operation, Get, Put, Append, Delete, PutIf)
        key = operation.key
        # The initial state of a subclass may be in any order.
        at = sorted_pairs.find(state, key, is_sorted=not self.initial)
        value = self.default if at is None else state[at][1]
        match operation:
            case Get():
                return state, value
            case PutIf(_, expect, update):
                swaps = _same(value, expect)
                return (self._put(state, at, key, update) if swaps else state), swaps
            case Put(_, new):
                return self._put(state, at, key, new), None
            case Append(_, tail):
                return self._put(state, at, key, joined(value, tail, key)), None
            case Delete():
                return self._put(state, at, key, self.default), None

    def _put(self, state: Any, at: int | None, key: Any, value: Any) -> sorted_pairs.Pairs:
        pair = None if _same(value, self.default) else (key, value)
        return sorted_pairs.replaced(state, at, pair, is_sorted=not self.initial)

    def key(self, operation: Any) -> Any:
        return operation.key

    def observes(self, operation: Any, result: Any) -> bool:
        return isinstance(operation, Get) or result is False

    def unreachable(self, state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
        if not isinstance(operation, Get):
            return False
        # The final value is the current one or a written one, possibly followed by appends.
        whole = [held for name, held in state if _same(name, operation.key)] or [self.default]
        grows = False
        for other in others:
            match other:
                case Append():
                    grows = True
                case Put(_, value) | PutIf(_, _, value):
                    whole.append(value)
                case Delete():
                    whole.append(self.default)
        reaches = may_grow if grows else _same
        return not any(reaches(value, result) for value in whole)


def _same(left: Any, right: Any) -> bool:
    """Compare values and types at every depth: 1 is not True, and (1,) is not (1.0,)."""
    return freeze(left) == freeze(right)


def _never_holds(state: Any, operation: Any, result: Any, others: Sequence[Any]) -> bool:
    """Return whether a register can never hold the value that `operation` needs for `result`.

    It holds `state` now, and any of the operations `others` may run first.
    """
    match operation:
        case Read():
            needed = result
        case Cas(expect, _) if result is True:
            needed = expect
        case _:
            return False
    key = freeze(needed)
    if freeze(state) == key:
        return False
    for other in others:
        match other:
            case Write(value) | Cas(_, value) if freeze(value) == key:
                return False
    return True


def may_grow(value: Any, result: Any) -> bool:
    """Return whether appends could turn `value` into `result`. Always True for non-sequences."""
    if isinstance(value, str | bytes | tuple) and isinstance(result, type(value)):
        return result[: len(value)] == value
    return True


def joined(value: Any, tail: Any, key: Any) -> Any:
    """Return `value`, the value of `key` in a map, with `tail` appended."""
    try:
        return value + tail
    except TypeError:
        raise UnknownOperation(
            f"cannot append {tail!r} to {value!r}, the value of key {key!r}; a map for Append "
            'needs a default of the type that it appends, as in KeyValue(default="")'
        ) from None


def _unknown(taker: SequentialObject, operation: Any, *takes: type) -> UnknownOperation:
    names = ", ".join(kind.__name__ for kind in takes)
    return UnknownOperation(f"{type(taker).__name__} does not take {operation!r}; it takes {names}")
