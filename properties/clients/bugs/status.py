"""A buggy variant of `RollCall`."""

from __future__ import annotations

from dataclasses import dataclass, replace

from happysim import RollCall, must_break
from properties.clients.status import one_is_down, who_is_down_is_not_alive


@dataclass(frozen=True)
class StrikesNobodyOff(RollCall):
    """Reports a peer as alive forever once it has responded."""

    def next_round(self) -> RollCall:
        return replace(self, number=self.number + 1)


the_dead_are_alive = must_break(who_is_down_is_not_alive.over(one_is_down, roll=StrikesNobodyOff))
