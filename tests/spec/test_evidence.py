"""How the runs of a sample are observed and added up, and which exceptions get a warning."""

from dataclasses import replace
from types import SimpleNamespace

from happysim import HappysimError, Kind
from happysim.model.uncaught import Fate, Uncaught
from happysim.spec.evidence import (
    SOMETIMES,
    Evidence,
    RunObserver,
    RunsSeen,
    Sometimes,
    count_run,
    counted_by,
    recovery_from,
)
from happysim.spec.scenario import Bounds
from tests.runner.results import invariant


def error(fate, place="a.py:1"):
    return Uncaught("KeyError", place, fate, "Traceback")


def scenario_with(*sometimes):
    scenario = invariant().scenario
    SOMETIMES.put(scenario.function, sometimes)
    return scenario


def world_with(leaders="", down=""):
    nodes = [
        SimpleNamespace(name=name, leads=name in leaders, is_up=name not in down) for name in "abc"
    ]
    return SimpleNamespace(nodes=lambda: nodes)


def test_two_samples_add_up():
    task = error(Fate.TASK)
    total = Evidence(2, {"commits": 2, "drops": 0}, {task: 1}) + Evidence(
        1_000, {"crashes": 1_000, "commits": 1}
    )
    assert total == Evidence(1_002, {"commits": 3, "drops": 0, "crashes": 1_000}, {task: 1})
    assert str(total) == "commits 3, drops 0, crashes 1,000 (runs observed: 1,002)"
    assert (str(replace(total, runs=0)), str(Evidence(3))) == ("commits, crashes", "")
    assert total.faults == {"crashes"}


def test_the_most_frequent_exception_comes_first_and_a_refusal_is_left_out():
    raised = {error(Fate.THREAD): 1, error(Fate.TASK): 3, error(Fate.REFUSED): 9}
    assert [each.fate for each in Evidence(10, {}, raised).uncaught] == [Fate.TASK, Fate.THREAD]


def test_hints_are_for_what_has_happened_and_for_refusals():
    scenario = scenario_with(
        Sometimes("late", bool, hint="raise it"),
        Sometimes("never", bool, hint="no"),
        Sometimes("commits", bool),
    )
    raised = {
        error(Fate.SUBMIT): 1,
        error(Fate.REFUSED, "b.py:2"): 1,
    }
    hints = Evidence(1, {"late": 1, "never": 0, "commits": 1}, raised).hints(scenario)
    assert [text.partition(",")[0] for text in hints] == [
        "raise it",
        "submit= raised KeyError (b.py:2)",
    ]


def test_the_totals_list_the_declared_names_first_even_if_they_never_happened():
    scenario = scenario_with(Sometimes("votes", bool), Sometimes("odd", bool, is_incidental=True))
    runs = RunsSeen()
    assert runs.evidence(scenario) == Evidence()
    bounds = counted_by(runs, Bounds(max_depth=3))
    assert (bounds == Bounds(max_depth=3), bounds == Bounds()) == (True, False)
    for seen in {"drops"}, {"drops"}, {"drops", "crashes"}, set():
        count_run(bounds, frozenset(seen))
    count_run(bounds, None)
    evidence = runs.evidence(scenario)
    assert (evidence.runs, [*evidence.counts.items()]) == (
        4,
        [("votes", 0), ("crashes", 1), ("drops", 3)],
    )


def test_nodes_are_looked_at_in_growing_intervals_until_enough_are_found():
    looks = []

    def leads(world, node):
        looks.append((step, node.name))
        return node.name == "a" or step > 60

    observer = RunObserver([Sometimes("leader changes", leads, 2), Sometimes("elections", leads)])
    for step in range(1, 200):  # noqa: B007
        observer.step(world_with())
    assert [at for at, name in looks if name == "b"] == [16, 32, 49, 66]
    assert [at for at, name in looks if name == "a"] == [16]


def test_the_end_of_a_run_is_always_looked_at():
    def leads(world, node):
        return node.leads

    def fails(world):
        raise HappysimError

    sometimes = [
        Sometimes("one", leads),
        Sometimes("two", leads, 2),
        Sometimes("three", leads, 3),
        Sometimes("ends", lambda world: True, 0),
        Sometimes("fails", fails, 0),
    ]
    seen = RunObserver(sometimes).finish(world_with("ab"), [Kind.DELIVER, Kind.CRASH, Kind.CLOG])
    assert seen == {"one", "two", "ends", "crashes", "delays"}


def test_a_recovery_with_a_node_down_is_also_a_lasting_crash():
    assert recovery_from(world_with()) == {"recoveries"}
    assert recovery_from(world_with(down="b")) == {"recoveries", "lasting crashes"}
