"""Withdraws a violation of a `quiescent` property that is only due to daemons being stopped.

A run ends soon after its last program that is not a daemon, even if daemons have timers pending.
So a violation at that end is repeated with daemons that go on. If the property then becomes true,
the code may be correct, and the verdict is `Unknown`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError
from happysim.search.runs.lazy_walk import events_in, moves_of
from happysim.search.schedule import follow, initial_world
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict

_STEPS_MAX = 200


def unless_cut_off(verdict: Verdict, scenario: Scenario) -> Verdict:
    """Return `verdict`, or `Unknown` if it is a violation that the daemons of `scenario` repair."""
    prop = verdict.of
    is_at_rest = prop.sort is Sort.QUIESCENT and not (prop.is_of_deadlock or scenario.loose)
    if not (is_at_rest and isinstance(verdict, Broken) and verdict.schedule):
        return verdict
    programs = scenario.tables.programs
    if programs is None or not programs.stops_daemons:
        return verdict
    # If a daemon fails later, the violation stands.
    with suppress(HappysimError):
        first = initial_world(scenario.with_endless_daemons(True), verdict.start)
        world = follow(first, verdict.schedule, skip_missing=True).world
        for count in range(1, _STEPS_MAX + 1):
            events = (each for each in events_in(world) if not each[0].is_fault)
            steps = ((each[1], move) for each in events for move in moves_of(each))
            slot, move = next((each for each in steps if not each[1].cost), (0, None))
            if move is None or move.raised is not None:
                break
            world = world.take(move.choice, slot, move)
            if prop.judge(world) is None:
                later = count_of(count, "step")
                return Unknown(
                    prop,
                    reason=f"it is false when a run stops its daemons, but true {later} later; use "
                    "`eventually`, or a client that waits for their work",
                )
    return verdict


@dataclass(eq=False)
class WithoutCutOff:
    """Forwards to `progress`, except for the findings that `unless_cut_off` withdraws."""

    progress: Any
    scenario: Scenario

    def __call__(self, counts: Any) -> None:
        self.progress(counts)

    def found(self, prop: Property, verdict: Callable[[], Verdict]) -> None:
        if prop.sort is not Sort.QUIESCENT or not unless_cut_off(verdict(), self.scenario).unknown:
            self.progress.found(prop, verdict)
