"""Makes a sent message safe to share between simulated nodes, without copying it if possible.

A search freezes every message. Here only the fields whose annotations allow a set or a mutable
value are checked. `values.py` explains the guarantees.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from operator import attrgetter
from typing import Any, NamedTuple, get_args

from happysim.content.codec import field_names
from happysim.content.freeze import freeze, thaw
from happysim.errors import ProtocolError
from happysim.sim.runtime.values import (
    SHARED,
    hints_of,
    identity,
    promise_of,
    promise_of_class,
    stable,
)

# The empty tuple is a singleton, so it can be tested with `is`.
NOTHING: tuple[Any, ...] = ()


class MessageCheck(NamedTuple):
    """Makes a message safe to share between nodes, by validating or copying it with `look`.

    `get(message)` returns the contents that may be mutable. If that is None or `()`, `look` is
    skipped.
    """

    get: Callable[[Any], Any]
    look: Callable[[Any], Any]

    def __call__(self, message: Any) -> Any:
        held = self.get(message)
        return message if held is NOTHING or held is None else self.look(message)


def message_check(kind: type) -> MessageCheck | None:
    """Return the `MessageCheck` for messages of class `kind`, or None if they are safe to share."""
    promised = promise_of_class(kind, ())
    if promised == SHARED:
        return None
    if _holds_hooks(kind):
        return MessageCheck(identity, lambda message: thaw(freeze(message)))

    hints = hints_of(kind)
    risky = [name for name in field_names(kind) if promise_of(hints.get(name, Any)) != SHARED]

    def checked(message: Any) -> Any:
        for name in risky:
            held = getattr(message, name)
            if held is None or held is NOTHING:
                continue
            try:
                hash(held)
            except TypeError as error:
                raise ProtocolError(
                    f"{kind.__name__}.{name} holds a mutable value ({error}); use a tuple for a "
                    "list, a frozenset for a set, a tuple of pairs for a dict"
                ) from None
            if stable(held) is not held:
                return thaw(freeze(message))
        return message

    # The one risky field is often empty, as in a heartbeat without entries.
    return MessageCheck(attrgetter(risky[0]) if len(risky) == 1 else identity, checked)


def _holds_hooks(kind: type) -> bool:
    """Return whether a field's class has `__freeze__`, and so may be hashable but mutable."""
    pending, seen = [*hints_of(kind).values()], set()
    while pending:
        hint = pending.pop()
        pending += [each for each in get_args(hint) if each is not Ellipsis]
        if isinstance(hint, type) and hint not in seen:
            seen.add(hint)
            if hasattr(hint, "__freeze__"):
                return True
            if dataclasses.is_dataclass(hint):
                pending += hints_of(hint).values()
    return False
