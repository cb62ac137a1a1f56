"""`explore`: one search of one scenario, from properties to verdicts.

`explore` merges its options with the scenario's own into `Bounds`, and validates them.
`_explore_once` calls `search` of `jobs.py`, which runs the strategy, under a watchdog for the
limits on time and memory. It then adds what the user should know about the report: coverage, why
the search has stopped, vacuous passes and ignored options.

An exception in a handler ends a search. `explore` then makes smaller searches for the violations
that it may have hidden.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from happysim.model.external_control import children_stopped
from happysim.model.program_control import STALE_CLOCK
from happysim.sandbox.intercept import patched
from happysim.sandbox.loaded_sources import record_sources
from happysim.sandbox.signals import ctrl_c_passed_on
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, interruptible
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.coverage import coverage_of, handlers_run, tracing_handlers
from happysim.search.external_nodes import audited, errors_traced, external_nodes_used
from happysim.search.jobs import search
from happysim.search.option_checks import check_bounds, check_policy, reject_unsupported
from happysim.search.option_notes import with_assumption, with_ignored
from happysim.search.past_exceptions import (
    FurtherSearches,
    ends_early,
    exception_in,
    without_proofs,
)
from happysim.search.state_sets.obstacles import with_obstacle_notes
from happysim.search.stop_cause import with_stop_cause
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
from happysim.spec.suite import with_own_seed
from happysim.spec.verdict import Verdict
from happysim.worlds.world import World

_T = TypeVar("_T")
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
    # The states must hold the history variables that any of the properties reads.
    pasts = (past for prop in properties for past in prop.scenario.pasts)
    subject = scenario_of(scenario).keeping(pasts)
    declared = subject.bounds
    policy = _given_or(by, declared.by or Portfolio())
    check_policy(policy)
    constraint = combined(
        _given_or(within, declared.within), _given_or(assuming, declared.assuming)
    )
    _, assumption = parts_of(constraint)
    bounds = Bounds(
        max_depth=_given_or(max_depth, declared.max_depth),
        max_worlds=_given_or(max_worlds, declared.max_worlds),
        seconds=_given_or(seconds, declared.seconds),
        memory_mib=_given_or(memory_mib, declared.memory_mib),
        within=constraint,
        by=with_own_seed(policy, subject),
        history=history,
        symmetry=symmetry,
        coverage=coverage,
        samples=samples,
        budget=budget,
        assuming=assumption,
    )
    check_bounds(bounds)
    seconds_max = capabilities(policy).seconds_max
    if seconds_max is not None:  # The watchdog enforces the strategy's own limit too.
        bounds = replace(bounds, seconds=min(seconds_max, bounds.seconds or math.inf))
    reject_unsupported(properties, policy)

    rule = ExceptionRule(ends_search=past_exceptions and ends_early(bounds))
    with rule.in_force():
        report = _explore_once(subject, properties, bounds, progress, beyond_bound)
    if rule.has_ignored:  # It has skipped a step that raises, so it has not seen all states.
        report = without_proofs(report)
    if past_exceptions and (rule.has_ignored or exception_in(report) is not None):
        report = _searched_past_exceptions(report, properties, bounds, progress)
    warn_if_violation_dropped(report.verdicts.values())
    return report


def _given_or(given: _T | None, declared: _T) -> _T:
    return declared if given is None else given


def _searched_past_exceptions(
    report: Report, properties: Sequence[Property], bounds: Bounds, progress: Progress | None
) -> Report:
    """Return `report`, which an exception has ended, with the results of the further searches."""
    if announcer_of(progress):
        # Their violations count only once they are confirmed, so none is announced early.
        progress = FilteredProgress(progress, lambda _: True)
    search_again = partial(_explore_once, progress=progress, beyond_bound=False)
    return FurtherSearches(report, properties, bounds, search_again).joined_report()


def _explore_once(
    subject: Scenario,
    properties: Sequence[Property],
    bounds: Bounds,
    progress: Progress | None,
    beyond_bound: bool,
) -> Report:
    """Make one search under a watchdog. The arguments are those of `explore`, after validation."""
    renew = partial(_renew, subject, *(prop.scenario for prop in properties))
    renew()
    clocks = StoppedClocks(bounds, progress, renew)
    cap_seconds = bounds.budget.cap_seconds if bounds.budget else None
    watchdog = Watchdog(bounds.seconds, bounds.memory_mib, cap_seconds)
    uses_tables = capabilities(bounds.by).uses_tables
    branches: dict[str, Arcs] = {}  # those that the handlers have taken, for coverage
    starts: list[World] = []
    search_again = partial(search, properties=properties)
    with children_stopped(), watchdog, ExitStack() as stack:
        try:
            if bounds.coverage and uses_tables:
                ownership = ownership_of(subject, subject.tables, properties)
                stack.enter_context(tracing_handlers(subject.tables, ownership, branches))
            with interruptible(math.inf), errors_traced(subject, bounds, search_again):
                with external_nodes_used() as external_nodes:
                    # The first attempt stops the clocks of connected objects. If one of them is
                    # read, a second attempt follows.
                    for attempt_bounds, attempt_progress in clocks:
                        with clocks:
                            report = search(subject, attempt_bounds, properties, attempt_progress)
                            clocks.report = report
                report = audited(report, external_nodes)
            starts = starts_of(report)
        except OutOfBudget:  # The watchdog has struck where the search could not catch it.
            if watchdog.ended is None:
                raise
            report = Report.empty(subject, properties, "interrupt")
            report = replace(report, seconds=watchdog.lasted)

    if uses_tables and report.worlds:
        report = _with_coverage(report, subject, branches if bounds.coverage else None)
    report = with_stop_cause(report, watchdog)
    report = with_vacuity_notes(report, properties, bounds, starts)
    clocks.finish()
    # `subject.worlds` would build the scenario if the search has not got that far.
    report = _with_clocks_checked(report, vars(subject).get("worlds"))
    if report.stopped == "memory":
        _FILLED_MEMORY.append(subject)
        _release(starts)
    report = _continued_after_memory(report, subject, bounds, progress)
    if beyond_bound:
        report = _sampled_beyond_bound(report, properties, bounds, watchdog.lasted)
    report = with_obstacle_notes(report, bounds.by)
    report = with_assumption(report, bounds)
    return with_ignored(report, bounds)


def _with_coverage(report: Report, subject: Scenario, branches: dict[str, Arcs] | None) -> Report:
    """Add to `report` which handlers have run, and the coverage if `branches` were traced."""
    coverage = None if branches is None else coverage_of(subject.tables, branches)
    # Workers have tables of their own.
    run_by_workers = {name: True for name, has_run in report.handlers.items() if has_run}
    handlers = handlers_run(subject.tables) | run_by_workers
    return replace(report, handlers=handlers, coverage=coverage)


def _continued_after_memory(
    report: Report, subject: Scenario, bounds: Bounds, progress: Progress | None
) -> Report:
    """Go on with guided runs if the default strategy has filled the memory with time to spare."""
    explore_again = partial(
        explore,
        subject,
        max_worlds=bounds.max_worlds,
        memory_mib=bounds.memory_mib,
        within=bounds.within,
        history=bounds.history,
        progress=progress,
        past_exceptions=False,
    )
    return after_memory(report, bounds, explore_again)


def _sampled_beyond_bound(
    report: Report, properties: Sequence[Property], bounds: Bounds, seconds_used: float
) -> Report:
    """Return `report` with the results of a sample beyond `within`, if there is such a bound."""
    if not bounds.has_size_bound:
        return report
    from happysim.search import beyond_bound  # noqa: PLC0415 - for a quick start

    return beyond_bound.with_sample_beyond_bound(report, properties, bounds, seconds_used)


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


def _release(starts: list[World]) -> None:
    """Close the paused programs of `starts` and empty the list, so that their memory is freed."""
    if starts and (programs := starts[0].tables.programs):
        programs.close()
    starts.clear()


def _renew(*scenarios: Scenario) -> None:
    """Discard the cached steps of `scenarios`, and of those whose search ran out of memory."""
    for scenario in (*scenarios, *_FILLED_MEMORY):
        scenario.renew()
    _FILLED_MEMORY.clear()


def warn_if_violation_dropped(verdicts: Iterable[Verdict]) -> None:
    """Warn if the user's code discards a violated verdict, as if it expected an exception."""
    violated = [verdict.of for verdict in verdicts if verdict.broken and not verdict.of.must_break]
    if violated:
        text = f"{violated[0].name} is violated, but the verdict is dropped; assert that it `holds`"
        warn_if_dropped(caller_of(sys._getframe(1)), text)
