"""Minimization: "shortest" is claimed only if proved, and excluded lengths are not retried."""

from __future__ import annotations

import sys
import time

import pytest

from benchmarks.models.synod import agreement, synod
from happysim import Broken, Faults, World, always, bfs, check
from happysim.search.schedule import Run, follow, initial_world
from happysim.smt.local.closure import build_closure
from happysim.smt.local.property_evaluator import PropertyEvaluator
from happysim.smt.local.violations import violating_boxes
from happysim.smt.runs.answer import Answer, steps_of
from happysim.smt.runs.bounded_search import BoundedSearch
from happysim.smt.runs.encoding import Encoding
from happysim.smt.runs.formulas import Formula
from happysim.smt.runs.query import Limits, Query
from happysim.smt.runs.run_finder import RunFinder
from happysim.smt.solver import LATE, SPENT, Effort
from happysim.spec.property import Property
from happysim.spec.scenario import Bounds
from tests.smt.test_prove import takes_what_was_given
from tests.support.nodes import Counter

SHORTEST = 3


def two_counters() -> World:
    return World.of(Counter("n", 3), Counter("m", 3))


@always(two_counters)
def never_three(world: World) -> bool:
    return world["n"].count < SHORTEST


def finder_of(prop: Property, best: Answer | None = None, seconds: float = 60) -> RunFinder:
    """Return a `RunFinder` for a violation of `prop` that is shorter than `best`."""
    start = initial_world(prop.scenario, "")
    closure = build_closure(start)
    boxes = (
        violating_boxes(PropertyEvaluator(closure.tables, prop.judge).boxes(closure.space)) or []
    )

    def goal(encoding: Encoding) -> object:
        return encoding.z3.Or([encoding.ends_in(box) for box in boxes])

    slots = range(len(closure.graphs))
    predicates = [list(dict.fromkeys(frozenset(box[slot]) for box in boxes)) for slot in slots]
    deadline = time.perf_counter() + seconds
    search = BoundedSearch(prop.scenario, prop, Bounds(), deadline, idle=True)
    limits = Limits(deadline, 4, "integers", "steps", None, None, Effort(), search)
    return RunFinder(closure, prop, limits, Query(goal, predicates, boxes), best)


def longer_by(more: int) -> Run:
    """Return the shortest counterexample, preceded by `more` steps of the other process."""
    verdict = check(never_three, by=bfs())
    assert isinstance(verdict, Broken)
    assert len(verdict.schedule) == SHORTEST
    start = initial_world(never_three.scenario, "")
    other = [choice for choice, _ in start.steps() if str(choice) == "act m up"]
    run = follow(start, [*other * more, *verdict.schedule], never_three)
    assert run.wrong is not None
    return run


@pytest.mark.slow
@pytest.mark.parametrize("more", [0, 1, 3])
@pytest.mark.parametrize("excluded", [-1, 0, SHORTEST - 1])
def test_a_run_is_marked_shortest_once_no_shorter_one_exists(more: int, excluded: int) -> None:
    """This holds for any length that is already excluded, up to one below the shortest."""
    finder = finder_of(never_three, Answer(longer_by(more)))
    finder.excluded = excluded
    answer = finder.find()
    assert answer.run is not None
    assert (steps_of(answer.run), answer.shortest) == (SHORTEST, True)


def test_excluded_lengths_are_not_queried_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """So a run with one more step counts as the shortest, without calling the solver."""
    finder = finder_of(never_three, Answer(longer_by(1)))
    finder.excluded = SHORTEST
    monkeypatch.setattr(RunFinder, "solve_short_runs", lambda *_: pytest.fail("it is asked"))
    answer = finder.find()
    assert answer.run is not None
    assert (steps_of(answer.run), answer.shortest) == (SHORTEST + 1, True)


def test_an_unaffordable_formula_is_not_built(monkeypatch: pytest.MonkeyPatch) -> None:
    assert isinstance(
        finder_of(never_three).formulas.of_short_runs(SHORTEST, Effort(100_000)), Formula
    )
    assert finder_of(never_three).formulas.of_short_runs(SHORTEST - 1, Effort()) is None
    monkeypatch.setattr(
        sys.modules["happysim.smt.runs.formulas"],
        "Encoding",
        lambda *_, **__: pytest.fail("it is made"),
    )
    assert finder_of(never_three).formulas.of_short_runs(SHORTEST, Effort(7_000)) == SPENT
    assert finder_of(never_three, seconds=0.001).formulas.of_short_runs(SHORTEST, Effort()) == LATE


def test_counting_copies_is_charged_to_the_effort() -> None:
    """One step sends and two receive, and each receiving step is paired with all three."""
    left = []
    for counted in ({}, {0: None}):
        finder, effort = finder_of(takes_what_was_given), Effort(1_000_000)
        finder.formulas.counted = counted
        assert isinstance(finder.formulas.of_short_runs(3, effort), Formula)
        left.append(effort.left or 0)
    assert left[0] - left[1] == 6 * sys.modules["happysim.smt.runs.formulas"]._EFFORT_PAIR


@pytest.mark.parametrize(
    ("pair", "effort", "why"),
    [(1, 1_000_000, ""), (1_000_000, 1_000_000, SPENT), (10**9, None, LATE)],
)
def test_copies_are_not_counted_if_that_is_unaffordable(
    pair: int, effort: int | None, why: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The limit is the effort or, if that is unlimited, the time."""
    monkeypatch.setattr(sys.modules["happysim.smt.runs.formulas"], "_EFFORT_PAIR", pair)
    finder = finder_of(takes_what_was_given)
    answer = finder.solve(finder.formulas.of_all_runs(1), Effort(effort))
    assert answer.unknown == why
    assert finder.formulas.counted == ({} if why else {0: None})


@pytest.mark.slow
def test_a_query_resumes_after_its_effort_ran_out() -> None:
    """It would never finish if it restarted. A different query in between is independent."""
    finder = finder_of(agreement.over(synod, faults=Faults(crashes=1)))
    encoding, _, goal = finder.formulas.of_all_runs(1)
    turns = 0
    while (found := encoding.solve([goal], 60, Effort(60_000))) == SPENT:
        turns += 1
        assert turns < 50
    assert found is None
    assert turns > 1
    assert encoding.solve([goal], 60, Effort(30_000)) == SPENT
    first = encoding.ends_in(tuple(states[:1] for states in encoding.closure.space))
    assert encoding.solve([first], 60) == []
    assert encoding.solve([goal], 60) is None
