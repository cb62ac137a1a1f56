"""The sizes and the parts of a job, and how its report is merged into an earlier one."""

from dataclasses import dataclass, replace
from math import inf
from types import SimpleNamespace

import pytest

from happysim import (
    Broken,
    HappysimError,
    Holds,
    PropertyError,
    ProtocolError,
    Unknown,
    always,
    must_break,
    portfolio,
)
from happysim.model.note import Note, NoteKind, SampledBeyondBound, info
from happysim.runner import seeded_jobs
from happysim.runner.seeded_jobs import Job, JobError, failures_in, open_in, with_job
from happysim.search.runs.work import GUIDED_STEP, SECOND
from happysim.search.strategies.guided import Guided
from happysim.spec.evidence import Evidence
from happysim.spec.judging.skipped_failures import is_skipped
from happysim.spec.property import no_handler_raises
from happysim.spec.scenario import Turn
from happysim.spec.witness import Missing
from tests.runner.results import invariant, report_of, search_of, violation

SAFE, OTHER = invariant("safe"), invariant("other")
# The steps with which one part does all the work of a job of size 1.
ENOUGH = SECOND // 4 // GUIDED_STEP + 1


@dataclass(frozen=True)
class Seeded:
    """A strategy that has nothing but a seed."""

    seed: int = 0


@dataclass(frozen=True)
class Sampler(Seeded):
    runs: int | None = None


@dataclass(frozen=True)
class Stepper(Sampler):
    steps_max: int = 100


def parts_of(monkeypatch, job, *reports):
    """Run `job` with searches that give `reports`, the last repeatedly. Return their options."""
    calls = []

    def explore(scenario, *properties, **options):
        calls.append(SimpleNamespace(**options, skips=is_skipped(SAFE, "it overflows")))
        assert len(calls) < 30
        return reports[min(len(calls), len(reports)) - 1]

    monkeypatch.setattr(seeded_jobs, "explore", explore)
    return calls, job.run()


@pytest.mark.parametrize(
    ("policy", "max_worlds", "expected", "states"),
    [
        (Sampler(runs=10), None, Sampler(runs=40), None),
        (Sampler(runs=10), 7, Sampler(runs=40), 28),
        (Sampler(), 7, Sampler(), 28),
        (Sampler(), None, Sampler(runs=20_000), None),
        (Stepper(runs=1), None, Stepper(runs=4, steps_max=400), None),
        (Seeded(), None, Seeded(), None),
        (portfolio(), 7, Guided(workers=1, runs=20_000), None),
    ],
)
def test_the_third_job_is_four_times_the_size_of_the_search(
    monkeypatch, policy, max_worlds, expected, states
):
    job = Job(search_of(SAFE, policy=policy, max_worlds=max_worlds), 1, 3)
    (part,), _ = parts_of(monkeypatch, job, report_of(Unknown(SAFE)))
    assert part.by == replace(expected, seed=part.by.seed)
    assert (part.max_worlds, part.seconds) == (states, None)


def test_jobs_double_up_to_eight_times_and_each_has_its_own_seed(monkeypatch):
    search, policies = search_of(SAFE, policy=Sampler(runs=1)), []
    for seed, number in (1, 1), (1, 2), (1, 4), (1, 5), (2, 1), (1, 1):
        (part,), _ = parts_of(monkeypatch, Job(search, seed, number), report_of(Unknown(SAFE)))
        policies.append(part.by)
    assert [policy.runs for policy in policies] == [1, 2, 8, 8, 1, 1]
    assert len({policy.seed for policy in policies}) == 5
    assert policies[0] == policies[-1]


@pytest.mark.parametrize(
    ("stopped", "steps", "number", "runs"),
    [
        ("runs", ENOUGH // 2 + 1, 1, [1]),
        ("runs", ENOUGH // 3 + 1, 1, [1, 2, 4]),
        ("worlds", ENOUGH // 2 + 1, 2, [2, 4, 8, 16]),
        ("runs", 0, 1, [1]),
        ("seconds", 1, 1, [1]),
    ],
)
def test_a_job_with_too_little_work_goes_on_with_larger_parts(
    monkeypatch, stopped, steps, number, runs
):
    job = Job(search_of(SAFE, policy=Sampler(runs=1)), 1, number)
    parts, result = parts_of(
        monkeypatch, job, report_of(Unknown(SAFE), stopped=stopped, steps=steps)
    )
    assert [part.by.runs for part in parts] == runs
    assert len({part.by.seed for part in parts}) == len(runs)
    assert (result.report.steps, result.report.stopped) == (steps * len(runs), stopped)
    assert result.last_part == (parts[-1].by.seed, runs[-1])


def test_a_job_shares_its_time_as_a_turn(monkeypatch):
    monkeypatch.setattr(seeded_jobs, "time", SimpleNamespace(perf_counter=lambda: 100.0))
    job = Job(search_of(SAFE, policy=Seeded(), seconds=99), 1, 1, seconds=3)
    (part,), _ = parts_of(monkeypatch, job, report_of(Unknown(SAFE)))
    assert (type(part.seconds), part.seconds) == (Turn, 3)


@pytest.mark.parametrize(
    ("goes_on", "stopped", "searches"), [(True, "done", 5), (False, "done", 1), (True, "memory", 1)]
)
def test_a_job_that_goes_on_searches_again_for_other_kinds(monkeypatch, goes_on, stopped, searches):
    reasons = ["it overflows", "late", "lost", "stale", "twice", "never"]
    reports = [report_of(violation(SAFE, reason), stopped=stopped) for reason in reasons]
    job = Job(search_of(SAFE, policy=Sampler(runs=1)), 1, 2, inf, goes_on=goes_on)
    parts, result = parts_of(monkeypatch, job, *reports)
    assert [(part.by.runs, part.skips) for part in parts] == [(2, False), *[(2, True)] * 4][
        :searches
    ]
    assert [failure.kind for failure in result.failures] == reasons[:searches]
    assert str(result.report[SAFE].search_size) == "2 jobs"


def test_a_failure_that_follows_another_of_its_run_is_not_listed():
    words = {1: "early", 2: "late"}
    prop = always(SAFE.scenario)(lambda world: words.get(world["a"].count, True))
    failures = seeded_jobs._Failures()
    assert failures.take(report_of(violation(prop, "early", 1)))
    assert failures.take(report_of(violation(prop, "late", 2)))
    assert not failures.take(report_of(violation(prop, "late", 2)))
    assert [failure.kind for failure in failures.distinct] == ["early"]
    assert [failures.is_known(prop, reason) for reason in ("late", "lost")] == [True, False]


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (PropertyError("oops"), JobError("oops", PropertyError)),
        (ProtocolError("oops"), JobError("oops", ProtocolError)),
        (HappysimError("oops"), JobError("oops", HappysimError)),
        (ValueError("oops"), JobError("ValueError: oops", HappysimError)),
    ],
)
def test_a_worker_sends_an_error_as_text_with_its_class(monkeypatch, error, expected):
    def explore(*arguments, **options):
        raise error

    monkeypatch.setattr(seeded_jobs, "explore", explore)
    assert Job(search_of(SAFE, policy=Seeded()), 1, 1)() == expected


def test_a_failure_is_an_unexpected_violation_with_a_run():
    expected = must_break(invariant("expected"))
    report = report_of(violation(SAFE), Broken(OTHER, "never reached"), violation(expected))
    assert failures_in(report) == [(SAFE, "it overflows", report[SAFE])]


def test_a_proof_within_a_bound_is_open_if_runs_go_beyond_it():
    sampled = Holds(SAFE, notes=(info("runs go beyond it", detail=SampledBeyondBound()),))
    raises = Unknown(no_handler_raises(SAFE.scenario))
    assert open_in(report_of(sampled, Holds(OTHER), raises)) == [SAFE]
    assert open_in(report_of(sampled, Unknown(OTHER))) == [SAFE, OTHER]


def test_a_job_decides_only_open_properties_and_only_by_a_run():
    proved, undecided = invariant("proved"), invariant("undecided")
    first = report_of(Unknown(SAFE), violation(OTHER), Holds(proved), Unknown(undecided))
    more = report_of(violation(SAFE), violation(OTHER, "late"), violation(proved), Holds(undecided))
    assert with_job(first, more).verdicts == {**first.verdicts, SAFE: more[SAFE]}


def test_the_first_exception_replaces_the_verdict_on_exceptions():
    ordinary, early, late = (no_handler_raises(SAFE.scenario) for _ in range(3))
    merged = report_of(Holds(ordinary))
    assert [*with_job(merged, report_of(Unknown(early))).verdicts] == [ordinary]
    for prop in early, late:
        merged = with_job(merged, report_of(violation(prop)))
        assert [*merged.verdicts] == [early]


def test_counts_evidence_and_handlers_add_up():
    first = report_of(
        Unknown(SAFE),
        steps=5,
        runs=2,
        seconds=1.0,
        handlers={"a": True, "b": False, "c": False},
        held_fixed=("x",),
        evidence=Evidence(2, {"crashes": 1}),
        coverage={"up"},
    )
    more = report_of(
        Unknown(SAFE),
        steps=7,
        runs=3,
        seconds=2.5,
        handlers={"a": False, "b": True, "c": False},
        held_fixed=("y", "x"),
        evidence=Evidence(3, {"crashes": 2}),
        coverage={"down"},
    )
    merged = with_job(first, more)
    assert (merged.steps, merged.runs, merged.seconds) == (12, 5, 3.5)
    assert merged.handlers == {"a": True, "b": True, "c": False}
    assert (merged.held_fixed, merged.coverage) == (("x", "y"), {"up", "down"})
    assert merged.evidence == Evidence(5, {"crashes": 3})
    bare = report_of(Unknown(SAFE))
    for merged in with_job(first, bare), with_job(bare, first):
        assert (merged.evidence, merged.coverage) == (first.evidence, {"up"})


NO_COMMIT = Note(NoteKind.VACUOUS, "no commit", detail=Missing("commits"))


@pytest.mark.parametrize(
    ("before", "of_job", "after"),
    [
        ([NO_COMMIT], {"stopped": "runs"}, []),
        ([NO_COMMIT], {"stopped": "seconds"}, [NO_COMMIT]),
        ([NO_COMMIT], {"warnings": (NO_COMMIT,)}, [NO_COMMIT]),
        ([], {"warnings": (NO_COMMIT,)}, []),
        ([*"ab"], {"warnings": (*"bcdefg",)}, [*"abcde"]),
        ([*"abcdef"], {"warnings": (*"ghi",)}, [*"abcdef"]),
    ],
)
def test_a_job_lifts_the_warnings_that_it_refutes_and_adds_a_few(before, of_job, after):
    first = report_of(Unknown(SAFE), warnings=tuple(before))
    assert [*with_job(first, report_of(Unknown(SAFE), **of_job)).warnings] == after


def test_the_start_of_each_run_counts_as_work(monkeypatch):
    job = Job(search_of(SAFE, policy=Sampler(runs=1)), 1, 1)
    report = report_of(Unknown(SAFE), stopped="runs", steps=1, runs=ENOUGH // 30)
    parts, _ = parts_of(monkeypatch, job, report)
    assert len(parts) == 1


def test_a_strategy_that_samples_beyond_its_bound_gives_the_jobs_only_that_sample(monkeypatch):
    class Prover(Seeded):
        def sample_beyond_bound(self):
            return Sampler(runs=3)

    job = Job(search_of(SAFE, policy=Prover()), 1, 2)
    (part,), _ = parts_of(monkeypatch, job, report_of(Unknown(SAFE)))
    assert part.by == Sampler(part.by.seed, runs=6)
