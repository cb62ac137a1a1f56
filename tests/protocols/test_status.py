"""Every server reports the leader and the live servers, as far as it knows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from happysim import (
    AskStatus,
    ChainMaster,
    ChainServer,
    Crash,
    CRDTStore,
    LeaderElection,
    LockServer,
    MembershipProtocol,
    MultiLeaderNode,
    MultiPaxosNode,
    Node,
    PaxosNode,
    PrimaryBackupServer,
    ProtocolError,
    RaftNode,
    RollCall,
    Script,
    ServerStatus,
    Simulation,
    ViewService,
    World,
    at,
    call,
    simulate,
    sleep,
)
from happysim.protocols.chain import first_chain
from happysim.protocols.primary_backup import first_view

NAMES = ("n1", "n2", "n3")


def servers(kind: type[Any]) -> list[Node]:
    if kind is PrimaryBackupServer:
        return [*(kind(name, first_view(*NAMES)) for name in NAMES), ViewService("views", NAMES)]
    if kind is ChainServer:
        return [*(kind(name, first_chain(*NAMES)) for name in NAMES), ChainMaster("master", NAMES)]
    return [kind(name) for name in NAMES]


def asks(names: tuple[str, ...]) -> Iterator[Any]:
    yield sleep(2.0)
    for name in names:
        yield call(name, AskStatus())


@pytest.mark.parametrize(
    ("kind", "alive"),
    [
        (RaftNode, None),
        (MultiPaxosNode, None),
        (LeaderElection, None),
        (MembershipProtocol, NAMES),
        (PrimaryBackupServer, NAMES),
        (ChainServer, NAMES),
    ],
)
def test_all_servers_name_one_leader_and_the_same_members(kind: type[Any], alive: Any) -> None:
    def scenario() -> World:
        nodes = servers(kind)
        return World.of(*nodes, Script("c", asks, tuple(each.name for each in nodes)))

    world = simulate(scenario, seed=1, until=5.0).world
    told = {each.result for each in world.history.of("c")}
    (status,) = told
    assert status == ServerStatus(status.leader, alive)
    assert (status.leader in NAMES) is (kind is not MembershipProtocol)


def test_a_lock_server_names_itself() -> None:
    world = Simulation(World.of(LockServer("l"), Script("c", asks, ("l",)))).run(3.0).world
    assert world.history.of("c")[0].result == ServerStatus("l", ("l",))


CALLING = [RaftNode, MultiPaxosNode, LeaderElection, PaxosNode, CRDTStore, MultiLeaderNode]


@pytest.mark.parametrize("kind", CALLING)
def test_a_roll_call_notices_a_crash_and_a_restart(kind: type[Any]) -> None:
    def scenario() -> World:
        nodes = [kind(name, roll_call=RollCall()) for name in NAMES]
        return World.of(*nodes, Script("c", asks, NAMES[:2]))

    world = simulate(scenario, until=3.0, faults=[at(0.6, Crash("n3"), lasting=2.0)]).world
    assert [each.result.alive for each in world.history.of("c")] == [NAMES[:2]] * 2
    assert [world[name].status().alive for name in NAMES] == [NAMES] * 3


def test_an_answer_counts_for_its_own_round() -> None:
    roll = RollCall(rounds=2, number=5)
    assert roll.with_answer("late", 2) == roll.with_answer("of an earlier life", 6) == roll
    roll = roll.with_answer("b", 5).with_answer("b", 4).with_answer("a", 3)
    assert roll.answered == (("a", 3), ("b", 5))
    assert roll.next_round().answered == roll.next_round().next_round().answered == (("b", 5),)
    assert roll.next_round().next_round().next_round().answered == ()


@pytest.mark.parametrize("kind", CALLING)
def test_an_invalid_roll_call_is_rejected(kind: type[Any]) -> None:
    with pytest.raises(ProtocolError, match=r"n1: roll_call=True; use RollCall\("):
        kind("n1", roll_call=True)


@pytest.mark.parametrize("settings", [{"seconds": 0}, {"rounds": 0}, {"seconds": "1"}])
def test_a_roll_call_needs_positive_settings(settings: Any) -> None:
    with pytest.raises(ProtocolError, match="both must be positive"):
        RollCall(**settings)
