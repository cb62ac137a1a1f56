"""Checks finished counterexamples: each must be a possible run that violates its property.

An untimed run is stepped through on plain worlds, which define the network, the fault budgets and
the clients' scripts. `sim/validation.py` checks a simulated run, `timing/validation.py` one under a
`Timing`, and `liveness/validation.py` the end of a lasso.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.content.garbage_collection import no_collection
from happysim.errors import HappysimError, InternalError
from happysim.model.choice import Choice, Kind
from happysim.model.note import info
from happysim.model.raised import AfterRaise
from happysim.search.liveness.validation import lasso_flaw, renames_calls
from happysim.search.schedule import Run, follow_under
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, ForbiddenStep
from happysim.step.local_step import Event
from happysim.worlds.schedule_steps import local_event
from happysim.worlds.step_lookup import find, is_skipped, why_not
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

_OF_HANDLERS = frozenset({Kind.DELIVER, Kind.FIRE, Kind.ACT, Kind.START, Kind.RESTART})


def forbidden_step(verdict: Broken) -> ForbiddenStep | None:
    """Return the first step of the counterexample `verdict` that its scenario forbids, or None."""
    found = _flaw(verdict, verdict.of.scenario, must_violate=False)
    return found if isinstance(found, ForbiddenStep) else None


def flaw_of(verdict: Broken, scenario: Scenario | None = None) -> str | None:
    """Return why `verdict` is not a counterexample, or None.

    `scenario` is the one that was searched, whose steps are cached. Raises `HandlerDiffers` if real
    coroutines would not take those steps.
    """
    own = verdict.of.scenario
    if scenario is None or own.loose or (own.arguments and not scenario.arguments):
        scenario = own
    # A live run may notice an error in the user's code some steps after it has happened.
    found = _flaw(verdict, scenario, must_violate=verdict.reason not in (scenario.errors or ()))
    if found is None and verdict.schedule is not None:
        _confirm_handlers(verdict, scenario.worlds[verdict.start])
    return f"the scenario forbids it. {found}" if isinstance(found, ForbiddenStep) else found


def _confirm_handlers(verdict: Broken, start: World) -> None:
    """Repeat on real coroutines each step of `verdict` that a node which waits has taken."""
    tables = start.tables
    if tables.step_log is None:
        return
    with no_collection(tables.has_programs), tables.using_up(True):
        run = follow_under(verdict.rules.unconstrained(), start, verdict.schedule)
    steps: dict[int, list[tuple[int, Event, str]]] = {}
    # A last step that raises has no state after it.
    for world, choice in zip(run.worlds, run.schedule, strict=False):
        slot = tables.slot_of.get(choice.node, -1)
        if slot in tables.step_log.slots and choice.kind in _OF_HANDLERS:
            step = world.state_number(slot), local_event(world, choice, slot), choice.choosing
            steps.setdefault(slot, []).append(step)
    for slot, own_steps in steps.items():
        tables.step_log.confirm_run(slot, own_steps)


def _flaw(verdict: Broken, scenario: Scenario, must_violate: bool) -> ForbiddenStep | str | None:
    prop, schedule, course = verdict.of, verdict.schedule, verdict.course
    if schedule is None:
        return None
    world = scenario.worlds[verdict.start]
    rules = verdict.rules
    if rules.kind is RunKind.TIMED:
        step = forbidden_by_timing(world, schedule, prop.is_of_liveness)
    elif course is None or not schedule:
        step = _forbidden_in_search(world, schedule)
    else:
        from happysim.sim import validation  # noqa: PLC0415 - seldom needed

        if rules.kind is RunKind.SIMULATED:
            with no_collection(world.tables.has_programs):
                return validation.flaw_in_time(world, verdict, course, must_violate)
        step = _forbidden_in_search(world, schedule)
        step = step or validation.undeclared_fault(world, schedule, course)
    if step or not must_violate:
        return step
    if verdict.cycle is not None:
        return lasso_flaw(verdict, world) or _next_round_flaw(verdict)
    if course and not schedule and prop.sort in (Sort.EVENTUALLY, Sort.QUIESCENT):
        return None  # The simulation has checked it at a time that no step shows.
    with no_collection(world.tables.has_programs), world.tables.using_up(True):
        is_violated = follow_under(rules.unconstrained(), world, schedule, prop).wrong is not None
    return None if is_violated else "it does not violate the property"


def _next_round_flaw(verdict: Broken) -> str | None:
    """Return why the cycle of the lasso `verdict` cannot be taken once more, or None."""
    schedule, cycle = verdict.schedule, verdict.cycle
    if not cycle or verdict.of.liveness.view is not None:
        return None
    again = schedule[-cycle:]
    if renames_calls(verdict):
        return None  # The next round has other numbers, and `lasso_flaw` has taken it.
    if verdict.rules.kind is RunKind.TIMED:
        # A drifting clock rounds differently in each round, and a spare copy need not come again.
        is_duplicating = verdict.of.scenario.tables.network.kind == "duplicating"
        if is_duplicating or schedule[0].kind is Kind.CLOCK:
            return None
        times = [0, *(each.at or 0 for each in schedule)]
        period = times[-1] - times[-1 - cycle]
        again = tuple(replace(each, at=(each.at or 0) + period) for each in again)
    step = forbidden_step(replace(verdict, schedule=(*schedule, *again)))
    return None if step is None else f"its cycle cannot repeat. {step}"


def validate(verdict: Broken, strategy: object, scenario: Scenario) -> None:
    """Raise `InternalError` if `strategy` has reported a run that is not a counterexample."""
    if flaw := flaw_of(verdict, scenario):
        raise InternalError(
            f"{verdict.of.name}: the strategy {type(strategy).__name__} reported a run that is "
            f"not a counterexample, so there is no verdict: {flaw}.\nIf your handlers and "
            "properties are deterministic, this is a bug in that strategy: please report it with "
            "this scenario"
        )


def first_valid(shrunk: Broken, *longer: Broken) -> Broken:
    """Return `shrunk` if it is a counterexample, or else the first of `longer` that is one.

    The last of `longer` is the run that was found, which needs no check.
    """
    *others, found = longer
    if shrunk.schedule is found.schedule and shrunk.cycle == found.cycle:
        return shrunk
    if (flaw := flaw_of_shrunk(replace(shrunk, course=shrunk.course or found.course))) is None:
        return shrunk
    kept = next((each for each in others if flaw_of_shrunk(each) is None), found)
    note = info(f"a shorter run was discarded, because {flaw}")
    return replace(kept, notes=(*kept.notes, note))


def flaw_of_shrunk(verdict: Broken) -> str | None:
    """Return why `verdict`, which a shrinker has made, is not a counterexample, or None."""
    return flaw_of(verdict) or flaw_past_exception(verdict)


def run_with(verdict: Broken, after_raise: AfterRaise, prop: Property) -> Run | None:
    """Check `prop` along the run of `verdict`, with `after_raise`. Return None if it is no run."""
    scenario = replace(verdict.of.scenario, after_raise=after_raise, errors=None)
    world = scenario.worlds[verdict.start]
    try:
        with no_collection(world.tables.has_programs), world.tables.using_up(True):
            return follow_under(verdict.rules.unconstrained(), world, verdict.schedule, prop)
    except InternalError:
        raise
    except HappysimError:
        return None


def flaw_past_exception(verdict: Broken) -> str | None:
    """Return why a crash by an exception may have made `verdict` a false accusation, or None.

    An invariant that was not written for crashes may read the fields of a dead node. So it must be
    violated both if they are reset, and if they stay as they last were.
    """
    scenario = verdict.of.scenario
    if scenario.after_raise is AfterRaise.END:
        return None
    if scenario.tables.declared.is_ordered and _restarts_without_crash(verdict.schedule):
        # The step that raised has broken no link, so the node sees a gap in its messages.
        return "a node that has raised restarts on an ordered network"
    run = run_with(verdict, AfterRaise.FREEZE, verdict.of)
    if run is None or run.wrong is None:
        return "it shows only that a node which has raised loses its fields"
    return None


def _restarts_without_crash(schedule: tuple[Choice, ...]) -> bool:
    crashed = set[str]()
    for choice in schedule:
        if choice.kind is Kind.RESTART:
            if choice.node not in crashed:
                return True
            crashed.remove(choice.node)
        if choice.is_crash:
            crashed.add(choice.node)
    return False


def _forbidden_in_search(world: World, schedule: tuple[Choice, ...]) -> ForbiddenStep | None:
    keeps_messages = world.tables.network.kind == "duplicating"
    with world.tables.using_up(True):
        for number, choice in enumerate(schedule, 1):
            if is_skipped(choice, world):
                continue
            found = find(world, choice)
            if found is None:
                return ForbiddenStep(number, choice, why_not(world, choice))
            if getattr(found[2], "raised", None) is not None:
                break
            if not (keeps_messages and is_ignored(found[2])):
                world = world.take(*found)
    return None
