"""A counterexample of `converges` is found and shrunk up to the first state that fails.

Its continuation is then appended, so that it shows the final difference. A trace needs no mark for
that: a replay goes on to its end, if that fails too.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from happysim.errors import ScheduleError
from happysim.model.actions import action_name
from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.model.note import Note
from happysim.search.run_checker import RunChecker
from happysim.search.schedule import Run, follow_under, initial_world
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.states import is_in_virtual_time
from happysim.spec.convergence.updates import Source
from happysim.spec.report import Report
from happysim.spec.verdict import Broken
from happysim.worlds.world import World


def with_continuations(report: Report) -> Report:
    """Return `report` with whole counterexamples, and without the doubts that it has resolved."""
    if not any(prop.divergence for prop in report.verdicts):
        return report
    verdicts = dict(report.verdicts)
    for prop, verdict in report.verdicts.items():
        if isinstance(verdict, Broken):
            verdicts[prop] = with_continuation(verdict)
    undecided = {prop.name for prop, verdict in verdicts.items() if verdict.unknown}
    warnings = [
        note
        for note in report.warnings
        if not (isinstance(note, Note) and isinstance(note.detail, Answer))
        or note.subject in undecided
    ]
    return replace(report, verdicts=verdicts, warnings=tuple(warnings))


def without_continuation(broken: Broken) -> Broken:
    """Return `broken` up to its first state that fails, if it is an untimed run of `converges`."""
    run = _run_to_failure(broken)
    if run is None:
        return broken
    return replace(broken, schedule=run.schedule, reason=run.wrong or "", continuation=0)


def with_continuation(broken: Broken) -> Broken:
    """Return `broken` up to the final difference, if it is an untimed run of `converges`."""
    cause = _run_to_failure(broken)
    if cause is None:
        return broken
    continuations = broken.of.divergence.continuations(cause.world)
    rules = broken.rules.beyond_bound()
    run = cause
    for shrinks in True, False:  # The shrunk steps may leave `assuming`.
        schedule = (*cause.schedule, *continuations.ending(cause.world, shrinks))
        run = to_its_end(cause, partial(follow_under, rules, cause.worlds[0], schedule))
        if len(run.schedule) == len(schedule):
            break
    # Without `updates=` the continuation may write, and no search has minimized those steps.
    is_as_found = len(run.schedule) - run.continuation == len(cause.schedule)
    return replace(
        broken,
        schedule=run.schedule,
        reason=run.wrong or "",
        continuation=run.continuation,
        shortest=broken.shortest and is_as_found,
        minimal=broken.minimal and is_as_found,
    )


def to_its_end(run: Run, follow_again: Callable[..., Run]) -> Run:
    """Return `run` with the rest of its schedule, if it violates `converges` there too.

    `follow_again` follows that whole schedule, given a property and a `checker`.
    """
    prop = run.judged
    if prop is None or not _has_diverged(run):
        return run
    try:
        whole = follow_again(prop, checker=RunChecker())
    except ScheduleError:
        return run
    has_raised = len(whole.worlds) == len(whole.schedule)
    if has_raised or len(whole.schedule) <= len(run.schedule):
        return run
    wrong = prop.judge(_without_copies(whole.world)) or prop.judge(whole.world)
    if wrong is None:
        return run
    if run.kind.has_times:
        return replace(whole, wrong=wrong)
    tables = run.world.tables
    stopped = prop.divergence.stopped_in(tables)
    continuation = 0
    for choice in reversed(whole.schedule[len(run.schedule) :]):
        is_new_fault = choice.is_fault and choice.kind not in REPAIRS
        if is_new_fault or _may_be_update(choice, tables.slot_of.get(choice.node), stopped):
            break
        continuation += 1
    return replace(whole, wrong=wrong, continuation=continuation)


def is_prompt(run: Run) -> bool:
    """Return whether no timer of the continuation of `run` fires ahead of a message."""
    for index in range(len(run.schedule) - run.continuation, len(run.schedule)):
        world = _without_copies(run.worlds[index])
        is_pending = any(node.is_up and world.in_flight_to(node.name) for node in world.nodes())
        if is_pending and run.schedule[index].kind is Kind.FIRE:
            return False
    return True


def _run_to_failure(broken: Broken) -> Run | None:
    prop = broken.of
    if not prop.divergence or broken.schedule is None or broken.rules.kind.has_times:
        return None
    world = initial_world(prop.scenario, broken.start)
    run = follow_under(broken.rules.unconstrained(), world, broken.schedule, prop)
    return run if _has_diverged(run) and not is_in_virtual_time(run.world) else None


def _has_diverged(run: Run) -> bool:
    """Return whether `run` ends in a state whose continuation fails, and not in an error."""
    prop = run.judged
    if prop is None or not prop.divergence or run.wrong is None:
        return False
    tables = run.world.tables
    return prop.divergence.covers(tables) and run.wrong not in (tables.errors or ())


def _without_copies(world: World) -> World:
    """Return `world` without the messages that a duplicating network keeps after delivery."""
    tables = world.tables
    if tables.network.kind != "duplicating" or is_in_virtual_time(world):
        return world
    states = [world.state_number(slot) for slot in range(len(world.cells))]
    return World(tables, tables.cells_of(states, ()), world.ledger, world.history_number)


def _may_be_update(choice: Choice, slot: int | None, stopped: frozenset[Source]) -> bool:
    if choice.kind is Kind.ACT:
        return not stopped or (slot, "action", action_name(choice.what)) in stopped
    if choice.kind is Kind.FIRE:
        return (slot, "timer", action_name(choice.what)) in stopped
    return choice.kind is Kind.INVOKE
