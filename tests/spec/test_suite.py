"""A suite selects, marks and names its members, and says what it has if a name is wrong."""

from dataclasses import dataclass

import pytest

from happysim import PropertyError, World, must_break
from happysim.spec.hazard import Hazard
from happysim.spec.scenario import Scenario
from happysim.spec.suite import (
    SEED,
    EmptySuiteError,
    Suite,
    advice,
    idle_in,
    members_in,
    with_idle,
    with_own_seed,
)
from tests.runner.results import invariant


def locks():
    return Suite(
        "locks", [invariant("safe[two]"), [invariant("safe[three]"), invariant("fair[two]")]]
    )


def names(suite):
    return [prop.name for prop in suite]


def test_members_are_selected_by_invariant_or_by_name():
    suite = locks()
    assert (suite.invariants, repr(suite)) == (("safe", "fair"), "<Suite locks of 3 properties>")
    assert names(suite.safe) == names(suite.without("fair")) == ["safe[two]", "safe[three]"]
    assert suite["fair[two]"].name == "fair[two]"
    assert {"safe", "without"} <= {*dir(suite)}


@pytest.mark.parametrize(
    ("use", "kind", "message"),
    [
        (
            lambda suite: suite["safe"],
            PropertyError,
            "the suite locks has no property 'safe'; it has safe[two], safe[three]",
        ),
        (
            lambda suite: suite["live"],
            PropertyError,
            "the suite locks has no property 'live'; it has safe, fair",
        ),
        (
            lambda suite: suite.live,
            AttributeError,
            "this suite has no invariant 'live'; it has safe, fair",
        ),
        (lambda suite: suite._live, AttributeError, "this suite has no invariant '_live'"),
        (
            lambda suite: suite.without("safe", "live"),
            PropertyError,
            "the suite locks has no invariant 'live'; it has safe, fair",
        ),
        (
            lambda suite: suite.marked(except_in="four"),
            PropertyError,
            "the suite locks has no scenario 'four'; it has two, three",
        ),
        (
            lambda suite: suite.without("safe", "fair"),
            EmptySuiteError,
            "the suite locks has no properties, so it would check nothing",
        ),
        (
            lambda suite: Suite("both", [suite, locks()]),
            PropertyError,
            "the suite both has two properties named safe[two]",
        ),
    ],
)
def test_a_wrong_name_is_an_error_that_lists_the_right_ones(use, kind, message):
    with pytest.raises(kind) as caught:
        use(locks())
    assert str(caught.value) == message


@pytest.mark.parametrize(
    ("spared", "marks"), [((), [1, 1, 1]), ("two", [0, 1, 0]), (["three"], [1, 0, 1])]
)
def test_marks_go_on_the_members_of_the_other_scenarios(spared, marks):
    marked = locks().marked(pytest.mark.slow, except_in=spared)
    assert [prop.pytestmark.count(pytest.mark.slow.mark) for prop in marked] == marks


def test_properties_in_containers_are_named_by_their_path():
    suite, prop = locks().fair, invariant()
    member = suite["fair[two]"]
    assert [*members_in("x", suite)] == [("x.fair[two]", member, suite)]
    assert [*members_in("x", [3, prop, suite, [prop]])] == [
        ("x[1]", prop, None),
        ("x[2].fair[two]", member, suite),
    ]
    assert [*members_in("x", {"key": prop})] == [("x[key]", prop, None)]
    assert [*members_in("x", {prop})] == []


@dataclass(frozen=True)
class Sampler:
    seed: int | None
    runs: int = 2
    counts_up: bool = False


@pytest.mark.parametrize(
    ("own", "policy", "expected"),
    [
        (100, Sampler(1), Sampler(101, counts_up=True)),
        (100, Sampler(2), Sampler(102)),
        (100, Sampler(1, runs=1), Sampler(1, runs=1)),
        (100, Sampler(None), Sampler(None)),
        (0, Sampler(1), Sampler(1)),
    ],
)
def test_the_seed_of_a_scenario_is_added_unless_one_run_is_repeated(own, policy, expected):
    scenario = invariant().scenario
    SEED.put(scenario.function, own)
    assert with_own_seed(policy, scenario) == expected


def test_only_the_scenario_of_a_suite_has_idle_clients_and_other_advice():
    def cluster(size, idle=()):
        return World.of()

    busy = Scenario(cluster, (("size", 3),))
    silent = Scenario(cluster, (("idle", ("c1",)), ("size", 3)))
    assert (idle_in(silent), advice(silent, "edit it", "report it")) == ((), "edit it")
    cluster.__module__ = "happysim.suites"
    assert (idle_in(silent), advice(silent, "edit it", "report it")) == (("c1",), "report it")
    assert (with_idle(busy, ("c1",)), with_idle(silent, ())) == (silent, busy)
    assert with_idle(busy, ()) is busy


def test_a_hazard_is_caught_by_properties_that_must_break():
    caught = must_break(invariant())
    assert Hazard(1, "lock", "no fence", caught).caught_by == (caught,)
    with pytest.raises(PropertyError, match="hazard 1: nothing catches it"):
        Hazard(1, "lock", "no fence")
    for wrong in invariant(), "safe":
        with pytest.raises(PropertyError, match="is not a must_break property"):
            Hazard(1, "lock", "no fence", caught, wrong)
