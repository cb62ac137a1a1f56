"""What a monitor remembers, as a value: a search goes on from one memory in many ways."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable
from functools import cached_property
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.sandbox.refusal import without_randomness
from happysim.search.run_judge import snapshot_of
from happysim.spec.property import Property, PropertyError
from happysim.worlds.world import World


class Memory:
    """A monitor after some steps, never changed again; `wrong` is what it said against the last."""

    def __init__(self, prop: Property, monitor: Any, wrong: str | None = None) -> None:
        self.prop, self.monitor, self.wrong = prop, monitor, wrong

    def after(self, world: World, names: Iterable[str]) -> Memory:
        """The memory once these processes have moved. Raises `PropertyError`."""
        monitor = self._copy()
        said = (self.prop.ask(monitor, world, name) for name in names)
        return Memory(self.prop, monitor, next((each for each in said if each is not None), None))

    @cached_property
    def hot(self) -> str | None:
        """What the monitor waits for, perhaps an empty text; None where it is cold."""
        if not self.prop.is_of_liveness:
            return None
        try:
            said = without_randomness(self.monitor.is_hot)()
        except (Exception, SystemExit) as error:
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
    """The containers in the class of a monitor, as text: all its copies have the same ones."""
    attributes = (each for base in getattr(monitor, "__mro__", ()) for each in vars(base).items())
    return {
        name: repr(value)
        for name, value in attributes
        if isinstance(value, list | dict | set | deque) and not name.startswith("__")
    }
