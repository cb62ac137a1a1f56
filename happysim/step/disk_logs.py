"""The separate logs of a disk, whose unsynced writes a crash can lose independently.

Each durable field is a log; see `model/disk.py`. A connected object keeps all that `durable=[...]`
lists in its one field `saved`, so each of those attributes is a further log, such as `saved.term`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.snapshots.global_objects import Way
from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.adoption.adopted import Adopted
from happysim.model.adoption.connection import Connection
from happysim.model.disk import DiskFault, Image, Losses, crashed, losses_after, reorderings
from happysim.model.node import Node

_SAVED = "saved"


class DiskLogs:
    """The logs of a node of the class `kind`, which has the durable `fields`.

    The methods take and return images of those fields. Only `Losses` have a value for each log.
    """

    def __init__(self, kind: type[Node], fields: tuple[str, ...]) -> None:
        self._fields = fields
        self._attributes = _attributes_of(kind)
        self.names = (*fields, *(f"{_SAVED}.{path}" for path in self._attributes))

    def losses_after(self, losses: Losses, before: Image, now: Image) -> Losses | None:
        """See `model.disk.losses_after`."""
        return losses_after(self.names, losses, self._split(before), self._split(now))

    def reorderings(self, unsynced: Sequence[Image], losses: Losses, now: Image) -> list[DiskFault]:
        """See `model.disk.reorderings`."""
        if not losses:
            return []
        return reorderings(self.names, [*map(self._split, unsynced)], losses, self._split(now))

    def crashed(
        self, unsynced: tuple[Image, ...], synced: tuple[Image, ...], now: Image, fault: DiskFault
    ) -> Image:
        """See `model.disk.crashed`."""
        if not (fault.reverts and self._attributes):
            return crashed(self._fields, unsynced, synced, now, fault)
        older = tuple(map(self._split, unsynced))
        return self._joined(crashed(self.names, older, (), self._split(now), fault))

    def _split(self, image: Image) -> Image:
        """Return `image` with a value for each log. `saved` is None there, if it has attributes."""
        if not self._attributes:
            return image
        values = list(image.values)
        at = self._fields.index(_SAVED)
        parts = _attributes_in(values[at])
        if parts:
            values[at] = None
        return image._replace(values=(*values, *(parts or [None] * len(self._attributes))))

    def _joined(self, image: Image) -> Image:
        values = list(image.values[: len(self._fields)])
        parts: Any = image.values[len(self._fields) :]
        if parts[0] is not None:
            whole = tuple(part.copy() for part in parts)
            values[self._fields.index(_SAVED)] = freeze(Adopted(_like(parts[0], whole)))
        return image._replace(values=tuple(values))


def _attributes_of(kind: type[Node]) -> tuple[str, ...]:
    """Return the durable attributes of a connected object, if their writes can stay unsynced."""
    connection = getattr(kind, "connection", None)
    if not (isinstance(connection, Connection) and connection.has_sync):
        return ()
    paths = connection.durable
    return paths if isinstance(paths, tuple) and len(paths) > 1 else ()


@lru_cache(maxsize=1024)
def _attributes_in(saved: Frozen) -> tuple[Snapshot, ...]:
    """Return a snapshot of each attribute in the field `saved`, or () if it has none yet."""
    if type(saved) is not tuple or saved[0] is not Adopted:
        return ()
    whole = thaw(saved)._happysim.snapshot
    return tuple(_like(whole, value) for value in whole.copy())


def _like(other: Snapshot, value: object) -> Snapshot:
    """Return a snapshot of `value`, taken as `other` was from a connected object."""
    return Snapshot.of(value, is_own=True, interns=other.interns, way=Way.MODULE)
