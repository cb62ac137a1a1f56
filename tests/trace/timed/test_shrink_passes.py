"""The passes of the timed shrinker, on runs that fail whenever they have some needed steps."""

from __future__ import annotations

from dataclasses import replace
from math import inf

import pytest

from happysim import Broken, Choice, Kind, always
from happysim.model.draws import Pace
from happysim.search.shrinking.deadline import Deadline
from happysim.spec.verdict import Course
from happysim.trace.timed import order_edits
from happysim.trace.timed.candidates import Failure
from happysim.trace.timed.ordered_run import Rules, Step
from happysim.trace.timed.shrink import _Shrinker
from tests.support.nodes import chain

FINE = always(chain)(lambda world: True)
RULES = Rules(None, None, inf, loses_freely=False)
COURSE = Course(until=1000, calm=100)


def failure_of(order, rules=RULES, faults=0):
    schedule = tuple(step.choice for step in order)
    return Failure(order, rules, schedule, "", faults, (), (), 0, len(order))


def ticks(count):
    return [f"fire n t{number}" for number in range(count)]


def shrinker_of(texts, needed=(), course=COURSE, rules=RULES):
    """Return a shrinker of the steps `texts`, and a list that gets each order that it tries."""
    order = [Step(Choice.parse(text, at)) for at, text in enumerate(texts, 1)]
    first, tried = failure_of(order, rules), []
    shrinker = _Shrinker(Broken(FINE, schedule=first.schedule, course=course), None, Deadline(None))

    def failure(order, rules, cost_max):
        tried.append([str(step.choice) for step in order])
        fails = set(needed) <= set(tried[-1]) and len(order) <= cost_max
        return failure_of(order, rules) if fails else None

    shrinker.candidates.failure = failure
    shrinker.keep(first)
    return shrinker, tried


def left(shrinker):
    return [*map(str, shrinker.best.schedule)]


def singly(order):
    return [[step.choice] for step in order]


@pytest.mark.parametrize(("most", "steps", "tries"), [(inf, [2], 8), (2, [0, 1, 2], 3)])
def test_parts_go_in_ever_shorter_stretches(most, steps, tries):
    shrinker, tried = shrinker_of(ticks(6), needed=["fire n t2"])
    shrinker.remove_parts(singly, most)
    assert left(shrinker) == [f"fire n t{step}" for step in steps]
    assert len(tried) <= tries


@pytest.mark.parametrize("is_loss", [False, True])
def test_faults_and_losses_are_removed_apart(is_loss):
    crashes = [f"crash {name}" for name in "abc"]
    drops = [f"drop a -> b Note({number})" for number in range(3)]
    shrinker, _ = shrinker_of([*crashes, *drops], needed=[crashes[1], drops[2]])
    shrinker.remove_faults(is_loss)
    assert left(shrinker) == ([*crashes, drops[2]] if is_loss else [crashes[1], *drops])


def test_the_largest_group_goes_first_and_a_tiny_one_is_not_tried():
    shrinker, tried = shrinker_of(["fire a x", *["fire b x"] * 2, *ticks(41)], needed=ticks(1))
    shrinker.remove_groups(order_edits.processes)
    assert [len(order) for order in tried] == [3, 42]


def test_stretches_are_edited_from_the_end():
    shrinker, _ = shrinker_of(ticks(24))
    stretches = []

    def note(order, start, stop):
        stretches.append((start, stop))
        return order

    shrinker.edit_stretches(note, is_coarse=True)
    assert stretches[:4] == [(0, 24), (12, 24), (0, 12), (18, 24)]
    assert {stop - start for start, stop in stretches} == {24, 12, 6, 3}
    stretches.clear()
    shrinker.edit_stretches(note, is_coarse=False)
    assert [stop - start for start, stop in stretches] == [2] * 12 + [1] * 24


def test_a_stuck_run_is_cut_after_its_cause():
    shrinker, _ = shrinker_of(ticks(12), needed=["fire n t4"])
    shrinker.candidates.is_of_liveness = True
    shrinker.remove_the_middle()
    assert left(shrinker) == ticks(5)


@pytest.mark.parametrize(
    ("calm", "sizes"), [(20, [8, 20, 60]), (24, [8, 24, 62]), (5, [8, 24, 52]), (None, [8, 24, 70])]
)
def test_the_prefixes_of_a_stuck_run_leave_half_of_the_fault_free_period(calm, sizes):
    shrinker, _ = shrinker_of(ticks(70), course=Course(until=100, calm=calm))
    assert [len(order) for order in shrinker.prefixes(shrinker.best.order)] == sizes


def test_an_order_is_tried_once_and_only_while_there_is_effort_left():
    shrinker, tried = shrinker_of(ticks(3), needed=ticks(3))
    order = shrinker.best.order
    assert not any(map(shrinker.attempt, [order, order[:2], order[:2]]))
    shrinker.candidates.effort = min(shrinker.patience, shrinker.effort_max) - 1
    shrinker.attempt(order[:1])
    shrinker.candidates.effort += 1
    shrinker.attempt(order[1:])
    assert tried == [ticks(2), ticks(1)]


@pytest.mark.parametrize(
    ("steps", "faults", "is_kept"), [(2, 1, True), (3, 1, False), (4, 0, True), (1, 2, True)]
)
def test_a_costlier_run_is_kept_only_if_it_has_fewer_faults(steps, faults, is_kept):
    shrinker, _ = shrinker_of(ticks(4))
    order = shrinker.best.order
    shrinker.best = failure_of(order[:2], faults=1)
    shrinker.candidates.failure = lambda *_: failure_of(order[:steps], faults=faults)
    assert shrinker.attempt(order[1:]) == is_kept


def test_progress_sees_only_cheaper_runs_with_the_same_clients():
    shrinker, _ = shrinker_of(ticks(3))
    shown, order = [], shrinker.best.order
    shrinker.progress = shown.append
    shrinker.keep(failure_of(order))
    shrinker.keep(failure_of(order[:2]))
    shrinker.keep(failure_of(order[:1], replace(RULES, idle=("client",))))
    assert [*map(len, shown)] == [2]


@pytest.mark.parametrize(("stays_stuck", "horizons"), [(True, [190]), (False, [190, 1000])])
def test_a_run_that_recovers_after_the_shortcut_is_shrunk_again(stays_stuck, horizons):
    shrinker, _ = shrinker_of(ticks(3))
    first, seen = shrinker.best, []
    shrinker.candidates.confirmed = lambda run: run if stays_stuck else None

    def shrink():
        assert shrinker.best is first
        seen.append(shrinker.candidates.horizon)
        assert shrinker.attempt(first.order[:1])

    shrinker.shrink_stuck(shrink)
    assert (seen, left(shrinker)) == (horizons, ticks(1))


@pytest.mark.parametrize(
    ("stuck_from", "is_confirmed", "steps"), [(1, True, 1), (3, True, 2), (4, False, 1)]
)
def test_a_shrunk_run_must_stay_stuck_in_overtime(stuck_from, is_confirmed, steps):
    shrinker, _ = shrinker_of(ticks(3))
    first = shrinker.best
    shrinker.attempt(first.order[:1])
    shrinker.attempt(first.order[:2])
    shrinker.candidates.confirmed = lambda run: run if len(run.order) >= stuck_from else None
    shrinker.shrink = lambda: shrinker.attempt(shrinker.best.order[:2])
    assert shrinker.confirm_in_overtime(first) == is_confirmed
    assert (left(shrinker), shrinker.candidates.gives_overtime) == (ticks(steps), True)


def test_a_stuck_run_is_extended_over_the_last_step_of_a_new_sort():
    texts = ["fire n tick", "fire n tick", "act n reject", *["fire n tick"] * 3]
    shrinker, _ = shrinker_of(texts)
    first = shrinker.best
    shrinker.attempt(first.order[:1])
    shrinker.candidates.continuation = lambda run: first.schedule[1:]
    shrinker.shrink = lambda: None
    shrinker.show_the_effect()
    assert left(shrinker) == texts[:3]
    assert [kind for kind, _ in shrinker.candidates.required] == [Kind.ACT]


@pytest.mark.parametrize("slow", ["", "p"])
def test_each_program_runs_without_delays_if_the_violation_allows(slow):
    shrinker, _ = shrinker_of(ticks(2))
    shrinker.programs = ["p", "q"]

    def failure(order, rules, cost_max):
        fails = dict(rules.paces).get(slow) is not Pace.MERGED and len(order) <= cost_max
        return failure_of(order, rules) if fails else None

    shrinker.candidates.failure = failure
    shrinker.set_paces()
    assert dict(shrinker.best.rules.paces) == {name: Pace.MERGED for name in "pq" if name != slow}


def test_each_clock_that_the_violation_does_not_need_becomes_exact():
    starts = tuple(Choice.parse(f"clock {name} starts by 1 s") for name in "abc")
    shrinker, _ = shrinker_of(ticks(1), rules=replace(RULES, clock_starts=starts))
    shrinker.candidates.failure = lambda order, rules, cost_max: (
        failure_of(order, rules) if starts[1] in rules.clock_starts else None
    )
    shrinker.remove_clock_starts()
    assert shrinker.best.rules.clock_starts == starts[1:2]
