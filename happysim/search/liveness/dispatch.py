"""Gives each monitor and liveness property its own search, of the kind that the strategy declares.

Such a search uses no symmetry reduction, no `reduce` and no fingerprints. They preserve which
states are reachable, but not which cycles are fair: up to symmetry, one node that starves looks
like two that alternate.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.note import Note, NoteKind, as_notes
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import Progress
from happysim.search.liveness.graph import ASKED, HOT
from happysim.search.liveness.graph_search import (
    DeadStateRuns,
    GraphSearch,
    guided_for,
    seeks_dead_states,
)
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.option_notes import symmetry_notes
from happysim.spec.evidence import Evidence
from happysim.spec.policy import LivenessSearch, Policy, capabilities
from happysim.spec.property import Property, PropertyError
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import INTERRUPTED, STOPPED, after_runs
from happysim.spec.verdict import Unknown
from happysim.spec.witness import in_runs

# Extra seconds for checking the graph after the time limit.
_PATIENCE = 2.0
# With `guided()`, the work of the search for dead states for each step of a random run.
_WORK_PER_STEP = 200


class Job(NamedTuple):
    """One search: the strategy `bounds.by` checks `properties`."""

    properties: Sequence[Property]
    bounds: Bounds


def has_liveness(properties: Sequence[Property]) -> bool:
    """Return whether one of `properties` is a monitor or a liveness property."""
    return any(prop.sort.is_of_runs for prop in properties)


def jobs_for(properties: Sequence[Property], bounds: Bounds) -> list[Job]:
    """Return one job for the safety properties, and one for each monitor or liveness property.

    If the strategy `bounds.by` declares no `liveness_search`, it gets all `properties` in one job.
    """
    how = capabilities(bounds.by).liveness_search if has_liveness(properties) else None
    if how is None:
        return [Job(properties, bounds)]
    temporal = replace(bounds, by=_TemporalPolicy(how))
    jobs = [Job([prop], temporal) for prop in properties if prop.sort.is_of_runs]
    others = [prop for prop in properties if not prop.sort.is_of_runs]
    return [Job(others, bounds), *jobs] if others else jobs


def _are_split(jobs: Sequence[Job]) -> bool:
    return isinstance(jobs[-1].bounds.by, _TemporalPolicy)


def sharing_time(jobs: Sequence[Job], reports: Sequence[Report]) -> Iterator[Job]:
    """Yield each of `jobs` with an equal share of the time that is left of their common limit.

    The caller appends each job's report to `reports`. No job follows an interrupted one.
    """
    began = time.perf_counter()
    for at, (properties, bounds) in enumerate(jobs):
        if reports and reports[-1].stopped == "interrupt":
            return
        if bounds.seconds and _are_split(jobs):
            left = max(1e-9, bounds.seconds - (time.perf_counter() - began))
            yield Job(properties, replace(bounds, seconds=left / (len(jobs) - at)))
        else:
            yield jobs[at]


def explore_in_jobs(
    policy: Policy,
    scenario: Scenario,
    properties: Sequence[Property],
    bounds: Bounds,
    progress: Progress | None,
) -> Report:
    """Check `properties`, which include monitors or liveness, for the built-in strategy `policy`.

    `happysim.explore` never passes these to a built-in strategy, but a user's strategy may.
    """
    if capabilities(policy).liveness_search is None:
        raise PropertyError(
            f"{type(policy).__name__} has no liveness_search, so it cannot check monitors and "
            "liveness properties; declare one, or check them in its own explore()"
        )
    jobs, reports = jobs_for(properties, replace(bounds, by=policy)), list[Report]()
    for job in sharing_time(jobs, reports):
        reports.append(job.bounds.by.explore(scenario, job.properties, job.bounds, progress))
    return merged(properties, jobs, reports)


def merged(properties: Sequence[Property], jobs: Sequence[Job], reports: list[Report]) -> Report:
    """Merge the `reports` of the `jobs` for `properties`. The counts are those of the first."""
    if not _are_split(jobs):
        return reports[0]
    said = {prop: verdict for report in reports for prop, verdict in report.verdicts.items()}
    verdicts = {prop: said.get(prop, Unknown(prop, reason=INTERRUPTED)) for prop in properties}
    if raising := [prop for prop in said if prop not in verdicts]:
        first = max(raising, key=lambda prop: said[prop].broken)
        verdicts[first] = said[first]
    stops = [report.stopped for report in reversed(reports) if report.stopped]
    evidence = [report.evidence for report in reports if report.evidence]
    return replace(
        reports[0],
        evidence=sum(evidence, Evidence()) if evidence else None,
        verdicts=verdicts,
        seconds=sum(report.seconds for report in reports),
        complete=all(report.complete for report in reports),
        stopped=max(stops, key=STOPPED.__contains__, default=None),
        warnings=tuple(dict.fromkeys(each for report in reports for each in report.warnings)),
        held_fixed=(*reports[0].held_fixed, *_unexplored_later(jobs, reports)),
    )


def _unexplored_later(jobs: Sequence[Job], reports: Sequence[Report]) -> Iterator[Note]:
    """Yield the notes on what a later job has not explored, each about that job's property.

    A liveness search needs steps that make no difference to the safety properties of the first.
    """
    for job, report in zip(jobs[1:], reports[1:], strict=False):
        (prop,) = job.properties
        for note in as_notes(report.held_fixed, NoteKind.ASSUMPTION):
            if note.kind is NoteKind.UNEXPLORED and note not in reports[0].held_fixed:
                yield Note(note.kind, note.text, note.brief, prop.name, note.detail)


@dataclass(frozen=True)
class _TemporalPolicy:
    """The policy that checks one monitor or liveness property."""

    how: LivenessSearch

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        (prop,) = properties
        search = TemporalSearch(scenario, prop, bounds, progress)
        if not search.initial_states:
            return search.conclude(
                Unknown(prop, reason="no initial state satisfies the constraint `within`")
            )
        limitations = [f"{prop.name} was searched {each}" for each in self.how.limitations]
        guided = guided_for(search, self.how)
        if not self.how.is_exhaustive and guided is None:
            verdict = _at_random(search, self.how)
            is_whole = search.exploration.stopped == "runs"
            marks = search.marks_in_runs if is_whole else ASKED | HOT
            warnings = [*search.never_waited(marks, in_runs(search.runs)), *limitations]
            return replace(search.conclude(verdict, *warnings), runs=search.runs)
        if not self.how.is_exhaustive:
            report: Report = guided.report(search, progress)
            search.check_monitor_class()
            return report
        exhaustive = GraphSearch(search, self.how)
        with _until_interrupted(search):
            exhaustive.run()
        warnings = [*exhaustive.vacuous(), *exhaustive.timed_warnings(), *limitations]
        result = exhaustive.verdict()
        if not result.broken:
            notes = symmetry_notes(scenario, bounds, "by the graph search")
            result = replace(result, notes=(*result.notes, *notes))
        return search.conclude(result, *warnings)


def _at_random(search: TemporalSearch, how: LivenessSearch) -> Unknown:
    """Make the runs of `how`. Return the `Unknown` to report if they found nothing."""
    done, most, policy = search.exploration, search.bounds.max_worlds, how.runs
    guided = DeadStateRuns(search, how.monitors) if seeks_dead_states(search, how) else None
    counted = guided if getattr(how.monitors, "counts_timed_runs", False) else None
    with _until_interrupted(search):
        while search.should_continue() and search.runs < policy.runs:
            steps = search.random_run(policy, needs_proof=False)
            if guided:
                for _ in guided.advance(_WORK_PER_STEP * (done.steps + steps)):
                    if counted and counted.runs >= policy.runs:
                        done.stopped = "runs"
                    if not search.should_continue():
                        break
            done.steps, done.depth = done.steps + steps, max(done.depth, steps + 1)
            done.worlds = done.steps + search.runs
            if most is not None and done.worlds >= most:
                done.stopped = "worlds"
    done.stopped = done.stopped or "runs"
    timed = f" and {guided.summary}" if guided else ""
    result = f"no violation in {count_of(search.runs, 'random run')}{timed}"
    search.runs = max(search.runs, counted.runs if counted else 0)
    search.note_size(search.runs, Unit.RUNS)
    return Unknown(search.prop, reason=after_runs(result, done.stopped, runs=search.runs))


@contextmanager
def _until_interrupted(search: TemporalSearch) -> Iterator[None]:
    try:
        with search.cleanup, search.setting_uses_up(), interruptible(_PATIENCE):
            yield
    except KeyboardInterrupt:
        search.exploration.stopped = "interrupt"
