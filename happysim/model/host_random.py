"""`host.random`: an interface like the `random` module, whose outcomes a search explores."""

from __future__ import annotations

from collections.abc import Iterable, MutableSequence, Sequence
from typing import Any, Protocol, TypeVar

from happysim.errors import ProtocolError

_T = TypeVar("_T")


class _Chooser(Protocol):
    """The part of `Host` that `HostRandom` uses."""

    _where: str

    def choose(self, options: Iterable[_T]) -> _T: ...


class HostRandom:
    """Random draws with finitely many outcomes, made through `Host.choose`."""

    __slots__ = ("_host",)

    def __init__(self, host: _Chooser) -> None:
        self._host = host

    def choice(self, options: Sequence[_T]) -> _T:
        """Return one of `options`."""
        return self._host.choose(options)

    def randrange(self, start: int, stop: int | None = None) -> int:
        """Return an integer in `range(start, stop)`, or in `range(start)` without `stop`."""
        return self._host.choose(range(start) if stop is None else range(start, stop))

    def randint(self, low: int, high: int) -> int:
        """Return an integer from `low` to `high`, inclusive."""
        return self._host.choose(range(low, high + 1))

    def shuffle(self, items: MutableSequence[Any]) -> None:
        """Shuffle `items` in place."""
        for last in range(len(items) - 1, 0, -1):
            other = self.randint(0, last)
            items[last], items[other] = items[other], items[last]

    def random(self) -> float:
        """Raise `ProtocolError`, because a search cannot try every float."""
        raise ProtocolError(
            f"{self._host._where}, host.random.random(): a search cannot try every float; "
            "use host.choose([...]) or host.random.randrange(n)"
        )
