"""`Session`: gives the original file and each mutant their child processes."""

from __future__ import annotations

import importlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any

from happysim.front.commands.mutate.forking import TIME_RAN_OUT, Job, JobResult, run_forked
from happysim.front.commands.mutate.mutants import Mutant
from happysim.front.commands.mutate.protocol_bugs import Bug, protocol_bugs
from happysim.front.commands.mutate.remedies import (
    Remedy,
    Variation,
    Variations,
    first_remedy,
    variations_of,
)
from happysim.front.commands.mutate.survivors import Finding, Reason, explained
from happysim.front.commands.mutate.syntax import lines_of_class
from happysim.front.commands.mutate.trial import (
    Baseline,
    MutantStatus,
    Project,
    Search,
    baseline,
    trial,
)
from happysim.front.options import UsageError
from happysim.sandbox.ownership import Owner, owner_of_file

# Each search stops itself. These limits in CPU seconds are for a child process that does not: the
# baseline's, and a factor and a constant for the time that other searches are given.
_BASELINE_SECONDS, _TIMES_AS_LONG, _MORE_SECONDS = 600.0, 3, 5.0
# So many mutants for each worker are tried before their findings are passed on.
_BATCH = 4


class Session:
    """Tests the mutants of `source` with so many `workers`.

    Attributes:
        baseline: What the unmutated code does.
        bugs: The kinds of bugs that can be made in `source`.
        variations: By the number of a search, its variations, once a survivor has needed them.
        failures: Why the search for a variation or a remedy did not end, each time that happened.

    Raises:
        UsageError: If the unmutated code does not pass.
    """

    def __init__(self, project: Project, source: str, workers: int) -> None:
        self.project, self.source, self.workers = project, source, workers
        self.bugs = {mutant.bug for mutant in protocol_bugs(source)}
        self.variations: dict[int, Variations] = {}
        self.failures: list[str] = []
        seconds = project.seconds or max(_BASELINE_SECONDS, _TIMES_AS_LONG * project.budget)
        (ended,) = run_forked(iter([Job(None, baseline, (project, source), seconds, False)]), 1)
        if ended.fault == TIME_RAN_OUT:
            raise UsageError(
                f"without mutation, the properties take more than {seconds:g} CPU seconds; name "
                "fewer of them, or give more --seconds"
            )
        if not isinstance(ended.result, Baseline):
            raise UsageError(ended.fault or ended.result)
        self.baseline = ended.result
        # Each child would import these again. A shipped protocol must be left to the children.
        if owner_of_file(str(project.file)) not in (Owner.PROTOCOL, Owner.ENGINE):
            for module in self.baseline.modules:
                importlib.import_module(module)

    def findings(self, mutants: Sequence[Mutant]) -> Iterator[Finding]:
        """Yield the finding on each of `mutants`, in order."""
        size = 1 if self.workers == 1 else _BATCH * self.workers
        for start in range(0, len(mutants), size):
            yield from self._with_remedies(self._tried(mutants[start : start + size]))

    def _tried(self, mutants: Sequence[Mutant]) -> list[Finding]:
        covering = {mutant: self._searches_that_run(mutant) for mutant in mutants}
        jobs = [
            self._job(mutant, trial, searches, mutant.source(self.source), searches)
            for mutant, searches in covering.items()
            if searches
        ]
        results = self._results(jobs)
        findings = []
        for mutant, searches in covering.items():
            if not searches:
                findings.append(Finding(mutant, MutantStatus.NOT_COVERED, reason=Reason.NEVER_RAN))
            elif (outcome := results[mutant].result) is None:
                findings.append(Finding(mutant, MutantStatus.UNDECIDED, _fault_of(results[mutant])))
            elif outcome.status is MutantStatus.SURVIVED:
                findings.append(explained(mutant, self.source, searches, outcome.behaviours))
            else:
                findings.append(Finding(mutant, outcome.status, outcome.reason))
        return findings

    def _searches_that_run(self, mutant: Mutant) -> list[Search]:
        searches = self.baseline.searches
        if mutant.on_import:
            # A suite that runs no method of a class, although another search does, is about
            # another class.
            lines = lines_of_class(self.source, mutant.line)
            using = [one for one in searches if not lines.isdisjoint(one.behaviour.path.counts)]
            others = [one for one in searches if one not in using and not one.is_of_suite]
            return [*using, *others] if using else searches
        if _runs_among(mutant, self.baseline.import_lines):
            return searches
        return [one for one in searches if _runs_among(mutant, one.behaviour.path.counts)]

    def _with_remedies(self, findings: list[Finding]) -> Iterator[Finding]:
        jobs = []
        for finding in findings:
            if variations := self._variations_for(finding):
                source = finding.mutant.source(self.source)
                searches = [variation.search for variation in variations]
                jobs.append(self._job(finding.mutant, first_remedy, searches, source, variations))
        results = self._results(jobs)
        self.failures += [_fault_of(ended) for ended in results.values() if ended.fault]
        for finding in findings:
            ended = results.get(finding.mutant)
            remedy: Remedy | None = ended.result if ended else None
            if remedy is not None and not remedy.changes:
                yield Finding(finding.mutant, MutantStatus.KILLED, remedy.verdict)
            else:
                yield replace(finding, remedy=remedy)

    def _variations_for(self, finding: Finding) -> list[Variation]:
        """Return the variations that may kill the mutant of `finding`, those with faults first."""
        if finding.reason is None:
            return []
        searches = [one for one in self.baseline.searches if not one.is_of_suite]
        if finding.reason is Reason.LESS_PROGRESS:
            searches = [one for one in searches if one.has_liveness]
        self._find_variations([one for one in searches if one.number not in self.variations])
        usable = [found for one in searches for found in self.variations[one.number].usable]
        running = [found for found in usable if _runs_among(finding.mutant, found.lines)]
        return sorted(running, key=lambda variation: variation.is_size)

    def _find_variations(self, searches: list[Search]) -> None:
        has_syncs = Bug.DROPPED_SYNC in self.bugs
        jobs = [
            self._job(one.number, variations_of, [one, one], self.source, one, has_syncs)
            for one in searches
        ]
        for number, ended in self._results(jobs).items():
            self.variations[number] = ended.result or Variations([], [])
            if ended.fault:
                self.failures.append(_fault_of(ended))

    def _job(self, key: object, work: Any, searches: Sequence[Search], *arguments: Any) -> Job:
        """Return a job for `work` on the project and `arguments`, with time for `searches`."""
        usual = self.baseline.import_seconds + sum(one.limits.seconds for one in searches)
        seconds = self.project.seconds or _TIMES_AS_LONG * usual + _MORE_SECONDS
        return Job(key, work, (self.project, *arguments), seconds)

    def _results(self, jobs: list[Job]) -> dict[Any, JobResult]:
        if not jobs:
            return {}
        with closing(run_forked(iter(jobs), self.workers)) as ending:
            by_key = {ended.job.key: ended for ended in ending}
        return {job.key: by_key[job.key] for job in jobs}


def _runs_among(mutant: Mutant, lines: Iterable[int]) -> bool:
    """Return whether the code of `mutant` runs if these `lines` of functions do."""
    return mutant.on_import or not set(mutant.lines).isdisjoint(lines)


def _fault_of(ended: JobResult) -> str:
    """Return why a job has no result: the last line, if that is a traceback."""
    return (ended.fault or "").strip().rpartition("\n")[2]
