"""Raft in virtual time: leases, and the stability of a cluster without faults."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Crash,
    ProtocolError,
    Read,
    Register,
    Script,
    World,
    Write,
    at,
    call,
    simulate,
    sleep,
)
from happysim.protocols.raft import ClientRequest, RaftNode, ReadRequest, Role
from happysim.protocols.raft.state import BASIC_OPTIONS
from properties.raft.simulation import in_datacenter, makes_lead


def servers(size: int = 3, **options: Any) -> list[RaftNode]:
    return [RaftNode(f"n{number}", **options) for number in range(1, size + 1)]


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 3, 5])
@pytest.mark.parametrize(
    "options",
    # Without pre-vote, a follower that did not reset its timer on heartbeats would start a term.
    [{}, {"lease_reads": True}, {"pre_vote": False, "check_quorum": False}],
    ids=["plain", "leases", "no pre-vote"],
)
def test_without_faults_one_leader_is_elected_and_stays(size: int, options: dict[str, Any]) -> None:
    run = simulate(in_datacenter(servers(size, **options)), seed=3, until=20)
    found = run.world.nodes(RaftNode)
    assert [each.role for each in found].count(Role.LEADER) == 1
    assert len({each.current_term for each in found}) == 1
    assert {each.commit_index for each in found} == {1}


def reads_after_a_write(server: str, took: int) -> Any:
    yield sleep(2.0)
    yield call(server, ClientRequest(Write(7)))
    for _ in range(took):
        yield call(server, ReadRequest(Read()))


def rounds_of(lease_reads: bool, count: int) -> tuple[int, list[Any]]:
    """Return the number of n1's probe rounds, and the results of a client's `count` reads."""
    clients = [
        Script("a1", makes_lead, 1.0, "n1", "n1", "n2", "n3"),
        Script("c1", reads_after_a_write, "n1", count),
    ]
    options = {"lease_reads": lease_reads, "machine": Register()}
    run = simulate(in_datacenter(servers(**options), *clients), seed=3, until=2.2)
    return run.world["n1"].round, [each.result for each in run.world.history.of("c1")][1:]


def test_reads_by_lease_need_no_round_of_their_own() -> None:
    assert rounds_of(False, 10) == (10, [7] * 10)
    assert rounds_of(True, 10) == (rounds_of(True, 0)[0], [7] * 10)


def test_a_cluster_of_one_extends_its_lease_alone() -> None:
    leader = simulate(in_datacenter(servers(1, lease_reads=True)), seed=3, until=20).world["n1"]
    assert leader.lease_until > 20 * 10**9
    assert leader.asked_at == {}


def test_a_transfer_moves_the_lease_to_the_successor() -> None:
    clients = [Script("a1", makes_lead, 1.0, "n2", "n1", "n2", "n3")]
    run = simulate(in_datacenter(servers(lease_reads=True), *clients), seed=3, until=2)
    held = {each.name: (each.role, each.leases) for each in run.world.nodes(RaftNode)}
    assert held.pop("n2") == (Role.LEADER, True)
    assert set(held.values()) == {(Role.FOLLOWER, False)}


def test_a_leader_has_no_lease_in_a_term_after_sending_timeout_now() -> None:
    """This holds even if the transfer fails, because `TimeoutNow` may arrive late."""
    clients = [
        Script("a1", makes_lead, 0.8, "n1", "n1", "n2", "n3"),
        Script("a2", makes_lead, 1.2, "n2", "n1"),
    ]
    faults = [at(1.1, Crash("n2"))]
    world = in_datacenter(servers(lease_reads=True), *clients)
    run = simulate(world, seed=3, until=2, faults=faults)
    leader = run.world["n1"]
    assert (leader.role, leader.transfer, leader.leases) == (Role.LEADER, None, False)
    assert [call.result for call in run.world.history.of("a2")] == [True]


def test_a_lease_is_shorter_than_any_clock_may_make_an_election_timeout() -> None:
    held = RaftNode("n1", lease_reads=True, clock_drift=0.1).lease_seconds()
    fast, slow = 1.1, 0.9
    # n1 has the slowest clock, and a follower that could elect another leader has the fastest.
    assert held / slow == pytest.approx(0.15 / fast)


def test_a_restarted_server_waits_before_it_votes_for_another() -> None:
    options = BASIC_OPTIONS | {"lease_reads": True, "check_quorum": True, "pre_vote": True}
    world = World.of(*servers(current_term=1, **options)).follow("fire n1")
    assert not any("n1 -> n2 PreVote(term=2" in str(each) for each in world.choices())
    world = world.follow("fire n2")
    assert any("n1 -> n2 PreVote(term=2" in str(each) for each in world.choices())


@pytest.mark.parametrize(
    "options", [{"check_quorum": False}, {"heartbeat_seconds": None}, {"clock_drift": 1.0}]
)
def test_lease_reads_require_check_quorum_and_heartbeats(options: dict[str, Any]) -> None:
    with pytest.raises(ProtocolError, match="lease_reads needs check_quorum and heartbeats"):
        RaftNode("n1", lease_reads=True, **options)
