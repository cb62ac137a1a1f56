"""A key-value state machine for a replicated log."""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.map_operations import Delete, Get, Put, PutIf, Set

__all__ = ["Cas", "Delete", "Get", "KeyValue", "Set"]


@dataclass(frozen=True)
class Cas(PutIf):
    """Compare-and-set: another name for `PutIf`, which saved traces use."""


@dataclass(frozen=True)
class KeyValue:
    """A key-value state machine for `Get`, `Put` (also named `Set`), `Delete` and `PutIf`.

    Unlike `happysim.KeyValue`, it responds to `Delete` with whether the key existed. The state is a
    tuple of (key, value) pairs, sorted by key. Putting None removes the key. Any other command
    raises `ProtocolError`.
    """

    initial = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Return the next state and the result of `command`."""
        if not isinstance(command, Get | Put | Delete | PutIf):
            raise ProtocolError(
                f"KeyValue does not take {command!r}; it takes Get, Put, Delete and PutIf"
            )
        at = bisect_left(state, command.key, key=_key)
        found = at < len(state) and state[at][0] == command.key
        value = state[at][1] if found else None
        match command:
            case Get():
                return state, value
            case Put(_, new):
                return _put(state, at, found, (command.key, new)), None
            case Delete():
                return _put(state, at, found, (command.key, None)), found
            case PutIf(_, expect, update):
                if type(value) is not type(expect) or value != expect:
                    return state, False
                return _put(state, at, found, (command.key, update)), True


def _key(pair: tuple[str, Any]) -> str:
    return pair[0]


def _put(
    state: tuple[tuple[str, Any], ...], at: int, found: bool, pair: tuple[str, Any]
) -> tuple[tuple[str, Any], ...]:
    """Return `state` with the (key, value) `pair` at position `at`, replacing one if `found`.

    A pair whose value is None is left out, which deletes the key.
    """
    kept = () if pair[1] is None else (pair,)
    pairs = list(state)
    pairs[at : at + found] = kept
    return tuple(pairs)
