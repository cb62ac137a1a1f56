"""A diagram shows only the work of tasks and threads that tells a reader something new."""

from __future__ import annotations

import pytest

from happysim.content.value_diff import Edit, How
from happysim.model.program_step import Actor, Called, Cause, Ending, Role, Sent, Site, StepKind
from happysim.trace.render.slice_selection import SliceSelection
from tests.support.slices import library, observed, own, piece, task, thread, waits

ONE, TWO, THREAD = task(), task(number=2), thread()
FOREIGN, INTERNAL = task(is_own=False), task(is_own=False, is_internal=True)
EDIT = Edit("x", "0", "1")
IN_LIBRARY = Site(own(1), (library("Pool.get"), library("Pool.take")))
REQUEST = Sent("packet", Site(own(1)), ("GET a",))


def rows(*groups, later=()):
    """Return the slices that are shown of each group, where a group is one step."""
    steps = [observed(StepKind.CONTINUE, *slices) for slices in groups]
    selection = SliceSelection([*steps, *later])
    return [selection.of([step]) for step in steps]


def library_edits(count):
    return tuple((f"a{n}", Edit(f"pool.a{n}", "0", "1")) for n in range(count))


def test_a_task_that_waits_where_it_waited_before_is_not_shown():
    here, there = waits(ONE, 1), waits(ONE, 2)
    paused, editing = waits(ONE, 2, ending=Ending.PREEMPTED), waits(ONE, 2, edits=(EDIT,))
    blocked = waits(ONE, 2, holder=TWO)
    shown = rows([here], [here], [there], [editing], [blocked], [paused], [piece(ONE)], [paused])
    assert shown == [[here], [], [there], [editing], [blocked], [paused], [], []]


def test_a_task_is_shown_at_its_last_stop_in_a_row_and_a_thread_at_each():
    tasks = [waits(ONE, 1), waits(TWO, 2), waits(ONE, 3)]
    threads = [waits(THREAD, 1), waits(TWO, 2), waits(THREAD, 3)]
    assert rows(tasks) == [tasks[1:]]
    assert rows(threads) == [threads]
    assert rows([*threads[:2], threads[0]]) == [threads[:2]]


@pytest.mark.parametrize(
    ("actor", "was_seen", "ending", "is_shown"),
    [
        (ONE, False, Ending.RETURNS, True),
        (FOREIGN, False, Ending.RETURNS, False),
        (FOREIGN, True, Ending.RETURNS, True),
        (FOREIGN, False, Ending.RAISES, True),
        (INTERNAL, True, Ending.RETURNS, False),
        (INTERNAL, False, Ending.RAISES, False),
    ],
)
def test_a_library_s_task_ends_visibly_if_it_was_seen_or_raises(actor, was_seen, ending, is_shown):
    first, end = [waits(actor, 1)] * was_seen, piece(actor, ending)
    assert rows(first, [end]) == [first * (actor is not INTERNAL), [end] * is_shown]


def test_consecutive_slices_merge_their_edits_and_name_the_function_between():
    before = EDIT, Edit("y", "0", "1"), Edit("z", "0", "1"), Edit("v", "0", "1")
    unrelated = Edit("z", "5", "6"), Edit("v", "1", "2", How.ADDED)
    first = piece(THREAD, Ending.PREEMPTED, site=IN_LIBRARY, edits=before)
    second = waits(THREAD, 2, edits=(Edit("x", "1", "2"), Edit("y", "1", "0"), *unrelated))
    edits = Edit("x", "0", "2"), *before[2:], *unrelated
    merged = waits(THREAD, 2, edits=edits, effects=(Called(library("Pool.take")),))
    assert rows([first, second]) == [[merged]]
    assert rows([first._replace(ending=Ending.WAITS), second]) == [[merged._replace(effects=())]]


def test_edits_that_cancel_out_leave_nothing():
    undone = [piece(ONE, edits=(EDIT,)), piece(ONE, edits=(Edit("x", "1", "0"),))]
    assert rows(undone) == [[]]


@pytest.mark.parametrize(("count", "shown"), [(3, 3), (6, 4), (7, 0)])
def test_few_edits_of_a_library_s_objects_are_shown(count, shown):
    ((part,),) = rows([waits(ONE, 1, library_edits=library_edits(count))])
    assert [edit.path for edit in part.edits] == [f"pool.a{n}" for n in range(shown)]


@pytest.mark.parametrize(
    ("other", "paths"), [(TWO, ["pool.a0"]), (INTERNAL, []), (Actor("p", 0, Role.CALLBACK, 1), [])]
)
def test_of_many_such_edits_those_with_several_writers_are_shown(other, paths):
    many = waits(ONE, 1, library_edits=library_edits(7))
    (part,), _ = rows([many], [piece(other, library_edits=library_edits(1))])
    assert [edit.path for edit in part.edits] == paths


@pytest.mark.parametrize(("actor", "count"), [(ONE, 0), (FOREIGN, 1)])
def test_the_cleanup_of_a_failing_task_of_the_user_s_is_hidden(actor, count):
    ((part,),) = rows([piece(actor, Ending.RAISES, library_edits=library_edits(1))])
    assert len(part.edits) == count


def test_the_client_of_a_server_hides_its_driver_unless_it_is_cancelled():
    asking = waits(ONE, 1, effects=(REQUEST,))
    pooling = waits(ONE, 2, library_edits=library_edits(1))
    inside = piece(ONE, Ending.PREEMPTED, site=IN_LIBRARY)
    outside = waits(ONE, 3, ending=Ending.PREEMPTED)
    assert rows([asking], [pooling], [inside], [outside]) == [[], [pooling], [], [outside]]
    assert rows([inside]) == [[inside]]
    cancel = observed(StepKind.CANCEL, cause=Cause(ONE, Site()))
    _, (part,) = rows([asking], [pooling], later=[cancel])
    assert [edit.path for edit in part.edits] == ["pool.a0"]


def test_a_wait_inside_the_call_that_sent_a_packet_is_left_to_the_packet_s_row():
    sent, bare = Sent("packet", IN_LIBRARY), Sent("packet", Site(own(1)))
    assert rows([waits(ONE, 1, effects=(sent,))]) == [[]]
    assert rows([waits(ONE, 2, effects=(sent,))]) == [[waits(ONE, 2)]]
    assert rows([waits(ONE, 1, effects=(bare,))]) == [[waits(ONE, 1)]]
    assert rows([piece(ONE, Ending.RETURNS, effects=(REQUEST,))]) == [[piece(ONE, Ending.RETURNS)]]


@pytest.mark.parametrize(
    ("later", "is_lost"),
    [
        (observed(StepKind.CRASH), True),
        (observed(StepKind.CRASH, program="q"), False),
        (observed(StepKind.CANCEL, cause=Cause(ONE, Site())), True),
        (observed(StepKind.TIMER, cause=Cause(ONE, Site())), False),
    ],
)
def test_an_unserved_request_is_shown_if_its_task_is_interrupted(later, is_lost):
    step = observed(StepKind.CONTINUE, waits(ONE, 1, effects=(REQUEST,)))
    step = step._replace(unserved=(REQUEST,))
    assert SliceSelection([step, later]).of([step]) == [piece(ONE, effects=(REQUEST,))] * is_lost


def test_a_library_s_callback_is_shown_only_if_it_changes_something():
    callback = Actor("p", 0, Role.CALLBACK, 1)
    foreign, mine = (Called(library("Pool.take")),), (Called(own(1)),)
    shown = [
        piece(callback, Ending.IDLE, effects=mine),
        piece(callback, Ending.IDLE, effects=foreign, edits=(EDIT,)),
        piece(ONE, effects=foreign),
    ]
    assert rows(*([part] for part in shown)) == [[part] for part in shown]
    assert rows([piece(callback, Ending.IDLE, effects=foreign)]) == [[]]
