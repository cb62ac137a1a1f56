"""Gives each monitor and liveness property its own search, of the kind that the strategy declares.

Such a search uses no symmetry reduction, no `reduce` and no fingerprints. They preserve which
states are reachable, but not which cycles are fair: up to symmetry, one node that starves looks
like two that alternate.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from happysim.model.note import Note, NoteKind, as_notes
from happysim.search.checked_search import Progress
from happysim.search.liveness.graph_search import (
    GraphSearch,
    guided_for,
)
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.liveness.temporal_turns import RunsOnly
from happysim.search.turn_loop import TurnLoop
from happysim.spec.evidence import Evidence
from happysim.spec.policy import LivenessSearch, Policy, capabilities
from happysim.spec.property import Property, PropertyError
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import INTERRUPTED, STOPPED
from happysim.spec.verdict import Unknown
from happysim.spec.witness import IS_COMPANION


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
    if reports[1:] and all(_is_reached_companion(prop, reports[0]) for prop in jobs[0].properties):
        # That search has only shown that a monitor checks something, so it has stopped early.
        jobs = jobs[1:]
        reports = reports[1:]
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


def _is_reached_companion(prop: Property, report: Report) -> bool:
    return bool(IS_COMPANION.of(prop.function)) and report[prop].holds


def _unexplored_later(jobs: Sequence[Job], reports: Sequence[Report]) -> Iterator[Note]:
    """Yield a later job's doubts, and what it has not explored, each about that job's property.

    A liveness search needs steps that make no difference to the safety properties of the first.
    """
    for job, report in zip(jobs[1:], reports[1:], strict=False):
        (prop,) = job.properties
        for note in as_notes(report.held_fixed, NoteKind.ASSUMPTION):
            is_kept = note.is_doubt or note.kind is NoteKind.UNEXPLORED
            if is_kept and note.concerns(prop.name) and note not in reports[0].held_fixed:
                yield note.about(prop.name)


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
        if self.how.is_exhaustive or not search.initial_states:
            return GraphSearch(search, self.how).report()
        guided = guided_for(search, self.how)
        if guided is None:
            return RunsOnly(search, self.how).report()
        report: Report = guided.report(search, progress)
        search.check_monitor_class()
        return report

    def turn_loop(
        self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds
    ) -> AbstractContextManager[TurnLoop]:
        """See `Portfolio.turn_loop`."""
        (prop,) = properties
        how = replace(self.how, monitors=self.how.monitors.in_one_process())
        return nullcontext(GraphSearch(TemporalSearch(scenario, prop, bounds, None), how))
