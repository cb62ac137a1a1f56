"""The episodes of a guided search take turns by their work, wherever their runs are made."""

from __future__ import annotations

import math
from itertools import repeat

import pytest

from happysim import always
from happysim.errors import NotReproduced
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided import batches
from happysim.search.guided.batches import Batch, Slices, whole_episode
from happysim.search.guided.episode import Hit, Limits, Plan, Run, Tally
from happysim.search.guided.guided_search import GuidedSearch, Options, explored_by
from happysim.search.guided.new_kinds import Streak
from happysim.spec.scenario import Bounds
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel

BELOW_TWO = always(chain)(lambda world: world["n"].count < 2)
ANYTHING = always(chain, limit=50)(lambda world: True)
UP = Choice.parse("act n up")


def search_of(**limits):
    search = CheckedSearch(BELOW_TWO.scenario, [BELOW_TWO], Bounds())
    return GuidedSearch(search, Options(1, limits=Limits(**limits), workers=1), None)


def run_of(work=1, depth=0, steps=1, hits=()):
    return Run(steps, 0, work, depth, 0, hits)


@pytest.mark.parametrize(
    ("first", "second", "other_work", "order"),
    [
        ([1, 1, 1], [1, 1, 1], 0, "212121"),
        ([1, 1, 1, 1], [3, 3], 0, "211121"),
        ([3, 3], [1, 1, 1, 1, 1], 0, "2122212"),
        # The caller's work counts for the first episode, which still gets a third.
        ([2, 2], [2] * 5, 100, "2122122"),
    ],
)
def test_the_episode_with_less_work_is_next(first, second, other_work, order):
    search, seen = search_of(), ""
    search.other_work = 7
    of_first = (run_of(work, depth=1) for work in first)
    of_second = (run_of(work, depth=2) for work in second)
    for run, _ in search._alternating(of_first, of_second):
        search.other_work += other_work
        seen += str(run.depth)
    assert seen == order


@pytest.mark.parametrize(("first", "second"), [(1, 4), (3, 1)])
def test_an_episode_is_alone_once_the_other_has_ended(first, second):
    runs = search_of()._alternating(repeat(run_of(), first), repeat(run_of(), second))
    flags = [is_alone for _, is_alone in runs]
    assert flags == [False] * (first + second - 2) + [True, True]


def test_a_run_that_reaches_the_limit_on_steps_counts_only_the_steps_left():
    search = search_of(steps=10)
    search._take(run_of(steps=4))
    short, long = run_of(steps=5), run_of(steps=6, depth=9, hits=((0, Hit(0, (UP, UP), False)),))
    assert [*search._within_limits(iter([short, long]))] == [short, Run(6, 0, 0, 0, 0, ())]


def test_batches_are_read_until_their_episodes_have_ended():
    search, runs = search_of(), [run_of(work) for work in range(4)]
    sent = [
        Batch(runs[:1], None),
        Batch(runs[1:2], {"up": True, "down": False}),
        Batch(runs[2:3], {"up": False}),
        Batch(runs[3:], {"down": True}),
    ]
    assert [*search._received(iter(sent), episodes=2)] == runs[:3]
    assert search.handlers == {"up": True, "down": False}


def test_a_finding_counts_only_if_it_replays():
    search = search_of()
    search._take(run_of(hits=((0, Hit(0, (UP,), is_guess=True)),)))
    assert not search.found
    with pytest.raises(NotReproduced):
        search._take(run_of(hits=((0, Hit(0, (UP,), is_guess=False)),)))
    missing = Choice.parse("act n down")
    search._take(run_of(hits=((0, Hit(0, (UP, missing, UP), is_guess=True)),)))
    assert search.found[BELOW_TWO].schedule == (UP, UP)
    assert search.found[BELOW_TWO].notes == ("found in guided run 3",)
    assert not [*search.run()]


@pytest.mark.parametrize(
    ("runs", "quiet_runs", "is_saturated"),
    [(1, 0, False), (1, 1, True), (10, 4, False), (10, 5, True), (9000, 1000, True)],
)
def test_a_search_is_saturated_if_half_of_its_runs_saw_nothing_new(runs, quiet_runs, is_saturated):
    search = search_of()
    search.tally = Tally(runs=runs, quiet_runs=quiet_runs)
    saturated = f"no new kind of state in the last {quiet_runs:,} guided runs"
    saturated = saturated.replace(" 1 guided runs", " 1 guided run")
    assert search.outlook == (saturated if is_saturated else "new states were still turning up")


def test_a_later_episode_that_finds_the_known_states_again_shows_nothing_new():
    search = search_of()
    for streak in Streak(9000, 8000), Streak(1, 0), None:
        search.tally.add(run_of()._replace(streak=streak))
    assert search.outlook == "hardly any new kind of state in the last 8,000 guided runs"


def test_the_first_state_of_a_run_is_not_a_step():
    explored = explored_by(Tally(runs=3, steps=20, depth=5), Limits(steps=12))
    assert (explored.worlds, explored.steps, explored.depth, explored.runs) == (12, 9, 6, 3)
    assert explored_by(Tally(runs=3, steps=20), Limits(steps=2)).steps == 0


def test_slices_are_the_runs_of_the_whole_episode_wherever_they_start(monkeypatch):
    monkeypatch.setattr(batches, "_SLICE", 1)
    plan, limits = Plan(ANYTHING.scenario, [ANYTHING], Bounds(), 1, None, False), Limits(runs=5)
    whole = whole_episode(plan, 0, limits, math.inf, 0)
    assert (len(whole.runs), whole.handlers is None) == (5, False)
    slices = Slices(plan, 0, limits, 2, math.inf)
    assert slices(1) == Batch(whole.runs[3:4], None)
    assert slices(2) == Batch(whole.runs[4:], whole.handlers)
    assert Slices(plan, 0, limits, 0, deadline=0)(0) == Batch([], None)
    assert whole_episode(plan, 0, limits, 0, 0) == Batch([], None)


@pytest.mark.parametrize(
    ("works", "agrees"),
    [([], True), ([9], True), ([1, 9], True), ([9, 2], False), ([1, 9, 3], False)],
)
def test_batches_agree_up_to_the_last_run_which_a_limit_may_have_cut(works, agrees):
    batch = Batch([*map(run_of, [1, 2, 3])], None)
    assert batch.agrees_with(Batch([*map(run_of, works)], None)) == agrees
