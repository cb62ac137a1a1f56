"""Adds to the bare report of a search what the user should know about it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from happysim.errors import ScenarioError
from happysim.model.disk import STALE_LIMIT
from happysim.model.note import Note, assumption, info
from happysim.model.program_control import STALE_CLOCK
from happysim.search.engines import engine_for
from happysim.search.stages.coverage import coverage_of, handlers_run
from happysim.search.stages.fault_limits import fault_limits_in
from happysim.search.stages.option_notes import ignored_options, with_assumption
from happysim.search.stages.stop_cause import with_stop_cause
from happysim.search.stages.watched import EndedSearch
from happysim.search.state_sets.obstacles import obstacle_notes
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.vacuity.hasty_clients import hasty_clients
from happysim.search.vacuity.notes import vacuity_notes
from happysim.search.verdict_run import run_of
from happysim.spec.continuation_rule import checked_predicate
from happysim.spec.coverage.branches import Arcs
from happysim.spec.policy import capabilities
from happysim.spec.property import PropertyError
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Holds
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


def annotated_report(search: EndedSearch) -> Report:
    """Return the report of `search` with its coverage, the cause of its end, and vacuous passes."""
    report, scenario, bounds = search.report, search.scenario, search.bounds
    if capabilities(bounds.by).uses_tables and report.worlds:
        report = _with_coverage(report, scenario, search.branches if bounds.coverage else None)
    report = with_stop_cause(report, search.watchdog)
    report = report.with_warnings(vacuity_notes(report, search.properties, bounds, search.starts))
    if search.starts and report.stopped != "interrupt":
        tables = search.starts[0].tables
        report = report.with_warnings(hasty_clients(report, search.properties, tables))
        report = report.with_warnings(_notes_on_repairs(report, tables))
    # The order matters here. The notes above read the steps that the search has cached. Those below
    # follow counterexamples, for which the clocks must run, and that may discard those steps.
    search.clocks.finish()
    # `scenario.worlds` would build the scenario if the search has not got that far.
    return _with_clocks_checked(report, vars(scenario).get("worlds"))


def with_notes_on_options(report: Report, bounds: Bounds) -> Report:
    """Add to `report` what has hindered its strategy, what it assumes, and the ignored options."""
    report = report.with_notes(obstacle_notes(report, bounds.by))
    _reject_ruled_out_runs(report, bounds)
    report = with_assumption(report, bounds)
    report = report.with_assumptions(fault_limits_in(report, bounds.by))
    report = report.with_assumptions(_rollback_limit(report))
    report = report.with_notes(_depth_of_crashes(report, bounds))
    return report.with_notes(ignored_options(report, bounds))


def _notes_on_repairs(report: Report, tables: Tables) -> list[Note]:
    """Say for each pass of `converges` which steps it has taken for repairs."""
    # A suite makes all writes itself. The trials that look for writes run the user's handlers.
    if is_of_suite(report.scenario) or report.has_hung:
        return []
    has_searched = bool(report.worlds or report.runs)
    notes = []
    for prop, verdict in report.verdicts.items():
        passes = verdict.holds or (verdict.unknown and has_searched)
        if passes and prop.divergence is not None and prop.divergence.covers(tables):
            # Beyond a sample or a bound, the run to an agreement may have fired any timer.
            is_whole = isinstance(verdict, Holds) and not verdict.bounds
            idle = {title for title, has_run in report.handlers.items() if is_whole and not has_run}
            notes += prop.divergence.new_continuations(tables).notes_on_repairs(prop.name, idle)
    return notes


def _reject_ruled_out_runs(report: Report, bounds: Bounds) -> None:
    """Raise `ScenarioError` for a counterexample that an ignored `assuming` rules out.

    A pass that has ignored the assumption has only checked more runs, so it stands.
    """
    if bounds.assuming is None:
        return
    is_possible = checked_predicate("assuming", bounds.assuming)
    for prop, verdict in report.verdicts.items():
        if not isinstance(verdict, Broken) or verdict.schedule is None:
            continue
        engine = engine_for(report.scenario, bounds.by, prop)
        if "within" not in engine.obeys and not all(map(is_possible, run_of(verdict).worlds)):
            raise ScenarioError(
                f"{prop.name}: {engine.name} cannot obey assuming=, and found a violation in a run "
                "that it rules out; leave assuming= out and limit the faults instead, or use a "
                "search that obeys it (`happysim guide properties`)"
            )


def _rollback_limit(report: Report) -> Iterator[Note]:
    """Say how far a stale disk goes back, unless disks are also restored."""
    if "worlds" not in vars(report.scenario):
        return
    tables = report.scenario.tables
    faults = tables.declared.faults
    if not faults.stales or faults.restores:
        return
    text = STALE_LIMIT.text
    if not tables.has_programs:
        text += " (Faults(restores=1) restores any earlier state)"
    yield assumption(text)


def _depth_of_crashes(report: Report, bounds: Bounds) -> Iterator[OwnNote]:
    """Say on each pass within a depth that the search may take a crash at a sync in two steps."""
    is_built = "worlds" in vars(report.scenario)
    if bounds.max_depth is None or not is_built or not report.scenario.tables.interruptible:
        return
    note = info("the depth may count a crash at a sync as two steps: the handler, then the crash")
    for prop, verdict in report.verdicts.items():
        if isinstance(verdict, Holds) and verdict.bounds:
            yield prop, note


def _with_coverage(report: Report, scenario: Scenario, branches: dict[str, Arcs] | None) -> Report:
    """Add to `report` which handlers have run, and the coverage if `branches` were traced."""
    coverage = None if branches is None else coverage_of(scenario.tables, branches)
    # Workers have tables of their own.
    run_by_workers = {name: True for name, has_run in report.handlers.items() if has_run}
    handlers = handlers_run(scenario.tables) | run_by_workers
    return replace(report, handlers=handlers, coverage=coverage)


def _with_clocks_checked(report: Report, worlds: dict[str, World] | None) -> Report:
    """Add a note to each verdict whose run the declared delays of its timers rule out.

    Raises `PropertyError` if a missed goal may be due to a time that was read before the search.
    """
    for prop, verdict in report.verdicts.items():
        # The other properties raise this error as soon as they fail.
        is_missed_goal = verdict.broken and prop.sort.is_of_goal
        if is_missed_goal and STALE_CLOCK in (*verdict.notes, *report.notes_on(prop)):
            raise PropertyError(f"{prop.name} seems violated, but {STALE_CLOCK}", of=prop)
    verdicts = {prop: with_timer_note(verdict, worlds) for prop, verdict in report.verdicts.items()}
    return replace(report, verdicts=verdicts)
