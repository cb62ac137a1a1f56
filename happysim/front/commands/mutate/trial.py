"""Runs the properties against the original file or one mutant, to see whether they kill it.

`baseline` and `trial` each run in a child process that imports the project again.

The original gets the same budget as a mutant. A scenario with a strategy or limits of its own, as
in a suite, runs as usual, but gets at most that whole budget.
"""

from __future__ import annotations

import enum
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from happysim.errors import HandlerRaised, ProtocolError, ScenarioError
from happysim.front.commands.mutate.loading import substitute, take_path
from happysim.front.commands.mutate.searches import (
    Behaviour,
    Limits,
    Searched,
    Violated,
    counts_work,
    has_default_budget,
    search,
)
from happysim.front.commands.mutate.variations import Crashes, crashes_in
from happysim.front.discovery.property_files import (
    CollectError,
    Target,
    collect_properties,
    expectations,
)
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.model.adoption.connected import Connected
from happysim.model.node import Node
from happysim.model.note import NoteKind
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.search.check import group_by_scenario
from happysim.search.vacuity.required import missing_in
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite, members_in, scenario_name_of
from happysim.spec.verdict import Verdict

Group = tuple[Scenario, list[Property]]
# However many searches share a budget, each gets at least one of this many parts.
_SHARES_MAX = 5
# The part of a budget for the scenarios as they are. The rest is for their variations.
_OWN_PART = 0.6
# A search that counts its work may take this many times its nominal CPU time.
_SLOWNESS = 3
# The least CPU time of a search that counts its work, because its start is not counted.
_SECONDS_MIN = 3.0
# The parts of `--seconds` for counted work, and for all searches. The import needs the rest.
_COUNTED_PART, _SEARCHED_PART = 0.5, 0.8
# A goal is lost if the original reaches it in this part of a sample, and a mutant not in all of it.
_EARLY = 0.25
# A mutant that takes this many times fewer steps than the original in its time may be hanging.
_FEWER_STEPS = 10
_SORTS_OF_GOALS = Sort.REACHABLE, Sort.QUIESCENT
_TIME_RAN_OUT = "the time ran out in a search that ends without mutation"


class MutantStatus(enum.Enum):
    """The outcome of testing a mutant. One that is `INVALID` leaves no scenario to check."""

    KILLED = "killed"
    SURVIVED = "survived"
    NOT_COVERED = "not covered"
    UNDECIDED = "inconclusive"
    INVALID = "invalid"


class Project(NamedTuple):
    """The `file` to mutate, the `targets` with its properties, and the limits for each mutant.

    `budget` is in nominal CPU seconds, and `seconds` is the user's limit on CPU time, if any.
    """

    file: Path
    targets: list[Target]
    budget: float
    seconds: float | None
    memory_mib: float

    def limits(self, scenarios: Sequence[Scenario]) -> list[Limits]:
        """Return the limits for the search of each of `scenarios`.

        Those that would get the default budget share that of the mutant. Any other has a size of
        its own, and is cut only if it takes a whole budget.
        """
        shares = min(sum(map(has_default_budget, scenarios)), _SHARES_MAX)
        found = []
        for scenario in scenarios:
            budget = self.budget
            if has_default_budget(scenario):
                budget *= _OWN_PART / shares
            seconds = max(_SECONDS_MIN, _SLOWNESS * budget) if counts_work(scenario) else budget
            if self.seconds is not None:
                budget = min(budget, _COUNTED_PART * self.seconds / len(scenarios))
                seconds = min(seconds, _SEARCHED_PART * self.seconds / len(scenarios))
            found.append(Limits(budget, seconds, self.memory_mib))
        return found


@dataclass(frozen=True)
class Search:
    """The search of one scenario on unmutated code.

    Attributes:
        number: Its place among the `groups_in` the targets.
        title: The name of its scenario.
        names: The names of its properties.
        limits: What it gets for each mutant.
        behaviour: What it saw.
        is_stopped_early: Whether its limits have ended it.
        passed: The names of the properties that passed. Only those can kill a mutant.
        reached: By the name of a `reachable` property, the part of the limits that it took.
        goals: The names of the properties that demand progress.
        has_liveness: Whether one of those demands it of every run.
        warnings: What keeps its properties from killing mutants.
        is_of_suite: Whether a suite has made its scenario.
        crashes: What its crashes can do.
        has_programs: Whether it has programs.
        has_saved_objects: Whether it has connected objects with a durable part.
    """

    number: int
    title: str
    names: tuple[str, ...]
    limits: Limits
    behaviour: Behaviour
    is_stopped_early: bool
    passed: frozenset[str]
    reached: dict[str, float]
    goals: tuple[str, ...]
    has_liveness: bool
    warnings: tuple[str, ...]
    is_of_suite: bool
    crashes: Crashes
    has_programs: bool
    has_saved_objects: bool


@dataclass(frozen=True)
class Baseline:
    """What the original file does.

    Attributes:
        searches: Its searches, cheapest first.
        import_seconds: The CPU time that it takes to collect the properties.
        import_lines: The lines of its functions that run meanwhile.
        nodes: The names of its node classes.
        checks: The names of its scenarios, properties and suites.
        property_files: The files that define the properties.
        modules: The modules of happysim that its searches have imported.
    """

    searches: list[Search]
    import_seconds: float
    import_lines: frozenset[int]
    nodes: frozenset[str]
    checks: frozenset[str]
    property_files: tuple[Path, ...]
    modules: tuple[str, ...]


@dataclass(frozen=True)
class Outcome:
    """The `status` of a mutant, the `reason` for it, and by number what its searches saw."""

    status: MutantStatus
    reason: str = ""
    behaviours: dict[int, Behaviour] = field(default_factory=dict)


def baseline(project: Project, source: str) -> Baseline | str:
    """Check the properties on `source`, the unmutated text of the project's file.

    Returns an error message instead if they cannot test mutants, as if one fails already.
    """
    imported, began = substitute(project.file, source, probes=True), time.process_time()
    try:
        groups, files = groups_in(project.targets)
        import_seconds, import_lines = time.process_time() - began, frozenset(take_path().counts)
        searches, all_limits = [], project.limits([scenario for scenario, _ in groups])
        for number, (scenario, properties) in enumerate(groups):
            limits = all_limits[number]
            searched = search(scenario, properties, limits)
            raise_if_violated(properties, searched.report)
            searches.append(_search_of(number, (scenario, properties), limits, searched))
            scenario.renew()
            take_path()
    except Violated as violated:
        text = verdict_text(violated.verdict)
        return f"without mutation, {text}; fix that, or name other properties"
    except Exception as error:
        return error_as_text(error)
    if not groups:
        return "all of these properties are expected to fail; name some that hold"
    if not imported:
        return f"none of these properties imports {project.file.name}; name some that check it"
    if not any(one.behaviour.states or one.behaviour.runs for one in searches):
        return "without mutation, no search took a step in time; give more --seconds or --budget"
    defined = vars(sys.modules[imported[0]])
    classes = {name: value for name, value in defined.items() if isinstance(value, type)}
    nodes = frozenset(name for name, kind in classes.items() if issubclass(kind, Node))
    scenarios = [scenario.function for scenario, _ in groups]
    checks = frozenset(
        name
        for name, value in defined.items()
        if isinstance(value, Property)
        or any(members_in(name, value))
        or any(value is function for function in scenarios)
    )
    searches.sort(key=lambda one: one.behaviour.steps)
    modules = tuple(name for name in sys.modules if name.startswith("happysim."))
    return Baseline(searches, import_seconds, import_lines, nodes, checks, files, modules)


def _search_of(number: int, group: Group, limits: Limits, searched: Searched) -> Search:
    (scenario, properties), report = group, searched.report
    tables = report.scenario.tables if "worlds" in vars(report.scenario) else None
    has_programs = tables is not None and tables.has_programs
    passed, warnings = set(), []
    for prop in properties:
        is_sample = searched.behaviour.is_cut and prop.sort is not Sort.REACHABLE
        if is_sample or result_of(prop, report).status is ResultStatus.PASSED:
            passed.add(prop.name)
        elif prop.sort is Sort.REACHABLE:
            warnings.append(f"{prop.name} is not reached within the budget, so it kills nothing")
        notes = (*report[prop].notes, *report.notes_on(prop))
        # Another scenario of a suite may have the evidence that this one lacks.
        if not prop.is_in_suite:
            warnings += [str(note) for note in notes if note.kind is NoteKind.VACUOUS]
            if prop.divergence is not None and prop.divergence.updates is None and not has_programs:
                warnings.append(
                    f"updates= in {prop.name}: without it, the replicas are compared only once "
                    "no write is left, and a later write can hide a difference"
                )
    goals = [prop for prop in properties if prop.is_of_liveness or prop.sort in _SORTS_OF_GOALS]
    kinds = [process.kind for process in tables.nodes] if tables else []
    return Search(
        number,
        scenario_name_of(properties[0]) or str(scenario),
        names_of(properties),
        limits,
        searched.behaviour,
        searched.behaviour.is_cut or report.stopped == "budget",
        frozenset(passed),
        {prop.name: part for prop, part in searched.reached.items()},
        names_of(goals),
        any(prop.sort is not Sort.REACHABLE for prop in goals),
        tuple(dict.fromkeys(warnings)),
        is_of_suite(scenario),
        crashes_in(scenario),
        has_programs,
        any(issubclass(kind, Connected) and kind.connection.durable for kind in kinds),
    )


def trial(project: Project, source: str, searches: Sequence[Search]) -> Outcome:
    """Run `searches` with `source`, a mutant of the project's file, until one of them kills it."""
    substitute(project.file, source, probes=True)
    try:
        groups, _ = groups_in(project.targets)
    except CollectError as error:
        return Outcome(MutantStatus.INVALID, _first_line(error))
    take_path()
    behaviours, doubt = {}, ""
    for original in searches:
        if original.number >= len(groups) or names_of(groups[original.number][1]) != original.names:
            return Outcome(MutantStatus.INVALID, "it changes which properties there are")
        scenario, properties = groups[original.number]
        try:
            searched = search(scenario, properties, _limits_for_mutant(original, project))
            raise_if_violated(properties, searched.report)
        except Violated as violated:
            return Outcome(MutantStatus.KILLED, verdict_text(violated.verdict))
        except Exception as error:
            return _outcome_of_error(error)
        status, reason = _status_without_violation(properties, searched, original)
        if status is MutantStatus.KILLED:
            return Outcome(status, reason)
        doubt = doubt or reason
        behaviours[original.number] = searched.behaviour
        scenario.renew()
    return Outcome(MutantStatus.UNDECIDED if doubt else MutantStatus.SURVIVED, doubt, behaviours)


def _limits_for_mutant(original: Search, project: Project) -> Limits:
    """Leave a mutant room to finish a search that the original has only just finished."""
    if original.behaviour.is_cut or project.seconds is not None:
        return original.limits
    seconds = max(original.limits.seconds, 2 * original.behaviour.seconds)
    return original.limits._replace(seconds=seconds)


def _outcome_of_error(error: Exception) -> Outcome:
    """Count `error` as a kill only if it is a check's objection to what the mutant does."""
    if isinstance(error, ProtocolError | PropertyError):
        return Outcome(MutantStatus.KILLED, _first_line(error))
    if isinstance(error, ScenarioError | HandlerRaised) or _is_raised_by_user(error):
        return Outcome(MutantStatus.INVALID, _first_line(error))
    return Outcome(MutantStatus.UNDECIDED, f"happysim failed: {type(error).__name__}: {error}")


def _is_raised_by_user(error: Exception) -> bool:
    files = [entry.tb_frame.f_code.co_filename for entry in entries_of(error)]
    return owner_of_file(files[-1]) is Owner.USER


def _status_without_violation(
    properties: Sequence[Property], searched: Searched, original: Search
) -> tuple[MutantStatus, str]:
    """Return what follows from the properties that passed in the `original`, and are now open."""
    report, behaviour = searched.report, searched.behaviour
    if behaviour.is_cut and _FEWER_STEPS * behaviour.steps < original.behaviour.steps:
        return MutantStatus.UNDECIDED, "the time ran out after few steps; it may loop forever"
    outcome = MutantStatus.SURVIVED, ""
    for prop in properties:
        result = result_of(prop, report)
        if prop.name not in original.passed or result.status is ResultStatus.PASSED:
            continue
        text = f"{prop.name}: {result.text}".partition("\n")[0]
        # An unknown verdict after a whole search, such as a lost witness, fails a test.
        if report.stopped in (None, "runs"):
            return MutantStatus.KILLED, text
        if prop.sort is Sort.REACHABLE:
            text = f"{prop.name}: not reached within the budget, unlike without mutation"
            if original.reached.get(prop.name, 1) <= _EARLY:
                return MutantStatus.KILLED, text
            outcome = MutantStatus.UNDECIDED, text
        elif report.stopped == "budget" and (missing := missing_in(report, prop)):
            return MutantStatus.KILLED, f"{prop.name}: fails as vacuous: {missing[0].brief}"
        elif not behaviour.is_cut or original.behaviour.is_complete:
            outcome = MutantStatus.UNDECIDED, _TIME_RAN_OUT if behaviour.is_cut else text
    return outcome


def raise_if_violated(properties: Sequence[Property], report: Report) -> None:
    """Raise `Violated` if one of `properties` fails according to `report`."""
    for prop in properties:
        if (result := result_of(prop, report)).status is ResultStatus.FAILED:
            raise Violated(result.verdict)


def verdict_text(verdict: Verdict) -> str:
    """Return the name of the property of `verdict` and the verdict, in one line."""
    return f"{verdict.of.name}: {verdict}".partition("\n")[0]


def _first_line(error: Exception) -> str:
    return error_as_text(error).partition("\n")[0]


def names_of(properties: Sequence[Property]) -> tuple[str, ...]:
    """Return the names of `properties`."""
    return tuple(prop.name for prop in properties)


def groups_in(targets: list[Target]) -> tuple[list[Group], tuple[Path, ...]]:
    """Return the properties in `targets` by scenario, and their files.

    Expected failures are skipped, because a mutant may fix those.
    """
    found = collect_properties(targets, Path.cwd())
    marked = expectations(found, Path.cwd())
    wanted = [prop for _, prop in found if not (prop.must_break or prop in marked)]
    return group_by_scenario(wanted), tuple(dict(found))
