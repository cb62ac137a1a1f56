"""One step of a SWIM member: delegates, local health, gossip, and leaving."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import MembershipProtocol, RaftNode
from happysim.model.host_ping import HostPong
from happysim.protocols.swim import Ack, Claim, Join, Leave, Ping, PingRequest, Status, Update
from tests.support.handlers import host_of, sent


def started(**settings: Any) -> Any:
    member = MembershipProtocol("n1", **settings)
    member.on_start(host_of())
    return member


def test_a_restart_is_gossiped_but_the_first_start_is_not() -> None:
    assert [list(started(incarnation=last).gossip) for last in (-1, 0)] == [[], ["n1"]]


def test_a_new_member_contacts_all_seeds_except_itself() -> None:
    MembershipProtocol("n1", ("n1", "n2", "n3")).on_start(host := host_of())
    assert sent(host) == [("n2", Join(0)), ("n3", Join(0))]


def test_a_member_that_has_left_is_silent() -> None:
    member, host = started(), host_of()
    member.leave(host, "n2", Leave())
    host.cancel_timer.assert_any_call("probe")
    assert not host.respond.called
    host = host_of()
    member.let_in(host, "n2", Join(0))
    member.answer(host, "n2", Ping(1, "n2", ()))
    member.probe_for(host, "n2", PingRequest(1, "n3", ()))
    member.take_ack(host, "n3", Ack(1, "n2", "n3"))
    member.take_pong(host, "n3", HostPong(1, "n2"))
    assert not sent(host)


def test_every_member_is_probed_once_per_round_including_new_ones() -> None:
    member, host = started(peers=tuple("abcdef")), host_of()
    first = member.next_target(host)
    member.take(host, "g", ())
    assert member.claims["g"] == Claim(0, Status.ALIVE)
    assert sorted([first, *(member.next_target(host) for _ in range(6))]) == list("abcdefg")
    assert not host.sync.called, "without seeds there is nothing to remember"


def test_delegates_are_drawn_without_repetition() -> None:
    member, host = started(peers=tuple("abcdef")), host_of()
    drawn = {member.choose_delegates(host, "a") for _ in range(9)}
    assert {len(set(each)) for each in drawn} == {3}
    assert set().union(*drawn) == set("bcdef")


def test_local_health_stretches_both_timeouts() -> None:
    member = started(peers=("n2",), health_max=8, probe_seconds=0.25)
    member.begin_period(host := host_of())
    member.ask_delegates(host)
    host.cancel_timer.assert_called_with("probe")
    member.judge(host)
    assert member.health == 1
    for _ in range(2):  # The second time, it is already refuted.
        member.learn(host, Update("n1", 0, Status.SUSPECT))
    for health in (2, 1, 0, 0):
        member.begin_period(host := host_of())
        timers = dict(each.args for each in host.set_timer.mock_calls)
        assert timers == {"period": 1.0 + health, "probe": (1 + health) / 4}
        member.take_ack(host, "n2", Ack(member.sequence, "n1", "n2"))


def test_a_probe_ends_with_its_target_and_not_with_an_ack_for_another() -> None:
    member, host = started(peers=("n2",)), host_of()
    member.begin_period(host)
    member.take_ack(host, "n2", Ack(member.sequence, "n3", "n2"))
    assert member.probe is not None
    member.learn(host, Update("n2", 0, Status.LEFT))
    host.cancel_timer.assert_called_once_with("probe")


@pytest.mark.parametrize(
    ("known", "heard", "is_told"),
    [
        (Status.LEFT, Status.SUSPECT, True),
        (Status.LEFT, Status.LEFT, False),
        (Status.DEAD, Status.SUSPECT, False),
    ],
)
def test_others_repeat_that_a_suspected_member_has_left(
    known: Status, heard: Status, is_told: bool
) -> None:
    member = started()
    member.claims["n2"] = Claim(0, known)
    member.learn(host_of(), Update("n2", 0, heard))
    assert ("n2" in member.gossip) is is_told


def test_a_suspicion_is_gossiped_a_limited_number_of_times_but_always_to_the_suspect() -> None:
    member, suspicion = started(gossip_factor=1), Update("n2", 0, Status.SUSPECT)
    member.learn(host_of(), suspicion)
    told = [member.updates_for(to) for to in ("n2", "n3", "n3", "n2")]
    assert told == [(suspicion,), (suspicion,), (), (suspicion,)]


def test_a_monitored_node_is_never_a_contact_for_joining() -> None:
    member = started(nodes=["n2", RaftNode("r")])
    member.learn(host_of(), Update("r", 0, Status.SUSPECT))
    assert member.contacts() == ["n2"]
