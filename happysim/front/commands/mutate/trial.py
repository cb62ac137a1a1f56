"""Runs the properties against one mutant, to see whether they kill it.

Each function here runs in a forked process that imports the project again. The source file is never
written, and no bytecode of a mutant is kept.
"""

from __future__ import annotations

import enum
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any

from happysim.front.discovery.property_files import Target, collect_properties, expectations
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.model.node import Node
from happysim.search.check import group_by_scenario
from happysim.search.explore import explore
from happysim.spec.coverage.branches import tracing
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario

# A mutant may have infinitely many states. Its limit is a multiple of the baseline plus a constant.
_TIMES_THE_WORLDS, _MORE_WORLDS = 10, 2_000


class MutantStatus(enum.Enum):
    """The outcome of testing a mutant."""

    KILLED = "killed"
    SURVIVED = "survived"
    NOT_COVERED = "not covered"
    UNDECIDED = "inconclusive"


@dataclass(frozen=True)
class Search:
    """The search of one scenario on unmutated code: its cost, and the lines that it covers."""

    number: int
    steps: int
    seconds: float
    max_worlds: int | None
    lines: frozenset[int]


@dataclass(frozen=True)
class Baseline:
    """The searches of the original file, cheapest first, and the names of its node classes.

    `defines_properties` is True if the file also defines properties or scenarios.
    """

    searches: list[Search]
    import_seconds: float
    nodes: frozenset[str]
    defines_properties: bool


def substitute(file: Path, source: str) -> list[str]:
    """Make later imports of `file` load `source` instead.

    Returns a list that collects the module name of each such import.
    """
    usual, imported = SourceFileLoader.get_code, []

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        if Path(loader.path).resolve() != file.resolve():
            return usual(loader, name)
        imported.append(name)
        return compile(source, str(file), "exec", dont_inherit=True)

    SourceFileLoader.get_code = get_code  # type: ignore[method-assign, assignment]
    return imported


def status_of(properties: Sequence[Property], report: Report) -> tuple[MutantStatus, str]:
    """Return whether the search with `report` killed the mutant, and the property that says so.

    The text has the name and the verdict of one of `properties`; it is "" if all have passed.
    """
    results = [result_of(prop, report) for prop in properties]
    fates = {
        ResultStatus.FAILED: MutantStatus.KILLED,
        ResultStatus.UNDECIDED: MutantStatus.UNDECIDED,
    }
    for status, fate in fates.items():
        for result in results:
            if result.status is status:
                # An unknown verdict after a complete search, such as a lost witness, fails a test.
                is_whole = report.stopped in (None, "runs")
                why = f"{result.prop.name}: {result.text}".partition("\n")[0]
                return MutantStatus.KILLED if is_whole else fate, why
    return MutantStatus.SURVIVED, ""


def baseline(file: Path, source: str, targets: list[Target], memory_mib: float) -> Baseline | str:
    """Check the properties in `targets` on `source`, the unmutated text of `file`.

    Returns the cost and coverage of their searches, or an error message if they cannot test
    mutants, for example because one fails already.
    """
    imported, began = substitute(file, source), time.process_time()
    try:
        with tracing(str(file).__eq__) as on_import:
            groups = _groups(targets)
        import_seconds, searches = time.process_time() - began, []
        for number, (scenario, properties) in enumerate(groups):
            began = time.process_time()
            say = partial(print, file=sys.stderr, flush=True)
            progress = ProgressLog(f"{scenario}, without mutation", say)
            with tracing(str(file).__eq__) as traced:
                report = _explore(scenario, properties, memory_mib=memory_mib, progress=progress)
            if why := status_of(properties, report)[1]:
                return f"without mutation, {why}; fix that, or name other properties"
            most = _TIMES_THE_WORLDS * report.worlds + _MORE_WORLDS if report.complete else None
            lines = frozenset({*on_import.get(str(file), ()), *traced.get(str(file), ())})
            seconds = time.process_time() - began
            searches.append(Search(number, report.steps, seconds, most, lines))
    except Exception as error:
        return error_as_text(error)
    if not groups:
        return "all of these properties are expected to fail; name some that hold"
    if not imported:
        return f"none of these properties imports {file.name}; name properties that check it"
    defined = vars(sys.modules[imported[0]])
    nodes = [
        name for name, each in defined.items() if isinstance(each, type) and issubclass(each, Node)
    ]
    homes = {scenario.function.__module__ for scenario, _ in groups}
    states = imported[0] in homes or any(isinstance(each, Property) for each in defined.values())
    searches.sort(key=lambda each: each.steps)
    return Baseline(searches, import_seconds, frozenset(nodes), states)


def trial(
    file: Path, source: str, targets: list[Target], searches: Sequence[Search], memory_mib: float
) -> tuple[MutantStatus, str]:
    """Run `searches` with `source`, a mutant of `file`, until one of them kills the mutant.

    `targets` name the properties. Returns the mutant's status and the reason, "" if it survived.
    """
    substitute(file, source)
    outcome = MutantStatus.SURVIVED, ""
    try:
        groups = _groups(targets)
        for search in searches:
            scenario, properties = groups[search.number]
            most = scenario.bounds.max_worlds or search.max_worlds
            report = _explore(scenario, properties, max_worlds=most, memory_mib=memory_mib)
            fate, why = status_of(properties, report)
            if fate is MutantStatus.KILLED:
                return fate, why
            if fate is MutantStatus.UNDECIDED:
                outcome = fate, why
    except Exception as error:
        # `happysim check` would also fail with this error.
        return MutantStatus.KILLED, error_as_text(error).partition("\n")[0]
    return outcome


def _groups(targets: list[Target]) -> list[tuple[Scenario, list[Property]]]:
    """Group the properties by scenario. Skip expected failures, because a mutant may fix those."""
    found = collect_properties(targets, Path.cwd())
    marked = expectations(found, Path.cwd())
    return group_by_scenario([prop for _, prop in found if not (prop.must_break or prop in marked)])


def _explore(scenario: Scenario, properties: Sequence[Property], **budgets: Any) -> Report:
    policy = scenario.bounds.by
    if in_one_process := capabilities(policy).in_one_process:
        policy = in_one_process()  # Line coverage and CPU time are measured only in this process.
    report = explore(scenario, *properties, by=policy, beyond_bound=False, **budgets)
    scenario.renew()
    return report
