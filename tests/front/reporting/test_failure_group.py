"""One bug gets one report: a diagram of the shortest counterexample, and a line for the others."""

from __future__ import annotations

import json
import re
import shlex
from dataclasses import replace
from functools import partial

import pytest

from happysim import Node, World, action, always, bfs, check
from happysim.front.commands import check_results
from happysim.front.reporting import reporter, search_listener
from happysim.front.reporting.failure_group import Failure, FailureGroup
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.screen import Screen
from happysim.model.choice import Choice, Kind
from tests.support.tables import slow_case

DIALS = """
from happysim import Node, World, action, always, eventually, simulated, at, on, bfs, bounded
from happysim.suites import Case, Suite

class Dial(Node):
    most: int
    up: int = 0
    down: int = 0

    @action(when=lambda self: self.up < self.most and not self.down)
    def turn_up(self, host):
        self.up += 1

    @action(when=lambda self: self.down < self.most and not self.up)
    def turn_down(self, host):
        self.down += 1

def below(field, limit):
    def holds(world):
        return getattr(world["a"], field) < limit or f"{field} has reached {limit}"
    return lambda scenario: always(scenario)(holds)

def case(name, limit):
    checks = {"low": below("up", limit), "also_low": below("up", limit)}
    return Case(name, lambda: World.of(Dial("a", 60)), checks | {"high": below("down", limit + 1)})

def dial():
    return World.of(Dial("a", 60))
"""
SUITE = DIALS + 'mine = Suite("dials", [case("far", 7), case("near", 2)])\n'
DIAGRAM = re.compile(r"^. broken", re.MULTILINE)
POINTER = "mine.also_low[near]: Broken (in 2 steps, shortest) on the same run as mine.low[near]"
APART = "mine.high[near]: Broken (in 3 steps, shortest) on another run: down has reached 3"


@pytest.mark.slow
def test_a_suite_shrinks_and_draws_only_its_shortest_counterexample(project, monkeypatch):
    shrunk = []
    monkeypatch.setattr(reporter, "shrink_and_prove", lambda v, *_: shrunk.append(v.of.name) or v)
    project.write("dials.py", SUITE)
    said = project.run("check", "dials.py")
    assert (said.code, shrunk, len(DIAGRAM.findall(said.out))) == (1, ["mine.low[near]"], 1)
    assert "\nmine.low[near]: Broken (in 2 steps, shortest)\n" in said.out
    assert POINTER in said.out
    assert APART in said.out
    assert "mine.low[far]: Broken (in 7 steps, shortest) on another run" in said.out
    assert said.out.endswith("0 passed, 6 failed, 0 inconclusive\n")


@pytest.mark.slow
@pytest.mark.parametrize(("second", "diagrams"), [(6, 1), (2, 2)])
def test_a_slow_suite_draws_its_first_failure_at_once_and_later_only_a_much_shorter_one(
    project, monkeypatch, second, diagrams
):
    monkeypatch.setattr(check_results, "_LONG", 0.0)
    project.write("dials.py", SUITE.replace('"near", 2', f'"near", {second}'))
    said = project.run("check", "dials.py")
    assert said.out.startswith("mine.low[far]: Broken (in 7 steps, shortest)\n")
    assert len(DIAGRAM.findall(said.out)) == diagrams
    assert said.out.endswith("0 passed, 6 failed, 0 inconclusive\n")


@pytest.mark.slow
def test_the_printed_commands_draw_the_rest_and_every_failure_has_a_trace(project):
    project.write("dials.py", SUITE)
    said = project.run("check", "dials.py", "--json")
    results = json.loads(said.out)["results"]
    assert [len(each["run"]["steps"]) for each in results] == [7, 7, 8, 2, 2, 3]
    assert [project.run("replay", each["trace"]).code for each in results] == [1] * 6
    command = re.search("--full draws them all; to draw one: happysim (.*)", said.err)[1]
    assert "broken: down has reached 3" in project.run(*shlex.split(command)).out
    assert len(DIAGRAM.findall(project.run("check", "dials.py", "--full").out)) == 6


@pytest.mark.slow
def test_a_suite_with_many_failures_stays_within_100_lines_and_names_each_invariant(project):
    many = "{f'rule_{n}': below('up', 50 + n % 2) for n in range(24)}"
    cases = f"[Case(f's{{n}}', dial, {many}) for n in range(2)]"
    project.write("dials.py", f"{DIALS}mine = Suite('dials', {cases})\n")
    said = project.run("check", "dials.py")
    assert len(said.out.splitlines()) <= 100
    assert all(re.search(rf"rule_{n} +Broken in 2 scenarios", said.out) for n in range(24))
    assert re.search(r"and \d+ more, which the summary counts", said.out)


@pytest.mark.slow
def test_a_scenario_draws_other_failures_while_its_report_has_room(project):
    limits = {"long": ("up", 50), "low": ("up", 2), "same": ("up", 2), "high": ("down", 3)}
    limits |= {f"more_{n}": ("down", 51 + n) for n in range(4)}
    lines = (f"{name} = below{limit}(dial)\n" for name, limit in limits.items())
    project.write("dials.py", DIALS + "".join(lines))
    said = project.run("check", "dials.py").out
    titles = re.findall(r"^(\w+): Broken \(.*\)$", said, re.MULTILINE)
    assert titles == ["low", "high"]
    assert "same: Broken (in 2 steps, shortest) on the same run as low\n" in said
    assert said.count("\ndraw it: happysim shrink ") == 5
    assert len(said.splitlines()) <= 100


STUCK = """
from happysim import Node, World, bounded, eventual_synchrony, eventually, on, simulated

class Idler(Node):
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks = 1 - self.ticks
        host.set_timer("tick", seconds=1)

@bounded({by})
def idle():
    return World.of(Idler("a"))

first = eventually(idle, {fair})(lambda world: world["a"].ticks == 2)
second = eventually(idle, {fair})(lambda world: world["a"].ticks == 3)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("by", "fair"),
    [
        ("", ""),
        ("max_worlds=100", "fair=eventual_synchrony()"),
        ("by=simulated(until=5)", ""),
    ],
    ids=["lasso", "stall", "simulated"],
)
def test_two_goals_that_one_run_misses_share_its_diagram(project, by, fair):
    project.write("idle.py", STUCK.format(by=by, fair=fair))
    said = project.run("check", "idle.py")
    assert len(DIAGRAM.findall(said.out)) == 1
    assert re.search("^second: Broken .* on the same run as first$", said.out, re.MULTILINE)
    (trace,) = project.root.glob(".happysim/idle/second*.trace")
    assert project.run("replay", str(trace)).code == 1


@pytest.mark.slow
def test_pytest_draws_the_shortest_counterexample_of_a_suite_in_its_own_test(pytester):
    pytester.makepyfile(test_dials=SUITE)
    result = pytester.runpytest("-q", "-rN")
    result.assert_outcomes(failed=6)
    said = " ".join(result.stdout.str().split())
    assert len(DIAGRAM.findall(result.stdout.str())) == 1
    assert "_ mine.low[near]: Broken (in 2 steps, shortest) a 0" in said
    assert POINTER in said
    assert f"{APART} draw it: happysim shrink" in said


@pytest.mark.slow
def test_pytest_draws_the_failure_at_which_it_stops(pytester):
    pytester.makepyfile(test_dials=SUITE)
    assert "broken: up has reached 7" in pytester.runpytest("-x", "-rN").stdout.str()


@pytest.mark.slow
def test_pytest_draws_an_exception_once_for_all_the_tests_that_it_fails(pytester):
    pytester.makepyfile(test_dials=SUITE.replace("self.up += 1", "self.up += 1 // 0"))
    result = pytester.runpytest("-q", "-rN", "-k", "low")
    result.assert_outcomes(failed=4)
    assert len(DIAGRAM.findall(result.stdout.str())) == 1
    assert result.stdout.str().count("ZeroDivisionError") >= 4


ADVISED = """
from happysim import Faults, Node, World, action, always, bfs, eventually, on, simulated
from happysim.suites import Case, Suite

class Clock(Node):
    ticks: int = 0

    @action
    def tick(self, host):
        self.ticks += 1

class Alarm(Node):
    has_rung: bool = False

    def on_start(self, host):
        host.set_timer("ring", seconds=100)

    @on.timer("ring")
    def ring(self, host):
        self.has_rung = True

def clock():
    return World.of(Clock("a"), Clock("b"))

def alarm():
    return World.of(Alarm("a"), faults=Faults(crashes=1))

from happysim import Crash, at
late = simulated(until=101, faults=[at(90, Crash("a"))])

CHECKS = dict(
    grows=(clock, bfs(), lambda s: always(s)(lambda world: world["a"].ticks >= 0)),
    timed=(alarm, late, lambda s: eventually(s)(lambda w: w["a"].is_up)),
    fair=(alarm, bfs(), lambda s: eventually(s)(lambda world: world["a"].has_rung)),
)
"""


@pytest.mark.parametrize(
    ("name", "fact", "advice"),
    [
        ("grows", "Clock.ticks has grown to", "@bounded"),
        slow_case("timed", "when the run ended", "calm="),
        slow_case("fair", "no restart has to happen", "fair="),
    ],
)
def test_a_suite_gives_no_advice_to_change_its_scenarios_or_properties(
    project, monkeypatch, name, fact, advice
):
    monkeypatch.setattr(search_listener, "GROWTH_AFTER", 0.0)
    project.write(
        "advised.py",
        f"{ADVISED}make, by, state = CHECKS[{name!r}]\n"
        "from happysim import bounded\n"
        "mine = Suite('advised', [Case('case', make, {'rule': state}, by)])\n"
        "own = state(bounded(by=by)(make))\n",
    )
    for target, is_advised in ("own", True), ("mine", False):
        said = project.run("check", f"advised.py::{target}", "--max-worlds", "500", "-v")
        text = " ".join((said.out + said.err).split())
        assert (fact in text, advice in text) == (True, is_advised)


DEADLOCKED = """
import asyncio
from happysim import World, always, no_deadlock, program

async def take():
    await asyncio.get_running_loop().create_future()

async def worker():
    await asyncio.sleep(1)
    await take()

async def main():
    await asyncio.gather(worker(), asyncio.sleep(2))

def stuck():
    return World.of(program("p", main))

fine = always(stuck)(lambda world: True)
ends = no_deadlock(stuck)
"""


@pytest.mark.parametrize(
    "options", [slow_case(()), ("--full",), slow_case(("--by", "uniform", "--runs", "3"))], ids=str
)
def test_the_deadlock_of_a_program_is_reported_once_and_names_its_task(project, options):
    project.write("stuck.py", DEADLOCKED)
    said = project.run("check", "stuck.py", "--save", "traces", *options)
    assert said.code == 1
    assert "0 passed, 2 failed" in said.out
    assert "no_handler_raises" not in said.out
    assert "p is blocked: worker awaits a future (take, line 6), and nothing" in said.flat
    (trace,) = project.root.glob("traces/*/*.trace")
    assert trace.name.startswith("ends--")


VIOLATES_AND_RAISES = """
from happysim.suites.suite import Case, Suite

class Fragile(Counter):
    @action
    def fall(self, host):
        raise KeyError("lost")

def fragile():
    return World.of(Fragile("a"))

checks = {"tiny": lambda scenario: always(scenario)(lambda world: world["a"].n < 3)}
mine = Suite("s", [Case("one", fragile, checks), Case("two", counting, checks)])
"""


def test_a_slow_suite_announces_a_violation_before_it_draws_an_exception(project, monkeypatch):
    monkeypatch.setattr(check_results, "_LONG", 0.0)
    monkeypatch.setattr(check_results.CheckResults, "try_first_steps", lambda _: None)
    project.count("p.py", VIOLATES_AND_RAISES)
    said = project.run("check", "p.py", "--by", "bfs")
    assert said.out.startswith("mine.tiny[one]: violated in 3 steps; its report comes later\n")
    assert said.out.index("KeyError") < said.out.index("mine.tiny[one]: Broken")


class Stairs(Node):
    height: int = 0

    @action
    def step(self, host):
        self.height += 1

    @action
    def jump(self, host):
        self.height += 2


def stairs():
    return World.of(Stairs("a"))


@always(stairs)
def stays_low(world):
    return world["a"].height < 4


@pytest.mark.parametrize(("first", "diagrams"), [(["jump"] * 2, 1), (["step"] * 4, 2)])
def test_a_failure_is_drawn_again_only_with_a_shorter_run(tmp_path, first, diagrams):
    screen = Screen(print, partial(ProgressLog, write=print))
    group = FailureGroup(reporter.Reporter(screen, tmp_path), False, 1)
    shortest = check(stays_low, by=bfs())
    schedule = tuple(Choice(Kind.ACT, "a", what=name) for name in first)
    by_chance = replace(shortest, schedule=schedule, shortest=False, minimal=True)
    shown = [dict(group.shown({0: Failure(each)}))[0] for each in (by_chance, shortest)]
    assert len({each.text for each in shown}) == len([*tmp_path.rglob("*.trace")]) == diagrams
    assert str(shown[1].verdict) == "Broken (in 2 steps, shortest)"
