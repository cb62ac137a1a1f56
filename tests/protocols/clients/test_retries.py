"""Retries: which server a client tries next and when, and how servers handle them."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ClientNode, ClientRequest, ClusterClient, NotLeader, ProtocolError, call, sleep
from happysim.model.script import Operation, TimedOut
from happysim.protocols import sessions
from happysim.protocols.lock import AcquireLock, LockLost, Renewed
from happysim.protocols.lock.grant import HeldLock
from happysim.protocols.lock.table import Locks, LockTable, Waiting
from happysim.protocols.machine import Addressed
from happysim.protocols.requests import Answered, OldSerial
from tests.support.handlers import NAMES, host_of


def test_a_script_pauses_after_a_refusal_and_not_after_a_timeout() -> None:
    asking, request = ClusterClient(NAMES).ask("x"), ClientRequest("x", 1)
    assert [*map(asking.send, (None, TimedOut(), NotLeader("n1"), None))] == [
        call("n1", request, 0.5),
        call("n2", request, 0.5),
        sleep(0.05),
        call("n1", request, 0.5),
    ]


def test_a_node_follows_redirects_for_three_rounds_of_each_command() -> None:
    node, host = ClientNode("c", NAMES, commands=["x", "y"]), host_of()
    for serial in (1, 2):
        obeyed = []
        for _ in range(11):
            named = NAMES[NAMES.index(node.leader) - 1]
            node.take_answer(host, node.leader, Answered(serial, NotLeader(named)))
            obeyed.append(node.leader == named)
        assert obeyed == [True] * 9 + [False] * 2
        node.take_answer(host, node.leader, Answered(serial, "done"))


def test_a_node_without_timeouts_keeps_no_count_and_no_timer_after_a_result() -> None:
    """Either would add states to a search."""
    node, host = ClientNode("c", NAMES, None, commands=["x"]), host_of()
    node.take_answer(host, "n1", Answered(1, NotLeader(None)))
    node.take_answer(host, "n2", Answered(1, "done"))
    host.cancel_timer.assert_any_call("ask again")
    assert node.asked_in_vain is None


@pytest.mark.parametrize("answer", [Renewed("L", 1), LockLost("L", 1)])
def test_a_renewal_goes_from_server_to_server_until_it_is_answered(answer: Any) -> None:
    held = HeldLock("L", 1, 1, NAMES, [])
    renewing = held.renewing()
    asked = [*map(renewing.send, (None, TimedOut()))]
    assert asked == [held.renew(timeout=1.0, to=name) for name in NAMES[:2]]
    with pytest.raises(StopIteration) as ended:
        renewing.send(answer)
    assert ended.value.value == answer


def test_a_request_of_a_node_needs_a_serial() -> None:
    with pytest.raises(ProtocolError, match="cannot get a response"):
        sessions.numbered_operation(host_of(), "c", ClientRequest("x"))


def test_a_script_gets_no_old_serial_for_a_late_duplicate() -> None:
    sessions.reject_old_serial(host := host_of(), Operation("c", 1), last=2)
    assert not host.mock_calls


def test_a_session_without_serials_keeps_the_format_of_saved_traces() -> None:
    assert sessions.session_of(Operation("c", 2), 7, "done") == sessions.Session(2, 7, "done")


def test_a_node_that_has_lost_count_has_the_new_serial_on_disk() -> None:
    node, host = ClientNode("c", NAMES, commands=["x"]), host_of()
    node.take_answer(host, "n1", Answered(1, OldSerial(5)))
    assert (node.serial, host.sync.called) == (6, True)


def test_only_a_retry_of_the_same_call_keeps_its_place_in_a_queue() -> None:
    waits = Locks(waiting=(Waiting("L", 2, Operation("c", 2)),))
    for again, is_kept in ((0, False), (1, True), (2, False)):
        asked = Addressed(AcquireLock("L", again), Operation("c", 3))
        assert bool(LockTable().given_up(waits, asked).waiting) is is_kept
