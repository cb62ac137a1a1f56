"""Finds the vacuous passes that need no search of their own."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial

from happysim.errors import ScenarioError
from happysim.model.note import Note, assumption, doubt, unexplored, vacuous
from happysim.model.start_names import crashes_of_start
from happysim.model.timer import WAKE, is_wake
from happysim.search.convergence.notes import limits_of_convergence
from happysim.search.vacuity.absent_classes import absent_class_doubt, absent_classes, classes_in
from happysim.search.vacuity.ineffective_code import (
    dropped_generators,
    ignored_later_state,
    ineffective_checks,
    unchanging_globals,
)
from happysim.search.vacuity.misspelled_texts import misspelled_texts
from happysim.search.vacuity.sources import (
    attributes_read_by,
    ignores_arguments,
    is_users,
    unused_parameters,
)
from happysim.search.vacuity.stale_globals import stale_globals
from happysim.search.vacuity.unheard_broadcasts import unheard_broadcasts
from happysim.search.vacuity.unused_methods import (
    unused_client_attribute,
    unused_in_monitor,
    unused_in_node,
)
from happysim.search.vacuity.witnesses import has_checkpoint
from happysim.spec.declarations.discovery import late_binding_of
from happysim.spec.evidence_rule import nothing_to_check, vacuity_doubt
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.property_marks import PARTS, SKIPPED
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_built_in_suite, is_of_suite
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# How many worlds the function of a property is given.
_WORLDS = {Sort.ALWAYS: 1, Sort.QUIESCENT: 1, Sort.STEP_ALWAYS: 2}
_NO_ASSERTIONS = doubt(
    unexplored(
        "no `assert` was checked, because Python has removed them", "assertions, which -O removes"
    ),
    "run it without -O or PYTHONOPTIMIZE",
)


def starts_of(report: Report) -> list[World]:
    """Return the initial states of the search of `report`, or [] if they were never built.

    They are not built if the scenario needs arguments that each run draws.
    """
    if report.is_simulated and report.stopped == "runs":
        with suppress(ScenarioError):
            return [*report.scenario.worlds.values()]  # Only its workers may have made them.
    return [*vars(report.scenario).get("worlds", {}).values()]


def passing_in(report: Report, properties: Sequence[Property]) -> list[Property]:
    """Return those of `properties` that may pass according to `report`."""
    has_raised = any(p.sort is Sort.NO_RAISE and v.broken for p, v in report.verdicts.items())
    # A look for vacuity calls the properties again, and nothing would end one that hangs.
    if has_raised or report.stopped == "interrupt" or report.has_hung:
        return []
    return [prop for prop in properties if not (report[prop].broken or prop.must_break)]


def vacuity_notes(
    report: Report, properties: Sequence[Property], bounds: Bounds, starts: list[World]
) -> list[Note]:
    """Return the notes and doubts on those `properties` that `report` does not show violated.

    Raises `PropertyError` or `ScenarioError` if the source alone shows that a check cannot fail.
    """
    scenario = report.scenario
    # A stale global may also be the cause of a violation.
    notes = list(stale_globals(properties, starts))
    passing = passing_in(report, properties)
    if not passing:
        return notes
    users = [scenario.function, bounds.within, *(prop.function for prop in properties)]
    for kind in classes_in(starts):
        notes += unused_in_node(kind, users, scenario)
        notes += unused_client_attribute(kind, users)
    if sys.flags.optimize:
        notes.append(_NO_ASSERTIONS)
    if starts:
        tables = starts[0].tables
        notes += limits_of_convergence(report, passing, tables, has_checkpoint(bounds.by))
        if tables.has_waiting_handlers:
            notes += _limits_of_waits(passing, tables, report.is_simulated)
    notes += (note for start in starts[:1] for note in unheard_broadcasts(start, scenario))
    # The others concern the code of a scenario, its scripts and its properties.
    if not is_of_suite(scenario):
        notes += _ignored_arguments(scenario)
    if not is_of_built_in_suite(scenario):
        _check_scripts(starts[:1])
        notes += (note for prop in passing for note in _of_property(prop, report, starts))
    return list(dict.fromkeys(notes))


def _ignored_arguments(scenario: Scenario) -> Iterator[Note]:
    """Yield a doubt for each unused argument. A fixture may be there only for its effect."""
    if is_users(scenario.function):
        unused = unused_parameters(scenario.function.__code__)
        for name, _ in scenario.own_arguments:
            if name in unused and not name.startswith("_"):
                said = f"{scenario.function.__name__} never uses its argument {name}"
                note = vacuous(f"the scenario {said}", said)
                yield doubt(note, "use it, or remove it", waiver=f"unused:{name}")


def _check_scripts(starts: list[World]) -> None:
    processes = (each for start in starts for each in start.tables.processes)
    for script in (each.script for each in processes if isinstance(each, ScriptProcess)):
        for call in dropped_generators(script.function):
            raise ScenarioError(
                f"script {script.name} calls {call} without `yield from`, so that never runs"
            )


def _check_source(prop: Property) -> None:
    """Raise `PropertyError` if the source of `prop` shows that it checks less than it says."""
    if late := late_binding_of(prop):
        raise PropertyError(f"{prop.name} {late}", of=prop)
    for reason in ineffective_checks(prop):
        raise PropertyError(f"{prop.name} has a check that cannot fail: {reason}", of=prop)


def _of_property(prop: Property, report: Report, starts: list[World]) -> Iterator[Note]:
    def vacuous_for(lack: str, answer: str) -> Note:
        return vacuity_doubt(nothing_to_check(prop.name, lack), prop, answer)

    _check_source(prop)
    yield from unused_in_monitor(prop)
    if prop.sort is Sort.REACHABLE and report[prop].holds:
        given = [e for e in starts if (e.cells, e.ledger) not in e.tables.start_crashes]
        is_at_start = report[prop].schedule == () and not crashes_of_start(report[prop].start)
        if is_at_start and (len(given) < 2 or _is_true_of_all(prop, given)):
            lack = "true from the start"
            note = vacuous(f"{prop.name} is {lack}, so it shows no step", lack, prop.name)
            yield vacuity_doubt(note, prop, "ask for a state that only steps lead to")
        return
    yield from _skipped_by(prop, starts)
    if after := ignored_later_state(prop):
        lack = f"it never reads `{after}`, the state after the step"
        yield vacuous_for(lack, "compare the two states, or use always")
    programs = starts[0].tables.programs if starts else None
    if programs:
        for name in unchanging_globals(prop, programs.changed_globals):
            lack = f"it reads the initial `{name}`, but programs change their own copies"
            yield vacuous_for(lack, f"write world[PROGRAM].read(lambda: {name})")
    if not starts or starts[0].tables.has_programs:
        return
    for text, meant in misspelled_texts(prop, starts):
        said = f"{prop.name} compares with {text!r}, which is not in the code of any node"
        note = vacuous(said, f"{text!r} seems misspelled", prop.name)
        yield vacuity_doubt(note, prop, f"write {meant!r}")
    if all(_reads_nothing(prop, each) for each in starts):
        absent = absent_classes(prop, starts)
        yield from (absent_class_doubt(prop, kind, starts) for kind in absent)
        if not absent:
            lack = "it reads no field of any node, so no step can change its result"
            yield vacuous_for(lack, "read the nodes through its argument, as in world[NAME].FIELD")


def _skipped_by(prop: Property, starts: list[World]) -> Iterator[Note]:
    for part in PARTS.of(prop.function) or (prop,):
        skipped = SKIPPED.of(part.function)
        if starts and skipped is not None:
            yield from (note.about(prop.name) for note in skipped(starts[0]))


def _is_true_of_all(goal: Property, starts: list[World]) -> bool:
    try:
        return all(goal.ask(goal.function, each) is not None for each in starts)
    except PropertyError:
        return False  # It needs the clock of a simulation.


def _reads_nothing(prop: Property, start: World) -> bool:
    """Return whether `prop` takes a world but reads no part of it, and so is constant."""
    function = prop.function
    if prop.sort not in _WORLDS or not is_users(function) or ignores_arguments(function):
        return False
    asked = MemoizedProperty(prop.name, partial(prop.ask, function))
    try:
        is_constant = not asked(*[start] * _WORLDS[prop.sort]).reads
    except (PropertyError, HistoryNotKept, IgnoredNotUsedUp):
        return False  # It reads something that this world lacks, such as a simulation's clock.
    # A property may be meant to say only which nodes there are.
    return is_constant and not attributes_read_by(function) <= {"name", "node", "nodes"}


def _limits_of_waits(passing: Sequence[Property], tables: Tables, is_simulated: bool) -> list[Note]:
    """Return what the `passing` properties assume of handlers that wait."""
    from happysim.spec import wait_cycles  # noqa: PLC0415 - few models need it

    notes = []
    for prop in passing:
        if prop.is_of_deadlock and tables.has_programs:
            notes.append(wait_cycles.note_on_cycles(prop.name, tables))
        elif prop.is_of_liveness and not is_simulated and wait_cycles.has_conditions(tables):
            is_named = any(is_wake(step) for rule in prop.liveness.rules for step in rule.steps)
            if not is_named:
                text = (
                    "a handler in host.until goes on if its condition is true again and again; to "
                    f'let other handlers starve it, pass fair=weakly_fair("{WAKE}")'
                )
                notes.append(assumption(text, "no waiter starves in until", prop.name))
    return notes
