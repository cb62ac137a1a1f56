"""The horizon: how far daemons go on after all other programs have ended.

They go on, timers included, until they are idle, only repeat their states, or reach the horizon.
Only a search compares states; see `schedulers/search/daemon_cycles.py`.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.note import HORIZON, Note, assumption

# The default of `program(..., horizon=)`, in timers.
DEFAULT_HORIZON = 32
# Daemons can also go on forever without a timer, so the steps between two timers have a limit.
_STEPS_MIN, _STEPS_PER_TIMER = 256, 8


class Horizon(NamedTuple):
    """The number of `timers` that may fire after all programs but daemons have ended."""

    timers: int = DEFAULT_HORIZON

    @property
    def steps(self) -> int:
        """The number of steps that may follow each other without a timer."""
        return max(_STEPS_MIN, _STEPS_PER_TIMER * self.timers)

    def __str__(self) -> str:
        return f"a horizon of {count_of(self.timers, 'timer')}"

    def note(self) -> Note:
        """Return the assumption that this horizon has cut a run."""
        text = (
            "some runs were cut while daemons were still active, after "
            f"{count_of(self.timers, 'timer')} or {self.steps:,} steps without one; to look "
            "further, raise program(..., horizon=)"
        )
        return assumption(text, str(self), detail=HORIZON)


class Progress(NamedTuple):
    """The `timers` that have fired since only daemons were left, and the `steps` since the last."""

    timers: int = 0
    steps: int = 0

    def after_step(self, is_timer: bool) -> Progress:
        """Return the progress after one more step."""
        if is_timer:
            return Progress(self.timers + 1, 0)
        return Progress(self.timers, self.steps + 1)

    def is_beyond(self, horizon: Horizon) -> bool:
        """Return whether the last step has gone past `horizon`."""
        return self.timers > horizon.timers or self.steps > horizon.steps
