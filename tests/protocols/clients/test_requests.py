"""Which clients may send which requests, and how long a patient server holds them."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Host, Node, ProtocolError, Read, Script, World, post
from happysim.model.script import Operation
from happysim.protocols import primary_backup
from happysim.protocols.chain import ChainServer, Query, Update, first_chain
from happysim.protocols.paxos import PaxosNode, Propose
from happysim.protocols.primary_backup import PrimaryBackupServer, first_view
from happysim.protocols.raft import ChangeMembership, RaftNode, ReadRequest
from happysim.protocols.requests import ClientRequest, Forwarded, add_held, without_applied


def asked(operation: Operation | None, command: str = "x") -> Forwarded:
    return Forwarded(operation, ClientRequest(command))


def test_a_request_that_expects_a_response_is_held_once_under_any_leader() -> None:
    held: list[Forwarded] = []
    for leader in (None, "n1", None):
        add_held(held, asked(Operation("c1", 1)), leader)
    assert held == [asked(Operation("c1", 1))]


def test_a_post_is_held_only_while_no_leader_is_known() -> None:
    held: list[Forwarded] = []
    add_held(held, asked(None), "n1")
    assert held == []
    add_held(held, asked(None), None)
    assert held == [asked(None)]


def test_an_applied_operation_settles_its_clients_earlier_ones() -> None:
    others = [asked(Operation("c1", 3)), asked(Operation("c2", 1)), asked(None)]
    settled = [asked(Operation("c1", 1)), asked(Operation("c1", 2))]
    assert without_applied([*settled, *others], Operation("c1", 2)) == others


@pytest.mark.parametrize("serial", [0, -1, "1"])
def test_an_invalid_serial_is_rejected(serial: Any) -> None:
    for make in (lambda: ClientRequest("x", serial), lambda: ChangeMembership(("n1",), (), serial)):
        with pytest.raises(ProtocolError, match=f"serial={serial!r}; number commands 1, 2, 3"):
            make()


def test_a_post_with_a_serial_is_rejected() -> None:
    def posts() -> Any:
        yield post("n1", ClientRequest("x", serial=1))

    world = World.of(RaftNode("n1"), Script("c1", posts)).follow("invoke c1")
    with pytest.raises(ProtocolError, match="n1: c1 posted a ClientRequest with serial=1, but a"):
        world.choices()


class Asker(Node):
    """A node that sends a request which only a script may send."""

    request: Any = None

    def on_start(self, host: Host) -> None:
        host.send("n1", self.request)


@pytest.mark.parametrize(
    ("server", "request_"),
    [
        (RaftNode("n1"), ReadRequest(Read())),
        (PaxosNode("n1"), Propose(1)),
        (ChainServer("n1", first_chain("n1")), Update(1)),
        (ChainServer("n1", first_chain("n1")), Query(1)),
        (PrimaryBackupServer("n1", first_view("n1")), primary_backup.ClientRequest(1)),
    ],
    ids=["raft read", "paxos", "chain update", "chain query", "primary"],
)
def test_a_node_may_not_send_a_request_meant_for_scripts(server: Node, request_: Any) -> None:
    world = World.of(server, Asker("m1", request_))
    kind = type(request_).__name__
    with pytest.raises(ProtocolError, match=f"n1: m1 sent {kind}; only a client script may"):
        world.choices()  # one of these choices delivers the request
