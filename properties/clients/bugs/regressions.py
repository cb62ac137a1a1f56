"""Buggy variants of clients and roll calls that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from happysim import Host, RollCall
from happysim.suites import leader_churn
from properties.clients.regressions import (
    an_answer_counts_from_its_own_round,
    no_step_gives_a_serial_to_two_commands,
)
from properties.support.variants import breaks


class TakesAnyAnswer(leader_churn.Writer):
    """Takes the result of the previous command for that of the current one."""

    def take_answer(self, host: Host, server: str, answer: Any) -> None:
        super().take_answer(host, server, replace(answer, serial=self.serial))


an_old_result_is_taken = breaks(no_step_gives_a_serial_to_two_commands, kind=TakesAnyAnswer)


@dataclass(frozen=True)
class DatesAnswersOnArrival(RollCall):
    """Counts a late response to an earlier round of pings as one to the current round."""

    def with_answer(self, server: str, number: int) -> RollCall:
        return super().with_answer(server, self.number)


the_silent_stay_alive = breaks(an_answer_counts_from_its_own_round, roll=DatesAnswersOnArrival)
