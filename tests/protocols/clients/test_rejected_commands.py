"""If the state machine raises for a command, its client gets the error and the servers continue."""

from __future__ import annotations

from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import pytest

from happysim import (
    Append,
    ChainMaster,
    ChainServer,
    ClientRequest,
    ClusterClient,
    CRDTStore,
    FlexiblePaxosNode,
    Get,
    KeyValue,
    MultiLeaderNode,
    MultiPaxosNode,
    Node,
    PrimaryBackupServer,
    Put,
    RaftNode,
    Read,
    ReadRequest,
    Script,
    ViewService,
    World,
    always,
    call,
    check,
    on,
    simulate,
    sleep,
)
from happysim.model.commands import CommandRejected, Rejected, outcome_observer
from happysim.protocols import multi_leader
from happysim.protocols.chain import Query, Reads, first_chain
from happysim.protocols.crdt import Increment
from happysim.protocols.lock import Acquire, FencedStore, FencedWrite, LockServer, LockTable
from happysim.protocols.lock.commands import TryLock
from happysim.protocols.machine import apply_command, execute
from happysim.protocols.multi_leader.resolvers import Merged
from happysim.protocols.primary_backup import first_view
from happysim.protocols.requests import Answered
from properties.support.sizes import sized

NAMES = ("n1", "n2", "n3")
KINDS = [RaftNode, MultiPaxosNode, FlexiblePaxosNode, PrimaryBackupServer, ChainServer]
BAD = [Append("a", "x"), Read(), None]


def servers(kind: Any, machine: Any) -> list[Node]:
    if kind is PrimaryBackupServer:
        made = [kind(name, first_view(*NAMES), machine=machine) for name in NAMES]
        return [*made, ViewService("views", NAMES)]
    if kind is ChainServer:
        made = [kind(name, first_chain(*NAMES), Reads.ANY, machine=machine) for name in NAMES]
        return [*made, ChainMaster("master", NAMES, check_seconds=1.0)]
    quorums = {"phase_1": 3, "phase_2": 1} if kind is FlexiblePaxosNode else {}
    return [kind(name, machine=machine, **quorums) for name in NAMES]


def asking(*commands: Any) -> Any:
    client = ClusterClient(NAMES)
    for command in commands:
        if command in BAD:
            with pytest.raises(CommandRejected, match="was rejected: UnknownOperation"):
                yield from client.ask(command)
        else:
            yield from client.ask(command)


def calling(*requests: Any) -> Any:
    yield sleep(1)
    for each in requests:
        yield call("n1", each)


def answers(nodes: list[Node], *requests: Any) -> list[Any]:
    run = simulate(World.of(*nodes, Script("c", calling, *requests)), until=3)
    assert not run.broken
    return [each.result for each in run.world.history.of("c")]


@pytest.mark.parametrize("kind", sized([RaftNode, PrimaryBackupServer], KINDS))
def test_all_replicas_keep_their_state_and_the_same_error(kind: Any) -> None:
    script = Script("c", asking, Put("a", 1), *BAD, Get("a"), BAD[0])
    run = simulate(World.of(*servers(kind, KeyValue()), script), until=5)
    assert not run.broken
    last = run.world.history.of("c")[-1].result
    assert isinstance(last, Rejected)
    assert "cannot append 'x' to 1" in last.message
    for name in NAMES:
        assert run.world[name].state == (("a", 1),)
        assert repr(last) in repr(run.world[name].sessions["c"])


def test_a_search_finds_no_violation_unless_the_client_ignores_the_error() -> None:
    def careless() -> Any:
        yield from ClusterClient(["n1"], timeout=None).ask(Read())  # type: ignore[arg-type]

    def verdict(script: Any) -> Any:
        def scenario() -> World:
            server = PrimaryBackupServer("n1", first_view("n1"), machine=KeyValue())
            return World.of(server, ViewService("views", ("n1",)), script)

        @always(scenario)
        def stays_empty(world: World) -> bool:
            return bool(world["n1"].state == ())

        return check(stays_empty, max_worlds=2_000)

    assert not verdict(Script("c", calling, ClientRequest(Read()))).broken
    assert "CommandRejected" in str(verdict(Script("c", careless)))


def test_reads_are_rejected_too() -> None:
    raft = [RaftNode("n1", machine=KeyValue())]
    bad, write, good = answers(raft, *map(ReadRequest, (Read(), Put("a", 1), Get("a"))))
    assert (bad.error, write.error, good) == ("UnknownOperation", "ProtocolError", None)
    bad, good = answers(servers(ChainServer, KeyValue()), Query(Read()), Query(Get("a")))
    assert (bad.error, good) == ("UnknownOperation", None)


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
def test_a_replicated_lock_rejects_an_unknown_command(kind: Any) -> None:
    requests = ClientRequest("open", 1), ClientRequest("open", 1), ClientRequest(TryLock("L"), 2)
    first, again, grant = answers([kind("n1", machine=LockTable(("n1",)))], *requests)
    assert first == again
    assert (first.error, grant.token) == ("ProtocolError", 1)


def test_a_lock_server_and_its_store_survive_values_of_the_wrong_type() -> None:
    grants = answers([LockServer("n1")], Acquire("L", 1), Acquire(5, 1))  # type: ignore[arg-type]
    assert [each.token for each in grants] == [1, 2]
    bad, good = answers([FencedStore("n1")], FencedWrite("x", 1), FencedWrite(1, 2))  # type: ignore[arg-type]
    assert (bad.error, good.token) == ("TypeError", 1)


def test_a_crdt_store_rejects_a_retry_again_and_takes_keys_of_any_type() -> None:
    bad = ClientRequest(Increment("n", -1), 1)
    good = [ClientRequest(Put(key, 1), serial) for serial, key in ((3, "a"), (4, 5))]
    got = answers([CRDTStore("n1"), CRDTStore("n2")], bad, bad, ClientRequest(Read(), 2), *good)
    assert got[3:] == [None, None]
    assert [each.error for each in got[:3]] == ["ValueError", "ValueError", "ProtocolError"]


def test_a_multi_leader_node_rejects_a_value_that_its_resolver_cannot_merge() -> None:
    put = multi_leader.Put
    leaders = [MultiLeaderNode(name, resolver=Merged()) for name in NAMES]
    bad = put("k", "text", ()), put(5, 1), put("k", 1, ((7, "x"),))  # type: ignore[arg-type]
    _, *errors, found = answers(leaders, put("k", 1), *bad, Get("k"))
    assert [each.error for each in errors] == ["TypeError"] * 3
    assert found.value == 1


@dataclass(frozen=True)
class Faulty:
    initial = ()

    def apply(self, state: Any, command: Any) -> Any:
        state.append(command)
        if command == "memory":
            raise MemoryError
        if command == "address":
            raise KeyError(object())
        return {"list": (state, []), "object": (state, object()), "nothing": None}[command]


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("address", "KeyError"),
        ("list", "ProtocolError"),
        ("object", "FreezeError"),
        ("nothing", "TypeError"),
    ],
)
def test_a_faulty_machine_leaves_even_a_mutable_state_unchanged(command: str, error: str) -> None:
    state, result = apply_command(Faulty(), [], command)
    assert (state, result.error) == ([], error)
    assert "0x" not in result.message


def test_a_multi_leader_node_rejects_a_malformed_context_or_key() -> None:
    put: Any = multi_leader.Put
    bad = put("k", 1, ((7, 1),)), put("k", 1, (("n1", 1.5),)), put("\ud800", 1)
    got = answers([MultiLeaderNode(name) for name in NAMES], *bad)
    assert [each.error for each in got] == ["TypeError", "TypeError", "UnicodeEncodeError"]


class Sender(Node):
    request: Any = None
    got: tuple[Any, ...] = ()

    def on_start(self, host: Any) -> None:
        host.send("n1", self.request)

    @on(Rejected, Answered)
    def take(self, host: Any, sender: str, response: Any) -> None:
        self.got += (response,)


@pytest.mark.parametrize(
    ("sent", "kind"),
    [(Increment("n", -1), Rejected), (ClientRequest(Increment("n", -1), 1), Answered)],
)
def test_a_crdt_store_sends_a_rejection_to_a_node(sent: Any, kind: type) -> None:
    run = simulate(World.of(CRDTStore("n1"), Sender("c", sent)), until=1)
    assert [type(each) for each in run.world["c"].got] == [kind]


def test_a_craq_server_treats_a_command_without_a_key_as_affecting_all() -> None:
    server = ChainServer("n1", first_chain(*NAMES), Reads.ANY, machine=KeyValue())
    server.sent = [SimpleNamespace(command=Read())]  # type: ignore[list-item]
    assert server.is_dirty(Get("a"))


def test_a_service_reports_a_rejected_read_and_a_rejected_command() -> None:
    (read,) = answers(servers(RaftNode, LockTable())[:1], ReadRequest(Read()))
    assert isinstance(read, Rejected)
    seen: list[tuple[int, bool]] = []
    token = outcome_observer.set(lambda position, _, failed: seen.append((position, failed)))
    try:
        execute(LockTable(), LockTable().initial, {}, Read(), position=7)
    finally:
        outcome_observer.reset(token)
    assert seen == [(7, True)]


def test_a_process_level_error_is_raised_instead_of_returned() -> None:
    with pytest.raises(MemoryError):
        apply_command(Faulty(), [], "memory")
