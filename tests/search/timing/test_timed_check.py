"""A verdict under a timing needs a run with possible times, or says why there is no proof."""

from __future__ import annotations

import pytest

from happysim import Broken, Holds, always, bfs, explore, portfolio, reachable, replay, uniform
from happysim.errors import ScheduleError
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.timing.strategy import TimedCheck, UnderTiming
from happysim.spec.budget import Outlook
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.scenario import Bounds
from tests.search.timing.test_searches import below, has_ticks, is_true, ticker

NS = 10**9
TICK = "fire n tick"
FINE, GOAL = always(ticker())(is_true), reachable(ticker())(has_ticks(9))


def check_of(prop=FINE, chosen=None, **bounds):
    search = CheckedSearch(prop.scenario, [prop], Bounds(**bounds))
    return TimedCheck(UnderTiming(bfs(), chosen or portfolio(workers=1)), search, None)


@pytest.mark.parametrize("times", [(None, None, None), (0, 0, 0), (NS, 2 * NS, 3 * NS)])
def test_a_candidate_gets_possible_times_and_ends_at_its_violation(times):
    prop = always(ticker())(below(2))
    check, schedule = check_of(prop), tuple(Choice.parse(TICK, at) for at in times)
    assert not check._confirm(prop, "", schedule[:1], "a live run")
    assert check._confirm(prop, "", schedule, "a live run")
    broken = check.verdicts[prop]
    assert ([step.at for step in broken.schedule], broken.course.until) == ([NS, 2 * NS], 2 * NS)
    assert broken.notes == ("found by a live run",)


def test_a_replay_takes_only_its_own_steps():
    prop = always(ticker())(below(2))
    assert explore(prop.scenario, prop, by=replay([TICK, TICK]))[prop].broken
    report = explore(prop.scenario, prop, by=replay([TICK]))
    assert report[prop].reason == "not violated on this schedule, at times that are possible"
    assert report.stopped == "schedule"


def test_a_replay_names_a_step_that_it_has_left_out():
    prop = always(ticker())(below(2))
    verdict = explore(prop.scenario, prop, by=replay([TICK, f"{TICK}s"]))[prop]
    assert verdict.reason.endswith(f"which lacks step 2, `{TICK}s`")
    with pytest.raises(ScheduleError, match="step 2, `tock`"):
        explore(prop.scenario, prop, by=replay([TICK, "tock"]))


@pytest.mark.parametrize(
    ("prop", "runs", "declined", "start"),
    [
        (FINE, 0, "", "no violation was found"),
        (FINE, 2, "", "no violation in 2 timed runs"),
        (GOAL, 0, "", "not reached"),
        (GOAL, 1, "", "not reached in 1 timed run"),
        (FINE, 0, "of time", "no violation was found; not proved, because of time"),
        (FINE, 2, "of time", "no violation in 2 timed runs; only sampled, because of time"),
    ],
)
def test_an_unknown_verdict_counts_its_runs_and_says_why(prop, runs, declined, start):
    check = check_of(prop)
    check.samplers[0].runs, check.untimed.declined[prop] = runs, declined
    assert check._unknown(prop, "done").reason == start


def test_an_unknown_verdict_names_an_exception_or_a_better_strategy():
    check = check_of(chosen=bfs())
    assert check._unknown(FINE, "done").reason.endswith("; the default strategy makes timed runs")
    no_raise = check.search.properties[-1]
    check.verdicts[no_raise] = Broken(no_raise)
    assert check._unknown(FINE, "done").reason.startswith("a handler raised, so some states")
    assert check.report().stopped == "done"


def test_the_outlook_is_that_of_the_best_search_that_can_still_prove():
    check = check_of()
    untimed, zones, _ = check.proofs
    untimed.outlook, zones.outlook = lambda: Outlook.ENDING, lambda: Outlook.UNCLEAR
    outlooks = [check.outlook()]
    for search in untimed, zones:
        search.declined[FINE] = ""
        outlooks.append(check.outlook())
    assert outlooks == [Outlook.ENDING, Outlook.UNCLEAR, Outlook.ENDLESS]


def test_a_random_strategy_makes_just_its_runs_and_proves_nothing():
    report = check_of(chosen=uniform(runs=3, workers=1)).report()
    assert (report.runs, report.stopped, report[FINE].unknown) == (3, "runs", True)


@pytest.mark.parametrize(
    ("stopped", "depth", "is_declined", "is_named"),
    [
        ("budget", 1, False, True),
        ("budget", 0, False, False),
        ("budget", 1, True, False),
        ("seconds", 1, False, False),
    ],
)
def test_a_sample_names_the_depth_that_was_checked_in_full(stopped, depth, is_declined, is_named):
    check = check_of()
    check.untimed.explored.depth = depth + 2
    check.untimed.declined = {FINE: ""} if is_declined else {}
    reason = check._unknown(FINE, stopped).reason
    assert ("; no violation in any run of up to" in reason) == is_named


@pytest.mark.parametrize("is_decided", [False, True])
def test_a_suspected_stall_is_a_doubt_only_while_its_property_is_undecided(is_decided):
    check = check_of(chosen=uniform(runs=1, workers=1))
    suspicion = check._suspicions[FINE] = Suspicion("its counter still grows", "", steps=9)
    if is_decided:
        check.verdicts[FINE] = Holds(FINE)
    assert (suspicion.note_on(FINE) in check.report().warnings) == (not is_decided)
