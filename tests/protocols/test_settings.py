"""Settings: their defaults, and which timeouts are too short for which round trips."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest

from happysim import (
    ChainMaster,
    DistributedLock,
    LeaderElection,
    MembershipProtocol,
    MultiPaxosNode,
    Node,
    PaxosNode,
    PhiAccrualDetector,
    ProtocolError,
    RaftNode,
    RandomizedStrategy,
    RollCall,
    ViewService,
)
from happysim.model.host_ping import HostPing, HostPong
from happysim.protocols.cluster import nearest_quorum
from tests.support.handlers import NAMES, host_of, sent

ROUND_TRIPS = {"n1": 0.0, "near": 0.0, "far": 99.0}


@pytest.mark.parametrize(
    "kind", [RaftNode, MultiPaxosNode, PaxosNode, LeaderElection, MembershipProtocol]
)
@pytest.mark.parametrize("peer", ["near", "far"])
def test_only_round_trips_to_its_own_peers_count(kind: Any, peer: str) -> None:
    why = kind("n1", peers=(peer,)).happysim_too_slow(("near", "far"), ROUND_TRIPS.get)
    assert bool(why) is (peer == "far")


@pytest.mark.parametrize(
    "node",
    [
        ChainMaster("m", ("far",)),
        ViewService("v", ("far",), None),
        LeaderElection("n1", Mock(spec=["stand"])),
    ],
    ids=["master", "views", "a strategy of one's own"],
)
def test_no_round_trip_is_too_long_without_a_timeout(node: Node) -> None:
    assert not node.happysim_too_slow(("far",), ROUND_TRIPS.__getitem__)


@pytest.mark.parametrize(("seconds", "is_late"), [(0.29, False), (0.3, True)])
def test_a_vote_has_to_come_before_the_longest_wait_ends(seconds: float, is_late: bool) -> None:
    member = LeaderElection("n1", RandomizedStrategy((0.15, 0.3)))
    assert bool(member.happysim_too_slow(("n2",), lambda _: seconds)) is is_late


@pytest.mark.parametrize(("size", "farthest"), [(1, []), (2, [1]), (3, [2]), (4, [])])
def test_a_quorum_may_be_of_any_size(size: int, farthest: list[int]) -> None:
    assert nearest_quorum("0", "21", float, lambda some: len(some) >= size) == farthest


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
@pytest.mark.parametrize("setting", ["machine", "roll_call", "peers", "election_seconds"])
def test_a_log_server_names_the_invalid_setting(kind: Any, setting: str) -> None:
    with pytest.raises(ProtocolError, match=f"n1: {setting}='wrong'"):
        kind("n1", **{setting: "wrong"})


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
def test_the_roll_call_starts_with_the_server(kind: Any) -> None:
    kind("n1", roll_call=RollCall()).on_start(host := host_of())
    assert sent(host, HostPing) == [(name, HostPing(1, "n1")) for name in NAMES[1:]]


def test_a_server_without_a_roll_call_ignores_a_pong() -> None:
    server = RaftNode("n1")
    server.note_present(host_of(), "n2", HostPong(1, "n1"))
    assert server.status().alive is None


def test_a_roll_call_is_a_value_that_servers_can_share() -> None:
    assert {RollCall()} == {RollCall(seconds=0.25, rounds=4)}


def test_a_lease_may_be_shorter_than_a_second() -> None:
    server: Any = RaftNode("n1")
    DistributedLock("L", [server], lease_seconds=0.5)
    assert server.machine.round_seconds == 0.5


@pytest.mark.parametrize(("silence", "counted"), [(4, 4), (300, 3), (300.0, 2.5)])
def test_only_an_outage_is_cut_to_twice_the_mean_interval(silence: float, counted: float) -> None:
    """Integer times stay integers."""
    detector = PhiAccrualDetector(first_interval=1.25, acceptable_pause=5)
    detector.heartbeat(0)
    detector.heartbeat(silence)
    assert detector.intervals[-1] == counted


def test_the_network_of_a_lock_is_a_network() -> None:
    with pytest.raises(ProtocolError, match="is not a Network"):
        DistributedLock("L", [RaftNode("n1")], Mock())


def test_suspicion_begins_to_grow_with_the_last_heartbeat() -> None:
    detector = PhiAccrualDetector()
    detector.heartbeat(5)
    assert detector.phi(4) == detector.phi(5) < detector.phi(5.5)
