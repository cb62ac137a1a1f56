"""The `Host` of a spawned node. It buffers sends and timers as in a search, on the real clock."""

from __future__ import annotations

import random  # noqa: TID251 - nothing is replayed here
import time
from collections.abc import Iterable
from typing import Any, TypeVar

from happysim.model.host import Host
from happysim.model.picks import distinct_options

_T = TypeVar("_T")
SYSTEM_RANDOM = random.SystemRandom()


class RealHost(Host):
    """The `Host` passed to one handler call of a spawned node: real clocks and randomness."""

    __slots__ = ()
    _is_real = True
    _logs_sends = False

    def _reading(self, clock: str) -> int:
        self._use(clock)
        return time.monotonic_ns() if clock == "now" else time.time_ns()  # noqa: TID251

    def choose(self, options: Iterable[_T]) -> _T:
        """Return one of `options`, chosen uniformly at random."""
        where = self._use("choose")
        if type(options) is range and options:
            return SYSTEM_RANDOM.choice(options)  # type: ignore[return-value]
        return SYSTEM_RANDOM.choice(distinct_options(options, where)[0])

    def _take_back(self, timers: Iterable[str]) -> None:
        """Discard the handler's effects. `timers` were pending before it."""
        self._sends = []
        self._events = ()
        self._delays = {}
        self._timers = set(timers)


class Receivers(dict[str, Any]):
    """Maps each node's name to its handlers. Any other name is a client's, and gives None."""

    def __missing__(self, name: str) -> None:
        return None

    def get(self, name: str, default: Any = None) -> Any:
        return self[name]
