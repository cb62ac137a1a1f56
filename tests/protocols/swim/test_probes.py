"""Which nodes a SWIM member contacts, and which acks it accepts, one message at a time."""

from __future__ import annotations

from unittest.mock import Mock

from happysim import Host, MembershipProtocol, RaftNode
from happysim.model.host_ping import HostPing
from happysim.protocols.swim import Ack, Claim, Join, Probe, Status


def test_an_ack_of_an_earlier_period_answers_no_probe() -> None:
    member = MembershipProtocol("m1", probe=Probe("m2", 2))
    assert [member.is_answered(Ack(number, "m1", "m2")) for number in (1, 2)] == [False, True]


def test_a_non_member_gets_a_host_ping() -> None:
    host = Mock(spec=Host)
    MembershipProtocol("m1", nodes=[RaftNode("n1")]).ping(host, "n1")
    host.send.assert_called_once_with("n1", HostPing(0, "m1"))


def test_a_joined_member_contacts_only_unknown_seeds() -> None:
    host = Mock(spec=Host)
    member = MembershipProtocol("m1", ("m2", "m3"), claims={"m2": Claim(0, Status.ALIVE)})
    member.ask_to_join(host)
    host.send.assert_called_once_with("m3", Join(member.incarnation))
