"""The state of a monitor as an immutable value, so that a search can branch from it."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable
from functools import cached_property
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.spec.judging.monitor_snapshot import snapshot_of
from happysim.spec.property import Property, PropertyError
from happysim.worlds.tables.surcharges import size_of
from happysim.worlds.world import World


class MonitorState:
    """An immutable monitor state. `wrong` is its message if the last step violated it."""

    def __init__(self, prop: Property, monitor: Any, wrong: str | None = None) -> None:
        self.prop, self.monitor, self.wrong = prop, monitor, wrong

    def after(self, world: World, names: Iterable[str]) -> MonitorState:
        """Return the state after the processes `names` have moved. Raises `PropertyError`."""
        monitor = self._copy()
        surcharges = world.tables.surcharges
        surcharges.total += surcharges.of_size(self._size)
        said = (self.prop.ask(monitor, world, name) for name in names)
        return MonitorState(
            self.prop, monitor, next((each for each in said if each is not None), None)
        )

    @cached_property
    def hot(self) -> str | None:
        """The text of what a liveness monitor awaits: "" if it gives none, None if not waiting."""
        if not self.prop.is_of_liveness:
            return None
        try:
            said = without_randomness(self.monitor.is_hot)()
        except (exception_or_panic(), SystemExit) as error:
            self.prop.blame(error)
        if isinstance(said, bool):
            return "" if said else None
        if isinstance(said, str) and said:
            return said
        raise PropertyError(
            f"{self.prop.name}.is_hot returned {said!r:.60}; return False if nothing is "
            "awaited, else True or a text that says what is"
        )

    @property
    def content(self) -> Hashable:
        """A value that is equal for monitors in the same state. Raises `PropertyError`."""
        return self.wrong, self._snapshot

    @cached_property
    def _snapshot(self) -> Snapshot:
        try:
            return snapshot_of(self.monitor)
        except FreezeError as error:
            raise self._cannot_copy(error) from None

    @cached_property
    def _size(self) -> int:
        return size_of(self._snapshot)

    def _copy(self) -> Any:
        try:
            return self._snapshot.copy()
        except FreezeError as error:
            raise self._cannot_copy(error) from None

    def _cannot_copy(self, error: FreezeError) -> PropertyError:
        return PropertyError(
            f"a search copies and compares the state of the monitor {self.prop.name}, but {error}; "
            "keep only data in it"
        )


def shared_by(monitor: Any) -> dict[str, str]:
    """Return the `repr` of each container in a monitor's class, which all its copies share."""
    attributes = (each for base in getattr(monitor, "__mro__", ()) for each in vars(base).items())
    return {
        name: repr(value)
        for name, value in attributes
        if isinstance(value, list | dict | set | deque) and not name.startswith("__")
    }
