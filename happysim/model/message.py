"""Messages: frozen dataclasses, compared by class and by value."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Any, TypeVar, dataclass_transform

from happysim.content.freeze import Frozen, freeze, freeze_plain
from happysim.content.wrong_calls import explained_with
from happysim.errors import BadArgument, FreezeError, ProtocolError
from happysim.model.counters.freezing import unhashed_copy

_C = TypeVar("_C", bound=type[Any])


@explained_with("@message without parentheses; a message is always frozen")
@dataclass_transform(frozen_default=True)
def message(cls: _C) -> _C:
    """Turn a class into a message: a frozen dataclass that nodes can send.

    Example::

        @message
        class Vote:
            term: int
            granted: bool = True

    Fields must hold immutable values, such as numbers, strings, tuples, frozensets, enums and other
    messages. Two messages are equal if they have the same class and equal fields.

    Raises:
        ProtocolError: If a field has a mutable default.
    """
    # An enum has no fields, so a generated `__eq__` would make all of its members equal.
    has_fields = not (isinstance(cls, type) and issubclass(cls, Enum))
    try:
        return dataclass(frozen=True, eq=has_fields, repr=has_fields)(cls)  # type: ignore[return-value]
    except ValueError as error:
        raise ProtocolError(
            f"message {cls.__name__}: {error}; messages are immutable, so use a tuple for a list "
            "and a frozenset for a set"
        ) from None


def freeze_message(sent: object, where: str) -> Frozen:
    """Freeze the message `sent`. Raises `ProtocolError` if it is mutable or is not a message."""
    made = freeze_plain(sent)
    if made is not NotImplemented:
        return made
    kind = type(sent)
    if sent is None:  # A field such as `pending` is not set.
        raise BadArgument(
            f"{where}: None is not a message; send an instance of a class decorated with @message"
        )
    if isinstance(sent, type) and hasattr(sent, "happysim_is_request"):
        method = sent.__qualname__.rpartition("<locals>.")[2]
        raise ProtocolError(
            f"{where}: {method} lacks its parentheses; write {method}(...), with its arguments"
        )
    params = getattr(kind, "__dataclass_params__", None)
    if params is None or not params.frozen or isinstance(sent, type):
        name = sent.__name__ if isinstance(sent, type) else kind.__name__
        raise ProtocolError(
            f"{where}: a {name} {'class' if isinstance(sent, type) else 'object'} is not a "
            "message; send an instance of a class decorated with @message"
        )
    try:
        hash(unhashed_copy(sent))
    except TypeError as error:
        raise ProtocolError(
            f"{where}: {kind.__name__} holds a mutable value ({error}); "
            "use a tuple for a list, a frozenset for a set, a tuple of pairs for a dict, "
            "and @dataclass(frozen=True) for a class of your own"
        ) from None
    try:
        return freeze(sent, kind.__name__)
    except FreezeError as error:
        raise ProtocolError(f"{where}: {error}") from None
