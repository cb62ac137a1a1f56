"""Copies and compares the state of a monitor."""

from __future__ import annotations

from typing import Any

from happysim.content.names import Name
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.worlds.client_history.history import Call, History
from happysim.worlds.views.view_class import ComparedByState
from happysim.worlds.world import World

_IMMUTABLE = (Name, Call, History, World, ComparedByState)


def snapshot_of(monitor: Any) -> Snapshot:
    """Return the state of `monitor`, to compare and to copy. May raise `FreezeError`."""
    snapshot = Snapshot.of(monitor, is_own=True, leaves=_IMMUTABLE)
    if snapshot.uncopied:
        name = type(monitor).__name__
        raise FreezeError(f"{name} holds a {snapshot.uncopied}, which cannot be copied")
    return snapshot
