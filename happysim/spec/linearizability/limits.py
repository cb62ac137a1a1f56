"""The limits on configurations, time and memory of a linearizability search."""

from __future__ import annotations

import time

from happysim.kernel.memory import used_mib


class Limits:
    """Counts the configurations that are `entered`. Raises ValueError for what is no limit."""

    def __init__(
        self, configurations: int | None, seconds: float | None, memory_mib: float | None
    ) -> None:
        if configurations is not None and configurations < 0:
            raise ValueError(
                f"a budget is a number of configurations, not {configurations}; None is no limit"
            )
        for name, limit in (("seconds", seconds), ("memory_mib", memory_mib)):
            if limit is not None and not limit >= 0:
                raise ValueError(f"{name} is a number from 0 on, not {limit}; None is no limit")
        self.configurations, self.seconds, self.memory_mib = configurations, seconds, memory_mib
        self.entered = 0
        self._reached = ""
        self._began = time.perf_counter()

    def room(self, wanted: int) -> int:
        """How many of so many configurations may still be entered."""
        if self.configurations is None:
            return wanted
        return min(wanted, self.configurations - self.entered)

    def over(self) -> str:
        """Which limit was reached, for people; empty where none was."""
        self._reached = self._reached or self._over()
        return self._reached

    def _over(self) -> str:
        if self.configurations is not None and self.entered >= self.configurations:
            return f"the budget of {self.configurations} configurations ran out; give a larger one"
        if self.seconds is not None and time.perf_counter() - self._began >= self.seconds:
            return f"{self.seconds:g} seconds were not enough; give more"
        if self.memory_mib is not None and used_mib() >= self.memory_mib:
            return f"it needs more than {self.memory_mib:g} MiB of memory; allow more"
        return ""
