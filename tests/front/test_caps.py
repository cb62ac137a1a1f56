"""The cap on time holds in every phase of a check, and the output says what it has cut short."""

import itertools
import re
from contextlib import nullcontext, suppress
from types import SimpleNamespace

import pytest

from happysim import Broken, Node, World, action, always, explore
from happysim.front.reporting import reporter, time_limits, trace_commands
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.time_limits import Output, TimeLimits
from happysim.runner.samples import as_sample
from happysim.runner.time_shares import TimeShares
from happysim.sandbox import cap, watchdog
from happysim.search.liveness.graph_search import GraphSearch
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
LASSO_BESIDE_WIDE_STEP = """
from happysim import Node, World, action, eventually

class Walker(Node):
    path: str = ""
    bit: int = 0
    done: bool = False

    @action(when=lambda self: not self.path)
    def begin(self, host):
        self.path = host.choose(["loop", "."])

    @action(when=lambda self: self.path == "loop")
    def spin(self, host):
        self.bit ^= 1

    @action(when=lambda self: 0 < self.path.count(".") < 8)
    def walk(self, host):
        self.path += "."

    @action(when=lambda self: len(self.path) == 8 and not self.done)
    def roll(self, host):
        self.done = sum(host.choose(range(6)) for _ in range(30)) >= 0

@eventually(lambda: World.of(Walker("a")))
def test_done(world):
    return world["a"].done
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


@pytest.fixture
def slow_handlers(clock, monkeypatch):
    """Let each call of a handler take 10 ms on the `clock`."""
    run_once = NodeProcess._run_once

    def slowly(*arguments):
        clock.now += 0.01
        return run_once(*arguments)

    monkeypatch.setattr(NodeProcess, "_run_once", slowly)


@pytest.mark.slow
@pytest.mark.usefixtures("slow_handlers")
def test_a_search_that_spends_its_cap_on_one_step_is_inconclusive(project):
    said, text = checked(project, WIDE_STEP)
    assert said.code == 3
    assert re.search(r"Dice.roll.* had over [\d,]+ outcomes in one step", text)
    assert "may be infinite" not in text


@pytest.mark.slow
def test_a_search_whose_time_ends_inside_its_first_step_is_not_a_sample(monkeypatch):
    run_once = NodeProcess._run_once
    calls = itertools.count()

    def late_after_many_outcomes(*arguments):
        if next(calls) == 1000:
            watchdog.end_with("seconds", "")  # As at the end of a long check.
        return run_once(*arguments)

    class Dice(Node):
        total: int = 0

        @action
        def roll(self, host):
            self.total = sum(host.choose(range(6)) for _ in range(30))

    monkeypatch.setattr(NodeProcess, "_run_once", late_after_many_outcomes)
    holds = always(lambda: World.of(Dice("dice")))(lambda world: True)
    budget = budgets.Budget(BUDGET)
    report = as_sample(explore(holds.scenario, holds, budget=budget), budget)
    assert report.stopped == "seconds"
    assert budgets.budget_sample_of(report[holds]) is None


@pytest.mark.parametrize(
    ("work", "turn_began", "is_stalled"), [(0.01, 0.1, True), (0.01, 0.9, False), (0.5, 0.1, False)]
)
def test_a_capped_search_is_a_sample_unless_one_turn_took_its_time(
    clock, work, turn_began, is_stalled
):
    budget = budgets.Budget(BUDGET)
    clock.now = turn_began * budget.cap_seconds
    budget.decide(int(work * budget.limit), list, lambda: budgets.Outlook.UNCLEAR)
    clock.now = 1.1 * budget.cap_seconds
    assert budget.has_stalled() is is_stalled


@pytest.mark.slow
@pytest.mark.usefixtures("slow_handlers")
def test_the_cap_loses_no_lasso_of_the_explored_graph(project):
    said, text = checked(project, LASSO_BESIDE_WIDE_STEP)
    assert said.code == 1
    assert "spin" in text


@pytest.mark.slow
def test_a_graph_that_the_cap_leaves_unchecked_is_inconclusive(project, clock, monkeypatch):
    monkeypatch.setattr(GraphSearch, "_look_for_lasso", endless(clock))
    monkeypatch.setattr(watchdog, "running_in", lambda *_: None)  # It is not the user's code.
    monkeypatch.setattr(budgets.Budget, "has_stalled", lambda _: False)
    said, text = checked(project, LASSO_BESIDE_WIDE_STEP.replace("range(30)", "range(1)"))
    assert said.code == 3
    assert "were not checked" in text


@pytest.mark.slow
@pytest.mark.parametrize("catcher", ["handler", "property"])
def test_user_code_cannot_swallow_the_cap(clock, catcher):
    def fails(place):
        try:
            if place == catcher and not clock.now:
                endless(clock)()
        except BaseException:
            return True
        return False

    class Worker(Node):
        failed: bool = False

        @action
        def work(self, host):
            self.failed = fails("handler")

    @always(lambda: World.of(Worker("a"), allows=["state"]))
    def never_fails(world):
        return not (world["a"].failed or fails("property"))

    report = explore(never_fails.scenario, never_fails, budget=budgets.Budget(BUDGET))
    assert report[never_fails].unknown
    assert report.stopped == "budget"


@pytest.mark.slow
def test_a_search_in_which_the_cap_got_lost_proves_nothing(clock, monkeypatch):
    run_once = NodeProcess._run_once

    def swallowing(*arguments):
        with suppress(KeyboardInterrupt):
            if not clock.now:
                endless(clock)()
        return run_once(*arguments)

    class Switch(Node):
        is_on: bool = False

        @action
        def turn_on(self, host):
            self.is_on = True

    monkeypatch.setattr(NodeProcess, "_run_once", swallowing)
    monkeypatch.setattr(watchdog, "running_in", lambda *_: None)
    monkeypatch.setattr(budgets.Budget, "decide", lambda *_: budgets.Decision.GO_ON)
    holds = always(lambda: World.of(Switch("a")))(lambda world: True)
    report = explore(holds.scenario, holds, budget=budgets.Budget(BUDGET))
    assert report[holds].unknown
    assert report.has_hung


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
    total = "assert world['a'].n < 4, f'total {sum(node.n for node in world.nodes(Counter))}.'"
    _, text = checked(project, COUNTERS.replace('return world["a"].n < 4', total))
    found = int(text.partition("violated in ")[2].split()[0])
    drawn = int(text.partition("Broken (in ")[2].split()[0])
    assert drawn < found
    assert re.findall(r"total (\d+)\.", text)[-1] == str(drawn)  # Each step adds 1.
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
    budget.begin([small])
    clock.now += 2 * budget.cap_seconds
    assert (budget.hard_cap.left > 0) is wants_proof


@pytest.mark.parametrize("is_sigterm", [False, True])
def test_only_sigterm_leaves_the_first_diagram_as_little_time_as_the_rest(monkeypatch, is_sigterm):
    limits = []
    monkeypatch.setattr(time_limits, "was_sigterm", lambda: is_sigterm)
    monkeypatch.setattr(
        TimeLimits, "after_ctrl_c", lambda _, seconds: nullcontext(limits.append(seconds))
    )
    piped = TimeLimits(Screen(lambda text: None, None))
    piped.interrupt()
    verdict = Broken(small, schedule=())
    for _ in range(2):
        assert piped.attempt(lambda: "diagram", verdict, Output.DIAGRAM) == "diagram"
    assert (limits[0] == limits[1]) is is_sigterm
