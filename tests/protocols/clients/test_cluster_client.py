"""Cluster clients: choosing the next server, retries, and recovery from lost serials."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from happysim import (
    ClientNode,
    ClientRequest,
    ClusterClient,
    CRDTStore,
    Host,
    Link,
    Network,
    Node,
    NotLeader,
    Overwritten,
    PrimaryBackupServer,
    ProtocolError,
    RaftNode,
    Script,
    Simulation,
    TimedOut,
    ViewService,
    World,
    always,
    call,
    constant,
    duplicating,
    durable,
    explore,
    on,
    reachable,
)
from happysim.model.script import Operation
from happysim.protocols.chain import ChainServer, first_chain
from happysim.protocols.crdt import Increment
from happysim.protocols.machine import Journal, deduplicate
from happysim.protocols.primary_backup import first_view
from happysim.protocols.raft import Configuration, Snapshot
from happysim.protocols.raft.log import Log
from happysim.protocols.requests import Answered, NodeOperation, OldSerial


@pytest.mark.parametrize(
    ("answer", "next_one"),
    [
        (NotLeader("n3"), "n3"),
        (NotLeader(None), "n2"),
        (NotLeader("n1"), "n2"),  # It names itself, as during a transfer.
        (NotLeader("n4"), "n4"),  # This server has joined since.
        (Overwritten(), "n2"),
    ],
)
def test_a_refusal_may_name_the_leader(answer: Any, next_one: str) -> None:
    assert ClusterClient(["n1", "n2", "n3"]).next_after(answer) == next_one


def test_the_first_server_comes_after_the_last() -> None:
    client = ClusterClient(["n1", "n2"])
    client.leader = "n2"
    assert client.next_after(Overwritten()) == "n1"


@pytest.mark.parametrize("servers", [[], "n1"])
def test_a_client_needs_names_of_servers(servers: Any) -> None:
    with pytest.raises(ProtocolError, match="give a list of names"):
        ClusterClient(servers)


def test_a_node_that_has_lost_count_gets_its_last_serial() -> None:
    sessions = {"app": (5, "done"), "c": (5, "done")}
    asked = NodeOperation("app", 1)
    assert deduplicate(sessions, asked, 1) == (False, ((asked, OldSerial(5)),))
    assert deduplicate(sessions, Operation("c", 1), 1) == (False, ())  # A script cannot lose count.


class Till(ClientNode):
    told: list[Any] = durable([])

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        self.told.append((command, result))


def test_a_node_that_has_lost_count_continues_after_the_reported_serial() -> None:
    """The server has applied five of its commands, but its own disk records none."""
    known = Snapshot(1, 1, ("before",), (("app", 5, 1),), Configuration(frozenset({"n1"})))
    server = RaftNode("n1", log=Log([], 1, 1), snapshot=known)
    run = Simulation(World.of(server, Till("app", ("n1",), commands=["again"])), seed=1)
    app = run.run(5.0).world["app"]
    assert (app.told, app.serial) == ([("again", 2)], 7)


def repeats(*requests: tuple[str, Any]) -> Iterator[Any]:
    for server, request in requests:
        yield call(server, request)


ONE = Increment("n")


@pytest.mark.parametrize(
    ("requests", "total"),
    [
        ([ClientRequest(ONE, 1)] * 3, 1),
        ([ClientRequest(ONE, 1), ClientRequest(ONE, 2), ClientRequest(ONE, 2)], 2),
        ([ONE, ONE], 2),
        ([ClientRequest(ONE), ClientRequest(ONE)], 2),
    ],
)
def test_a_retried_update_with_the_same_serial_counts_once(requests: list[Any], total: int) -> None:
    asks = [("s1", request) for request in requests]
    scenario = World.of(CRDTStore("s1"), CRDTStore("s2"), Script("c", repeats, *asks))
    world = Simulation(scenario, seed=1).run(5.0).world
    assert [call.result for call in world.history.of("c")] == [None] * len(requests)
    assert world["s2"].value("counter", "n") == total


def test_a_search_with_a_client_node_terminates() -> None:
    """The first server is a backup, which redirects to the primary."""

    def scenario() -> World:
        view = first_view("n1", "n2")
        servers = [PrimaryBackupServer(name, view, machine=Journal()) for name in view.members]
        service = ViewService("views", view.members, check_seconds=None)
        till = Till("app", ("n2", "n1"), answer_seconds=None, commands=["a"])
        return World.of(*servers, service, till, network=duplicating())

    @always(scenario)
    def each_is_told_once(world: World) -> bool:
        return world["app"].told in ([], [("a", 1)])

    @reachable(scenario)
    def it_is_told(world: World) -> bool:
        return len(world["app"].told) == 1

    report = explore(scenario, each_is_told_once, it_is_told)
    assert all(verdict.holds for verdict in report.verdicts.values())


class Forgetful(Node):
    """Uses serial 5 and then serial 1, as a node does after losing its disk."""

    server: str
    command: Any
    answers: list[Answered] = []

    def on_start(self, host: Host) -> None:
        host.send(self.server, ClientRequest(self.command, 5))

    @on(Answered)
    def hear(self, host: Host, server: str, answer: Answered) -> None:
        self.answers.append(answer)
        if len(self.answers) == 1:
            host.send(self.server, ClientRequest(self.command, 1))


@pytest.mark.parametrize(
    ("server", "command"),
    [
        (PrimaryBackupServer("s", first_view("s")), "x"),
        (ChainServer("s", first_chain("s")), "x"),
        (CRDTStore("s"), ONE),
    ],
)
def test_every_service_answers_an_old_serial_with_the_last_one(server: Node, command: Any) -> None:
    run = Simulation(World.of(server, Forgetful("app", "s", command)), seed=1)
    answers = run.run(1.0).world["app"].answers
    assert [each.serial for each in answers] == [5, 1]
    assert answers[1].result == OldSerial(5)


def test_a_slow_response_goes_to_the_latest_retry() -> None:
    """The backup is 0.9 s away, so four attempts time out before the command is replicated."""

    def ask() -> Iterator[Any]:
        yield from ClusterClient(["n1"], timeout=0.4).ask("x")

    network = Network("lan", default=Link(constant(0.001)))
    network.add_bidirectional_link("n1", "n2", Link(constant(0.9)))
    servers = [PrimaryBackupServer(name, first_view("n1", "n2")) for name in ("n1", "n2")]
    world = World.of(*servers, Script("c", ask), network=network)
    history = Simulation(world, seed=1).run(5.0).world.history
    assert [call.done for _, calls in history.lanes for call in calls] == [True] + [False] * 4


@pytest.mark.parametrize("known", ["n1", "n2", "n3"])
def test_one_server_is_enough_to_find_the_leader(known: str) -> None:
    def asks() -> Iterator[Any]:
        yield from ClusterClient([known]).ask("of a script")

    servers = [RaftNode(name) for name in ("n1", "n2", "n3")]
    first = World.of(*servers, Script("c", asks), Till("app", (known,), commands=["of a node"]))
    world = Simulation(first, seed=1).run(2.0).world
    assert sorted(world["n1"].state) == ["of a node", "of a script"]
    assert world["app"].asked_in_vain == 0


def test_a_script_is_answered_on_a_network_that_is_slower_than_its_timeout() -> None:
    def asks() -> Iterator[Any]:
        yield from ClusterClient(["n1"]).ask("once")

    first = World.of(
        RaftNode("n1"), Script("c", asks), network=Network(default=Link(constant(0.8)))
    )
    assert Simulation(first, seed=1).run(10.0).world.history.of("c")[-1].result == 1


@pytest.mark.parametrize(
    ("first", "timeouts"),
    [(TimedOut(), [1] * 6 + [2, 2, 4, 4, 8, 8] + [16] * 6), (NotLeader(None), [1] * 18)],
)
def test_a_timeout_grows_only_until_the_first_response(first: Any, timeouts: list[int]) -> None:
    client = ClusterClient(["n1", "n2"], timeout=1)
    asking, found = client.ask("x"), []
    next(asking)
    for answer in [first] + [TimedOut()] * 17:
        asking.send(answer)
        found.append(client.timeout)
    assert found == timeouts


def test_after_three_failed_rounds_redirects_are_ignored_until_the_next_command() -> None:
    client = ClusterClient(["n1", "n2", "n3"])
    for _ in range(2):
        next(client.ask("x"))
        assert [client.next_after(NotLeader("n3")) for _ in range(10)] == ["n3"] * 9 + ["n2"]
