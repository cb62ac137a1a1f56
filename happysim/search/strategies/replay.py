"""The replay strategy: one run that follows a given schedule."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, ClassVar

from happysim.errors import ScheduleError
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice
from happysim.model.program_form import Untried
from happysim.model.timer import is_wake
from happysim.search.checked_search import CheckedSearch
from happysim.search.liveness.lassos import follow_stall
from happysim.search.property_checker import Finding
from happysim.search.schedule import Run, follow, initial_world
from happysim.spec.finer_scenario import finer_options
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict
from happysim.worlds.omitted_wakes import with_all_wakes
from happysim.worlds.world import World

# Matches a step of a program in a simulation, which uses another node class than a search.
_SIMULATED_STEP = re.compile(r"fire \S+ next .* reading -?\d+")
_OF_SECOND_SEARCH = (
    "  If the schedule is from the second search, as with a preemption, replay it with the "
    "property of its verdict: check(verdict.of, by=replay(verdict.schedule))"
)


@dataclass(frozen=True)
class Replay:
    """One run: the choices with the texts `schedule`, from the initial state named `start`."""

    schedule: tuple[str, ...]
    start: str | None = None
    # The positions of a simulation's cuts and mends, whose texts are also those of a search.
    timed_cuts: frozenset[int] = frozenset()
    # The time of each step, for a world with a `Timing`.
    times: tuple[int | None, ...] = ()

    confirms_schedules: ClassVar[bool] = True  # See `Capabilities`.
    has_schedule: ClassVar[bool] = True

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        tables = scenario.tables
        if tables.in_form is not None and any(map(_SIMULATED_STEP.fullmatch, self.schedule)):
            loose = scenario.loosened()
            given = {replace(each, scenario=loose, case_of=each): each for each in properties}
            report = self.explore(loose, list(given), bounds, progress)
            return replace(
                report, verdicts={given.get(p, p): v for p, v in report.verdicts.items()}
            )
        search = CheckedSearch(scenario, properties, bounds)
        start = next(iter(search.starts)) if self.start is None else self.start
        world = initial_world(scenario, start)
        verdicts: dict[Property, Verdict] = {}
        longest, warnings = 0, []
        skipped = self.timed_cuts if tables.faults.cuts else ()
        schedule = [each for at, each in enumerate(self.schedule) if at not in skipped]
        for prop in search.properties:
            try:
                run = _followed(world, schedule, prop, bounds)
            except ScheduleError as error:
                if not _may_have_second_search(scenario):
                    raise
                raise ScheduleError(f"{error}\n{_OF_SECOND_SEARCH}") from None
            longest = max(longest, len(run.worlds))
            if prop.is_of_liveness and prop.liveness.is_synchronous:
                run = follow_stall(search.rules, world, schedule, prop)
                warnings += [run.suspicion.note_on(prop)] if run.suspicion else []
            if run.wrong is None:
                verdicts[prop] = Unknown(prop, reason="not violated on this schedule")
            elif run.cycle is not None:
                verdicts[prop] = Broken(
                    prop,
                    run.wrong,
                    run.schedule,
                    start,
                    cycle=0,
                    hot=run.hot,
                    stall=run.stall,
                    within=bounds.within,
                    run_kind=run.kind,
                )
            else:
                finding = Finding(0, run.wrong)
                verdicts[prop] = search.verdict(prop, finding, run.schedule, start, kind=run.kind)
        exploration = Exploration(
            worlds=longest, steps=longest - 1, depth=longest, stopped="schedule"
        )
        return search.report(exploration, verdicts, warnings)


def replay(schedule: Sequence[Choice | str], start: str | None = None) -> Replay:
    """Return a strategy that follows one schedule: `check(prop, by=replay(schedule))`.

    A liveness property is checked in the last state. Under `eventual_synchrony`, it is violated
    only if timed runs from there do not recover. If the world has a `Timing`, the run is the
    closest one that is possible in time.

    Args:
        schedule: The steps, as `Choice` objects or their texts.
        start: The name of the initial state, if the scenario has several; by default the first.
    """
    steps = list(schedule)
    cuts = (at for at, e in enumerate(steps) if isinstance(e, Choice) and e.link and e.is_timed)
    times = tuple(getattr(each, "at", None) for each in steps)
    return Replay(tuple(map(str, steps)), start, frozenset(cuts), times)


def _may_have_second_search(scenario: Scenario) -> bool:
    tables = scenario.tables
    details = (getattr(note, "detail", None) for note in (*tables.assumptions, *tables.held_fixed))
    is_untried = any(isinstance(detail, Untried) for detail in details)
    return (tables.has_programs or is_untried) and not finer_options(scenario)


def _followed(world: World, schedule: list[str], prop: Property, bounds: Bounds) -> Run:
    """Follow `schedule`. If it shows no violation, add the steps of woken handlers to it."""
    take = partial(follow, world, prop=prop, within=bounds.assumption)
    choices = filter(None, map(Choice.parse, schedule))
    if not world.tables.has_waiting_handlers or any(is_wake(choice.what) for choice in choices):
        return take(schedule)
    try:
        run = take(schedule)
    except ScheduleError:
        return take(with_all_wakes(world, schedule))
    if run.wrong is None:
        return take(with_all_wakes(world, schedule), skip_missing=True)
    return run
