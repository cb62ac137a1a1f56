"""Searches exhaustively for a counterexample that is shorter than a shrunk one."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise
from typing import Any

from happysim.errors import NoClock
from happysim.model.choice import BUDGETS, Choice, Kind
from happysim.model.disk import LIES_KEPT
from happysim.model.raised import AfterRaise
from happysim.search.convergence.endings import without_continuation
from happysim.search.explore import explore
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline, beat
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.stages.endless_runs import without_endless_runs
from happysim.search.state_limits import limits_for
from happysim.search.strategies.bfs import Bfs
from happysim.search.verdict_run import run_of
from happysim.spec.failure_kinds import skipping_with_parts
from happysim.spec.liveness.recovery_search import has_undecided_states, recoveries_in
from happysim.spec.policy import Policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken
from happysim.worlds.tables.renumber import renumber, with_faults
from happysim.worlds.world import World

Measure = tuple[int, int, int]
# The full search is unlikely to get more than this many times as deep as a trial with few states.
_REACH = 2
# A trial has this many times fewer states.
_TRIAL_SHARE = 16
# Quick shrinking does not search below a longer run of programs, because it seldom gets that deep.
_STEPS_OF_PROGRAMS = 30
# Below a shorter one it searches only once, over this many states.
_STATES_OF_PROGRAMS = 200


def measure(schedule: tuple[Choice, ...]) -> Measure:
    """Return (faults, steps, switches between nodes), which shrinking minimizes in that order."""
    nodes = [choice.node for choice in schedule if choice.node]
    switches = sum(here != there for here, there in pairwise(nodes))
    return sum(choice.is_fault for choice in schedule), len(schedule), switches


def _is_of_one_run(prop: Property, world: World) -> bool:
    """Return whether an exhaustive search cannot be used to find a shorter violation of `prop`."""
    # The assertions of a program are its properties.
    is_asserted = world.tables.has_programs and not prop.scenario.loose
    return prop.sort is Sort.MONITOR or (prop.sort is Sort.NO_RAISE and not is_asserted)


def _may_move_a_restart(scenario: Scenario, schedule: tuple[Choice, ...]) -> bool:
    """Return whether a search might give a simulation's restart to a node that has raised."""
    has_restart = any(choice.kind is Kind.RESTART for choice in schedule)
    return has_restart and scenario.loose and scenario.after_raise is not AfterRaise.END


def _may_confuse_answers(world: World, schedule: tuple[Choice, ...]) -> bool:
    """Return whether a search might duplicate a call's message, though numbers of calls are reused.

    Only a simulation tells a node of duplicates that its scenario does not declare.
    """
    if world.tables.declared.duplicates or all(
        step.kind is not Kind.DUPLICATE for step in schedule
    ):
        return False
    kinds = (version.kind for node in world.tables.nodes for version in node.versions)
    return any(kind.happysim_routines is not None for kind in kinds)


def _within_its_faults(scenario: Scenario, schedule: tuple[Choice, ...]) -> Scenario:
    """Return `scenario` with any unlimited fault budgets reduced to those `schedule` uses."""
    if not scenario.loose:
        return scenario
    first = scenario.tables
    used: dict[str, Any] = dict.fromkeys(BUDGETS, 0)
    for choice in schedule:
        for name in choice.budgets:
            used[name] += 1
    # The budget for lies also limits how many syncs one lie can undo.
    used["lies"] *= LIES_KEPT
    tables = with_faults(first, replace(first.faults, **used))
    worlds = {name: renumber(world, tables, True) for name, world in scenario.worlds.items()}
    return Scenario(lambda: worlds, errors=scenario.errors)


def _is_livelock(verdict: Broken) -> bool:
    world = run_of(verdict).world
    return not (world.tables.has_programs or verdict.of.applies_to(world))


def _is_any_state(world: World) -> bool:
    return True


def _search(scenario: Scenario, prop: Property, **options: Any) -> Report:
    """Call `explore`, and pass on Ctrl-C, which would otherwise end only this one search."""
    options |= {"beyond_bound": False, "past_exceptions": False}
    with without_endless_runs():
        report = explore(scenario, prop, progress=beat, **options)
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    return report


def shortest(
    best: Broken,
    within: Callable[[World], bool] | None,
    worlds: int,
    by: Policy | None,
    deadline: Deadline,
    failure: SameFailure,
) -> Broken:
    """Search breadth first, over at most `worlds` states, for a shorter counterexample than `best`.

    Return the one found, or else `best`, which is marked `shortest` if the search was exhaustive.
    If it was not, the strategy `by` is tried too. The result has the same `failure`.
    """
    if best.of.is_of_deadlock and _is_livelock(best):
        return best  # The searches below do not look for those.
    found = _shortest_of_any_kind(best, within, worlds, by, deadline)
    if found.schedule == best.schedule or failure.accepts_verdict(found):
        return found

    def is_other(prop: Property, reason: str) -> bool:
        return prop.name == best.of.name and not failure.matches(reason)

    # A skipped failure of a goal would count as a recovery.
    if best.of.sort is not Sort.NO_RAISE and not recoveries_in(best.of):
        with skipping_with_parts([best.of], is_other):
            found = _shortest_of_any_kind(best, within, worlds, None, deadline)
        # The run may lead through a skipped failure, where its replay would end.
        first = run_of(found).wrong
        if first is not None and failure.matches(first):
            best = found
    return replace(best, shortest=False)


def _shortest_of_any_kind(
    best: Broken,
    within: Callable[[World], bool] | None,
    worlds: int,
    by: Policy | None,
    deadline: Deadline,
) -> Broken:
    schedule, world = best.schedule or (), initial_world(best.of.scenario, best.start)
    is_skipped = len(schedule) <= 1 or worlds <= 0 or _is_of_one_run(best.of, world)
    is_skipped |= _may_move_a_restart(best.of.scenario, schedule)
    is_skipped |= _may_confuse_answers(world, schedule)
    is_brief = world.tables.has_programs and deadline.is_quick
    if is_skipped or (is_brief and len(schedule) > _STEPS_OF_PROGRAMS) or deadline.has_passed():
        return replace(best, shortest=len(schedule) <= 1)
    # A schedule of n choices ends at depth n + 1; look for one of n - 1 at the most.
    scenario, depth = _within_its_faults(best.of.scenario, schedule), len(schedule)
    if within is None and scenario.bounds.within is not None:  # The run leaves the declared bound.
        within = _is_any_state
    bounds: dict[str, Any] = {"max_depth": depth, "within": within, "samples": 0}
    try:
        trials = limits_for(world.tables).trials or [worlds // _TRIAL_SHARE + 1]
        for most in [_STATES_OF_PROGRAMS] if is_brief else [*trials, worlds]:
            limits = {"max_worlds": min(most, worlds), "seconds": deadline.seconds_left}
            report = _search(scenario, best.of, by=Bfs(), **limits, **bounds)
            if report.stopped != "worlds" or most >= worlds or _REACH * report.depth < depth:
                break
    except NoClock:
        # A handler reads its clock, so only a simulation can run it.
        return best
    found = report[best.of]
    is_decided = not has_undecided_states(best.of, report.scenario.tables)
    exhausted = report.stopped is None and is_decided and not world.tables.gap
    raised = [each for each in report.verdicts.values() if isinstance(each, Broken)]
    if best.of.sort is Sort.NO_RAISE and raised and (nearest := raised[0].schedule):
        # A raising step leads to no state, so the search also finds such runs of equal length.
        if measure(nearest)[:2] < measure(schedule)[:2]:
            return replace(best, schedule=nearest, reason=raised[0].reason, shortest=True)
        return replace(best, shortest=len(nearest) == len(schedule))
    if not (exhausted or found.broken or deadline.has_passed() or by is None):
        # A limit given here replaces the strategy's own, and must not extend it.
        left = deadline.seconds_left
        left = left and min(left, getattr(by, "seconds", None) or left)
        found = _search(scenario, best.of, by=by, seconds=left, **bounds)[best.of]
        exhausted = found.holds
    if isinstance(found, Broken) and found.schedule is not None:
        found = without_continuation(found)
        if measure(found.schedule) >= measure(schedule):
            return best
        # A breadth-first search finds a shortest one. Other strategies report whether they did.
        return replace(found, shortest=found.shortest or (report[best.of].broken and is_decided))
    return replace(best, shortest=exhausted)
