"""Which steps share a row of a diagram, which are left out, and who sent a packet."""

from __future__ import annotations

import pytest

from happysim import Choice
from happysim.model.program_step import Cause, Ending, Sent, Site, StepKind
from happysim.trace.render.folding import (
    Origin,
    continues,
    is_setup,
    repetitions,
    summary_of,
    with_origins,
)
from tests.support.slices import observed, own, piece, task, thread

SENDER, FIRST, SECOND = task(), thread(1), thread(2)
HANDSHAKE = Origin(SENDER, Site(is_connecting=True))
TO_SERVER = {"program": "db", "peer": "p"}
TO_CLIENT = {"program": "p", "peer": "db"}

CONNECT = observed(StepKind.CONNECT, **TO_SERVER)
HELLO = observed(StepKind.REQUEST, origin=HANDSHAKE, **TO_SERVER)
REQUEST = observed(StepKind.REQUEST, reply="OK; 7", **TO_SERVER)
REPLY = observed(StepKind.REPLY, detail="7", **TO_CLIENT)
PACKET = observed(StepKind.DELIVER, **TO_CLIENT)
TIMER = observed(StepKind.TIMER, piece(FIRST), piece(SECOND))
LOOP = observed(StepKind.CONTINUE)


def numbered(*steps):
    return with_origins(step._replace(number=number) for number, step in enumerate(steps, 1))


def sending(*packets, actor=SENDER):
    return observed(StepKind.CONTINUE, piece(actor, effects=packets))


def running(actor):
    return observed(StepKind.THREAD, cause=Cause(actor, Site()))


def test_equal_packets_arrive_in_order_and_a_copy_uses_none_up():
    early, late = Sent("x", Site(own(1)), clock_us=5), Sent("x", Site(own(2)))
    arrival = observed(StepKind.DELIVER, packet="x")
    copy = observed(StepKind.DUPLICATE, packet="x")
    steps = numbered(sending(early, late), copy, arrival, arrival, arrival)
    first, second = Origin(SENDER, early.site, 5), Origin(SENDER, late.site)
    assert [step.origin for step in steps.values()] == [None, first, first, second, None]


def test_only_a_request_that_never_arrives_is_unserved():
    served, lost = Sent("a", Site(), ("GET a",)), Sent("b", Site(), ("GET b",))
    handshake = Sent("c", Site(is_connecting=True), ("HELLO",))
    plain = Sent("d", Site())
    steps = numbered(
        sending(served, lost, handshake, plain), observed(StepKind.REQUEST, packet="a")
    )
    assert [step.unserved for step in steps.values()] == [(lost,), ()]


@pytest.mark.parametrize(
    ("crashed", "commands", "is_lost"),
    [("p", ("GET a",), True), ("q", ("GET a",), False), ("p", (), False)],
)
def test_a_crash_loses_only_the_requests_of_its_program(crashed, commands, is_lost):
    sent = Sent("a", Site(), commands)
    crash = observed(StepKind.CRASH, program=crashed)
    steps = numbered(sending(sent), crash, observed(StepKind.REQUEST, packet="a"))
    assert steps[1].unserved == ((sent,) if is_lost else ())
    assert (steps[3].origin is None) == is_lost


def test_setup_is_a_connection_or_a_handshake_that_succeeds():
    failed = observed(StepKind.REQUEST, piece(SENDER, Ending.RAISES), origin=HANDSHAKE)
    waiting = observed(StepKind.REQUEST, piece(SENDER), origin=HANDSHAKE)
    ordinary = observed(StepKind.REQUEST, origin=Origin(SENDER, Site()))
    dropped = observed(StepKind.DROP, origin=HANDSHAKE)
    assert all(map(is_setup, [CONNECT, HELLO, waiting]))
    assert not any(map(is_setup, [failed, ordinary, dropped, REQUEST]))


ROWS = {
    "the loop goes on": ([TIMER], LOOP, True),
    "the loop draws": ([TIMER], observed(StepKind.CONTINUE, picks=(1,)), False),
    "another program's loop": ([TIMER], observed(StepKind.CONTINUE, program="q"), False),
    "after a pause": ([TIMER, observed(StepKind.PAUSE)], LOOP, False),
    "another timer": ([TIMER], TIMER, False),
    "the last thread goes on": ([TIMER], running(SECOND), True),
    "another thread": ([TIMER], running(FIRST), False),
    "an unknown thread": ([TIMER], observed(StepKind.THREAD), False),
    "the reply": ([REQUEST], REPLY, True),
    "another reply": ([REQUEST], observed(StepKind.REPLY, detail="8", **TO_CLIENT), False),
    "another client": ([REQUEST], REPLY._replace(step=REPLY.step._replace(program="q")), False),
    "no request": ([observed(StepKind.DELIVER, reply="7", **TO_SERVER)], REPLY, False),
    "a handshake": ([CONNECT], HELLO, True),
    "its answer": ([CONNECT, HELLO], PACKET, True),
    "a second answer": ([CONNECT, HELLO, PACKET], PACKET, False),
    "a greeting": ([CONNECT], PACKET, False),
    "a request after it": ([CONNECT, HELLO], REQUEST, False),
    "another connection": ([CONNECT], observed(StepKind.CONNECT, program="db", peer="q"), False),
    "the loop after it": ([CONNECT, HELLO, PACKET], LOOP, True),
    "a late connection": ([REQUEST], CONNECT, False),
}


@pytest.mark.parametrize(("group", "following", "joins"), ROWS.values(), ids=ROWS)
def test_a_step_joins_a_row_only_if_it_continues_it(group, following, joins):
    assert continues(group, following) == joins


@pytest.mark.parametrize(
    ("keys", "omitted"),
    [
        ("a" * 39, []),
        ("a" * 40, [range(3, 40)]),
        ("xy" + "abc" * 14 + "az", [range(9, 42)]),
        ("a" * 40 + "b" * 40, [range(3, 40), range(43, 80)]),
        ("abcdefghij" * 5, [range(21, 41)]),
        (("abcdefghij" * 5)[:-1], []),
        ([*range(40)] * 5, [range(81, 161)]),
        ([*range(41)] * 5, []),
    ],
    ids=range(8),
)
def test_a_long_repetition_keeps_its_first_two_periods_and_its_last(keys, omitted):
    assert list(repetitions(keys)) == omitted


@pytest.mark.parametrize(
    ("steps", "summary"),
    [
        ("fire a tick", "a fires tick"),
        ("fire b tick; fire a tick; fire a tick; fire b tick", "a and b fire tick 2 times"),
        ("fire a tick; fire a tock; fire a ring", "a fires tick, tock and ring"),
        ("fire a tick; act b go(1); act b go(2)", "b runs go 2 times; a fires tick"),
        ("deliver a -> b Vote(n=1); deliver b -> a Vote(n=2); drop a -> b Ack()", "2 Vote, 1 drop"),
        ("crash a; fire b tick", "b fires tick; 1 crash"),
    ],
)
def test_a_summary_counts_steps_by_node_and_name(steps, summary):
    assert summary_of([*map(Choice.parse, steps.split("; "))]) == summary
