"""The limits on configurations, time and memory for reading and checking a history."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from typing import TypeVar

from happysim.kernel.memory import used_mib

_T = TypeVar("_T")
_BATCH = 4096  # items between two checks of the limits


class LimitReached(Exception):
    """The budget, the time or the memory is used up. `Limits.over` says which."""


class Limits:
    """Limits on search configurations, wall-clock time and memory for checking a history.

    Callers add the configurations that they visit to `entered`. Raises ValueError for a negative
    limit.
    """

    def __init__(
        self,
        configurations: int | None = None,
        seconds: float | None = None,
        memory_mib: float | None = None,
    ) -> None:
        if configurations is not None and configurations < 0:
            raise ValueError(
                f"a budget is a number of configurations, not {configurations}; None is no limit"
            )
        for name, limit in (("seconds", seconds), ("memory_mib", memory_mib)):
            if limit is not None and not limit >= 0:
                raise ValueError(f"{name} must be at least 0, not {limit}; None is no limit")
        self.configurations, self.seconds, self.memory_mib = configurations, seconds, memory_mib
        self.entered = 0
        self._reached = ""
        self._began = time.perf_counter()

    def room(self, wanted: int) -> int:
        """Return how many of `wanted` configurations the budget still allows."""
        if self.configurations is None:
            return wanted
        return min(wanted, self.configurations - self.entered)

    @property
    def seconds_left(self) -> float | None:
        """The time that remains, or None if there is no time limit."""
        if self.seconds is None:
            return None
        return max(0.0, self.seconds - (time.perf_counter() - self._began))

    def over(self, needed_bytes: int = 0) -> str:
        """Describe the limit that was reached, or would be by `needed_bytes` more; "" if none."""
        self._reached = self._reached or self._over(needed_bytes / 2**20)
        return self._reached

    def check(self, needed_bytes: int = 0) -> None:
        """Raise `LimitReached` if a limit was reached, or would be by `needed_bytes` more."""
        if self.over(needed_bytes):
            raise LimitReached

    def each(self, items: Iterable[_T]) -> Iterator[_T]:
        """Iterate over `items`, calling `check` before each batch of them."""
        return chain.from_iterable(self._batches(iter(items)))

    def _batches(self, items: Iterator[_T]) -> Iterator[list[_T]]:
        while batch := list(islice(items, _BATCH)):
            self.check()
            yield batch

    def _over(self, needed_mib: float) -> str:
        if self.configurations is not None and self.entered >= self.configurations:
            return f"the budget of {self.configurations} configurations ran out; give a larger one"
        if self.seconds_left == 0:
            return "the time limit was reached; allow more seconds"
        if self.memory_mib is not None and used_mib() + needed_mib >= self.memory_mib:
            return f"it needs more than {self.memory_mib:g} MiB of memory; allow more"
        return ""
