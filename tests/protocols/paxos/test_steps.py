"""The messages that a Paxos or Multi-Paxos node sends in one step, and the timers that it sets."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ClientRequest, MultiPaxosNode, PaxosNode
from happysim.model.script import Operation
from happysim.protocols import multi_paxos, paxos
from happysim.protocols.ballot import Ballot
from happysim.protocols.requests import Forwarded
from tests.support.handlers import host_of, sent

ASKED = Operation("c", 1)
LOW, HIGH = Ballot(1, "n2"), Ballot(2, "n3")


def test_a_decided_node_sends_only_the_decision() -> None:
    node, host = PaxosNode("n1", chosen="x"), host_of()
    node.promise(host, "n2", paxos.Prepare(LOW))
    node.accept(host, "n2", paxos.Accept(paxos.Proposal(LOW, "x")))
    assert sent(host) == [("n2", paxos.Decided("x"))] * 2


def test_a_duplicate_prepare_is_promised_again() -> None:
    PaxosNode("n1", promised=LOW).promise(host := host_of(), "n2", paxos.Prepare(LOW))
    assert sent(host) == [("n2", paxos.Promise(LOW, None))]


def test_a_duplicate_proposal_is_not_answered_twice() -> None:
    node, host = PaxosNode("n1"), host_of(operation=ASKED)
    for _ in range(2):
        node.take_proposal(host, "c", paxos.Propose("x"))
    node.learn(host, "x")
    host.respond.assert_called_once_with("x", to=ASKED)


def leader(host: Any, **settings: Any) -> MultiPaxosNode:
    server = MultiPaxosNode("n1", **settings)
    server.on_start(host)
    server.stand(host)
    server.take_promise(host, "n2", multi_paxos.Promise(server.ballot, ()))
    return server


def test_a_lower_prepare_is_rejected_with_the_promised_ballot() -> None:
    MultiPaxosNode("n1", ballot=HIGH).promise(host := host_of(), "n2", multi_paxos.Prepare(LOW, 1))
    assert sent(host) == [("n2", multi_paxos.Rejected(HIGH))]


def test_heartbeats_can_be_turned_off() -> None:
    assert leader(host := host_of(), heartbeat_seconds=None).is_leader
    assert not sent(host, multi_paxos.Heartbeat)


def test_stepping_down_cancels_the_leaders_timers() -> None:
    leader(host_of()).give_way(host := host_of(), "n3", multi_paxos.Rejected(HIGH))
    assert {each.args[0] for each in host.cancel_timer.mock_calls} == {
        "heartbeat",
        "round",
        "progress",
    }


def test_a_held_request_goes_to_each_leader_once() -> None:
    server, host = MultiPaxosNode("n1", patient=True), host_of(operation=ASKED)
    server.serve(host, "c", ClientRequest("x"))
    for ballot in (LOW, LOW, HIGH):
        server.follow(host, ballot.name, multi_paxos.Heartbeat(ballot, 0))
    assert [to for to, _ in sent(host, Forwarded)] == ["n2", "n3"]


@pytest.mark.parametrize("slot", [1, 2])
def test_a_client_is_notified_when_its_slot_is_overwritten(slot: int) -> None:
    server = MultiPaxosNode("n1", log=[multi_paxos.Entry(LOW, "x", ASKED, 1)])
    server.keep(host := host_of(), slot, multi_paxos.Entry(HIGH))
    assert host.respond.called is (slot == 1)


def test_a_restart_applies_nothing_behind_a_record_that_the_disk_has_lost() -> None:
    log = [multi_paxos.Entry(LOW, "a"), None, multi_paxos.Entry(LOW, "c")]
    server = MultiPaxosNode("n1", log=log, chosen=3)
    server.on_start(host_of())
    assert (server.chosen, server.state) == (1, ("a",))


def test_a_decision_ends_the_attempt_under_way() -> None:
    node = PaxosNode("n1", "x")
    node.on_start(host_of())
    promise, host = paxos.Promise(node.ballot, None), host_of()
    node.learn(host, "y")
    for peer in host.peers:
        node.take_promise(host, peer, promise)
    assert not sent(host)
