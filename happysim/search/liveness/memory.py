"""What a monitor remembers, as a value: a search goes on from one memory in many ways."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable
from copy import deepcopy
from functools import cached_property
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.sandbox.refusal import judging
from happysim.search.monitor_copy import NoCopyError, copy_of, is_plain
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
            said = judging(self.monitor.is_hot)()
        except (Exception, SystemExit) as error:
            self.prop.blame(error)
        if isinstance(said, bool):
            return "" if said else None
        if isinstance(said, str) and said:
            return said
        raise PropertyError(
            f"{self.prop.name}.is_hot returned {said!r:.60}; return False where nothing is "
            "awaited, else True or a text that says what is"
        )

    @cached_property
    def content(self) -> Hashable:
        """Equal for monitors that go on alike. Raises `PropertyError` where that cannot be told."""
        try:
            return self.wrong, _content(self.monitor, self.prop.name, {})
        except FreezeError as error:
            raise PropertyError(
                f"a search compares what a monitor remembers, so that is plain data: {error}"
            ) from None

    def _copy(self) -> Any:
        try:
            return copy_of(self.monitor)
        except NoCopyError:
            try:
                return deepcopy(self.monitor)
            except TypeError as error:
                raise PropertyError(
                    f"a search copies the monitor {self.prop.name}, and cannot: {error}; "
                    "let it remember plain data"
                ) from None


def shared_by(monitor: Any) -> dict[str, str]:
    """The containers in the class of a monitor, as text: all its copies have the same ones."""
    attributes = (each for base in getattr(monitor, "__mro__", ()) for each in vars(base).items())
    return {
        name: repr(value)
        for name, value in attributes
        if isinstance(value, list | dict | set | deque) and not name.startswith("__")
    }


def _content(value: Any, where: str, entered: dict[int, int]) -> Hashable:
    """As `freeze`, and also of classes, of plain objects, and of what is reached twice."""
    kind: Any = type(value)
    if value is None or kind in (int, str, type):
        return value  # type: ignore[no-any-return]
    if kind is tuple:
        return kind, *[_content(each, where, entered) for each in value]
    is_object = kind.__hash__ in (None, object.__hash__)
    if is_object:
        if id(value) in entered:
            return ..., entered[id(value)]
        entered[id(value)] = len(entered)
    if kind is list or kind is dict:
        items = value.items() if kind is dict else value
        return kind, *[_content(each, where, entered) for each in items]
    if is_object and is_plain(kind) and not hasattr(kind, "__freeze__"):
        fields = sorted(vars(value).items())
        return kind, *[(name, _content(each, f"{where}.{name}", entered)) for name, each in fields]
    return freeze(value, where)
