"""The jobs of a long check: each repeats a search with another seed and more runs.

A job depends only on its search, the seed of the check and its number, so one core can repeat it.
It checks all properties of its search, because their runs depend on each other.

A search stops checking a property at its first violation. So a job that has found one searches
again, and skips that kind of failure. Another bug may fail in the same way, so it also searches
with fewer faults than that run has. No job knows what another has found.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from itertools import count
from math import inf
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.prng import Random
from happysim.errors import ExternalError, HappysimError, ProtocolError
from happysim.model.note import Note, NoteKind, SampledBeyondBound, as_notes
from happysim.runner.fewer_faults import with_fault_limits, without_fault_limits
from happysim.runner.worker_searches import ENDED_BY_ITSELF, Search
from happysim.search.checked_search import Progress
from happysim.search.explore import explore
from happysim.search.runs.work import GUIDED_STEP, PROGRAM_STEP, SECOND
from happysim.search.stages.hangs import run_to_hang
from happysim.search.strategies.guided import Guided
from happysim.search.vacuity.required import missing_in
from happysim.search.verdict_run import run_of
from happysim.spec.failure_kinds import kind_of_failure, kind_of_verdict, skipping_with_parts
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario, Turn
from happysim.spec.search_size import Unit
from happysim.spec.seen_states import HASHES, note_states, sample_of
from happysim.spec.verdict import Broken, Verdict, found_after, without_doubts

# Each job has twice the size of the last, up to this many times that of the first.
_SIZE_MAX = 8
# The most times that a job searches again because it has found a new kind of failure.
_RESTARTS_MAX = 4
# The most searches with fewer faults that follow one failure.
_FEWER_FAULTS_MAX = 3
# The least work for each unit of size. A job with less goes on with other seeds.
_WORK_MIN = SECOND // 4
# The start of a run costs as much as so many steps.
_STEPS_OF_START = 30
# The units of size, if the strategy has none: guided runs, the random runs that accompany the
# search for dead states, and steps under a timing.
_RUNS, _LIVENESS_RUNS, _TIMED_STEPS = 5000, 4, 20_000
# Likewise for programs, with and without a timing.
_TIMED_PROGRAM_STEPS, _PROGRAM_STATES = 5000, 512
# The states of each process that count for `seen_states.py`: so many of its first and its last.
_STATES_NOTED = 250
# The most warnings of a report, unless its first search had more. Their texts may name seeds.
_WARNINGS_MAX = 5


class Failure(NamedTuple):
    """A counterexample to `prop`, and its `kind`; see `failure_kinds.py`."""

    prop: Property
    kind: str
    verdict: Broken

    @property
    def faults(self) -> InjectedFaults:
        """The faults of its run, which need not be shrunk."""
        return InjectedFaults.of(self.verdict)


class Part(NamedTuple):
    """One of the searches of a job: its `seed`, and its `size` in multiples of the usual runs."""

    seed: int
    size: int


class JobResult(NamedTuple):
    """The `report` of a job, the sample of its `states`, and its distinct `failures`."""

    report: Report
    states: list[int]
    failures: tuple[Failure, ...]
    last_part: Part


class JobError(NamedTuple):
    """An error that a job has met on a worker, from where its traceback cannot be sent."""

    text: str
    kind: type[HappysimError] = HappysimError

    @classmethod
    def of(cls, error: BaseException) -> JobError:
        """Describe `error`. Its `kind` is the nearest class that a caller is likely to catch."""
        for kind in PropertyError, ExternalError, ProtocolError, HappysimError:
            if isinstance(error, kind):
                return cls(str(error), kind)
        return cls(f"{type(error).__name__}: {error}")


def failures_in(report: Report) -> list[Failure]:
    """Return the counterexamples of `report`, except those that are expected."""
    return [
        Failure(prop, kind_of_verdict(verdict), verdict)
        for prop, verdict in report.verdicts.items()
        if isinstance(verdict, Broken) and verdict.schedule is not None and not prop.must_break
    ]


def fails_first_as(failure: Failure) -> bool:
    """Return whether the run of `failure` has no earlier failure of its property, of another kind.

    If it has one, it is likely a consequence of that, and its trace would end there.
    """
    verdict = failure.verdict
    first = run_of(verdict).wrong
    return first is None or kind_of_verdict(replace(verdict, reason=first)) == failure.kind


class _Failures:
    """The failures of one job so far."""

    def __init__(self) -> None:
        self.distinct: list[Failure] = []
        # By the name of a property: the kinds that were found, and the names of the nodes.
        self._kinds: dict[str, set[str]] = {}
        self._names: Sequence[str] = ()

    def is_known(self, prop: Property, reason: str) -> bool:
        """Return whether a failure of `prop` with `reason` has been found already."""
        kinds = self._kinds.get(prop.name)
        return kinds is not None and kind_of_failure(prop, reason, self._names) in kinds

    def take(self, report: Report) -> bool:
        """Add the failures of `report`, and return whether one is of a new kind."""
        is_new = False
        for failure in failures_in(report):
            kinds = self._kinds.setdefault(failure.prop.name, set())
            if failure.kind not in kinds:
                if not kinds or failure.prop.sort is Sort.NO_RAISE or fails_first_as(failure):
                    self.distinct.append(failure)
                kinds.add(failure.kind)
                self._names, is_new = failure.verdict.of.scenario.tables.names, True
        return is_new


@dataclass(frozen=True, eq=False)
class Job:
    """The job `number`, from 1, of `search` in a check with `seed`. It ends after `seconds`.

    Attributes:
        is_last: Whether `seconds` is only what the check has left for it.
        goes_on: Whether it looks for other kinds of failure after a violation.
    """

    search: Search
    seed: int
    number: int
    seconds: float = inf
    is_last: bool = False
    goes_on: bool = False

    def __call__(self) -> JobResult | JobError:
        """Run the job on a worker."""
        try:
            result = self.run()
        except Exception as error:
            return JobError.of(error)
        scenarios = (failure.verdict.of.scenario for failure in result.failures)
        errors = [error for scenario in scenarios for error in (scenario.errors or {}).values()]
        return JobError.of(errors[0]) if errors else result

    def run(self, progress: Progress | None = None) -> JobResult:
        """Run the job in this process."""
        size = min(_SIZE_MAX, 2 ** min(self.number - 1, _SIZE_MAX))
        deadline, total, done = time.perf_counter() + self.seconds, None, 0
        failures, restarts = _Failures(), 0
        token = HASHES.set(hashes := set[int]())
        try:
            for number in count():
                seed = Random(self.seed, f"job {self.number}, part {number}").below(1 << 31)
                part = Part(seed, size << number - restarts)
                with skipping_with_parts(self.search.properties, failures.is_known):
                    report, work = self._explore(part, deadline, progress)
                report = self._with_sizes(report)
                total = report if total is None else with_job(total, report)
                is_stopped = report.stopped not in ENDED_BY_ITSELF
                found_before = len(failures.distinct)
                if failures.take(report):
                    if is_stopped or not self.goes_on or restarts == _RESTARTS_MAX:
                        break
                    for failure in failures.distinct[found_before:]:
                        failures.distinct += self._with_fewer_faults(failure, part, deadline)
                    restarts += 1
                    continue
                has_ended = report.stopped not in ("runs", "worlds") or not report.steps
                # The parts double, unless the strategy has no size that can be set.
                done += work
                if has_ended or max(done, 2 * work) >= size * _WORK_MIN:
                    break
        finally:
            HASHES.reset(token)
        assert total is not None
        total = replace(total, stopped=report.stopped)
        return JobResult(total, sample_of(hashes), tuple(failures.distinct), part)

    def _with_fewer_faults(self, failure: Failure, part: Part, deadline: float) -> list[Failure]:
        """Return failures of the same kind, each from a search that lacks a fault of the last.

        That fault is picked at random, because a sampled run does not show which it needs.
        """
        random = Random(part.seed, f"fewer faults for {failure.prop.name}")
        found: list[Failure] = []
        limits: dict[str, int] = {}
        last = failure
        while last.faults.total and len(found) < _FEWER_FAULTS_MAX:
            name, number = random.choice(last.faults.counts)
            limits[name] = random.below(number)
            verdict = self._failure_within(limits, failure, part, deadline)
            if verdict is None:
                break
            last = failure._replace(verdict=verdict)
            found.append(last)
        return found

    def _failure_within(
        self, limits: Mapping[str, int], like: Failure, part: Part, deadline: float
    ) -> Broken | None:
        """Repeat `part` with `limits` on its faults. Return a run that fails `like` the other."""
        scenario, options = self._arguments(part, deadline - time.perf_counter())
        limited = with_fault_limits(scenario, options["by"], limits)
        if limited is None:
            return None
        scenario, options["by"] = limited
        names = like.verdict.of.scenario.tables.names
        properties = [each for each in self.search.properties if each.name == like.prop.name]

        def is_other(prop: Property, reason: str) -> bool:
            return prop.name == like.prop.name and kind_of_failure(prop, reason, names) != like.kind

        with skipping_with_parts(properties, is_other):
            report = explore(scenario, *(properties or self.search.properties), **options)
        report.scenario.renew()
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        for failure in failures_in(self._with_sizes(report)):
            if failure.prop.name == like.prop.name and failure.kind == like.kind:
                verdict = without_fault_limits(failure.verdict)
                if verdict is not None and fails_first_as(failure._replace(verdict=verdict)):
                    return verdict
        return None

    def _with_sizes(self, report: Report) -> Report:
        """Return `report` with the jobs up to this one as the size of each violation's search."""
        verdicts = report.verdicts.items()
        sized = {prop: found_after(verdict, self.number, Unit.JOBS) for prop, verdict in verdicts}
        return replace(report, verdicts=sized)

    def steps_to_hang(self, part: Part, seconds: float) -> Broken | None:
        """Repeat the `part` of this job that hung, and return the run to that call, if it can."""
        # A search computes the steps of a state before it takes one, so it may hang on a step that
        # only a later run takes.
        scenario, options = self._arguments(part._replace(size=_SIZE_MAX**2 * part.size), seconds)
        return run_to_hang(scenario, *self.search.properties, **options)

    def _arguments(self, part: Part, seconds: float) -> tuple[Scenario, dict[str, Any]]:
        """Return the scenario and the options of `explore` for `part`, which gets `seconds`."""
        search = self.search
        scenario = search.scenario_copy().afresh()
        policy, states = _sized(search, scenario, part.size)
        policy = replace(policy, seed=part.seed)
        policy = policy.for_each_property() if hasattr(policy, "for_each_property") else policy
        limit = Turn(max(1e-9, seconds)) if seconds < inf else None
        return scenario, {**search.options, "by": policy, "max_worlds": states, "seconds": limit}

    def _explore(
        self, part: Part, deadline: float, progress: Progress | None
    ) -> tuple[Report, int]:
        """Make the search `part`. Return its report, and an estimate of its work."""
        scenario, options = self._arguments(part, deadline - time.perf_counter())
        report = explore(scenario, *self.search.properties, progress=progress, **options)
        is_built = "worlds" in vars(report.scenario)
        note_states(_local_states(report.scenario) if is_built else ())
        has_programs = is_built and report.scenario.tables.has_programs
        report.scenario.renew()
        price = PROGRAM_STEP if has_programs else GUIDED_STEP
        return report, price * (report.steps + _STEPS_OF_START * report.runs)


def _sized(search: Search, scenario: Scenario, size: int) -> tuple[Any, int | None]:
    """Return the strategy and the `max_worlds` of `size` times the runs of `search`."""
    policy: Any = search.alone().policy
    states = search.limit("max_worlds")
    if capabilities(policy).has_all_searches and not scenario.tables.has_programs:
        policy, states = Guided(workers=1), None  # Its search of states would find nothing new.
    if sample := capabilities(policy).sample_beyond_bound:
        policy = sample()
    if steps := getattr(policy, "steps_max", None):
        policy = replace(policy, steps_max=size * steps)
    names = {each.name for each in fields(policy)}
    if "runs" in names and (runs := policy.runs):
        return replace(policy, runs=size * runs), states and size * states
    tables = scenario.tables
    if capabilities(policy).has_all_searches:
        most = _TIMED_PROGRAM_STEPS if tables.declared.programs else _PROGRAM_STATES
        return policy, size * min(most, states or most)
    if states or tables.declared.timing:
        return policy, size * (states or _TIMED_STEPS)
    if "runs" not in names:
        return policy, None  # A strategy of the user's decides on the size of its sample.
    is_of_liveness = any(each.is_of_liveness for each in search.properties)
    return replace(policy, runs=size * (_LIVENESS_RUNS if is_of_liveness else _RUNS)), None


def _local_states(scenario: Scenario) -> Iterator[str]:
    tables = scenario.tables
    for name, states in zip(tables.names, tables.states, strict=True):
        for each in (*states.values[:_STATES_NOTED], *states.values[-_STATES_NOTED:]):
            yield f"{name} {describe((tuple, *getattr(each, 'fields', ())))}"


def open_in(report: Report) -> list[Property]:
    """Return the properties for which `report` has neither a run nor a proof that needs no runs.

    A proof within a bound leaves a property open if its strategy's runs go beyond that bound.
    """
    properties = []
    for prop, verdict in report.verdicts.items():
        is_sampled = any(isinstance(note.detail, SampledBeyondBound) for note in verdict.notes)
        if prop.sort is not Sort.NO_RAISE and (without_doubts(verdict).unknown or is_sampled):
            properties.append(prop)
    return properties


def decided_in(more: Report, first: Report) -> dict[Property, Verdict]:
    """Return the verdicts of `more` that have a run, for properties that are open in `first`."""
    undecided = open_in(first)
    has_raised = any(p.sort is Sort.NO_RAISE and e.broken for p, e in first.verdicts.items())
    return {
        prop: verdict
        for prop, verdict in more.verdicts.items()
        if getattr(verdict, "schedule", None) is not None
        and (prop in undecided or (prop.sort is Sort.NO_RAISE and not has_raised))
    }


def _is_lack_of_job(note: Note) -> bool:
    """Return whether `note` only says what the runs of one job have not exercised."""
    is_doubt_about_code = note.is_doubt and not note.subject
    return note.kind is NoteKind.VACUOUS and not is_doubt_about_code


def with_job(first: Report, more: Report) -> Report:
    """Return `first` with the decisions, counts, evidence, coverage and warnings of `more`."""
    verdicts, found = dict(first.verdicts), decided_in(more, first)
    if any(prop.sort is Sort.NO_RAISE for prop in found):  # Each search has its own such property.
        verdicts = {prop: e for prop, e in verdicts.items() if prop.sort is not Sort.NO_RAISE}
    ran = {**first.handlers, **{name: True for name, has_run in more.handlers.items() if has_run}}
    is_whole = more.stopped in ENDED_BY_ITSELF
    shown: list[str] = [e for e in missing_in(first) if is_whole and e not in missing_in(more)]
    warnings = [each for each in first.warnings if each not in shown]
    of_job = as_notes(more.warnings, NoteKind.WARNING)
    new = [note for note in of_job if not _is_lack_of_job(note) and note not in warnings]
    kept = new[: max(0, _WARNINGS_MAX - len(warnings))]
    # A doubt is kept in any case, but only once for each property and answer.
    doubted = {(e.subject, e.answer) for e in first.notes if e.is_doubt}
    for note in new:
        if note.is_doubt and note not in kept and (note.subject, note.answer) not in doubted:
            kept.append(note)
    evidence = first.evidence or more.evidence
    if first.evidence and more.evidence:
        evidence = first.evidence + more.evidence
    coverage = first.coverage or more.coverage
    if first.coverage and more.coverage:
        coverage = first.coverage | more.coverage
    return replace(
        first,
        coverage=coverage,
        verdicts=verdicts | found,
        steps=first.steps + more.steps,
        runs=first.runs + more.runs,
        seconds=first.seconds + more.seconds,
        warnings=(*warnings, *kept),
        held_fixed=(*dict.fromkeys((*first.held_fixed, *more.held_fixed)),),
        handlers=ran,
        evidence=evidence,
    )
