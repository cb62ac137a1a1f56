"""A series of jobs draws its conclusions from how they have ended."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from happysim import (
    Holds,
    PropertyError,
    Unknown,
    World,
    always,
    check,
    explore,
    reachable,
    uniform,
)
from happysim.cluster.job_pool import DIED
from happysim.model.note import Note, NoteKind
from happysim.runner.seeded_jobs import Job, JobError
from happysim.runner.series import KINDS_MAX, Series
from happysim.sandbox.watchdog import Hang
from happysim.spec.property import NO_RAISE, no_handler_raises
from happysim.spec.report import JobOutcome, JobTotals, Report
from tests.runner.results import Dial, invariant, report_of, result_of, search_of, violation

SAFE, OTHER = invariant("safe"), invariant("other")
CLEAN = result_of(Unknown(SAFE))


def dial():
    return World.of(Dial("a"))


def series_of(prop, report):
    return Series(SimpleNamespace(properties=[prop], scenario=prop.scenario), report, goes_on=True)


def test_a_check_that_has_made_no_run_warns():
    prop = always(dial)(lambda world: True)
    nothing = Report.empty(prop.scenario, [prop], "seconds")
    one_run = explore(prop.scenario, prop, by=uniform(runs=1, steps=3))
    for report, warns in (nothing, True), (one_run, False):
        warnings = series_of(prop, report)._with_conclusions(report).warnings
        assert any("before the first run" in note for note in warnings) is warns


def test_a_counterexample_that_is_shrunk_to_another_kind_is_a_finding_too():
    prop = always(dial)(lambda world: world["a"].count < 2 or "it overflows")
    series = series_of(prop, explore(prop.scenario, prop))
    verdict = check(prop)
    series.add_shrunk(verdict)
    series.add_shrunk(replace(verdict, reason="it is stale"))
    counts = {finding.verdict.reason: finding.count for finding in series.findings.values()}
    assert counts == {"it overflows": 1, "it is stale": 1}


def undecided(*properties, goes_on=False):
    report = report_of(*map(Unknown, properties), runs=1_000, steps=1)
    return Series(search_of(*properties), report, goes_on)


def give(series, result, **options):
    """Let the next job of `series` end with `result`, and return whether that is news."""
    return series.take(Job(series.search, 7, series.totals.jobs + 1, **options), result)


def hung_for(seconds):
    hang = Hang("a.up did not return")
    hang.seconds = seconds
    warning = Note(NoteKind.WARNING, "the search hung", detail=hang)
    return result_of(Unknown(SAFE), stopped="seconds", warnings=(warning,))


def test_clean_jobs_add_up_and_say_when_the_last_new_state_turned_up():
    series = undecided(SAFE)
    assert not give(series, result_of(Unknown(SAFE), states=(1, 2)))
    assert (
        series.report[SAFE].reason == "no violation in 1,010 runs; new states were still turning up"
    )
    for states in (3,), (1, 3), (2,):
        assert not give(series, result_of(Unknown(SAFE), states=states))
    assert series.report.jobs == JobTotals(7, 4, 40, 200, 2, {}, {JobOutcome.CLEAN: 4})
    assert (
        series.report[SAFE].reason
        == "no violation in 1,040 runs; no new state turned up after job 2"
    )
    assert (series.is_open, series.findings, series.report.warnings) == (True, {}, ())


def test_a_goal_that_no_job_reaches_is_said_to_be_not_reached():
    goal = reachable(dial)(lambda world: False)
    series = undecided(goal)
    give(series, result_of(Unknown(goal)))
    assert series.report[goal].reason.startswith("not reached in 1,010 runs")
    assert give(series, result_of(Holds(goal, schedule=())))
    assert (series.report[goal].holds, series.is_open, series.findings) == (True, False, {})


@pytest.mark.parametrize("goes_on", [False, True])
def test_a_violation_names_its_job_and_ends_the_series_unless_that_goes_on(goes_on):
    series = undecided(SAFE, OTHER, goes_on=goes_on)
    give(series, CLEAN)
    assert give(series, result_of(violation(SAFE), Unknown(OTHER)))
    (finding,) = series.findings.values()
    assert (finding.text, finding.job, finding.prop, finding.count) == ("it overflows", 2, SAFE, 1)
    assert series.report[SAFE].notes == finding.verdict.notes == ("found by job 2 with the seed 7",)
    assert series.totals.found == {"safe": 2}
    assert series.totals.outcomes == {JobOutcome.CLEAN: 1, JobOutcome.FOUND: 1}
    assert (series.report[OTHER].unknown, series.is_open) == (True, goes_on)


def test_only_a_new_kind_or_a_shorter_run_is_news():
    series = undecided(SAFE, goes_on=True)
    found = [("1 is lost", 5), ("2 is lost", 5), ("3 is lost", 4), ("4 is lost", 6), ("late", 9)]
    news = [give(series, result_of(violation(SAFE, *failure))) for failure in found]
    assert news == [True, False, True, False, True]
    findings = [(kept.job, kept.count, kept.verdict.reason) for kept in series.findings.values()]
    assert findings == [(1, 4, "3 is lost"), (5, 1, "late")]
    assert series.is_open


def test_the_kinds_of_each_property_are_limited():
    series = undecided(SAFE, OTHER, goes_on=True)
    for length in range(KINDS_MAX):
        assert give(series, result_of(violation(SAFE, "o" * (length + 1) + "h")))
    assert not series.overflowed
    assert not give(series, result_of(violation(SAFE, "one more")))
    assert give(series, result_of(violation(OTHER)))
    assert (len(series.findings), series.overflowed) == (KINDS_MAX + 1, {"safe"})


def test_known_kinds_neither_use_up_the_limit_nor_are_left_out():
    series = undecided(SAFE, goes_on=True)
    series.is_known = lambda prop, kind: kind.startswith("old")
    for word in "old", "new", "older":
        for length in range(KINDS_MAX):
            assert give(series, result_of(violation(SAFE, word + "x" * length)))
    assert (len(series.findings), series.overflowed) == (3 * KINDS_MAX, set())


def test_a_later_report_of_the_ordinary_check_keeps_the_jobs_and_counts_a_violation_once():
    series = undecided(SAFE, OTHER, goes_on=True)
    give(series, result_of(violation(SAFE), Unknown(OTHER)))
    give(series, CLEAN)
    for _ in range(2):
        series.take_ordinary(report_of(Unknown(SAFE), violation(OTHER), runs=5))
    assert (series.report[SAFE].broken, series.report[OTHER].broken) == (True, True)
    assert (series.report.runs, series.report.jobs.jobs) == (25, 2)
    assert [(kept.job, kept.count) for kept in series.findings.values()] == [(1, 1), (0, 1)]


def test_a_shrunk_counterexample_is_no_finding_if_a_job_has_found_it():
    series = undecided(SAFE, goes_on=True)
    give(series, result_of(violation(SAFE)))
    series.add_shrunk(violation(SAFE, "it is stale"))
    assert [finding.text for finding in series.findings.values()] == ["it overflows"]


@pytest.mark.parametrize(
    ("disregarded", "kept"), [([SAFE], ["other", NO_RAISE]), ([SAFE, OTHER], [])]
)
def test_exceptions_are_disregarded_only_with_all_properties(disregarded, kept):
    series = undecided(SAFE, OTHER, goes_on=True)
    result = result_of(*map(violation, (SAFE, OTHER, no_handler_raises(SAFE.scenario))))
    give(series, result)
    series.disregard(disregarded)
    assert [finding.prop.name for finding in series.findings.values()] == kept
    assert not give(series, result)
    assert [finding.prop.name for finding in series.findings.values()] == kept


@pytest.mark.parametrize(
    ("result", "options", "outcome"),
    [
        (CLEAN, {}, JobOutcome.CLEAN),
        (result_of(Unknown(SAFE), stopped="memory"), {"is_last": True}, JobOutcome.CUT),
        (result_of(Unknown(SAFE), stopped="worker"), {}, JobOutcome.CUT),
        (result_of(Unknown(SAFE), stopped="seconds"), {}, JobOutcome.CUT),
        (result_of(Unknown(SAFE), stopped="seconds"), {"is_last": True}, JobOutcome.CLEAN),
        # A call hangs after half of its job's time, but after 1 to 5 seconds.
        (hung_for(3), {"seconds": 6}, JobOutcome.HUNG),
        (hung_for(2.9), {"seconds": 6}, JobOutcome.CUT),
        (hung_for(0.9), {"seconds": 1}, JobOutcome.CUT),
        (hung_for(5), {"seconds": 100}, JobOutcome.HUNG),
        (DIED, {}, JobOutcome.DIED),
        (JobError("oops"), {}, JobOutcome.RAISED),
        (KeyError(), {}, JobOutcome.RAISED),
    ],
)
def test_each_end_of_a_job_has_its_outcome(result, options, outcome):
    series = undecided(SAFE)
    is_finding = outcome not in (JobOutcome.CLEAN, JobOutcome.CUT)
    assert give(series, result, **options) is is_finding
    assert series.totals.outcomes == {outcome: 1}
    assert series.is_open is not is_finding
    assert (series.error is not None) is (outcome is JobOutcome.RAISED)


def test_a_lost_job_makes_open_properties_inconclusive():
    series = undecided(SAFE)
    give(series, hung_for(9))
    give(series, DIED)
    assert series.report[SAFE].reason == "job 1 with the seed 7 did not end: a.up did not return"
    assert series.report[SAFE].notes == (
        "a job has not ended as it should",
        "its runs were not checked",
    )
    assert series.report.warnings[0] == "the search hung: a.up did not return"


def test_only_the_first_hang_of_a_series_that_goes_on_is_repeated_for_its_steps(monkeypatch):
    runs = [violation(SAFE, "it hangs")]
    monkeypatch.setattr(Job, "steps_to_hang", lambda job, part, seconds: runs.pop())
    give(undecided(SAFE), hung_for(9))
    series = undecided(SAFE, goes_on=True)
    assert [give(series, hung_for(9)) for _ in range(2)] == [True, False]
    (finding,) = series.findings.values()
    assert (finding.verdict.reason, finding.count) == ("it hangs", 2)


def test_ten_lost_jobs_in_a_row_end_a_series():
    series = undecided(SAFE, goes_on=True)
    for result in (*[DIED] * 9, CLEAN, *[DIED] * 9):
        give(series, result)
        assert series.is_open
    give(series, DIED)
    assert not series.is_open


def test_an_error_keeps_its_class_and_ends_even_a_series_that_goes_on():
    series, error = undecided(SAFE, goes_on=True), ValueError("oops")
    give(series, JobError("oops", PropertyError))
    assert type(series.error) is PropertyError
    assert str(series.error) == "job 1 with the seed 7 raised an error: oops"
    give(series, error)
    assert (series.error, series.is_open) == (error, False)


def test_a_series_ends_if_nothing_is_left_to_find():
    assert not Series(search_of(SAFE), report_of(Holds(SAFE)), goes_on=True).is_open
    assert not Series(search_of(SAFE), report_of(Holds(SAFE))).is_open
    assert not Series(search_of(SAFE), report_of(Unknown(SAFE)), is_dropped=True).is_open
    for stopped, is_open in ("runs", False), ("seconds", True):
        series = undecided(SAFE)
        give(series, result_of(Unknown(SAFE), steps=0, stopped=stopped))
        assert series.is_open is is_open


def test_a_run_to_an_error_of_the_model_ends_the_series():
    prop = SAFE.over(replace(SAFE.scenario, errors={"it raised": PropertyError("it raised")}))
    series = undecided(prop, goes_on=True)
    give(series, result_of(violation(prop, "it raised")))
    give(series, result_of(violation(prop)))
    assert not series.is_open


def test_it_warns_while_more_than_half_of_the_jobs_are_unfinished():
    series, cut = undecided(SAFE), result_of(Unknown(SAFE), stopped="memory")
    warnings = []
    for result in cut, CLEAN, cut, cut:
        give(series, result)
        warnings.append([text.partition(" did")[0] for text in series.report.warnings])
    assert warnings == [["1 of 1 jobs"], [], ["2 of 3 jobs"], ["3 of 4 jobs"]]
