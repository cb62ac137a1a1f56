"""The options, main flow and output of `happysim mutate`."""

from __future__ import annotations

import argparse
import ast
import os
import tokenize
from pathlib import Path

from rich.console import Console

from happysim.front.commands.mutate.mutants import Mutant
from happysim.front.commands.mutate.selection import (
    PRAGMA,
    attributes_in_checks,
    balanced_sample,
    has_checks,
    subjects_in,
    wanted_mutants,
)
from happysim.front.commands.mutate.session import Session
from happysim.front.commands.mutate.summary import finding_lines, summary_lines, tally
from happysim.front.commands.mutate.survivors import Finding
from happysim.front.commands.mutate.trial import Baseline, MutantStatus, Project
from happysim.front.discovery.property_files import Target, parse_target
from happysim.front.discovery.source_files import FOLDER, seems_to_define_properties
from happysim.front.options import UsageError, count, positive
from happysim.front.reporting.results import ResultStatus
from happysim.kernel.memory import default_budget_mib
from happysim.kernel.processes import processors
from happysim.spec.budget import SECONDS

# What the searches of one mutant share, in nominal CPU seconds.
_BUDGET = SECONDS / 4


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `mutate`."""
    command.description = (
        "Put one bug at a time into a protocol, such as a forgotten durable field or a dropped "
        "condition, and check the properties against each such mutant. A mutant is killed if a "
        "property fails. Each survivor gets its likely reason, and the fault or the larger size "
        f"that would kill it. Lines marked `# {PRAGMA}` are skipped."
    )
    command.epilog = (
        "Exit codes: 0 all mutants were killed, 1 some survived or are not covered, "
        "2 bad usage or input, 3 inconclusive."
    )
    add = command.add_argument
    add("file", type=Path, metavar="FILE", help="the protocol's source file; it is never modified")
    add(
        "targets",
        nargs="*",
        metavar="PROPERTIES",
        help="files, folders or FILE::PROPERTY to check (default: FILE if it defines properties, "
        f"otherwise the folder {FOLDER})",
    )
    add(
        "--sample",
        type=count,
        metavar="N",
        help="test only N random mutants, most of them typical bugs of protocols (default: all)",
    )
    add("--seed", type=int, default=1, metavar="N", help="seed of the sample (default: 1)")
    add(
        "--budget",
        type=positive,
        default=_BUDGET,
        metavar="S",
        help="give the searches of each mutant about S CPU seconds together, of which two fifths "
        f"are for those with more faults and a larger size (default: {_BUDGET:g})",
    )
    add(
        "--seconds",
        type=positive,
        metavar="S",
        help="CPU time limit for each mutant, and for the unmutated code; it lowers the budget "
        "to fit (default: none)",
    )
    add(
        "--workers",
        type=count,
        metavar="N",
        default=processors(),
        help="number of worker processes (default: one per CPU)",
    )
    add("--show", action="store_true", help="also list killed mutants, and what killed each")
    command.set_defaults(run=_mutate)


def _mutate(options: argparse.Namespace, console: Console) -> int:
    if not hasattr(os, "fork"):
        raise UsageError("mutate limits the CPU time of each mutant, which this system cannot do")
    source = _read(options.file)
    targets = [parse_target(text) for text in options.targets] or [_default_target(options.file)]
    memory_mib = default_budget_mib(options.workers)
    project = Project(options.file.resolve(), targets, options.budget, options.seconds, memory_mib)
    session = Session(project, source, options.workers)
    baseline = session.baseline
    property_sources = [_read(path) for path in baseline.property_files]
    mentioned = {
        name for text in property_sources for name in attributes_in_checks(text, baseline.nodes)
    }
    every = _mutants_of_protocol(source, property_sources, baseline)
    if not every:
        raise UsageError(f"{options.file}: nothing to mutate; name the file that has the handlers")
    chosen = balanced_sample(every, options.sample, options.seed) if options.sample else every
    findings: list[Finding] = []
    try:
        for finding in session.findings(chosen):
            findings.append(finding)
            if options.show or finding.status is not MutantStatus.KILLED:
                console.out("\n".join(finding_lines(finding, options.file)), highlight=False)
    finally:
        sampled_from = len(every) if len(chosen) < len(every) else None
        console.out(f"\n{tally(findings, sampled_from)}", highlight=False)
        for line in summary_lines(findings, session, mentioned):
            console.out(line, highlight=False)
    return _result_of({finding.status for finding in findings}).value


def _result_of(statuses: set[MutantStatus]) -> ResultStatus:
    if statuses & {MutantStatus.SURVIVED, MutantStatus.NOT_COVERED}:
        return ResultStatus.FAILED
    # Invalid mutants alone have tested nothing.
    if MutantStatus.UNDECIDED in statuses or MutantStatus.KILLED not in statuses:
        return ResultStatus.UNDECIDED
    return ResultStatus.PASSED


def _mutants_of_protocol(
    source: str, property_sources: list[str], baseline: Baseline
) -> list[Mutant]:
    if not has_checks(source, baseline.checks):
        return wanted_mutants(source, None)
    subjects = baseline.nodes.union(*map(subjects_in, [source, *property_sources]))
    return wanted_mutants(source, subjects, baseline.checks)


def _read(file: Path) -> str:
    try:
        with tokenize.open(file) as opened:
            source = opened.read()
        ast.parse(source, file)
    except OSError as error:
        raise UsageError(f"{file}: {error.strerror}; name one Python file of a protocol") from None
    except (SyntaxError, ValueError) as error:
        raise UsageError(f"{file}: is not valid Python: {error}") from None
    return source


def _default_target(file: Path) -> Target:
    """Return where to look for properties: in `file` if it defines some, else in `properties/`."""
    return Target(file) if seems_to_define_properties(file) else parse_target(FOLDER)
