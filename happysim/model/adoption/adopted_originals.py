"""Copy on write, for the objects of globals that all copies of an adopted object share.

If a call assigns to such an original, the adopted object goes on with a copy, the original is
restored, and the verdict says so. If a reference to the original cannot be replaced, the change
stays, and the next use of an earlier state reports it as an error.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.content.snapshots.global_objects import global_objects
from happysim.content.snapshots.saved_attributes import (
    CALLS,
    SavedAttributes,
    substitute_in,
    substituted,
)
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import address_of
from happysim.model.adoption.adopted_sharing import note_copies_from, parts_of


def call_with_originals(
    call: Callable[[], Any], snapshot: Snapshot, live: Any, handed_out: list[Any]
) -> Any:
    """Return `call()`, which runs code of a copy of `snapshot`.

    `live` has that copy, and any generator of it that is running. The handler has got the values
    `handed_out` from them.
    """
    assert snapshot.held is not None
    saved = snapshot.held.saved_attributes()
    result = None
    CALLS.running.append(saved)
    try:
        result = call()
    finally:
        CALLS.running.pop()
        if saved.changed():
            result = _take_copies(saved, snapshot, live, handed_out, result)
    return result


def _take_copies(
    saved: SavedAttributes, snapshot: Snapshot, live: Any, handed_out: list[Any], result: Any
) -> Any:
    """Give `live` copies of the changed originals. Return `result`, with those copies."""
    assert snapshot.held is not None
    names = {address_of(original.value): original.name for original in snapshot.held.originals}
    copies = saved.copies()

    def holds_original(value: Any) -> bool:
        return any(address_of(part) in copies for part in parts_of(value, interns=False))

    if holds_original(handed_out):
        return result
    parts = parts_of(live, interns=False)
    near = global_objects(*dict.fromkeys(map(type, parts)))
    of_globals = names.keys() | (near.current().objects if near else ())
    for holder in (*parts, *copies.values(), result):
        if address_of(holder) not in of_globals:
            substitute_in(holder, copies)
    if holds_original(live):  # in a set, a closure or a frame, for example
        return result
    saved.restore()
    note_copies_from({names[address] for address in copies})
    return substituted(result, copies)
