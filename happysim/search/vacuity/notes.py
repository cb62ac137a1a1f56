"""Adds the vacuity warnings that need no search of their own to a report."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from happysim.errors import ScenarioError
from happysim.model.node import Node
from happysim.model.note import Note, NoteKind, assumption, unexplored, vacuous
from happysim.model.timer import WAKE, is_wake
from happysim.search.convergence.notes import limits_of_convergence
from happysim.search.vacuity.absent_classes import absent_classes, classes_in
from happysim.search.vacuity.idle_handlers import Idle, idle_handlers
from happysim.search.vacuity.ineffective_code import (
    dropped_generators,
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
from happysim.spec.evidence_rule import nothing_to_check
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.witness import in_runs
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# How many worlds the function of a property is given.
_WORLDS = {Sort.ALWAYS: 1, Sort.QUIESCENT: 1, Sort.STEP_ALWAYS: 2}
_NO_ASSERTIONS = unexplored(
    "no `assert` was checked, because Python has removed them; run it without -O or PYTHONOPTIMIZE",
    "assertions, which -O removes",
)


class Absent(NamedTuple):
    """The `Note.detail` of a warning that a property asks for a node class that no node has.

    It is set only if the property also reads nodes that do exist, so it may still check something.
    """

    kind: type[Node]


def is_certain(note: Note) -> bool:
    """Return whether `note` warns that a pass is vacuous, whatever other scenarios would show.

    An absent class or a handler that never ran is not certain: another scenario may have it.
    """
    return note.kind is NoteKind.VACUOUS and not isinstance(note.detail, Absent | Idle)


def starts_of(report: Report) -> list[World]:
    """Return the initial states of the search of `report`, or [] if they were never built.

    They are not built if the scenario needs arguments that each run draws.
    """
    if report.is_simulated and report.stopped == "runs":
        with suppress(ScenarioError):
            return [*report.scenario.worlds.values()]  # Only its workers may have made them.
    return [*vars(report.scenario).get("worlds", {}).values()]


def with_vacuity_notes(
    report: Report, properties: Sequence[Property], bounds: Bounds, starts: list[World]
) -> Report:
    """Return `report` with warnings on those `properties` that it does not show to be violated."""
    scenario = report.scenario
    # A stale global may also be the cause of a violation.
    report = report.with_warnings(tuple(stale_globals(properties, starts)))
    has_raised = any(p.sort is Sort.NO_RAISE and v.broken for p, v in report.verdicts.items())
    passing = [prop for prop in properties if not (report[prop].broken or prop.must_break)]
    # These notes call the properties again, and nothing would end one that hangs.
    if has_raised or not passing or report.stopped == "interrupt" or report.has_hung:
        return report
    classes = classes_in(starts)
    users = [scenario.function, bounds.within, *(prop.function for prop in properties)]
    notes = [note for kind in classes for note in unused_in_node(kind, users)]
    notes += (note for kind in classes for note in unused_client_attribute(kind, users))
    if sys.flags.optimize:
        notes.append(_NO_ASSERTIONS)
    if not report.is_simulated and any(start.tables.faults.may_stay_cut for start in starts):
        notes += _skipped_behind_cuts(passing)
    if starts:
        tables = starts[0].tables
        notes += limits_of_convergence(report, passing, tables, has_checkpoint(bounds.by))
        if tables.has_waiting_handlers:
            notes += _limits_of_waits(passing, tables, report.is_simulated)
    if not is_of_suite(scenario):
        notes += _ignored_arguments(scenario)
        notes += _dropped_in_scripts(starts[:1])
        notes += (note for start in starts[:1] for note in unheard_broadcasts(start))
        notes += (note for prop in passing for note in _of_property(prop, report, starts))
        if starts and (scope := _scope(report, passing, bounds, starts[0])) is not None:
            notes += idle_handlers(report, classes, scope)
    return replace(report, warnings=tuple(dict.fromkeys((*report.warnings, *notes))))


def _skipped_behind_cuts(properties: Sequence[Property]) -> Iterator[Note]:
    """Warn that a search does not check `quiescent` while a lasting partition holds a message."""
    for prop in properties:
        if prop.sort is Sort.QUIESCENT and not prop.is_of_deadlock:
            yield unexplored(
                f"{prop.name} was not checked in states in which a partition or a cut that never "
                "heals holds a message back; check those with no_deadlock(done=...)",
                "states behind a lasting partition",
                prop.name,
            )


def _scope(
    report: Report, properties: Sequence[Property], bounds: Bounds, start: World
) -> str | None:
    """Return the text that qualifies "never" in a warning, such as " within the state constraint".

    Return None if the search was too short to claim that anything never happens.
    """
    tables = start.tables
    if not (report.is_simulated or any(_follows_runs(each, start) for each in properties)):
        return None
    within = " within the state constraint" if bounds.within is not None else ""
    if report.complete:
        return None if tables.gap else within
    is_sample = report.stopped in ("runs", "budget") and report.runs and not tables.has_programs
    is_cut = bounds.max_depth is not None or any(each.broken for each in report.verdicts.values())
    return in_runs(report.runs) if is_sample and not is_cut else None


def _follows_runs(prop: Property, start: World) -> bool:
    """Return whether the liveness search for `prop` sees whole runs from `start`.

    It does not if it stops where the goal is reached, or if a `view` merges states.
    """
    liveness = prop.liveness
    ends_at_goal = not (liveness.when or liveness.stays or any(start.tables.budgets))
    return not (liveness.view or (prop.sort is Sort.EVENTUALLY and ends_at_goal))


def _ignored_arguments(scenario: Scenario) -> Iterator[Note]:
    if is_users(scenario.function):
        unused = unused_parameters(scenario.function.__code__)
        for name, _ in scenario.arguments:
            if name in unused and not name.startswith("_"):
                said = f"{scenario.function.__name__} never uses its argument {name}"
                yield vacuous(f"the scenario {said}", said)


def _dropped_in_scripts(starts: list[World]) -> Iterator[Note]:
    processes = (each for start in starts for each in start.tables.processes)
    for script in (each.script for each in processes if isinstance(each, ScriptProcess)):
        for call in dropped_generators(script.function):
            said = f"script {script.name} calls {call} without `yield from`, so that never runs"
            yield vacuous(said, "a missing yield from")


def _of_property(prop: Property, report: Report, starts: list[World]) -> Iterator[Note]:
    def note(lack: str, advice: str = "", detail: object = None) -> Note:
        return nothing_to_check(prop.name, lack, advice, detail)

    yield from unused_in_monitor(prop)
    if prop.declaration is not None and (late := prop.declaration.late_binding):
        yield Note(NoteKind.WARNING, f"{prop.name} {late}", "a late binding", prop.name)
    if prop.sort is Sort.REACHABLE and report[prop].holds:
        if report[prop].schedule == () and (len(starts) < 2 or _is_true_of_all(prop, starts)):
            lack = "true from the start"
            yield vacuous(f"{prop.name} is {lack}, so it shows no step", lack, prop.name)
        return
    yield from map(note, ineffective_checks(prop))
    programs = starts[0].tables.programs if starts else None
    if programs:
        for name in unchanging_globals(prop, programs.changed_globals):
            advice = f"; write world[PROGRAM].read(lambda: {name})"
            yield note(
                f"it reads the initial `{name}`, but programs change their own copies", advice
            )
    if not starts or starts[0].tables.has_programs:
        return
    for text, meant in misspelled_texts(prop, starts):
        said = f"{prop.name} compares with {text!r}, which is not in the code of any node"
        yield vacuous(f"{said}; did you mean {meant!r}?", f"{text!r} seems misspelled", prop.name)
    is_constant = all(_reads_nothing(prop, each) for each in starts)
    absent = absent_classes(prop, starts)
    for kind in absent:
        there = ", ".join(each.__name__ for each in classes_in(starts)) or "only scripts"
        lack = f"world.nodes({kind.__name__}) is always empty"
        yield note(lack, f"; the scenario has {there}", None if is_constant else Absent(kind))
    if is_constant and not absent:
        yield note("it reads no field of any node, so no step can change its result")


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
    return is_constant and not attributes_read_by(function) <= {"name", "nodes"}


def _limits_of_waits(passing: Sequence[Property], tables: Tables, is_simulated: bool) -> list[Note]:
    """Return what the `passing` properties assume of handlers that wait."""
    from happysim.spec import wait_cycles  # noqa: PLC0415 - few models need it

    notes = []
    for prop in passing:
        if prop.is_of_deadlock:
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
