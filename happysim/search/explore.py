"""`explore`: one search of one scenario.

It validates the options, sets up the watchdog, and adds coverage and notes to the report. The
search itself is in `jobs.py`.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.external_control import children_stopped
from happysim.model.note import Note, NoteKind
from happysim.model.program_control import STALE_CLOCK
from happysim.sandbox.intercept import patched
from happysim.sandbox.loaded_sources import record_sources
from happysim.sandbox.signals import ctrl_c_passed_on
from happysim.sandbox.watchdog import Hang, OutOfBudget, Watchdog, interruptible
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.coverage import coverage_of, handlers_run, tracing_handlers
from happysim.search.external_nodes import audited, errors_traced, external_nodes_used
from happysim.search.jobs import search
from happysim.search.option_notes import with_assumption, with_ignored
from happysim.search.past_exceptions import (
    FurtherSearches,
    ends_early,
    exception_in,
    without_proofs,
)
from happysim.search.state_sets.obstacles import with_obstacle_notes
from happysim.search.stopped_clocks import StoppedClocks
from happysim.search.strategies.portfolio import Portfolio, after_memory
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.vacuity.notes import starts_of, with_vacuity_notes
from happysim.spec.budget import Budget
from happysim.spec.constraint import combined, parts_of
from happysim.spec.coverage.branches import Arcs
from happysim.spec.declarations.call_sites import caller_of, warn_if_dropped
from happysim.spec.determinism.hidden_state import ownership_of
from happysim.spec.exception_rule import ExceptionRule
from happysim.spec.policy import Policy, announcer_of, capabilities
from happysim.spec.property import Property, PropertyError, check_property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario, scenario_of
from happysim.spec.stop_reason import stop_in
from happysim.spec.suite import with_own_seed
from happysim.spec.verdict import Unknown, Verdict
from happysim.worlds.world import World

# Scenarios whose search ran out of memory. Their cached steps would leave none for the next one.
_FILLED_MEMORY: list[Scenario] = []


@contextmanager
def checking() -> Iterator[None]:
    """Set up a call that checks user code, and that returns its results so far after Ctrl-C."""
    record_sources()
    with ctrl_c_passed_on(), patched():
        yield


@checking()
def explore(  # noqa: PLR0913 - each is a keyword that a user sets alone
    scenario: Scenario | World | Callable[..., Any],
    *properties: Property,
    by: Policy | None = None,
    max_depth: int | None = None,
    max_worlds: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
    within: Callable[[World], bool] | None = None,
    history: bool | None = None,
    symmetry: bool = True,
    progress: Progress | None = None,
    coverage: bool = False,
    samples: int | None = None,
    budget: Budget | None = None,
    assuming: Callable[[World], bool] | None = None,
    beyond_bound: bool = True,
    past_exceptions: bool = True,
) -> Report:
    """Explore the state space of a scenario once, check properties, and return a `Report`.

    The search ends when all properties are decided. Without properties it visits and counts every
    state. Options that are omitted come from the scenario's `@bounded`. Ctrl-C ends the search with
    the results so far.

    The report's `worlds`, `generated` and `depth` are what other model checkers call distinct
    states, states generated and diameter. Before you compare them, read :doc:`/coming-from`.

    Args:
        scenario: A `World`, or a function that returns one or a dict of several initial states.
        properties: The properties to check.
        by: The search strategy; by default `portfolio()`.
        max_depth: The depth bound.
        max_worlds: The most states to visit.
        seconds: A wall-clock limit.
        memory_mib: A memory limit in MiB for each process; by default 70% of what the machine,
            the container and `ulimit` allow.
        within: A state constraint: states for which it returns False are not explored.
        history: Whether the clients' history is part of the state; by default only if a property
            reads it.
        symmetry: Whether an exhaustive search applies symmetry reduction to `symmetric` nodes.
        progress: Called periodically with the counts so far. If it has a method `found`, a state
            search calls that as soon as a property is violated or reached, with the property and a
            function that returns its verdict.
        coverage: Whether to fill `Report.coverage`, which lists the messages, timers, actions,
            faults and branches that never occurred.
        samples: The most samples of a program's random draw that has too many outcomes to
            enumerate. Sampling also stops at `seconds` or `max_worlds`. If none of the three is
            set, it takes up to 100 samples.
        budget: For the engine. To check a property within the default budget, call
            `happysim.testing.verify`.
        assuming: An assumption: states for which it returns False are taken to be impossible.
        beyond_bound: Whether a short sample of runs goes beyond `within` after a `Holds`. A
            violation there is a warning. The report's counts and `seconds` do not include it.
        past_exceptions: Whether an exception is followed by a smaller search for violations on the
            runs that avoid it, and on those in which it crashes its node.
    """
    for prop in properties:
        check_property(prop)
    subject = scenario_of(scenario).keeping(p for each in properties for p in each.scenario.pasts)
    declared = subject.bounds
    policy = by if by is not None else declared.by or Portfolio()
    _check_policy(policy)
    constraint = combined(
        within if within is not None else declared.within,
        assuming if assuming is not None else declared.assuming,
    )
    bounds = Bounds(
        max_depth if max_depth is not None else declared.max_depth,
        max_worlds if max_worlds is not None else declared.max_worlds,
        seconds if seconds is not None else declared.seconds,
        memory_mib if memory_mib is not None else declared.memory_mib,
        constraint,
        with_own_seed(policy, subject),
        history=history,
        symmetry=symmetry,
        coverage=coverage,
        samples=samples,
        budget=budget,
        assuming=parts_of(constraint)[1],
    )
    _check_bounds(bounds)
    can = capabilities(policy)
    if can.seconds_max is not None:  # The watchdog enforces it too.
        bounds = replace(bounds, seconds=min(can.seconds_max, bounds.seconds or math.inf))
    _reject_unsupported(properties, policy)
    once = partial(_explore_once, progress=progress, beyond_bound=beyond_bound)
    rule = ExceptionRule(ends_search=past_exceptions and ends_early(bounds))
    with rule.in_force():
        report = once(subject, properties, bounds)
    if rule.has_ignored:
        report = without_proofs(report)
    if past_exceptions and (rule.has_ignored or exception_in(report) is not None):
        quiet = FilteredProgress(progress, lambda _: True) if announcer_of(progress) else progress
        again = partial(_explore_once, progress=quiet, beyond_bound=False)
        report = FurtherSearches(report, properties, bounds, again).joined_report()
    warn_if_violation_dropped(report.verdicts.values())
    return report


def _explore_once(
    subject: Scenario,
    properties: Sequence[Property],
    bounds: Bounds,
    progress: Progress | None,
    beyond_bound: bool,
) -> Report:
    """Make one search under a watchdog. The arguments are those of `explore`, after validation."""
    policy, budget, coverage = bounds.by, bounds.budget, bounds.coverage
    can = capabilities(policy)
    renew = partial(_renew, subject, *(prop.scenario for prop in properties))
    renew()
    clocks = StoppedClocks(bounds, progress, renew)
    traced: dict[str, Arcs] = {}
    starts: list[World] = []
    watchdog = Watchdog(bounds.seconds, bounds.memory_mib, budget.cap_seconds if budget else None)
    with children_stopped(), watchdog, ExitStack() as stack:
        try:
            if coverage and can.uses_tables:
                ownership = ownership_of(subject, subject.tables, properties)
                stack.enter_context(tracing_handlers(subject.tables, ownership, traced))
            again = partial(search, properties=properties)
            with interruptible(math.inf), errors_traced(subject, bounds, again):
                with external_nodes_used() as used:
                    for limits, listener in clocks:
                        with clocks:
                            report = clocks.report = search(subject, limits, properties, listener)
                report = audited(report, used)
            starts = starts_of(report)
        except OutOfBudget:
            if watchdog.ended is None:
                raise
            report = replace(
                Report.empty(subject, properties, "interrupt"), seconds=watchdog.lasted
            )
    if can.uses_tables and report.worlds:
        covered = coverage_of(subject.tables, traced) if coverage else None
        # Workers have tables of their own.
        ran = {name: True for name, has_run in report.handlers.items() if has_run}
        report = replace(report, handlers=handlers_run(subject.tables) | ran, coverage=covered)
    report = with_vacuity_notes(_with_stop_cause(report, watchdog), properties, bounds, starts)
    clocks.finish()
    report = _with_clocks_checked(report, vars(subject).get("worlds"))
    if report.stopped == "memory":
        _FILLED_MEMORY.append(subject)
        _release(starts)
    kept = {e: getattr(bounds, e) for e in ("max_worlds", "memory_mib", "within", "history")}
    anew = partial(explore, subject, progress=progress, past_exceptions=False, **kept)
    report = after_memory(report, bounds, anew)
    if beyond_bound:
        report = _sampled_beyond_bound(report, properties, bounds, watchdog.lasted)
    return with_ignored(with_assumption(with_obstacle_notes(report, policy), bounds), bounds)


def _sampled_beyond_bound(
    report: Report, properties: Sequence[Property], bounds: Bounds, seconds_used: float
) -> Report:
    """Return `report` with the results of a sample beyond `within`, if there is such a bound."""
    if not bounds.has_size_bound:
        return report
    from happysim.search import beyond_bound  # noqa: PLC0415 - for a quick start

    return beyond_bound.with_sample_beyond_bound(report, properties, bounds, seconds_used)


def _with_clocks_checked(report: Report, worlds: dict[str, World] | None) -> Report:
    """Note each run whose timers cannot fire so. Raise if a violation may rest on an old time."""
    for prop, each in report.verdicts.items():
        is_goal = prop.sort.is_of_goal  # The other properties raise as soon as they fail.
        if each.broken and is_goal and STALE_CLOCK in (*each.notes, *report.notes_on(prop)):
            raise PropertyError(f"{prop.name} seems violated, but {STALE_CLOCK}", of=prop)
    noted = {prop: with_timer_note(each, worlds) for prop, each in report.verdicts.items()}
    return replace(report, verdicts=noted)


def _release(starts: list[World]) -> None:
    """Close the paused programs of `starts` and empty the list, so that their memory is freed."""
    if starts and (programs := starts[0].tables.programs):
        programs.close()
    starts.clear()


def _renew(*scenarios: Scenario) -> None:
    """Discard the cached steps of `scenarios`, and of those whose search ran out of memory."""
    for each in (*scenarios, *_FILLED_MEMORY):
        each.renew()
    _FILLED_MEMORY.clear()


def _with_stop_cause(report: Report, watchdog: Watchdog) -> Report:
    """Return `report` with the time or memory limit as its cause, if `watchdog` stopped it.

    The search itself sees such a stop as an interrupt. The report gets the watchdog's warnings too.
    """
    report = report.with_warnings(watchdog.warnings)
    if report.stopped != "interrupt" or watchdog.ended is None:
        return report
    cause = watchdog.ended
    while_ = f", while {watchdog.during}" if watchdog.during else ""

    def reworded(verdict: Verdict) -> Verdict:
        if not isinstance(verdict, Unknown):
            return verdict
        stop = stop_in(verdict.reason)
        if stop is None:
            return replace(verdict, reason=verdict.reason + while_)
        advice = "" if watchdog.during else stop.advice
        stop = replace(stop, cause=cause, after=stop.after + while_, advice=advice)
        return replace(verdict, reason=stop.reason)

    verdicts = {prop: reworded(verdict) for prop, verdict in report.verdicts.items()}
    # These are not the end of a sample, so a pass by `unknown_passes` must mention them.
    warnings = ["a worker process died"] if cause == "worker" else []
    if isinstance(hang := watchdog.during, Hang):
        warnings.append(Note(NoteKind.WARNING, "a call did not return", detail=hang))
    return replace(report, verdicts=verdicts, stopped=cause, warnings=(*report.warnings, *warnings))


def is_rejected(prop: Property, by: Policy | None) -> bool:
    """Return whether `prop` is a monitor or liveness property that the strategy cannot check.

    The search strategy is `by`, or else the scenario's own.
    """
    if not prop.sort.is_of_runs:
        return False
    can = capabilities(by if by is not None else prop.scenario.bounds.by or Portfolio())
    return not can.judges_runs and can.liveness_search is None


def _check_policy(policy: object) -> None:
    if not callable(getattr(policy, "explore", None)) or isinstance(policy, type):
        raise ScenarioError(
            f"by={policy!r} is not a search strategy such as bfs(); see `happysim check --help`"
        )


def _reject_unsupported(properties: Iterable[Property], policy: Policy) -> None:
    for prop in properties:
        if is_rejected(prop, policy):
            raise PropertyError(
                f"{prop.name} can only be checked in a simulation; {_simulation_advice(prop)}"
            )


def _simulation_advice(prop: Property) -> str:
    if not is_rejected(prop, None):
        return f"use the search strategy of its scenario, {prop.scenario}"
    return (
        "write by=simulated() or by=swarm(seed), or declare it over a separate scenario "
        "with @bounded(by=swarm(seed=1), unknown_passes=True)"
    )


def _check_bounds(bounds: Bounds) -> None:
    if not isinstance(bounds.budget, Budget | None):
        raise ScenarioError(
            f"budget={bounds.budget!r}: check() and explore() have no default budget; give "
            "seconds= or max_worlds=, or call happysim.testing.verify"
        )
    if bounds.assuming is not None and not callable(bounds.assuming):
        raise ScenarioError(
            f"assuming={bounds.assuming!r}: give a function that takes a world and returns a bool"
        )
    if bounds.samples is not None and (type(bounds.samples) is not int or bounds.samples < 0):
        raise ScenarioError(f"samples={bounds.samples!r}: give a whole number of at least 0")
    for name in ("max_depth", "max_worlds", "seconds", "memory_mib"):
        value = getattr(bounds, name)
        if value is None:
            continue
        if name.startswith("max") and not isinstance(value, int):
            raise ScenarioError(f"{name}={value!r}: give a whole number of at least 1")
        if isinstance(value, bool) or not value > 0:
            raise ScenarioError(
                f"{name}={value!r} is not a valid limit; give more than 0, or leave it out"
            )


def warn_if_violation_dropped(verdicts: Iterable[Verdict]) -> None:
    """Warn if the user's code discards a violated verdict, as if it expected an exception."""
    for each in [each for each in verdicts if each.broken and not each.of.must_break][:1]:
        text = f"{each.of.name} is violated, but the verdict is dropped; assert that it `holds`"
        warn_if_dropped(caller_of(sys._getframe(1)), text)
