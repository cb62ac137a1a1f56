"""Several clusters in one scenario, and the interface that all protocols share."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from happysim import (
    ChainServer,
    ClusterClient,
    CRDTStore,
    Delete,
    Get,
    KeyValue,
    LeaderElection,
    MembershipProtocol,
    MultiLeaderNode,
    MultiPaxosNode,
    Node,
    PaxosNode,
    PrimaryBackupServer,
    ProtocolError,
    Put,
    PutIf,
    RaftNode,
    RollCall,
    ScenarioError,
    Script,
    Simulation,
    World,
    call,
    cluster_of,
)
from happysim.protocols import raft
from happysim.protocols.chain import first_chain
from happysim.protocols.cluster import nearest_quorum, with_key
from happysim.protocols.crdt import store
from happysim.protocols.primary_backup import first_view
from happysim.trace.file.initial_state import fields_of, is_of_engine

EAST, WEST = ("east1", "east2", "east3"), ("west1", "west2", "west3")
AGREEING = [RaftNode, MultiPaxosNode, PaxosNode, LeaderElection]
ALL = [*AGREEING, CRDTStore, MultiLeaderNode, MembershipProtocol]


def two(kind: Any, **settings: Any) -> list[Node]:
    return [*cluster_of(kind, EAST, **settings), *cluster_of(kind, WEST, **settings)]


@pytest.mark.parametrize("kind", ALL)
def test_two_equal_clusters_stay_apart(kind: Any) -> None:
    settings = {} if kind is MembershipProtocol else {"roll_call": RollCall()}
    world = Simulation(World.of(*two(kind, **settings)), seed=1).run(2.0).world
    for names in (EAST, WEST):
        (status,) = {world[name].status() for name in names}
        assert status.alive == names
        assert status.leader in (*names, None)


@pytest.mark.parametrize(("kind", "field"), [(CRDTStore, "entries"), (MultiLeaderNode, "records")])
def test_a_write_stays_in_its_cluster(kind: Any, field: str) -> None:
    world = Simulation(World.of(*two(kind), Script("c", calls, Put("k", 1)))).run(5.0).world
    assert tuple(each.name for each in world.nodes(kind) if getattr(each, field)) == EAST


@pytest.mark.parametrize("kind", AGREEING)
def test_names_that_look_like_two_clusters_are_rejected(kind: Any) -> None:
    told = rf"'east3'\] and \['west1.*cluster_of\({kind.__name__},"
    with pytest.raises(ScenarioError, match=told):
        World.of(*map(kind, EAST + WEST))


def test_servers_that_join_later_may_have_any_names() -> None:
    joining = [RaftNode(name, joins=True) for name in EAST]
    assert len(World.of(*joining, *cluster_of(RaftNode, WEST)).nodes(RaftNode)) == 6


@pytest.mark.parametrize("kind", AGREEING)
def test_one_cluster_may_span_regions(kind: Any, recwarn: pytest.WarningsRecorder) -> None:
    World.of(*cluster_of(kind, EAST + WEST))
    World.of(*map(kind, EAST + WEST[:2]))
    World.of(*(LeaderElection(name, members=EAST + WEST) for name in EAST + WEST))
    assert not recwarn


@pytest.mark.parametrize(
    ("names", "told"),
    [
        ("a b c x y z", "two clusters of 3"),
        ("a b c d e v w x y z", "two clusters of 5"),
        ("kv-a kv-b kv-c lock-a lock-b lock-c", "two clusters of 3"),
        ("ka kb kc ld le lf", "two clusters of 3"),
        ("n1 n2 n3 ann bob eve", "two clusters of 3"),
        ("n1.eu n2.eu n3.eu n1.us n2.us n3.us n4.us", r"'n3.eu'\] and \['n1.us'"),
    ],
)
def test_other_naming_schemes_of_two_clusters_are_rejected(names: str, told: str) -> None:
    with pytest.raises(ScenarioError, match=told):
        World.of(*map(PaxosNode, names.split()))


@pytest.mark.parametrize(
    "names",
    ["a x", "a b c w x y z", "a b c d w x y z", "na nb nc nd ne nf", "n1 n2 n3 n4 n5 spare"],
)
def test_names_that_look_like_one_cluster_give_no_warning(
    names: str, recwarn: pytest.WarningsRecorder
) -> None:
    World.of(*map(PaxosNode, names.split()))
    assert not recwarn


def test_known_limit_clusters_that_are_named_in_one_series_are_one() -> None:
    world = Simulation(World.of(*map(RaftNode, "abc"), *map(RaftNode, "def"))).run(2.0).world
    assert sum(each.is_leader for each in world.nodes(RaftNode)) == 1


@pytest.mark.parametrize("names", ["n1", [], ["n1", "n1"], [RaftNode("n1")]])
def test_a_cluster_has_a_list_of_names(names: Any) -> None:
    with pytest.raises(ProtocolError, match="give a list of distinct names"):
        cluster_of(RaftNode, names)


@pytest.mark.parametrize("kind", ALL)
def test_peers_are_the_others(kind: Any) -> None:
    with pytest.raises(ProtocolError, match="must name each other server exactly once"):
        kind("n1", peers=("n1", "n2"))


def test_a_member_has_peers_or_seeds() -> None:
    with pytest.raises(ProtocolError, match="give only one of the two"):
        MembershipProtocol("m1", seeds=("m2",), peers=("m2",))


@pytest.mark.parametrize(
    ("others", "farthest"), [("", []), ("1", [1]), ("21", [1]), ("321", [2]), ("4321", [2])]
)
def test_a_server_waits_for_the_nearest_majority(others: str, farthest: list[int]) -> None:
    """The name of each other server is its round-trip time."""
    assert nearest_quorum("0", others, float) == farthest


@pytest.mark.parametrize(
    "server",
    [
        *(kind("n") for kind in ALL),
        ChainServer("n", first_chain("n")),
        PrimaryBackupServer("n", first_view("n")),
    ],
)
def test_traces_know_fields_by_the_class_that_users_name(server: Node) -> None:
    """The class name is in their checksums, which a replay uses to find new fields."""
    fields = [each for each in fields_of(World.of(server)) if not is_of_engine(each)]
    owners = {each.declared.partition(".")[0] for each in fields}
    assert owners == {type(server).__name__}, "set happysim_fields_of in the base class"


# -- one set of operations for all maps -----------------------------------------------------------


def calls(*requests: Any) -> Iterator[Any]:
    for request in requests:
        yield call("east1", request)


def asks(*commands: Any) -> Iterator[Any]:
    cluster = ClusterClient(["east1"])
    for command in commands:
        yield from cluster.ask(command)


def results(server: Node, script: Any, *requests: Any) -> list[Any]:
    world = Simulation(World.of(server, Script("c", script, *requests))).run(2.0).world
    return [each.result for each in world.history.of("c")]


@pytest.mark.parametrize("machine", [KeyValue(), raft.KeyValue()])
@pytest.mark.parametrize(("put", "put_if"), [(Put, PutIf), (raft.Set, raft.Cas)])
def test_either_map_takes_either_name(machine: Any, put: Any, put_if: Any) -> None:
    commands = (
        put("k", 1),
        put_if("k", 0, 2),
        put_if("k", 1, 3),
        Get("k"),
        Delete("k"),
        raft.Get("k"),
    )
    told = results(RaftNode("east1", machine=machine, patient=True), asks, *commands)
    assert told[:4] + told[5:] == [None, False, True, 3, None]


@pytest.mark.parametrize("script", [calls, asks])
def test_the_registers_of_a_store_are_a_map(script: Any) -> None:
    requests = Put("k", 1), Get("k"), raft.Set("k", 2), store.Get("register", "k")
    assert results(CRDTStore("east1"), script, *requests) == [None, 1, None, 2]


def test_a_multi_leader_node_serves_the_generic_map_operations() -> None:
    told = results(MultiLeaderNode("east1"), calls, Put("k", 1), Get("k"), Delete("k"), Get("k"))
    assert [each.value for each in told] == [(1,), (1,), (), ()]


def test_with_key_keeps_the_keys_sorted() -> None:
    assert list(with_key({"b": 1}, "a", 2).items()) == [("a", 2), ("b", 1)]
