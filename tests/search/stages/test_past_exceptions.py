"""An exception is reported, and the search goes on for the other properties."""

import pytest

from happysim import (
    Crash,
    Node,
    World,
    action,
    always,
    at,
    bfs,
    check,
    delays,
    dfs,
    eventually,
    explore,
    guided,
    must_break,
    pct,
    portfolio,
    show,
    shrink,
    simulated,
    step_always,
    swarm,
    uniform,
)
from happysim.search.stages.past_exceptions import exception_in
from happysim.spec.budget import Budget
from happysim.spec.judging.skipped_failures import skipping
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.raising import below_three, count_of, nodes, objects, programs
from tests.support.tables import slow_case

DEFAULT = portfolio(workers=1)
SIMULATED = simulated(runs=3, until=8, workers=1)
CASES = {
    "nodes, portfolio": (nodes, {}, DEFAULT),
    "nodes, bfs": (nodes, {}, bfs()),
    "nodes, dfs": (nodes, {}, dfs()),
    "nodes, uniform": (nodes, {}, uniform(runs=100)),
    "nodes, pct": (nodes, {}, pct(runs=100)),
    "nodes, delays": (nodes, {}, delays(runs=100)),
    "nodes, guided": (nodes, {}, guided(runs=100)),
    "nodes, simulated": (nodes, {}, SIMULATED),
    "nodes, swarm": (nodes, {}, swarm(seed=1, runs=10, until=8, workers=1)),
    "ordered nodes, simulated": (nodes, {"is_ordered": True}, SIMULATED),
    "ordered nodes with crashes, swarm": (
        nodes,
        {"is_ordered": True, "crashes": 1},
        swarm(seed=1, runs=10, until=8, workers=1),
    ),
    "timed nodes, portfolio": (nodes, {"timed": True}, DEFAULT),
    "timed nodes, bfs": (nodes, {"timed": True}, bfs()),
    "timed nodes, guided": (nodes, {"timed": True}, guided(runs=100)),
    "timed ordered nodes": (nodes, {"timed": True, "is_ordered": True}, DEFAULT),
    "timed nodes with crashes": (nodes, {"timed": True, "crashes": 1}, DEFAULT),
    "objects, portfolio": (objects, {}, DEFAULT),
    "objects, simulated": (objects, {}, SIMULATED),
    "timed objects": (objects, {"timed": True}, DEFAULT),
    "programs, portfolio": (programs, {}, DEFAULT),
    "programs, bfs": (programs, {}, bfs()),
    "programs, uniform": (programs, {}, uniform(runs=20)),
    "programs, simulated": (programs, {}, SIMULATED),
    "programs beside a node": (programs, {"beside_node": True}, DEFAULT),
    "timed programs": (programs, {"timed": True}, DEFAULT),
}
# Those without crashes of their own.
OF_NODES = [name for name in CASES if "nodes" in name and "crashes" not in name]


def checked(name, function, sort=always):
    scenario, arguments, by = CASES[name]
    prop = sort(scenario, **arguments)(function)
    report = explore(prop.scenario, prop, by=by, max_worlds=1_000)
    assert not [note for note in report.warnings if "given up" in note]
    return report[prop], exception_in(report)


@pytest.mark.parametrize(
    "name", sized([*(name for name in CASES if "programs" not in name), "programs, bfs"], CASES)
)
def test_a_violation_behind_an_exception_is_found_shrunk_and_drawn(name):
    verdict, raised = checked(name, below_three)
    assert verdict.reason == "b has counted to three"
    # A search that has found the violation first is over.
    assert raised is None or "the slip" in raised.reason
    shrunk = shrink(verdict, quick=True)
    assert len(shrunk.schedule) <= len(verdict.schedule)
    assert "b has counted to three" in show(shrunk)


@pytest.mark.parametrize(
    "name", ["timed nodes, portfolio", slow_case("programs, bfs"), slow_case("timed programs")]
)
def test_the_diagram_names_the_exception_that_its_run_goes_through(name):
    verdict, raised = checked(name, below_three)
    assert "the slip" in raised.reason
    assert "raised KeyError: 'the slip'" in show(shrink(verdict, quick=True), width=200)


@pytest.mark.slow
@pytest.mark.parametrize("name", OF_NODES)
def test_a_step_that_raises_leaves_nothing_half_done(name):
    def untouched(world):
        return not (world["b"].is_granted or world["a"].written or world["a"].grants)

    verdict, raised = checked(name, untouched)
    assert verdict.unknown
    assert "the slip" in raised.reason


@pytest.mark.parametrize("name", OF_NODES)
def test_an_invariant_is_not_blamed_for_the_lost_fields_of_a_dead_node(name):
    verdict, _ = checked(name, lambda world: world["b"].heard <= world["a"].greetings)
    assert verdict.unknown


@pytest.mark.parametrize(
    "name",
    sized(["programs, bfs", "programs, simulated"], [each for each in CASES if "programs" in each]),
)
def test_nor_is_it_blamed_for_those_of_a_dead_program(name):
    def grows(before, after):
        return count_of(after["a"]) >= count_of(before["a"])

    assert checked(name, grows, step_always)[0].unknown


@pytest.mark.parametrize("name", ["timed nodes, portfolio", "nodes, simulated"])
def test_nor_is_it_blamed_for_what_a_dead_node_last_believed(name):
    verdict, _ = checked(name, lambda world: not (world["a"].greetings and world["b"].count))
    assert verdict.unknown


def starts_once(world):
    return world["a"].starts <= 1


@pytest.mark.parametrize(
    ("faults", "restarts"),
    [({}, False), ({"crashes": 1, "crashable": ("b",)}, False), ({"restarts": 1}, True)],
)
@pytest.mark.parametrize("timed", [False, True])
def test_a_node_that_has_raised_restarts_only_if_the_scenario_allows_it(timed, faults, restarts):
    prop = always(nodes, timed=timed, **faults)(starts_once)
    assert explore(prop.scenario, prop)[prop].broken is restarts


@pytest.mark.parametrize("timed", [False, True])
def test_on_an_ordered_network_no_run_with_its_restart_is_reported(timed):
    prop = always(nodes, timed=timed, is_ordered=True, restarts=1)(starts_once)
    report = explore(prop.scenario, prop, by=DEFAULT)
    assert report[prop].unknown
    assert not [note for note in report.warnings if "given up" in note]


def test_a_simulation_does_not_restart_it_for_the_crash_of_another_node():
    prop = always(nodes)(starts_once)
    by = simulated(runs=3, until=8, faults=[at(1, Crash("b"), lasting=1)], workers=1)
    assert explore(prop.scenario, prop, by=by)[prop].unknown


@pytest.mark.parametrize("by", [DEFAULT, SIMULATED], ids=["portfolio", "simulated"])
def test_liveness_is_not_blamed_for_a_node_that_has_raised(by):
    prop = eventually(nodes)(lambda world: world["b"].is_granted)
    report = explore(prop.scenario, prop, by=by)
    assert report[prop].unknown
    assert "the slip" in exception_in(report).reason


def test_a_run_through_an_exception_does_not_catch_a_bug_that_must_break():
    prop = must_break(always(nodes, timed=True)(below_three))
    assert explore(prop.scenario, prop, by=guided(runs=20))[prop].unknown


def test_check_returns_the_violation_with_the_exception_in_a_note():
    verdict = check(always(nodes, timed=True)(below_three))
    assert verdict.reason == "b has counted to three"
    assert any("the slip" in note for note in verdict.notes)


class Dial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1
        if (self.name, self.count) == ("a", 2):
            raise KeyError("the first")
        if (self.name, self.count) == ("c", 6):
            raise ValueError("the second")


def dials():
    return World.of(*map(Dial, "abcde"))


@always(dials)
def positive(world):
    return world["a"].count >= 0


@pytest.mark.parametrize("by", [DEFAULT, bfs()], ids=["portfolio", "bfs"])
def test_an_exception_leaves_a_tenth_of_the_states(by):
    assert explore(dials, positive, by=by, max_worlds=20_000).worlds == 2_000


@pytest.mark.slow
@one_kernel
def test_an_exception_leaves_a_tenth_of_the_default_budget():
    prop = always(lambda: World.of(*map(Dial, "bdefg")))(lambda world: world["b"].count >= 0)
    usual = explore(prop.scenario, prop, by=DEFAULT, budget=Budget(1))
    assert explore(dials, positive, by=DEFAULT, budget=Budget(1)).runs < usual.runs / 3


class LateDial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1
        assert self.count < 15


@one_kernel
def test_an_exception_that_only_a_run_finds_ends_the_search_too():
    prop = always(lambda: World.of(*map(LateDial, "abcdefgh")))(lambda world: True)
    budget = Budget(1)
    report = explore(prop.scenario, prop, by=DEFAULT, budget=budget)
    assert exception_in(report) is not None
    assert budget.used < 0.1


@pytest.mark.parametrize("by", [bfs(), uniform(runs=200), guided(runs=200)], ids=str)
def test_a_skipped_exception_makes_way_for_another(by):
    with skipping(lambda prop, reason: "the first" in reason):
        report = explore(dials, positive, by=by, max_worlds=20_000)
    assert "the second" in exception_in(report).reason


@pytest.mark.parametrize("name", ["nodes, bfs", "timed nodes, bfs", "programs, bfs"])
def test_nothing_holds_because_an_exception_was_skipped(name):
    with skipping(lambda prop, reason: "the slip" in reason):
        verdict, raised = checked(name, lambda world: count_of(world["b"]) < 9)
    assert verdict.unknown
    assert raised is None


@pytest.mark.slow
@pytest.mark.parametrize("name", ["nodes, simulated", "timed nodes, guided", "timed programs"])
def test_a_violation_behind_a_skipped_exception_is_found(name):
    with skipping(lambda prop, reason: "the slip" in reason):
        verdict, raised = checked(name, below_three)
    assert verdict.broken
    assert raised is None
