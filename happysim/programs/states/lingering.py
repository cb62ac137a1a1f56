"""The run that stays swapped in between its steps, because the next one is likely to be its own.

Only our own code may execute meanwhile. Whatever needs the globals of the process, or those of
another run, calls `LINGERING.end` first.
"""

from __future__ import annotations

from typing import Protocol


class _Run(Protocol):
    def swap_out(self) -> None: ...


class _Lingering:
    run: _Run | None = None

    def end(self) -> None:
        """Swap the lingering run out, if there is one."""
        if self.run is not None:
            self.run.swap_out()


LINGERING = _Lingering()
