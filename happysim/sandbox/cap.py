"""`Cap`: a limit on real time, for work that is otherwise counted and so repeats on any machine."""

from __future__ import annotations

import math
import time

# A process that waits for workers or child processes uses no CPU time itself. So this part of the
# wall-clock time counts as well. The workers' own time would make the result depend on them.
WALL_CLOCK_SHARE = 0.5


class Cap:
    """Allows so many CPU `seconds` from now on, and twice as many wall-clock seconds.

    A `Watchdog` enforces it, also in code that never looks at it.
    """

    def __init__(self, seconds: float = math.inf) -> None:
        self.seconds = seconds
        self.restart()

    def restart(self, used: float = 0.0) -> None:
        """Count from now on, beginning with the seconds that earlier work has `used`."""
        self._cpu_began = time.process_time() - used
        self._wall_began = time.perf_counter() - used / WALL_CLOCK_SHARE

    def readings(self) -> tuple[float, float]:
        """Return the CPU time so far, and the part of the wall-clock time that counts."""
        cpu = time.process_time() - self._cpu_began
        wall = time.perf_counter() - self._wall_began
        return cpu, WALL_CLOCK_SHARE * wall

    @property
    def used(self) -> float:
        """The seconds that count so far."""
        return max(self.readings())

    @property
    def left(self) -> float:
        """The seconds that are left. They are negative once the cap is reached."""
        return self.seconds - self.used


class CutShort(Exception):
    """A `capped` block was interrupted: at its cap, or because it `lacks_memory`."""

    def __init__(self, lacks_memory: bool = False) -> None:
        super().__init__("the memory ran out" if lacks_memory else "the cap on time was reached")
        self.lacks_memory = lacks_memory
