"""The jobs of a long check: each repeats a search with another seed and more runs.

A job depends only on its search, the seed of the check and its number, so one core can repeat it.
It checks all properties of its search, because their runs depend on each other.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from itertools import count
from math import inf
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.prng import Random
from happysim.model.note import NoteKind, kind_of
from happysim.runner.worker_searches import ENDED_BY_ITSELF, Search
from happysim.search.checked_search import Progress
from happysim.search.explore import explore
from happysim.search.runs.work import GUIDED_STEP, PROGRAM_STEP, SECOND
from happysim.search.strategies.guided import Guided
from happysim.search.vacuity.idle_handlers import Idle
from happysim.search.vacuity.required import missing_in
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario, Turn
from happysim.spec.seen_states import HASHES, note_states, sample_of
from happysim.spec.verdict import Verdict

# Each job has twice the size of the last, up to this many times that of the first.
_SIZE_MAX = 8
# The least work for each unit of size. A job with less goes on with other seeds.
_WORK_MIN = SECOND // 4
# The start of a run costs as much as so many steps.
_STEPS_OF_START = 30
# The units of size, if the strategy has none: guided runs, the random runs that accompany the
# search for dead states, and steps under a timing.
_RUNS, _LIVENESS_RUNS, _TIMED_STEPS = 5000, 4, 20_000
# Likewise for programs, with and without a timing.
_TIMED_PROGRAM_STEPS, _PROGRAM_STATES = 5000, 512
# The states of each process that count for `seen_states.py`: so many of its first and its last.
_STATES_NOTED = 250
# The most warnings of a report, unless its first search had more. Their texts may name seeds.
_WARNINGS_MAX = 5


class JobResult(NamedTuple):
    """The `report` of a job, and the sample of its `states`; see `seen_states.py`."""

    report: Report
    states: list[int]


@dataclass(frozen=True, eq=False)
class Job:
    """The job `number`, from 1, of `search` in a check with `seed`. It ends after `seconds`."""

    search: Search
    seed: int
    number: int
    seconds: float = inf

    def __call__(self, progress: Progress | None = None) -> JobResult:
        """Run the job."""
        size = min(_SIZE_MAX, 2 ** min(self.number - 1, _SIZE_MAX))
        deadline, total, done = time.perf_counter() + self.seconds, None, 0
        token = HASHES.set(hashes := set[int]())
        try:
            for part in count():
                seed = Random(self.seed, f"job {self.number}, part {part}").below(1 << 31)
                report, work = self._explore(seed, size << part, deadline, progress)
                total = report if total is None else with_job(total, report)
                has_ended = report.stopped not in ("runs", "worlds") or not report.steps
                # The parts double, unless the strategy has no size that can be set.
                done += work
                if has_ended or max(done, 2 * work) >= size * _WORK_MIN or not total.undecided:
                    break
        finally:
            HASHES.reset(token)
        assert total is not None
        return JobResult(replace(total, stopped=report.stopped), sample_of(hashes))

    def _explore(
        self, seed: int, size: int, deadline: float, progress: Progress | None
    ) -> tuple[Report, int]:
        """Search with `seed` and `size`. Return the report, and an estimate of its work."""
        search = self.search
        scenario = search.scenario
        scenario = replace(scenario, errors=None if scenario.errors is None else {})
        policy, states = _sized(search, scenario, size)
        policy = replace(policy, seed=seed)
        policy = policy.for_each_property() if hasattr(policy, "for_each_property") else policy
        left = deadline - time.perf_counter()
        seconds = Turn(max(1e-9, left)) if left < inf else None
        options = {**search.options, "max_worlds": states, "seconds": seconds, "coverage": False}
        report = explore(scenario, *search.properties, by=policy, progress=progress, **options)
        is_built = "worlds" in vars(report.scenario)
        note_states(_local_states(report.scenario) if is_built else ())
        has_programs = is_built and report.scenario.tables.has_programs
        report.scenario.renew()
        price = PROGRAM_STEP if has_programs else GUIDED_STEP
        return report, price * (report.steps + _STEPS_OF_START * report.runs)


def _sized(search: Search, scenario: Scenario, size: int) -> tuple[Any, int | None]:
    """Return the strategy and the `max_worlds` of `size` times the runs of `search`."""
    policy: Any = search.alone().policy
    states = search.limit("max_worlds")
    if capabilities(policy).has_all_searches and not scenario.tables.has_programs:
        policy, states = Guided(workers=1), None  # Its search of states would find nothing new.
    if sample := capabilities(policy).sample_beyond_bound:
        policy = sample()
    if steps := getattr(policy, "steps_max", None):
        policy = replace(policy, steps_max=size * steps)
    names = {each.name for each in fields(policy)}
    if "runs" in names and (runs := policy.runs):
        return replace(policy, runs=size * runs), states and size * states
    tables = scenario.tables
    if capabilities(policy).has_all_searches:
        most = _TIMED_PROGRAM_STEPS if tables.declared.programs else _PROGRAM_STATES
        return policy, size * min(most, states or most)
    if states or tables.declared.timing:
        return policy, size * (states or _TIMED_STEPS)
    if "runs" not in names:
        return policy, None  # A strategy of the user's decides on the size of its sample.
    is_of_liveness = any(each.is_of_liveness for each in search.properties)
    return replace(policy, runs=size * (_LIVENESS_RUNS if is_of_liveness else _RUNS)), None


def _local_states(scenario: Scenario) -> Iterator[str]:
    tables = scenario.tables
    for name, states in zip(tables.names, tables.states, strict=True):
        for each in (*states.values[:_STATES_NOTED], *states.values[-_STATES_NOTED:]):
            yield f"{name} {describe((tuple, *getattr(each, 'fields', ())))}"


def findings_of(more: Report, first: Report) -> dict[Property, Verdict]:
    """Return the verdicts of `more` that have a run, and decide what `first` has left undecided."""
    undecided = first.open_to_jobs
    return {
        prop: each
        for prop, each in more.verdicts.items()
        if getattr(each, "schedule", None) is not None
        and (prop in undecided or (undecided and prop.sort is Sort.NO_RAISE))
    }


def with_job(first: Report, more: Report) -> Report:
    """Return `first` with the findings, counts, evidence and warnings of `more`."""
    verdicts, found = dict(first.verdicts), findings_of(more, first)
    if any(prop.sort is Sort.NO_RAISE for prop in found):  # Each search has its own such property.
        verdicts = {prop: e for prop, e in verdicts.items() if prop.sort is not Sort.NO_RAISE}
    ran = {**first.handlers, **{name: True for name, has_run in more.handlers.items() if has_run}}
    is_whole = more.stopped in ENDED_BY_ITSELF
    shown: list[str] = [e for e in missing_in(first) if is_whole and e not in missing_in(more)]
    for each in first.warnings:
        detail = getattr(each, "detail", None)
        if isinstance(detail, Idle) and all(map(ran.get, detail.handlers)):
            shown.append(each)
    warnings = [each for each in first.warnings if each not in shown]
    new = [e for e in more.warnings if kind_of(e) is not NoteKind.VACUOUS and e not in warnings]
    evidence = first.evidence or more.evidence
    if first.evidence and more.evidence:
        evidence = first.evidence + more.evidence
    return replace(
        first,
        verdicts=verdicts | found,
        steps=first.steps + more.steps,
        runs=first.runs + more.runs,
        seconds=first.seconds + more.seconds,
        warnings=(*warnings, *new[: max(0, _WARNINGS_MAX - len(warnings))]),
        held_fixed=(*dict.fromkeys((*first.held_fixed, *more.held_fixed)),),
        handlers=ran,
        evidence=evidence,
    )
