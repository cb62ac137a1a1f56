"""The cap on time holds in every phase of a check, and the output says what it has cut short."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from happysim import Broken
from happysim.front.reporting import reporter, trace_commands
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.screen import Screen
from happysim.runner.time_shares import TimeShares
from happysim.sandbox import cap
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.spec import budget as budgets
from happysim.spec.scenario import scenario_of
from happysim.step.process import NodeProcess
from happysim.trace.explanation import explain
from tests.search.shrinking.test_quick import small
from tests.support.tables import slow_case

BUDGET = 5
COUNTERS = """
from happysim import Node, World, action, always, bounded, uniform

class Counter(Node):
    n: int = 0

    @action
    def count(self, host):
        self.n += 1

@bounded(by=uniform(seed=1))
def counters():
    return World.of(*map(Counter, "abcde"))

@always(counters)
def test_small(world):
    return world["a"].n < 4
"""
WIDE_STEP = """
from happysim import Node, World, action, always

class Dice(Node):
    total: int = 0

    @action
    def roll(self, host):
        self.total = sum(host.choose(range(6)) for _ in range(30))

@always(lambda: World.of(Dice("dice")))
def test_sum(world):
    return world["dice"].total >= 0
"""


@pytest.fixture
def clock(monkeypatch):
    """Give all caps a CPU clock that only the test moves, so that load changes nothing."""
    clock = SimpleNamespace(now=0.0)
    times = SimpleNamespace(process_time=lambda: clock.now, perf_counter=lambda: 0.0)
    monkeypatch.setattr(cap, "time", times)
    return clock


def endless(clock):
    """Return a function that uses up any cap, and then never returns or looks at a limit."""

    def work(*arguments, **keywords):
        clock.now += 1e6
        while True:
            pass

    return work


def checked(project, model, *options):
    project.write("p.py", model)
    said = project.run("check", "p.py", "--workers", "1", "--budget", str(BUDGET), *options)
    return said, " ".join(f"{said.out} {said.err}".split())


@pytest.mark.slow
def test_the_cap_ends_one_step_of_countless_short_calls(project, clock, monkeypatch):
    run_once = NodeProcess._run_once

    def slowly(*arguments):
        clock.now += 0.01
        return run_once(*arguments)

    monkeypatch.setattr(NodeProcess, "_run_once", slowly)
    said, text = checked(project, WIDE_STEP, "--json")
    (result,) = json.loads(said.out)["results"]
    assert (result["status"], result["details"]["budget"]["capped"]) == ("passed", True)
    assert "CPU seconds for each budget cut this search" in text


@pytest.mark.parametrize(
    ("owner", "name", "message"),
    [
        (reporter, "shrink_and_prove", "shrinking was cut short by the cap on time"),
        slow_case(explain, "_replayed", "what this run needs was cut short"),
        slow_case(reporter, "drawing", "not drawn: cut short by the cap on time"),
        slow_case(trace_commands, "trace_of", "not saved: cut short by the cap"),
    ],
)
def test_a_phase_that_never_ends_is_cut_short_and_the_others_go_on(
    project, clock, monkeypatch, owner, name, message
):
    monkeypatch.setattr(owner, name, endless(clock))
    said, text = checked(project, COUNTERS)
    assert said.code == 1
    assert message in text
    assert "interrupted" not in text
    assert ("n: 3 -> 4" in text.replace("→", "->")) is (name != "drawing")
    assert ("replay: happysim replay" in text) is (name != "trace_of")


@pytest.mark.slow
@pytest.mark.parametrize("returns", [True, False])
def test_a_capped_shrinker_leaves_its_best_run(project, clock, monkeypatch, returns):
    attempt = DeltaDebugger.attempt

    def slow_after_a_gain(*arguments):
        is_kept = attempt(*arguments)
        if is_kept and returns:
            clock.now = 0.6 * budgets.cap_seconds_of(BUDGET)  # It is asked to stop, not forced to.
        elif is_kept:
            endless(clock)()
        return is_kept

    monkeypatch.setattr(DeltaDebugger, "attempt", slow_after_a_gain)
    _, text = checked(project, COUNTERS)
    found = int(text.partition("violated in ")[2].split()[0])
    drawn = int(text.partition("Broken (in ")[2].split()[0])
    assert drawn < found
    assert "1-minimal" not in text
    assert "`happysim shrink TRACE` goes on" in text


@pytest.mark.slow
def test_pytest_has_the_same_caps(pytester, clock, monkeypatch):
    monkeypatch.setattr(reporter, "shrink_and_prove", endless(clock))
    pytester.makepyfile(test_counters=COUNTERS)
    result = pytester.runpytest_inprocess()
    result.assert_outcomes(failed=1)
    assert "shrinking was cut short by the cap on time" in result.stdout.str()


@pytest.mark.parametrize("searched", [0, 0.5, 1.1])
def test_a_search_and_five_slow_phases_get_one_and_a_half_caps(clock, searched):
    scenario = scenario_of(small.scenario)
    whole = budgets.cap_seconds_of(BUDGET)
    shares = TimeShares()
    with shares.searching(scenario, BUDGET):
        clock.now += searched * whole
    for _ in range(5):
        with shares.phase(scenario) as share:
            assert share.seconds > 0
            clock.now += 0.999 * share.seconds
    assert whole < clock.now < 1.5 * whole


def test_without_a_budget_no_phase_has_a_cap():
    shares = TimeShares()
    with shares.searching(small.scenario, None), shares.phase(small.scenario) as share:
        assert share.seconds == float("inf")


@pytest.mark.parametrize("wants_proof", [False, True])
def test_the_watchdog_spares_a_search_that_has_no_limit(clock, wants_proof):
    budget = budgets.Budget(BUDGET, wants_proof)
    budget.begin(1, [small])
    clock.now += 2 * budget.cap_seconds
    assert (budget.hard_cap.left > 0) is wants_proof


@pytest.mark.parametrize("is_sigterm", [False, True])
def test_only_sigterm_leaves_the_first_diagram_as_little_time_as_the_rest(monkeypatch, is_sigterm):
    limits = []
    monkeypatch.setattr(reporter, "was_sigterm", lambda: is_sigterm)
    monkeypatch.setattr(
        Reporter, "_limited", lambda _, seconds: nullcontext(limits.append(seconds))
    )
    piped = Reporter(Screen(lambda text: None, None))
    piped.interrupt()
    verdict = Broken(small, schedule=())
    assert [piped._drawn(lambda: "diagram", verdict) for _ in range(2)] == ["diagram"] * 2
    assert (limits[0] == limits[1]) is is_sigterm
