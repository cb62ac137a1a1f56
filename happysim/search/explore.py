"""`explore`: one search of one scenario, from properties to verdicts.

1. Gather the limits into `Bounds`.
2. Run the search strategy, under a watchdog for time and memory.
3. Complete its report with notes, such as that a pass may be vacuous.
4. If a handler has raised, search for the violations that its exception may have hidden.
   If nothing has failed, search programs again with one preemption and one partial read.
5. Let the gate withhold each proof that has a doubt.

The details of each stage are in `stages/`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from happysim.content.wrong_calls import explained_with
from happysim.search.checked_search import Progress
from happysim.search.programs.endless_runs import endless_run
from happysim.search.stages.after_memory import continued_with_runs
from happysim.search.stages.bounds import lost_bounds, validated_bounds, with_history_variables
from happysim.search.stages.checkpoints import saving_checkpoints, with_checkpoint
from happysim.search.stages.endless_runs import with_endless_runs
from happysim.search.stages.exceptions import ExceptionStage
from happysim.search.stages.finer_steps import reserve_for_second_search, with_finer_steps_tried
from happysim.search.stages.follow_ups import (
    checked_for_history,
    sampled_beyond_bound,
    with_notes_from_runs,
)
from happysim.search.stages.notes import annotated_report, with_notes_on_options
from happysim.search.stages.user_call import checking, warn_if_violation_dropped
from happysim.search.stages.watched import EndedSearch, search_under_watchdog
from happysim.search.strategies.bfs import bfs
from happysim.search.vacuity.unused_code import unused_code_doubts
from happysim.spec import gate
from happysim.spec.budget import Budget
from happysim.spec.declared_bounds import under, with_assumption
from happysim.spec.liveness.recovery_search import continues_states
from happysim.spec.policy import Policy
from happysim.spec.property import Property, check_property, shared_bounds
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario, scenario_of
from happysim.worlds.world import World


@explained_with(is_setup=True)
@checking()  # It intercepts clocks and I/O for the sandbox, and handles Ctrl-C.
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
    is_of_test: bool = False,
    needs_finer_steps: bool = False,
) -> Report:
    """Explore the state space of a scenario once, check properties, and return a `Report`.

    The search ends when all properties are decided. Without properties it visits and counts every
    state. Options that are omitted come from the scenario's `@bounded`. Ctrl-C ends the search with
    the results so far.

    The report's `worlds`, `generated` and `depth` are what other model checkers call distinct
    states, states generated and diameter. Before you compare them, read
    `happysim guide coming-from`.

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
        beyond_bound: Whether a failure beyond `within` counts. A sample of runs looks for one after
            a `Holds`, and the report's counts and `seconds` do not include it. False also omits
            the sample that names the endless actions behind a liveness pass, and the search of
            programs with the preemption and the partial read that they get by default.
        past_exceptions: Whether an exception is followed by a smaller search for violations on the
            runs that avoid it, and on those in which it crashes its node.
        is_of_test: For the engine: whether this is one of the many searches of `every_order`.
        needs_finer_steps: For the engine: whether programs and adopted objects get their second
            search even without `beyond_bound`.
    """
    for prop in properties:
        check_property(prop)
    scenario = scenario_of(scenario)
    scenario = under(scenario, shared_bounds(scenario, properties))
    scenario = with_history_variables(scenario, properties)

    # 1. Gather the limits. The scenario's own fill in for those that are None.
    given = Bounds(
        by=by,
        max_depth=max_depth,
        max_worlds=max_worlds,
        seconds=seconds,
        memory_mib=memory_mib,
        within=within,
        assuming=assuming,
        history=history,
        symmetry=symmetry,
        coverage=coverage,
        samples=samples,
        budget=budget,
    )
    bounds = validated_bounds(given, scenario, properties)
    if any(map(continues_states, properties)):
        scenario = with_assumption(scenario, bounds.assuming)

    tries_finer_steps = beyond_bound or needs_finer_steps
    if tries_finer_steps:
        reserve_for_second_search(scenario, bounds.budget)

    # 2 and 3. Search, and complete the report.
    exceptions = ExceptionStage(properties, bounds, progress, is_wanted=past_exceptions)
    with (
        saving_checkpoints(bounds.by) as destinations,
        exceptions.watching(),  # It learns whether a handler raises during the search.
    ):
        search = search_under_watchdog(scenario, properties, bounds, progress)
        report = _complete_report(search, beyond_bound)
        del search  # It holds states, whose memory stage 4 may need.

    # 4. If one has raised, the report has that as a violation of `no_handler_raises`. Its run ends
    # there, so smaller searches now look for what lies behind it, unless `past_exceptions` is off.
    # Their verdicts replace those that the first search has left undecided.
    report = exceptions.completed(report, _search_again)
    # A program that can never terminate violates that property too.
    if endless := endless_run(report, bounds, _search_again):
        report = replace(report, verdicts={**report.verdicts, **endless})
    if tries_finer_steps:
        report = with_finer_steps_tried(report, bounds, progress, _search_again, is_of_test)
    report = with_checkpoint(report, destinations)

    # 5. No proof stands beside a doubt.
    report = report.with_warnings(unused_code_doubts(report, properties, bounds, _count_states))
    report = gate.decided(report)

    # A test that calls `explore` and ignores a violation would pass, so that gets a warning.
    warn_if_violation_dropped(report.verdicts.values())
    return report


def _complete_report(search: EndedSearch, beyond_bound: bool) -> Report:
    """Return the report of `search` with its notes, and with the results of any runs after it."""
    report = annotated_report(search)
    report = with_endless_runs(report, search)
    report = checked_for_history(report, search, may_probe=beyond_bound)
    if report.stopped == "memory":  # Single runs need little memory, so they can use the time left.
        report = continued_with_runs(report, search, explore)
    if beyond_bound:
        report = sampled_beyond_bound(report, search)
        report = with_notes_from_runs(report, search)
    report = report.with_notes(lost_bounds(report, search.scenario, search.bounds))
    return with_notes_on_options(report, search.bounds)


def _count_states(scenario: Scenario, max_worlds: int) -> Report:
    return explore(scenario, by=bfs(), max_worlds=max_worlds)


def _search_again(
    scenario: Scenario, properties: Sequence[Property], bounds: Bounds, progress: Progress | None
) -> Report:
    """Repeat stages 2 and 3, for one of the searches of stage 4."""
    search = search_under_watchdog(scenario, properties, bounds, progress)
    return _complete_report(search, beyond_bound=False)
