"""What a report derives from its verdicts, its notes and its jobs."""

import pytest

from happysim import Broken, Holds, Unknown, must_break
from happysim.model.note import SHARED_DRAW, UNIQUE_DRAWS, Note, NoteKind, info
from happysim.spec.property import no_handler_raises
from happysim.spec.report import JobOutcome, JobTotals
from happysim.spec.search_size import Unit
from happysim.spec.verdict import found_after, lacks_size
from tests.runner.results import invariant, report_of, violation

A, B, C = invariant("a"), invariant("b"), invariant("c")
RAISES = no_handler_raises(A.scenario)


@pytest.mark.parametrize(
    ("totals", "text"),
    [
        (JobTotals(0, 1, 2, 3, 1), "1 job, 2 runs, 3 steps; new states were still turning up"),
        (JobTotals(0, 3, 2, 3, 2), "3 jobs, 2 runs, 3 steps; new states were still turning up"),
        (
            JobTotals(
                0,
                4,
                1_000,
                2_000,
                2,
                {},
                {JobOutcome.DIED: 1, JobOutcome.FOUND: 1, JobOutcome.CUT: 2},
            ),
            "4 jobs (2 cut, 1 died), 1,000 runs, 2,000 steps; no new state turned up after job 2",
        ),
    ],
)
def test_the_totals_of_jobs_name_the_unfinished_ones(totals, text):
    assert str(totals) == text


def test_more_runs_may_decide_the_unknown_properties_unless_a_handler_has_raised():
    verdicts = Unknown(A), violation(B), Holds(C)
    assert report_of(*verdicts, Unknown(RAISES)).undecided == [A]
    assert report_of(*verdicts, violation(RAISES)).undecided == []


def test_an_expected_violation_is_not_a_failure():
    assert not report_of(violation(must_break(A)), Unknown(B), Holds(C)).has_failure
    assert report_of(Holds(A), violation(B)).has_failure


def test_a_report_is_true_without_a_verdict_on_exceptions_only_if_it_has_another():
    assert report_of(Holds(A), Unknown(RAISES))
    for report in (
        report_of(Unknown(RAISES)),
        report_of(Holds(A), violation(RAISES)),
        report_of(Holds(A), Unknown(B)),
    ):
        with pytest.raises(TypeError, match="not the report"):
            bool(report)


def test_a_warning_is_added_once_and_concerns_its_subject_or_all_properties():
    own = Note(NoteKind.VACUOUS, "a is never tested", subject="a")
    report = report_of(Holds(A), Holds(B), warnings=("slow",)).with_warnings([own, "slow"])
    assert (report.notes_on(A), report.notes_on(B)) == (("slow", own), ("slow",))
    assert report.with_warnings(["slow"]) is report


def test_an_assumption_that_can_accuse_correct_code_is_a_possible_cause_of_each_counterexample():
    shared = Note(NoteKind.ASSUMPTION, "two draws were equal", detail=SHARED_DRAW)
    unique = Note(NoteKind.ASSUMPTION, "all draws differ", detail=UNIQUE_DRAWS)
    found = Broken(A, "lost", (), notes=(info("found late"),))
    assert report_of(found, warnings=(unique,)).held_fixed == (unique,)
    report = report_of(found, Broken(B, "never"), Holds(C), warnings=(shared, "slow", unique))
    report = report.with_warnings(["late"])
    assert report.held_fixed == (shared, "only one value was tried for each UUID and token")
    assert report.warnings == ("slow", "late")
    assert report[A].notes == ("found late", "possible cause: two draws were equal")
    assert report[B].notes == report[C].notes == ()


def test_only_a_counterexample_needs_the_size_of_its_search():
    sized = found_after(violation(A), 3, Unit.RUNS)
    assert str(sized.search_size) == "3 runs"
    verdicts = violation(A), sized, Broken(A, "never"), Holds(A, schedule=()), Unknown(A)
    assert [*map(lacks_size, verdicts)] == [True, False, False, False, False]
