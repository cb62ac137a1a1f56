"""Tells whether a call of an adopted object uses its random ids for more than their identity.

This is a metamorphic test. The call is repeated on two copies, one of which has the mirror image of
each id (`unique_ids.py`). If ids are only stored, sent and compared for equality, the outcomes are
mirror images too. Anything else, such as a tie that the greater id wins, leaves no proof.
A branch that both ids skip is found by `id_reads.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Protocol

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.model.adoption.connected_calls import RUNNING, Effects
from happysim.model.adoption.id_reads import reads_inside_ids
from happysim.model.adoption.unique_ids import mirrored
from happysim.sandbox.panics import exception_or_panic

_LEAVES = (Snapshot,)


class Repeat(Protocol):
    """Repeats a call on `target` with its function and arguments `given`, and the draws `drawn`."""

    def __call__(self, given: Snapshot, drawn: tuple[int, ...], *target: Any) -> Any: ...


def depends_on_ids(
    repeat: Repeat, before: Callable[[], tuple[Any, ...]], given: Snapshot, drawn: tuple[int, ...]
) -> bool:
    """Return whether the call `repeat` depends on the values of ids, or may do so.

    `before` returns a tuple with the object as it was, or an empty one if the call creates it.
    """
    try:
        target = _snapshot(before())
        with reads_inside_ids() as reads:
            plain = _outcome(repeat, target, given, drawn, _unchanged)
        return bool(reads) or plain != _outcome(repeat, target, given, drawn, mirrored)
    except exception_or_panic():  # Other ids raise, or the call cannot be repeated on a copy.
        return True


def _outcome(
    repeat: Repeat,
    target: Snapshot,
    given: Snapshot,
    drawn: tuple[int, ...],
    change: Callable[[Any], Any],
) -> Any:
    """Return the call's outcome, with `change` applied to its input, and again to its output."""
    made = _changed(target, change).copy()
    outer = vars(RUNNING).pop("first", None)
    try:
        result = repeat(_changed(given, change), tuple(map(change, drawn)), *made)
    finally:
        first = vars(RUNNING).pop("first", None)
        if outer is not None:
            RUNNING.first = outer
    return _changed(_snapshot((made, _data_of(result), _data_of(first))), change).tree


def _data_of(result: Any) -> Any:
    if not isinstance(result, Effects):
        return result
    delays = result.schedule and result.schedule.delays
    return result.events, result.saved, result.timers, result.result, delays


def _snapshot(value: Any) -> Snapshot:
    found = Snapshot.of(value, leaves=_LEAVES)
    if found.uncopied:
        raise FreezeError(f"a {found.uncopied} cannot be copied")
    return found


@lru_cache(maxsize=1024)
def _changed(snapshot: Snapshot, change: Callable[[Any], Any]) -> Snapshot:
    """Return `snapshot` with `change` applied to its atoms."""
    # A new snapshot of a copy has the elements of its sets in their new order.
    return _snapshot(Snapshot(_changed_tree(snapshot.tree, change)).copy())


def _changed_tree(tree: Any, change: Callable[[Any], Any]) -> Any:
    if type(tree) is tuple:
        return tuple([_changed_tree(part, change) for part in tree])
    return _changed(tree, change) if type(tree) is Snapshot else change(tree)


def _unchanged(atom: Any) -> Any:
    return atom
