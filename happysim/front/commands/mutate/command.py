"""The options, main flow and output of `happysim mutate`."""

from __future__ import annotations

import argparse
import ast
import os
import tokenize
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from rich.console import Console

from happysim.front.commands.mutate.forking import TIME_RAN_OUT, Job, run_forked
from happysim.front.commands.mutate.mutants import Mutant, sample
from happysim.front.commands.mutate.selection import PRAGMA, wanted_mutants
from happysim.front.commands.mutate.trial import Baseline, MutantStatus, baseline, trial
from happysim.front.discovery.property_files import Target, parse_target
from happysim.front.discovery.source_files import FOLDER, seems_to_define_properties
from happysim.front.options import UsageError, count, positive
from happysim.front.reporting.results import ResultStatus
from happysim.kernel.memory import default_budget_mib
from happysim.kernel.processes import processors

# CPU time limits. The baseline checks all properties on the original source. A mutant gets a
# multiple of the time that its searches took in the baseline, plus a constant.
_BASELINE_SECONDS, _TIMES_AS_LONG, _MORE_SECONDS = 600.0, 10, 5.0


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `mutate`."""
    command.description = (
        "Make small changes (mutants) to a protocol, and check the properties against "
        "each. A mutant is killed if a property fails; one that survives shows a gap in the "
        f"properties or scenarios. Lines marked `# {PRAGMA}` are skipped."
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
    add("--sample", type=count, metavar="N", help="test only N random mutants (default: all)")
    add("--seed", type=int, default=1, metavar="N", help="seed of the sample (default: 1)")
    add(
        "--seconds",
        type=positive,
        metavar="S",
        help=f"CPU time limit for each mutant (default: {_TIMES_AS_LONG} times what the original "
        f"takes, plus {_MORE_SECONDS:g})",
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
    trials = _Trials(options)
    known = trials.known
    every = wanted_mutants(trials.source, known.nodes if known.defines_properties else None)
    if not every:
        raise UsageError(f"{options.file}: nothing to mutate; name the file that has the handlers")
    chosen = sample(every, options.sample, options.seed) if options.sample else every
    counts = Counter[MutantStatus]()
    of_all = f" of {len(every)}" if len(chosen) < len(every) else ""
    try:
        for mutant, fate, why in trials.in_order(chosen):
            counts[fate] += 1
            if options.show or fate is not MutantStatus.KILLED:
                line = f"{options.file}:{mutant.line}: {fate.value}: {mutant.name}"
                console.out(f"{line}\n    {why}" if why else line, highlight=False)
    finally:
        tally = ", ".join(f"{counts[fate]} {fate.value}" for fate in MutantStatus)
        console.out(f"\nmutants: {counts.total()}{of_all}; {tally}", highlight=False)
    if counts[MutantStatus.SURVIVED] or counts[MutantStatus.NOT_COVERED]:
        advice = f"add a property or a scenario, or mark an irrelevant line with `# {PRAGMA}`"
        console.out(advice, highlight=False)
        return ResultStatus.FAILED.value
    status = ResultStatus.UNDECIDED if counts[MutantStatus.UNDECIDED] else ResultStatus.PASSED
    return status.value


class _Trials:
    """Tests the mutants of one file. Raises `UsageError` if the original file does not pass."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.file = options, options.file.resolve()
        self.source = _read(options.file)
        self.targets = [parse_target(text) for text in options.targets] or [
            _default_target(options.file)
        ]
        self.memory_mib = default_budget_mib(options.workers)
        seconds = max(_BASELINE_SECONDS, options.seconds or 0)
        arguments = self.file, self.source, self.targets, self.memory_mib
        (ended,) = run_forked(iter([Job(None, baseline, arguments, seconds, quiet=False)]), 1)
        if ended.fault == TIME_RAN_OUT:
            raise UsageError(f"the properties take more than {seconds:g} s; name smaller scenarios")
        if not isinstance(ended.result, Baseline):
            raise UsageError(ended.fault or ended.result)
        self.known = ended.result

    def in_order(self, mutants: list[Mutant]) -> Iterator[tuple[Mutant, MutantStatus, str]]:
        """Yield the outcome of each of `mutants` in order, even if the jobs finish out of order."""
        jobs = {each: self._job(each) for each in mutants}
        outcomes = {
            each: (MutantStatus.NOT_COVERED, "") for each, job in jobs.items() if job is None
        }
        with closing(run_forked(filter(None, jobs.values()), self.options.workers)) as ending:
            for mutant in mutants:
                while mutant not in outcomes:
                    ended = next(ending)
                    undecided = MutantStatus.UNDECIDED, ended.fault or ""
                    outcomes[ended.job.key] = ended.result or undecided
                yield mutant, *outcomes[mutant]

    def _job(self, mutant: Mutant) -> Job | None:
        """Return a job for the searches that cover the line of `mutant`, or None if none does."""
        searches = [
            each
            for each in self.known.searches
            if mutant.on_import or not each.lines.isdisjoint(mutant.lines)
        ]
        if not searches:
            return None
        usual = self.known.import_seconds + sum(each.seconds for each in searches)
        seconds = self.options.seconds or _TIMES_AS_LONG * usual + _MORE_SECONDS
        arguments = self.file, mutant.source(self.source), self.targets, searches, self.memory_mib
        return Job(mutant, trial, arguments, seconds)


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
