"""The history after a node has invoked a second operation, or has completed one that is not open.

A race can cause that, so it must not end a search. Instead the history gains a lane that says what
is wrong, and then stays as it is. A property that reads it is violated.
"""

from __future__ import annotations

from happysim.worlds.client_history.events import HistoryError
from happysim.worlds.client_history.history import History

# The name of that lane, which sorts before that of any client.
_LANE = "\0"


class ImpossibleHistory(HistoryError):
    """`World.history` was read after an event that no client can have."""


def made_impossible(history: History, error: HistoryError) -> History:
    """Return what follows `history` if an event has raised `error`."""
    return history.invoke(_LANE, str(error))


def is_impossible(history: History) -> bool:
    """Return whether `history` is a result of `made_impossible`."""
    lanes = history.lanes
    return bool(lanes) and lanes[0][0] == _LANE


def possible_part(history: History) -> History:
    """Return `history` up to the event that has made it impossible, if one has."""
    return History(history.lanes[1:]) if is_impossible(history) else history


def checked(history: History) -> History:
    """Return `history`, or raise `ImpossibleHistory`."""
    if is_impossible(history):
        (call,) = history.of(_LANE)
        raise ImpossibleHistory(f"the history is impossible: {call.operation}")
    return history
