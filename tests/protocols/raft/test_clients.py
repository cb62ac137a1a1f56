"""How Raft servers handle client requests, mostly with `patient=True`."""

from __future__ import annotations

from typing import Any

from happysim import Host, Node, Script, World, action, on, post
from happysim.model.script import Operation
from happysim.protocols.raft import Answered, ClientRequest, Entry, Journal, RaftNode
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.protocols.requests import Forwarded, NodeOperation
from properties.raft.safety import cluster, elect
from properties.raft.transfer import hands_over
from properties.support.log_clients import ask, client
from tests.support.worlds import answers


def patient(*clients: Script, **options: Any) -> World:
    """Return three patient servers without a leader."""
    return cluster(3, *clients, machine=Journal(), patient=True, **options)


def led(*clients: Script, **options: Any) -> World:
    """Return three patient servers. n1 has won with n2's vote, and has not announced it yet."""
    return elect(patient(*clients, **options), "n1", "n2")


def hears(world: World, leader: str, follower: str) -> World:
    """Return the state after `follower` receives an AppendEntries of the current `leader`."""
    term = world[leader].current_term
    return world.follow(f"deliver {leader} -> {follower} AppendEntries(term={term},")


def forwarded(world: World, source: str, target: str) -> int:
    """Return the number of forwarded requests in flight from `source` to `target`."""
    return sum(
        isinstance(each.message, Forwarded) and (each.source, each.target) == (source, target)
        for each in world.in_flight
    )


def first(rest: str) -> str:
    """Return the prefix of an AppendEntries for the start of the log, followed by `rest`."""
    return f"AppendEntries(term=1, prev_index=0, prev_term=0, {rest}"


MINE = Operation("c1", 1)
ASKED = Forwarded(MINE, ClientRequest("x"))
UNANSWERED = Forwarded(None, ClientRequest("x"))


def test_a_patient_server_keeps_a_request_until_it_has_applied_it() -> None:
    world = led(client("c1", ("n2", "x")), heartbeats=True)
    world = ask(hears(world, "n1", "n2"), "c1")
    assert (world["n2"].kept, forwarded(world, "n2", "n1")) == ([ASKED], 1)
    world = world.follow("deliver n2 -> n1 Forwarded")
    assert world["n1"].log.entries == [Entry(1, "x", MINE, 1)]
    world = world.follow(f"deliver n1 -> n2 {first('entries=(E')}")
    assert world["n2"].kept == [ASKED]
    world = world.follow("deliver n2 -> n1 AppendEntriesReply(term=1, index=1", "deliver n1 -> c1")
    assert answers(world, "c1") == [1]
    world = world.follow("fire n1 heartbeat")
    world = world.follow("deliver n1 -> n2 AppendEntries(term=1, prev_index=1, prev_term=1, ")
    assert (world["n2"].commit_index, world["n2"].kept) == (1, [])


def test_a_patient_server_forwards_a_held_request_to_each_new_leader() -> None:
    world = ask(led(client("c1", ("n2", "x"))), "c1")
    assert (world["n2"].kept, forwarded(world, "n2", "n1")) == ([ASKED], 0)
    world = hears(world, "n1", "n2")
    assert (world["n2"].kept, forwarded(world, "n2", "n1")) == ([ASKED], 1)
    world = hears(elect(world.follow("fire n3"), "n3", "n2"), "n3", "n2")
    assert (world["n2"].kept, forwarded(world, "n2", "n3")) == ([ASKED], 1)


def test_a_patient_server_serves_its_held_requests_once_elected() -> None:
    world = ask(patient(client("c1", ("n2", "x"))), "c1")
    world = elect(world, "n2", "n3")
    assert (world["n2"].log.entries, world["n2"].kept) == ([Entry(1, "x", MINE, 1)], [])


def test_requests_held_during_a_transfer_are_served_after_its_abort() -> None:
    world = led(client("c1", ("n1", "x")), Script("a1", hands_over, "n1", "n3"), heartbeats=True)
    world = ask(ask(world, "a1"), "c1")
    assert (world["n1"].kept, world["n1"].log.entries) == ([ASKED], [])
    world = world.follow("fire n1 transfer", "fire n1 heartbeat")
    assert world["n1"].log.entries == [Entry(1, "x", MINE, 1)]


def test_a_patient_server_forwards_the_command_of_an_overwritten_entry() -> None:
    world = ask(led(client("c1", ("n1", "x")), no_op=True), "c1")
    world = hears(elect(world, "n2", "n3"), "n2", "n1")
    assert [each.term for each in world["n1"].log.entries] == [2]
    numbered = Forwarded(MINE, ClientRequest("x", 1))
    assert (world["n1"].kept, forwarded(world, "n1", "n2")) == ([numbered], 1)
    # Or n1 is re-elected before n2 has received the command.
    assert elect(world, "n1", "n3")["n1"].log.entries[-1] == Entry(3, "x", MINE, 1)
    world = world.follow("deliver n1 -> n2 Forwarded")
    assert world["n2"].log.entries[-1] == Entry(2, "x", MINE, 1)
    assert answers(world, "c1") == []


# -- commands that expect no response ------------------------------------------------------------


def posts(*servers: str) -> Any:
    for server in servers:
        yield post(server, ClientRequest("x"))


def test_a_post_to_a_server_that_does_not_lead_is_dropped() -> None:
    world = hears(elect(cluster(3, Script("c1", posts, "n2")), "n1", "n2"), "n1", "n2")
    before = len(world.in_flight)
    world = world.follow("invoke c1")
    # A delivery without any effect is not a choice.
    assert not any("deliver c1" in str(choice) for choice in world.choices())
    assert len(world.in_flight) == before + 1


def test_a_post_is_forwarded_once_and_held_only_without_a_leader() -> None:
    world = led(Script("c1", posts, "n2", "n2")).follow("invoke c1", "deliver c1 -> n2")
    assert world["n2"].kept == [UNANSWERED]
    world = hears(world, "n1", "n2")
    assert (world["n2"].kept, forwarded(world, "n2", "n1")) == ([], 1)
    world = world.follow("invoke c1", "deliver c1 -> n2")
    assert (world["n2"].kept, forwarded(world, "n2", "n1")) == ([], 2)
    world = world.follow("deliver n2 -> n1 Forwarded")
    assert world["n1"].log.entries == [Entry(1, "x")]
    assert world["n1"].pending == {}


class Poster(Node):
    """A client node that expects no response."""

    def on_start(self, host: Host) -> None:
        host.send("n1", ClientRequest("x"))


def test_a_nodes_request_without_a_serial_is_dropped_by_a_follower() -> None:
    servers = [
        RaftNode(name, machine=Journal(), no_op=False, **BASIC_OPTIONS) for name in ("n1", "n2")
    ]
    world = World.of(*servers, Poster("c1"))
    assert not any("deliver c1" in str(choice) for choice in world.choices())
    world = world.follow("fire n1", "deliver n1 -> n2", "deliver n2 -> n1", "deliver c1 -> n1")
    assert world["n1"].log.entries == [Entry(1, "x")]


class Asker(Node):
    """A client node that numbers its commands."""

    answered: list[Answered] = []

    @action(when=lambda self: not self.answered)
    def ask(self, host: Host) -> None:
        host.send("n1", ClientRequest("x", 7))

    @on(Answered)
    def take(self, host: Host, sender: str, answer: Answered) -> None:
        self.answered.append(answer)


def test_a_node_is_answered_by_its_number_and_its_command_is_applied_once() -> None:
    servers = [RaftNode("n1", machine=Journal(), no_op=False, **BASIC_OPTIONS), Asker("c1")]
    world = World.of(*servers).follow("fire n1", "act c1", "act c1", "deliver c1 -> n1")
    assert world["n1"].log.entries == [Entry(1, "x", NodeOperation("c1", 7), 7)]
    world = world.follow("deliver c1 -> n1", "deliver n1 -> c1", "deliver n1 -> c1")
    assert (world["n1"].state, world["c1"].answered) == (("x",), [Answered(7, 1)] * 2)
