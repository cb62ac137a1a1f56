"""The whole text of a diagram's row, for hand-made steps of programs."""

from __future__ import annotations

import pytest

from happysim.content.value_diff import Edit
from happysim.model.program_step import (
    Called,
    Cause,
    Ending,
    Executed,
    ProgramStep,
    Sent,
    Site,
    StepKind,
    Written,
)
from happysim.trace.render.folding import Origin
from happysim.trace.render.narrator import Narrator
from tests.support.slices import library, observed, own, piece, task, thread, waits

WORK, POLL, THREAD = task(), task("poll", 2), thread()
HERE = Site(own(3))
IN_LIBRARY = Site(own(3), (library("Queue.put"), library("Job.save")))
EDIT = Edit("x", "0", "1")
# A step that gives the program `p` several tasks.
CROWD = observed(StepKind.START, piece(WORK), piece(POLL), piece(THREAD))


def rows(*steps, folds=True, others=(CROWD,)):
    """Return for each step its event, its notes in brackets, and the lines below it."""
    steps = [step._replace(number=number) for number, step in enumerate(steps, 1)]
    narrator = Narrator([*steps, *others], "->", "...", folds)
    texts = [narrator.narrate([step], ()) for step in steps]
    return [
        [text.event, *(f"[{note}]" for note in text.notes), *(line for line, _ in text.details)]
        for text in texts
    ]


def request(*commands, site=None, actor=WORK, **fields):
    origin = None if site is None else Origin(actor, site)
    return observed(StepKind.REQUEST, commands=commands, origin=origin, **fields)


def calls(names):
    return tuple(Called(own(1, name)) for name in names)


SLEEP, TIMEOUT = Cause(WORK, HERE, "2 s", is_sleep=True), Cause(WORK, HERE, "2 s")
ENDS = piece(WORK, Ending.RETURNS)
EVENTS = [
    (observed(StepKind.START, ENDS), ["start", "work returns"]),
    (observed(StepKind.CONTINUE), ["the event loop runs"]),
    (observed(StepKind.DELIVER, reply="200"), ["event => 200"]),
    (observed(StepKind.DELIVER, cause=TIMEOUT), ["event"]),
    (observed(StepKind.TIMER), ["event"]),
    (observed(StepKind.THREAD), ["event"]),
    (observed(StepKind.THREAD, cause=Cause(THREAD, HERE)), ["thread 1 runs"]),
    (observed(StepKind.TIMER, cause=SLEEP), ["work wakes after 2 s"]),
    (observed(StepKind.TIMER, ENDS, cause=SLEEP), ["work wakes after 2 s and returns"]),
    (
        observed(StepKind.TIMER, ENDS, cause=TIMEOUT),
        ["a 2 s timer fires, which work set (app.py:3); it returns"],
    ),
    (
        observed(StepKind.TIMER, piece(THREAD, edits=(EDIT,)), cause=Cause(THREAD, HERE, "2 s")),
        ["the 2 s timeout of thread 1 expires", "[x: 0 -> 1]"],
    ),
    (
        observed(StepKind.CANCEL, piece(WORK, Ending.CANCELLED), cause=Cause(WORK, HERE)),
        ["work is cancelled (app.py:3)", "work ends with CancelledError"],
    ),
    (
        observed(StepKind.CANCEL, cause=Cause(WORK, Site(), was_woken=True)),
        ["work is cancelled, after it was woken and before it could run"],
    ),
    (request("GET a", "GET b", reply="1"), ["GET a; GET b => 1"]),
    (request("BEGIN", "COMMIT WORK", reply="COMMIT"), ["BEGIN; COMMIT WORK"]),
    (request("GET a", line="app.py:9"), ["GET a", "[(app.py:9)]"]),
    (request("GET a", site=HERE), ["GET a", "[by work (app.py:3)]"]),
    (
        request("GET a", site=IN_LIBRARY._replace(is_command=True)),
        ["GET a", "[by work (app.py:3)]"],
    ),
    (observed(StepKind.DELIVER, origin=Origin(WORK, HERE)), ["event"]),
    (observed(StepKind.CONNECT, line="app.py:9"), ["event"]),
    (request("HELLO", site=Site(own(3), is_connecting=True)), ["set-up by the driver"]),
    (
        observed(StepKind.DELIVER, origin=Origin(WORK, Site(is_connecting=True))),
        ["connection set-up"],
    ),
    (
        observed(
            StepKind.DELIVER,
            arrivals=(ProgramStep(StepKind.TIMER, "p", "tick"), CROWD.step),
        ),
        ["event", "[tick]"],
    ),
]


@pytest.mark.parametrize(("step", "row"), EVENTS, ids=[row[0] for _, row in EVENTS])
def test_each_kind_of_step_has_its_sentence(step, row):
    assert rows(step) == [row]


SLICES = [
    (piece(WORK, Ending.RETURNS, outcome="7"), ["work returns 7"]),
    (piece(THREAD, Ending.RETURNS, outcome="7"), ["thread 1 ends"]),
    (piece(WORK, Ending.RAISES, outcome="KeyError"), ["work raises KeyError"]),
    (waits(WORK, 3), ["work waits (app.py:3)"]),
    (waits(THREAD, 3, ending=Ending.PREEMPTED), ["thread 1 pauses (app.py:3)"]),
    (waits(WORK, 3, holder=POLL), ["work waits for a lock that poll holds, (app.py:3)"]),
    (waits(task(program="q"), 3), ["q: work waits (app.py:3)"]),
    (piece(WORK, effects=calls("abcdea")), ["work calls a, b, c, d, e"]),
    (piece(WORK, effects=calls("abcdef")), ["work calls a, b, ..., e, f"]),
    (piece(THREAD, effects=calls("a")), ["thread 1 runs a"]),
    (
        piece(WORK, effects=(*calls("a"), Called(library("Job.save"))), site=IN_LIBRARY),
        ["work calls a and waits in Queue.put > Job.save (app.py:3)"],
    ),
    (piece(WORK, edits=(EDIT,)), ["work runs", "[x: 0 -> 1]"]),
    (
        piece(WORK, effects=(Executed("COMMIT"), Written("log", "a\nb\n")), edits=(EDIT,)),
        ["work runs", "  SQL: COMMIT", "  log: a", "  log: b", "  x: 0 -> 1"],
    ),
]


@pytest.mark.parametrize(("part", "row"), SLICES, ids=[row[0] for _, row in SLICES])
def test_a_slice_says_what_its_task_called_and_where_it_stopped(part, row):
    assert rows(observed(StepKind.CONTINUE, part)) == [row]


@pytest.mark.parametrize("more", [0, 1])
def test_long_output_and_many_changes_are_cut_with_a_count(more):
    output = Written("stdout", "a\n" * 19), Written("stdout", "b\n" * (1 + more))
    part = piece(WORK, effects=output, edits=(EDIT,) * (8 + more))
    assert rows(observed(StepKind.CONTINUE, part))[0] == [
        "work runs",
        *["  stdout: a"] * 19,
        "  stdout: b",
        *["  (+1 more line; happysim replay shows all)"] * more,
        *["  x: 0 -> 1"] * 8,
        *["  (+1 more change)"] * more,
    ]


@pytest.mark.parametrize(("names", "others"), [("ab", "so does b"), ("abc", "so do b and c")])
def test_tasks_that_do_the_same_share_a_sentence(names, others):
    ending = [piece(task(name), Ending.RETURNS) for name in names]
    assert rows(observed(StepKind.DELIVER, *ending)) == [["event", f"a returns; {others}"]]


def test_a_crowded_step_loses_its_middle_but_no_sql():
    parts = [piece(task(f"t{n}"), Ending.RETURNS, outcome=str(n)) for n in range(28)]
    parts[9] = parts[9]._replace(effects=(Executed("COMMIT"),))
    lines = [f"t{n} returns {n}" for n in range(28)]
    middle = ["(3 switches between tasks are left out)", lines[9], "  SQL: COMMIT"]
    assert rows(observed(StepKind.START, *parts)) == [["start", *lines[:8], *middle, *lines[12:]]]


def test_a_task_that_only_edits_is_named_unless_the_row_says_who_it_is():
    mine, other = piece(WORK, edits=(EDIT,)), piece(POLL, edits=(Edit("y", "0", "1"),))
    arrival = observed(StepKind.DELIVER, mine)
    assert rows(arrival, others=()) == [["event", "  x: 0 -> 1"]]
    assert rows(arrival) == [["event", "work runs", "  x: 0 -> 1"]]
    asking = observed(StepKind.REQUEST, mine, other, mine, commands=("GET a",))
    (row,) = rows(asking._replace(origin=Origin(WORK, HERE)))
    assert row[2:] == ["  x: 0 -> 1", "poll runs", "  y: 0 -> 1", "work runs", "  x: 0 -> 1"]


def test_a_crash_says_once_where_its_tasks_were_and_what_they_had_sent():
    sent = Sent("packet", HERE, ("GET a", "GET b"))
    hidden = piece(POLL, site=Site(library=(library("Job.save"),)))
    parts = waits(WORK, 3, effects=(sent,)), hidden, waits(task(program="q"), 4)
    start = observed(StepKind.START, *parts)._replace(unserved=(sent,))
    crash = observed(StepKind.CRASH)
    first, *crashes = rows(start, crash, crash)
    assert first[1:3] == ["work runs", "  never reaches the server: GET a; GET b, sent (app.py:3)"]
    assert crashes == [["event", "work was (app.py:3)"], ["event"]]


def test_a_further_request_of_one_call_names_only_the_inner_functions():
    further = Site(own(3), (library("Queue.put"), library("Job.push")))
    elsewhere = further._replace(own=own(4))
    steps = [request("GET a", site=site) for site in (IN_LIBRARY, further, elsewhere)]
    steps.append(request("GET a", site=elsewhere, actor=POLL))
    assert [row[1] for row in rows(*steps)] == [
        "[by work in Queue.put > Job.save (app.py:3)]",
        "[in Job.push]",
        "[by work in Queue.put > Job.push (app.py:4)]",
        "[by poll in Queue.put > Job.push (app.py:4)]",
    ]


def test_the_only_task_s_call_site_is_folded_when_it_recurs():
    packet = observed(StepKind.DELIVER, origin=Origin(WORK, IN_LIBRARY))
    whole = ["event", "[by work in Queue.put > Job.save (app.py:3)]"]
    assert rows(packet, packet, others=()) == [whole, ["event"]]
    assert rows(packet, packet, others=(), folds=False) == [whole, whole]
    assert rows(packet, packet) == [whole, whole]


def test_a_packet_that_is_overtaken_by_a_millisecond_says_so():
    readings = [5000, 4001, 4000, None, 9000]
    steps = [observed(StepKind.DELIVER, origin=Origin(WORK, HERE, time)) for time in readings]
    outdated = ["sent after a clock reading 0.001 s older than step 1's"]
    assert [row[1:] for row in rows(*steps)] == [[], [], outdated, [], []]


LONG = "EVAL " + "word " * 29  # 150 characters


@pytest.mark.parametrize(
    ("first", "second", "shown"),
    [
        (LONG, LONG, f"{LONG[:50]}... (as in step 1)"),
        (LONG + "a", LONG + "b", f"{LONG[:50]}... (as in step 1) word word b"),
        (LONG, LONG + "b" * 75, f"{LONG[:50]}... (as in step 1) word word {'b' * 75}"),
        (LONG, LONG + "b" * 76, None),
        (LONG[:-1], LONG[:-1], None),
        (LONG[:-1] + "a", LONG[:-1] + "b", None),
    ],
    ids=range(6),
)
def test_a_long_command_is_abbreviated_if_most_of_it_was_shown(first, second, shown):
    assert rows(request(first), request(second)) == [[first], [shown or second]]
    assert rows(request(first), request(second), folds=False) == [[first], [second]]
    assert rows(request(first, second)) == [[f"{first}; {second}"]]
