"""The base class of the strategies that make random runs.

A subclass only defines how the choices of one run are picked; see `Uniform`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from copy import copy
from dataclasses import replace
from typing import Any, ClassVar, Self

from happysim.content.plain_text import count_of
from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.kernel.contract import Exploration
from happysim.kernel.switch import kernel
from happysim.model.choice import Choice
from happysim.model.program_runs import Guide
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import Announcements, CheckedSearch, Progress, TablePolicy
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.search.programs.live_walk import PATIENCE_SECONDS, LiveWalks, has_live_runs
from happysim.search.runs.lazy_walk import LazyWalks
from happysim.search.runs.meter import Meter, MeteredTables
from happysim.search.runs.parallel_walks import ParallelWalks
from happysim.search.runs.walk import Picker, PlainWalks, Schedules, Walks, choices_at, seed_words
from happysim.spec.policy import LivenessSearch
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import after_runs
from happysim.spec.verdict import Unknown, Verdict, found_after
from happysim.worlds.start_crashes import weighted_starts

_RUNS_PER_TICK = 16


class RandomRuns(TablePolicy):
    """A strategy that makes `runs` random runs of at most `steps` steps each.

    Long searches use `workers` processes, or one per CPU if that is None.
    """

    seed: int
    runs: int
    steps: int
    workers: int | None = 1

    # See `Capabilities`.
    is_sampling: ClassVar[bool] = True

    @property
    def liveness_search(self) -> LivenessSearch:
        """See `Capabilities`."""
        return LivenessSearch(is_exhaustive=False, runs=self)

    def in_one_process(self) -> Self:
        """See `Capabilities`."""
        alone = copy(self)
        object.__setattr__(alone, "workers", 1)  # A subclass may be frozen, or not a dataclass.
        return alone

    def picker(self, random: Random, steps: int) -> Picker:
        """Return the `Picker` that makes the choices of one run of at most `steps` steps.

        `random` must be its only source of randomness.
        """
        raise NotImplementedError

    def guide(self, random: Random) -> Guide | None:
        """Return a scheduler for one run of a world of only programs, or None to use `picker`."""
        return None

    @property
    def native_picker(self) -> tuple[str, int] | None:
        """The name and `depth` argument of the Rust version of `picker`, or None if it has none."""
        return None

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        search = CheckedSearch(scenario, properties, bounds)
        schedules: Schedules = {}
        announcements = Announcements(progress)
        found_in: dict[Property, int] = {}

        def verdict_on(prop: Property) -> Verdict:
            start, schedule = schedules[prop]
            verdict = search.verdict(prop, search.checker.findings[prop], schedule, start)
            return found_after(verdict, found_in[prop], Unit.RUNS) if prop in found_in else verdict

        def note_findings(runs: int) -> None:
            for prop in schedules:
                found_in.setdefault(prop, runs)

        def report_progress(found: Exploration) -> None:
            if progress is not None:
                progress(found)
            announcements.add(schedules, verdict_on)

        with search.setting_uses_up(), ExitStack() as stack, interruptible(PATIENCE_SECONDS):
            walks = ParallelWalks(self, search, schedules, self.workers, stack)
            exploration, runs = _make_runs(walks, self, bounds, report_progress, note_findings)
        verdicts = {
            prop: verdict_on(prop) if prop in schedules else _undecided(prop, runs, exploration)
            for prop in search.properties
        }
        report = search.report(exploration, verdicts)
        warnings = (*report.warnings, *walks.warnings)
        return replace(report, runs=runs, handlers=walks.handlers, warnings=warnings)

    def walks(self, search: CheckedSearch, schedules: Schedules) -> Walks:
        """Return the fastest `Walks` that can make this strategy's runs for `search`.

        It adds the initial state and the schedule of each violated or reached property to
        `schedules`.
        """
        names, worlds, checker = list(search.starts), list(search.starts.values()), search.checker
        indexes = weighted_starts(worlds)

        def note(start: int, schedule: list[Choice]) -> None:
            for prop in checker.findings:
                if prop not in schedules:
                    schedules[prop] = (names[start], tuple(schedule))

        def note_places(drawn: int, places: list[int]) -> None:
            if any(prop not in schedules for prop in checker.findings):
                start = indexes[drawn]
                note(start, choices_at(worlds[start], places))

        if checker.tables.costly_slots and not search.needs_all_steps:
            if has_live_runs(checker.tables) and self.guide(Random(self.seed)) is not None:
                return LiveWalks(search, note, self.seed)
            return LazyWalks(search, note, self.seed)
        native = getattr(kernel(), "Walks", None)
        needs_python = checker.tables.joint or checker.converging
        if native is None or self.native_picker is None or needs_python:
            return PlainWalks(search, note, self.seed)
        walks: Walks = native(
            MeteredTables(checker.tables, Meter(len(checker.tables.names))),
            [worlds[index].numbers for index in indexes],
            checker,
            note_places,
            checker.tables.faults.blocks_links,
            search.history,
            seed_words(self.seed),
            search.bounds.max_worlds,
        )
        return walks


def _undecided(prop: Property, runs: int, exploration: Exploration) -> Unknown:
    """Return the verdict on a property that no run violated or reached."""
    said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
    result = f"{said} in {count_of(runs, 'random run')}"
    return Unknown(prop, reason=after_runs(result, exploration.stopped))


def _make_runs(
    walks: Walks,
    policy: RandomRuns,
    bounds: Bounds,
    progress: Progress,
    after_run: Callable[[int], None],
) -> tuple[Exploration, int]:
    """Make the runs of `policy` until all properties are decided or a limit is reached.

    Return their counts, and the number of runs. `after_run` gets that number after each.
    """
    found, runs = Exploration(), 0
    began = time.perf_counter()

    def count() -> None:
        found.worlds, found.steps, found.depth = walks.worlds, walks.steps, walks.depth
        found.stopped = found.stopped or walks.stopped
        found.runs = runs

    try:
        for number in range(policy.runs):
            walks.run(number, policy)
            runs = number + 1
            after_run(runs)
            if walks.stopped:
                break
            if bounds.seconds is not None and time.perf_counter() - began > bounds.seconds:
                found.stopped = "seconds"
                break
            if number % _RUNS_PER_TICK == 0:
                count()
                progress(found)
    except KeyboardInterrupt:
        found.stopped = "interrupt"
    count()
    # Random runs are a sample, so they never count as complete.
    found.stopped = found.stopped or "runs"
    return found, runs


def check_arguments(policy: str, seed: object, workers: object, **counts: object) -> None:
    """Raise `ScenarioError` for the strategy named `policy` if an argument is not valid.

    `seed` must be an integer. `counts`, and `workers` unless it is None, must be at least 1.
    """
    if not isinstance(seed, int):
        raise ScenarioError(f"{policy}(seed={seed!r}): give a whole number")
    if workers is not None:
        counts["workers"] = workers
    for name, count in counts.items():
        if not isinstance(count, int) or count < 1:
            raise ScenarioError(f"{policy}({name}={count}): give a whole number of at least 1")
