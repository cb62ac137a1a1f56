"""A buggy variant of `RollCall`."""

from __future__ import annotations

from dataclasses import dataclass, replace

from happysim import RollCall, must_break
from properties.clients.status import a_crashed_server_is_not_reported_alive, one_is_down


@dataclass(frozen=True)
class StrikesNobodyOff(RollCall):
    """Reports a peer as alive forever once it has responded."""

    def next_round(self) -> RollCall:
        return replace(self, number=self.number + 1)


the_dead_are_alive = must_break(
    a_crashed_server_is_not_reported_alive.over(one_is_down, roll=StrikesNobodyOff)
)
