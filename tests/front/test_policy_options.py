"""An option changes only its own field of a scenario's policy."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from happysim import (
    Timing,
    at,
    bfs,
    dfs,
    explore,
    guided,
    induction,
    pct,
    portfolio,
    simulated,
    smt,
    suites,
    swarm,
    uniform,
)
from happysim.faults import Crash
from happysim.front.cli import parser
from happysim.front.policy_options import PolicyOptions, policy_text
from happysim.proofs import state_sets
from happysim.spec.policy import POLICIES
from happysim.spec.witness import DefaultWork
from tests.support.tables import slow_case

LAN = Timing(latency=(0, 0.01))
FAULTS = [at(1, Crash("a"), lasting=1)]
TIMED = {"seed": 7, "runs": 3, "until": 9, "faults": FAULTS, "core": "all", "keep_going": True}
DRAWN = {**TIMED, "menu": (), "arguments": {"name": ["a"]}, "loss_max": 0.1, "calm": None}

CHANGES = [
    (simulated(**TIMED), None, {"runs": 5}, simulated(**{**TIMED, "runs": 5})),
    (simulated(**TIMED), None, {"seed": 2}, simulated(**{**TIMED, "seed": 2})),
    (simulated(**TIMED), "simulated", {"runs": 5}, simulated(**{**TIMED, "runs": 5})),
    (simulated(**TIMED), "swarm", {}, swarm(**TIMED)),
    (simulated(**TIMED), None, {"reduce": True}, simulated(**TIMED)),
    (swarm(**DRAWN), None, {"until": 4.0}, swarm(**{**DRAWN, "until": 4.0})),
    (pct(3, depth=5, steps=9), None, {"runs": 2}, pct(3, 2, 5, 9)),
    (pct(3, depth=5, steps=9), "uniform", {}, uniform(3, steps=9)),
    (bfs(reduce=True), None, {"memory": "fingerprint"}, bfs("fingerprint", reduce=True)),
    (dfs(deepening=True), "dfs", {"reduce": True}, dfs(deepening=True, reduce=True)),
    (portfolio(seconds=3), None, {"seed": 2}, portfolio(3, 2)),
    (state_sets(), None, {"seed": 2}, state_sets()),
    (induction(bool), "induction", {"workers": 1}, induction(bool)),
    (bfs(), "induction", {}, induction()),
    (smt(layers_max=2), "smt", {}, smt(layers_max=2)),
    (bfs(), None, {"seed": 2}, bfs()),
    (None, None, {}, None),
    (None, None, {"seed": 2}, portfolio(seed=2)),
    (None, None, {"reduce": True}, bfs(reduce=True)),
    (None, "swarm", {"runs": 2}, swarm(1, 2)),
]

# The count is lost only in a crash, and only the policy has one.
MODEL = """
from happysim import at, durable, simulated, swarm
from happysim.faults import Crash

class Forgetful(Node):
    starts: int = durable(0)

    def on_start(self, host):
        self.starts += 1

@bounded(by=simulated(runs=2, until=9, faults=[at(1, Crash("a"), lasting=1)]), unknown_passes=True)
def timed():
    return World.of(Forgetful("a"), allows=["no-steps"])

@always(timed)
def once(world):
    return world["a"].starts < 2

@always(timed)
def twice(world):
    return world["a"].starts < 3

@always(counting)
def small(world):
    return world["a"].n < 4
"""
EFFECTIVE = "timed(): by=simulated(runs=5, until=9, faults=[at(seconds=1, fault=Crash(node='a'), "


@pytest.mark.parametrize(("own", "by", "given", "wanted"), CHANGES)
def test_the_other_fields_stay(own, by, given, wanted):
    assert PolicyOptions(by, given).applied(own) == wanted


@pytest.mark.parametrize("make", [guided, portfolio, simulated, swarm])
def test_an_executor_and_workers_replace_each_other(make):
    with ThreadPoolExecutor(1) as pool:
        there = PolicyOptions(None, {"executor": pool}).applied(make(workers=1))
        here = PolicyOptions(None, {"workers": 2}).applied(there)
    assert (there.workers, there.executor, here.workers, here.executor) == (None, pool, 2, None)


def test_only_runs_lifts_a_suites_limit_on_steps():
    own = replace(simulated(runs=20), steps_max=500)
    assert PolicyOptions(None, {"seed": 2}).applied(own) == replace(own, seed=2)
    assert PolicyOptions(None, {"runs": 20}).applied(own) == simulated(runs=20)


def test_a_policy_is_printed_as_the_call_that_makes_it():
    assert policy_text(swarm(seed=2, calm=None)) == "swarm(seed=2, calm=None)"
    assert policy_text(uniform(1)) == policy_text(uniform()) == "uniform(seed=1)"
    assert policy_text(uniform(7, runs=5)) == "uniform(seed=7, runs=5)"


@pytest.mark.slow
def test_the_command_prints_only_a_policy_that_has_changed(project):
    project.count("p.py", MODEL)
    assert "by=" not in project.run("check", "p.py").out
    said = project.run("check", "p.py::twice", "p.py::small", "--runs", "5")
    assert said.code == 0
    assert said.out.startswith(EFFECTIVE)
    assert said.out.count("by=") == 1


@pytest.mark.parametrize("by", ["bfs", slow_case("uniform"), slow_case("smt")])
def test_faults_that_another_policy_cannot_inject_are_still_checked(project, by):
    project.count("p.py", MODEL)
    said = project.run("check", "p.py::once", "--by", by)
    assert said.code == 1
    assert "whose faults the first cannot inject" in said.out
    assert project.run("check", "p.py::twice", "--by", by).code == 0


def test_a_file_registers_a_policy_for_the_command(project):
    text = "from happysim import register_policy\n@register_policy\ndef few(runs=2):\n"
    project.count("p.py", f"{MODEL}{text}    return uniform(1, runs)\n")
    try:
        said = project.run("check", "p.py::small", "--by", "few", "--runs", "3")
    finally:
        POLICIES.pop("few", None)
    assert "in 3 random runs" in said.out


def test_induction_is_a_strategy_of_the_command(project):
    project.count("p.py", "small = always(counting)(lambda world: world['a'].n < 4)")
    said = project.run("check", "p.py", "--by", "induction")
    assert said.code == 0
    assert "Holds (proved)" in said.out
    assert policy_text(induction(bool, seconds=5)) == "induction(bool, seconds=5)"


def test_an_allowed_partial_search_that_checks_nothing_does_not_pass(project):
    text = "@bounded(unknown_passes=True)\ndef some():\n    return counting()\n"
    project.count("p.py", text + "done = quiescent(some)(lambda world: False)")
    assert project.run("check", "p.py", "--by", "smt").code == 3


def test_a_check_of_skipped_properties_says_that_it_checked_nothing(project):
    project.count("p.py", f"import pytest\npytestmark = pytest.mark.skip\n{MODEL}")
    assert "nothing was checked" in project.run("check", "p.py").err
    assert project.run("check", "p.py", "--strict").code == 3


@pytest.mark.slow
def test_the_table_gives_no_depth_for_a_simulation(project):
    project.count("p.py", MODEL)
    said = project.run("check", "p.py::twice", "--runs", "77")
    (row,) = [each for each in said.out.splitlines() if each.startswith("  twice")]
    assert row.split().count("77") == 1


@pytest.mark.slow
def test_a_lasso_has_one_length_in_the_table_and_in_its_diagram(project, monkeypatch):
    monkeypatch.setenv("COLUMNS", "200")
    text = """
from happysim import eventually

class Wheel(Node):
    at: int = 0

    @action
    def turn(self, host):
        self.at = (self.at + 1) % 2

def wheels():
    return World.of(Counter("a"), Wheel("b"), Wheel("c"))

@eventually(wheels)
def far(world):
    return world["a"].n > 3
"""
    project.count("p.py", text)
    out = project.run("check", "p.py", "--by", "uniform", "--seed", "3").out
    assert "shrinking the counterexample" in out
    in_table, in_diagram = re.findall(r"Broken \((in \d+ steps, with a cycle of \d+)", out)
    assert in_table == in_diagram


def test_an_option_that_only_some_scenarios_take_gets_a_note(project):
    project.count("p.py", MODEL)
    said = project.run("check", "p.py::twice", "p.py::small", "--runs", "3", "--max-depth", "9")
    assert said.code == 0
    assert "the option runs is ignored by the search of states (for small)" in said.out
    assert "the option max_depth is ignored by simulations (for twice)" in said.out


@pytest.mark.parametrize(
    ("is_of_liveness", "timing"), [slow_case(True, None), slow_case(True, LAN), (False, LAN)]
)
def test_runs_replaces_a_suites_limit_on_states(is_of_liveness, timing):
    budgeted = (each for each in suites.paxos(timing=timing) if each.scenario.bounds.max_worlds)
    prop = next(each for each in budgeted if each.is_of_liveness == is_of_liveness)
    prop.scenario.function.happysim_bounds = replace(
        prop.scenario.bounds, max_worlds=DefaultWork(2)
    )
    by = PolicyOptions(None, {"runs": 4, "workers": 1}).applied(prop.scenario.bounds.by)
    report = explore(prop.scenario, prop, by=by)
    assert (report.stopped, report.runs) == ("runs", 4)


def test_by_guided_with_seconds_drops_the_declared_runs():
    def applied(*options):
        chosen = PolicyOptions.of(parser().parse_args(["check", *options]))
        return chosen.applied(replace(guided(runs=3), is_sample=True))

    assert applied("--by", "guided", "--seconds", "9") == guided()
    assert applied("--by", "guided", "--seconds", "9", "--runs", "5") == guided(runs=5)
    assert applied("--seconds", "9", "--seed", "2") == replace(guided(2, 3), is_sample=True)


def test_a_strategy_whose_name_has_two_words_is_shown_by_that_name() -> None:
    assert policy_text(state_sets()) == "state_sets()"
