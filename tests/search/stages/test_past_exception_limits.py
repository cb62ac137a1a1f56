"""Which searches follow an exception, with which limits, and how their reports are joined."""

from __future__ import annotations

import pytest

from happysim import always, bfs, eventually, monitor, quiescent, step_always, uniform
from happysim.errors import ScenarioError
from happysim.model.choice import Choice
from happysim.model.raised import AfterRaise
from happysim.search.stages.past_exceptions import FurtherSearches, ends_early, without_proofs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.validation import _restarts_without_crash
from happysim.spec.budget import SECOND, Budget
from happysim.spec.property import no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Broken, Holds, Unknown
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel
SAFE = always(chain)(lambda world: True)
NO_RAISE = no_handler_raises(SAFE.scenario)
NOT_EXPLORED = "a handler raised, so some states were not explored"
AROUND, CRASHES = AfterRaise.END, AfterRaise.CRASH


class Safe:
    def __call__(self, world, name):
        return True


class Live(Safe):
    def is_hot(self):
        return False


def further(
    prop=SAFE, stopped=None, complete=False, verdict=Holds, later_stop=None, size=1, **bounds
):
    """Return the joined report, and the bounds of each further search by what follows a raise."""
    calls = {}

    def search(scenario, properties, bounds):
        calls[scenario.after_raise] = bounds
        verdicts = {each: verdict(each) for each in properties}
        return Report(scenario, verdicts, 50, 60, 7, 2.0, later_stop is None, later_stop, runs=4)

    verdicts = {prop: Unknown(prop), NO_RAISE: Broken(NO_RAISE, schedule=())}
    first = Report(
        prop.scenario, verdicts, 5 * size, 6, 2, 1.0 * size, complete, stopped, runs=size
    )
    searches = FurtherSearches(first, [*verdicts], Bounds(**{"by": bfs(), **bounds}), search)
    return searches.joined_report(), calls


@pytest.mark.parametrize(
    ("prop", "searches"),
    [
        (SAFE, [AROUND, CRASHES]),
        (step_always(chain)(lambda before, after: True), [AROUND, CRASHES]),
        (monitor(chain)(Safe), [AROUND, CRASHES]),
        (monitor(chain)(Live), [AROUND]),
        (quiescent(chain)(lambda world: True), [AROUND]),
        (eventually(chain)(lambda world: True), [AROUND]),
    ],
    ids=["always", "step", "monitor", "hot monitor", "quiescent", "eventually"],
)
def test_only_safety_is_checked_with_dead_nodes_and_nothing_is_proved(prop, searches):
    report, calls = further(prop)
    assert [*calls] == searches
    assert report[prop] == Unknown(prop, reason=NOT_EXPLORED)
    assert report[NO_RAISE].broken


@pytest.mark.parametrize(
    ("options", "searches"),
    [
        ({"complete": True}, [CRASHES]),
        ({"stopped": "memory"}, []),
        ({"stopped": "interrupt"}, []),
        ({"seconds": 0.5}, []),
        ({"later_stop": "interrupt"}, [AROUND]),
        ({"verdict": lambda prop: Broken(prop, schedule=())}, [AROUND]),
        ({"by": uniform(seed=1, runs=5)}, [CRASHES]),
    ],
)
def test_a_search_is_left_out_if_it_is_needless_or_too_late(options, searches):
    assert [*further(**options)[1]] == searches


@pytest.mark.parametrize(
    ("limit", "parts"),
    [(None, [100_000, 100_000]), (40_000, [4_000, 1_000]), (600, [500, 500]), (30, [30, 30])],
)
def test_a_tenth_and_a_fortieth_of_the_states_are_spent_but_not_too_few(limit, parts):
    assert [
        bounds.max_worlds for bounds in further(max_worlds=limit, size=10**6)[1].values()
    ] == parts


def test_time_and_runs_are_shared_likewise():
    calls = further(seconds=4000, coverage=True, size=2000)[1].values()
    limits = [(bounds.seconds, bounds.max_worlds, bounds.coverage) for bounds in calls]
    assert limits == [(400, None, False), (100, None, False)]
    for runs, part in (5, 5), (20, 10), (1000, 100):
        [bounds] = further(by=uniform(seed=1, runs=runs, workers=2))[1].values()
        assert (bounds.by.runs, bounds.by.workers, bounds.max_worlds) == (part, 1, None)


@pytest.mark.parametrize(
    ("size", "states", "seconds", "runs"), [(1, 10_000, 2, 100), (16_000, 20_000, 4_000, 4_000)]
)
def test_a_quarter_of_the_search_so_far_is_spent_above_a_floor(size, states, seconds, runs):
    bounds = further(size=size, max_worlds=10**9, seconds=10**6)[1][AROUND]
    assert (bounds.max_worlds, bounds.seconds) == (states, seconds)
    assert further(size=size, by=uniform(seed=1, runs=10**6))[1][CRASHES].by.runs == runs


@pytest.mark.parametrize(("spent", "left"), [(0, 0.2), (4, 1), (15, 2)])
def test_a_quarter_of_the_spent_budget_is_left_above_a_floor_and_below_a_tenth(spent, left):
    budget = Budget(20)
    budget.work = int(spent * SECOND)
    assert further(budget=budget)[1][AROUND].budget.seconds == pytest.approx(left)


def test_states_are_counted_once_and_runs_are_added():
    def counts(report):
        return report.worlds, report.steps, report.depth, report.runs, report.seconds

    report, _ = further(stopped="worlds")
    assert (counts(report), report.complete, report.stopped) == ((50, 60, 7, 9, 5), True, None)
    report, _ = further(stopped="worlds", later_stop="seconds")
    assert (report.complete, report.stopped) == (False, "worlds")
    report, _ = further(stopped="runs", by=uniform(seed=1, runs=5))
    assert (counts(report), report.stopped) == ((55, 66, 2, 5, 3), "runs")


def test_an_error_in_a_further_search_is_only_a_warning():
    def fail(prop):
        raise ScenarioError("no")

    report, _ = further(complete=True, verdict=fail)
    assert report.warnings == ("the search past the exception was given up: no",)
    assert report[NO_RAISE].broken


def test_only_an_exhaustive_strategy_without_a_limit_goes_on_past_an_exception():
    assert not ends_early(Bounds(by=bfs()))
    assert not ends_early(Bounds(by=bfs(checkpoint="file"), max_worlds=5))
    assert ends_early(Bounds(by=bfs(), max_worlds=5))
    assert ends_early(Bounds(by=bfs(), seconds=5))
    assert ends_early(Bounds(by=Portfolio()))
    assert ends_early(Bounds(by=uniform(seed=1, runs=5)))


def test_only_a_verdict_with_a_run_survives_an_ignored_exception():
    def after(verdict):
        return without_proofs(Report(SAFE.scenario, {SAFE: verdict}, 1, 1, 1, 1.0, True))[SAFE]

    for verdict in Holds(SAFE, schedule=()), Broken(SAFE, schedule=()), Unknown(SAFE, reason="x"):
        assert after(verdict) is verdict
    assert after(Holds(SAFE)) == after(Broken(SAFE)) == Unknown(SAFE, reason=NOT_EXPLORED)


@pytest.mark.parametrize(
    ("steps", "has_raised"),
    [
        ("crash a; restart a; crash a; restart a", False),
        ("act a go crashing at sync 1; restart a", False),
        ("crash b; restart a", True),
        ("act a go; restart a", True),
        ("crash a; restart a; restart a", True),
    ],
)
def test_a_restart_without_a_crash_shows_that_a_node_has_raised(steps, has_raised):
    assert _restarts_without_crash(tuple(map(Choice.parse, steps.split("; ")))) == has_raised
