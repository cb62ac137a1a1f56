"""A protocol whose timeouts are too short for its network is rejected."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    ChainMaster,
    LeaderElection,
    Link,
    LockServer,
    MembershipProtocol,
    MultiPaxosNode,
    Network,
    Node,
    PaxosNode,
    RaftNode,
    ScenarioError,
    Simulation,
    ViewService,
    World,
    cluster_of,
    constant,
    satellite_network,
)

NAMES = ("a", "b", "c")


def three(kind: Any, **settings: Any) -> list[Node]:
    return [kind(name, **settings) for name in NAMES]


OTHERS = three(LockServer)
SWIM = {"period_seconds": 0.5, "probe_seconds": 0.1}


@pytest.mark.parametrize(
    ("nodes", "says"),
    [
        (three(RaftNode), "a waits at most 0.3 s for a response that takes at least 0.52 s; "
         "increase election_seconds"),
        (three(LeaderElection), r"increase the timeout of BullyStrategy\(answer_seconds=0.1\)"),
        (three(MembershipProtocol, **SWIM), "increase period_seconds"),
        ([*OTHERS, MembershipProtocol("m", nodes=OTHERS, **SWIM)], "period_seconds"),
        (three(MultiPaxosNode, progress_seconds=0.5), "increase progress_seconds"),
        (three(MultiPaxosNode, election_seconds=(0.004, 0.008), heartbeat_seconds=None),
         "waits at most 0.512 s .* increase election_seconds"),
        (three(PaxosNode, retry_seconds=(0.004, 0.008)),
         "waits at most 0.512 s .* increase retry_seconds"),
        ([*OTHERS, ChainMaster("m", NAMES, check_seconds=0.6)], "increase check_seconds"),
        ([*OTHERS, ViewService("v", NAMES, check_seconds=0.5)], "increase check_seconds"),
    ],
)  # fmt: skip
def test_a_protocol_whose_timeouts_are_too_short_is_rejected(nodes: list[Node], says: str) -> None:
    world = World.of(*nodes, network=Network("space", default=satellite_network()))
    with pytest.raises(ScenarioError, match=f"Network 'space': .*{says}"):
        Simulation(world)


def test_a_nearby_majority_is_accepted() -> None:
    network = Network(default=satellite_network())
    network.add_bidirectional_link("a", "b", Link(constant(0.02)))
    run = Simulation(World.of(*three(RaftNode), network=network), seed=1)
    run.run(3.0)
    assert any(server.is_leader for server in run.world.nodes(RaftNode))


def test_longer_timeouts_are_accepted() -> None:
    world = World.of(
        *three(RaftNode, election_seconds=(2.0, 4.0)), network=Network(default=satellite_network())
    )
    run = Simulation(world, seed=1)
    run.run(12.0)
    assert any(server.is_leader for server in run.world.nodes(RaftNode))


def test_a_leader_with_a_quorum_of_one_needs_no_round_trip() -> None:
    servers = three(MultiPaxosNode, progress_seconds=0.5, phase_1=3, phase_2=1)
    run = Simulation(World.of(*servers, network=Network(default=satellite_network())), seed=1)
    run.run(30.0)
    assert any(server.is_leader for server in run.world.nodes(MultiPaxosNode))


@pytest.mark.parametrize("kind", [RaftNode, LeaderElection])
def test_how_far_other_clusters_are_does_not_matter(kind: Any) -> None:
    alone = [*cluster_of(kind, ["a"]), *cluster_of(kind, ["b"])]
    run = Simulation(World.of(*alone, network=Network(default=satellite_network())), seed=1)
    assert all(each.is_leader for each in run.run(1.0).world.nodes(kind))
