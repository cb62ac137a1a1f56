"""`Series`: the jobs of one search in a long check, with the outcome of each and their findings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from happysim.cluster.job_pool import DIED
from happysim.content.plain_text import count_of
from happysim.errors import ExternalError
from happysim.model.note import LostJob, Note, NoteKind, UnfinishedReplay, info
from happysim.runner.seeded_jobs import (
    Failure,
    Job,
    JobError,
    JobResult,
    decided_in,
    failures_in,
    open_in,
    with_job,
)
from happysim.runner.worker_searches import Search
from happysim.sandbox.watchdog import Hang
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.property import NO_RAISE, Property, Sort
from happysim.spec.report import JobOutcome, JobTotals, Report
from happysim.spec.seen_states import sample_of
from happysim.spec.verdict import Broken, Unknown

# The most new findings of one property. Known ones do not count, so that a check which leaves a
# kind out always has a new finding, and the next one lists further kinds.
KINDS_MAX = 10
# A call that has taken half of its job's time when that is up is taken for an endless loop. These
# are the least and the most seconds for that.
_HANG_SECONDS_MIN, _HANG_SECONDS_MAX = 1.0, 5.0
# The time for repeating the first job that hangs, to find the steps to that call.
_SECONDS_FOR_STEPS = 5.0
# A search gets no more jobs once so many in a row have hung or died.
_LOST_IN_A_ROW_MAX = 10
# The `detail` of the note that most jobs were cut or lost.
_MOSTLY_UNFINISHED = "mostly unfinished"


@dataclass(eq=False)
class Finding:
    """One kind of failure of a search, in the runs with the same kinds of faults.

    Attributes:
        outcome: That of the jobs in which it occurs.
        text: Its first description.
        job: The number of the first job in which it occurred, or 0 for the ordinary check.
        prop: The violated property, if its outcome is `FOUND`.
        kind: Its kind among the failures of that.
        verdict: Its counterexample with the fewest faults and steps, as it was found, or the run
            to a hang.
        jobs: The numbers of the jobs in which it has occurred, or 0.
    """

    outcome: JobOutcome
    text: str
    job: int
    prop: Property | None = None
    kind: str = ""
    verdict: Broken | None = None
    jobs: set[int] = field(default_factory=set)

    @property
    def count(self) -> int:
        """The number of jobs in which it has occurred. The ordinary check counts as one."""
        return len(self.jobs)


class _Key(NamedTuple):
    outcome: JobOutcome
    name: str = ""
    kind: str = ""
    faults: frozenset[str] = frozenset()


@dataclass(eq=False)
class Series:
    """The jobs of one `search`. If it `goes_on`, a violated property stays open.

    Attributes:
        report: That of the ordinary check, with the results of the jobs so far.
        is_known: Says whether a property and a kind of failure were known before the check.
        is_dropped: Whether the front end has no more use for it.
        error: The exception that has ended the series.
        findings: By outcome, name of the property, kind of failure and kinds of faults.
        overflowed: The names of the properties that have had more than `KINDS_MAX` new kinds.
    """

    search: Search
    report: Report
    goes_on: bool = False
    is_known: Callable[[Property, str], bool] = lambda prop, kind: False
    is_dropped: bool = False
    error: Exception | None = None
    totals: JobTotals = field(default_factory=JobTotals)
    findings: dict[_Key, Finding] = field(default_factory=dict)
    overflowed: set[str] = field(default_factory=set)
    _states: list[int] = field(default_factory=list)
    _disregarded: set[str] = field(default_factory=set)
    _has_runs: bool = True
    # Whether a run has led to an error of the model itself, such as a property that raises.
    _has_misuse: bool = False
    _lost_in_a_row: int = 0
    # The report of all jobs, and the properties whose violation by the ordinary check is counted.
    _of_jobs: Report | None = None
    _counted: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.take_ordinary(self.report)

    def take_ordinary(self, report: Report) -> None:
        """Take the `report` of the ordinary check, which may go on and bring a later one."""
        for failure in failures_in(report):
            if failure.prop.name not in self._counted:
                self._counted.add(failure.prop.name)
                self._add_failure(failure, 0)
        if self._of_jobs is not None:
            report = with_job(report, self._of_jobs)
        self.report = self._with_conclusions(report) if self.totals.jobs else report

    @property
    def is_open(self) -> bool:
        """Whether another job may find something."""
        if self.is_dropped or self.error or self._has_misuse or not self._has_runs:
            return False
        if not self.goes_on:
            return not self.findings and bool(open_in(self.report))
        is_lost = self._lost_in_a_row >= _LOST_IN_A_ROW_MAX
        return not is_lost and bool(self.findings or open_in(self.report))

    def disregard(self, properties: Collection[Property]) -> None:
        """Make no findings of the violations of `properties`, or of exceptions if those are all."""
        self._disregarded = {prop.name for prop in self.search.properties if prop in properties}
        if len(self._disregarded) == len(self.search.properties):
            self._disregarded.add(NO_RAISE)
        kept = (key for key in self.findings if key.name not in self._disregarded)
        self.findings = {key: self.findings[key] for key in kept}

    def add_shrunk(self, verdict: Broken) -> None:
        """Add the shrunk counterexample `verdict`, if a suite has shown it with another kind."""
        failure = Failure(verdict.of, kind_of_verdict(verdict), verdict)
        is_counted = verdict.of.name in self._counted
        if is_counted and failure.kind not in self._kinds_of(verdict.of):
            self._add_failure(failure, 0)

    def take(self, job: Job, result: JobResult | JobError | Exception | str) -> bool:
        """Record how `job` has ended, which is `DIED` if it has no `result`.

        Return whether that is news: a decision, a new finding, or a shorter run for one.
        """
        outcome, text = _outcome_of(job, result)
        outcomes = Counter(self.totals.outcomes) + Counter([outcome])
        jobs = self.totals.jobs + 1
        self.totals = replace(self.totals, seed=job.seed, jobs=jobs, outcomes=dict(outcomes))
        is_lost = outcome in (JobOutcome.HUNG, JobOutcome.DIED)
        self._lost_in_a_row = self._lost_in_a_row + 1 if is_lost else 0
        is_news = isinstance(result, JobResult) and self._add_result(job, result)
        if text:
            key, said = _Key(outcome), f"job {job.number} with the seed {job.seed} {text}"
            if key not in self.findings:
                self.findings[key], is_news = Finding(outcome, said, job.number), True
                if isinstance(result, JobResult) and self.goes_on:
                    steps = job.steps_to_hang(result.last_part, _SECONDS_FOR_STEPS)
                    self.findings[key].verdict = steps
            self.findings[key].jobs.add(job.number)
            if isinstance(result, JobError):
                self.error = result.kind(said)
            elif isinstance(result, Exception):
                self.error = result
        self.report = self._with_conclusions(self.report)
        return is_news

    def _add_result(self, job: Job, result: JobResult) -> bool:
        more, totals = result.report, self.totals
        note = info(f"found by job {job.number} with the seed {job.seed}")
        noted = {prop: replace(e, notes=(*e.notes, note)) for prop, e in more.verdicts.items()}
        more = replace(more, verdicts=noted, warnings=(*map(_with_call, more.warnings),))
        decided = decided_in(more, self.report)
        states = sample_of([*self._states, *result.states])
        self.totals = replace(
            totals,
            runs=totals.runs + more.runs,
            steps=totals.steps + more.steps,
            last_new=totals.last_new if states == self._states else totals.jobs,
            found={**totals.found, **{prop.name: job.number for prop in decided}},
        )
        self._states, self._has_runs = states, bool(more.steps) or more.stopped != "runs"
        self.report = with_job(self.report, more)
        self._of_jobs = more if self._of_jobs is None else with_job(self._of_jobs, more)
        is_news = bool(decided)
        for failure in result.failures:
            verdict = replace(failure.verdict, notes=(*failure.verdict.notes, note))
            is_news |= self._add_failure(failure._replace(verdict=verdict), job.number)
        return is_news

    def _add_failure(self, failure: Failure, job: int) -> bool:
        """Count `failure`, and return whether it is of a new kind or has a shorter run."""
        prop, kind, verdict = failure
        self._has_misuse |= verdict.reason in (verdict.of.scenario.errors or ())
        key = _Key(JobOutcome.FOUND, prop.name, kind, failure.faults.kinds)
        if prop.name in self._disregarded:
            return False
        if key not in self.findings:
            is_new = kind not in self._kinds_of(prop) and not self.is_known(prop, kind)
            if is_new and self._count_new_kinds(prop) >= KINDS_MAX:
                self.overflowed.add(prop.name)
                return False
            self.findings[key] = Finding(JobOutcome.FOUND, verdict.reason, job, prop, kind)
        finding = self.findings[key]
        finding.jobs.add(job)
        if finding.verdict is not None and _size_of(finding.verdict) <= _size_of(verdict):
            return False
        finding.verdict = verdict
        return True

    def _count_new_kinds(self, prop: Property) -> int:
        return sum(not self.is_known(prop, kind) for kind in self._kinds_of(prop))

    def _kinds_of(self, prop: Property) -> set[str]:
        return {key.kind for key in self.findings if key.name == prop.name}

    def _with_conclusions(self, report: Report) -> Report:
        """Return `report` with what follows from the outcomes of the jobs."""
        totals, verdicts = self.totals, dict(report.verdicts)
        lost = [each for each in self.findings.values() if each.prop is None]
        if lost:
            notes = (
                info("a job has not ended as it should", detail=LostJob()),
                info("its runs were not checked"),
            )
            for prop in open_in(report):
                verdicts[prop] = Unknown(prop, reason=lost[0].text, notes=notes)
        elif totals.runs:
            for prop in report.undecided:
                said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
                reason = f"{said} in {count_of(report.runs, 'run')}; {totals.outlook}"
                kept = (
                    e.text for e in report[prop].notes if isinstance(e.detail, UnfinishedReplay)
                )
                verdicts[prop] = Unknown(prop, reason=next(kept, reason), notes=report[prop].notes)
        warnings = [e for e in report.warnings if getattr(e, "detail", None) != _MOSTLY_UNFINISHED]
        if 2 * (unfinished := sum(totals.unfinished.values())) > totals.jobs:
            text = (
                f"{unfinished:,} of {totals.jobs:,} jobs did not make all their runs, because they "
                "ran out of time or memory, hung or died"
            )
            warnings.append(info(text, "most jobs were cut", detail=_MOSTLY_UNFINISHED))
        elif report.undecided and not (lost or report.runs or report.steps):
            text = "the time ran out before the first run had ended; give the check more time"
            warnings.append(info(text, "no run was made", detail=_MOSTLY_UNFINISHED))
        return replace(report, verdicts=verdicts, warnings=tuple(warnings), jobs=totals)


def _size_of(verdict: Broken) -> tuple[int, int]:
    """Return the numbers of faults and of steps. The first counts only in an untimed run."""
    faults = InjectedFaults.of(verdict)
    return len(faults.kinds) if faults.is_timed else faults.total, len(verdict.schedule)


def _outcome_of(job: Job, result: JobResult | JobError | Exception | str) -> tuple[JobOutcome, str]:
    """Return how `job` has ended, and what went wrong if that is a finding of its own."""
    if isinstance(result, JobError):
        return JobOutcome.RAISED, f"raised an error: {result.text}"
    if isinstance(result, ExternalError):  # It is long, and the front end prints it.
        return JobOutcome.RAISED, "ended with the error of an external node"
    if isinstance(result, Exception):
        return JobOutcome.RAISED, f"raised an error: {result}"
    if not isinstance(result, JobResult):
        assert result is DIED
        return JobOutcome.DIED, "killed its process twice, as a crash of the interpreter does"
    patience = min(_HANG_SECONDS_MAX, max(_HANG_SECONDS_MIN, job.seconds / 2))
    for warning in result.report.warnings:
        hang = getattr(warning, "detail", None)
        if isinstance(hang, Hang) and hang.seconds >= patience:
            return JobOutcome.HUNG, f"did not end: {hang}"
    if result.failures:
        return JobOutcome.FOUND, ""
    stopped = result.report.stopped
    is_cut = stopped in ("memory", "worker") or (stopped == "seconds" and not job.is_last)
    return JobOutcome.CUT if is_cut else JobOutcome.CLEAN, ""


def _with_call(warning: str) -> str:
    """Name the call in a `warning` of one that did not return, as no verdict of a job is shown."""
    hang = getattr(warning, "detail", None)
    if not isinstance(hang, Hang):
        return warning
    return Note(NoteKind.WARNING, f"{warning}: {hang}", detail=hang)
