"""The behaviour of a Multi-Paxos server, along scripted schedules."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from happysim import (
    Cas,
    CasRegister,
    Crash,
    Faults,
    HappysimError,
    Host,
    Node,
    Read,
    Rot,
    Script,
    Simulation,
    TimedOut,
    World,
    Write,
    call,
    randomly,
    simulate,
    sleep,
)
from happysim.model.script import Operation
from happysim.protocols.ballot import Ballot
from happysim.protocols.multi_paxos import (
    Accepted,
    Chosen,
    ClientRequest,
    Entry,
    Forwarded,
    Missing,
    MultiPaxosNode,
    NotLeader,
    Overwritten,
    Promise,
    Role,
    learning,
)
from happysim.suites.protocols.multi_paxos.invariants import votes_are_promised
from properties.multi_paxos.safety import cluster, elect, first_leader, gap
from properties.support.log_clients import ask, client
from properties.support.sizes import sized
from tests.support.hosts import noting
from tests.support.tables import slow_case
from tests.support.worlds import answers


def insists_on(command: Any, *servers: str) -> Iterator[Any]:
    """Retry `command` with one serial at each of `servers`, until one responds."""
    for server in servers:
        if (yield call(server, ClientRequest(command, serial=1), timeout=1.0)) != TimedOut():
            return


def accepted(world: World, leader: str, follower: str, slot: int = 1) -> World:
    """Deliver the Accept for `slot` from `leader` to `follower`, and its response."""
    ballot = f"Ballot({world[leader].ballot.round}, '{leader}')"
    return world.follow(
        f"deliver {leader} -> {follower} Accept(slot={slot}, entry=Entry(ballot={ballot}",
        f"deliver {follower} -> {leader} Accepted(ballot={ballot}, slot={slot})",
    )


# -- leaders --------------------------------------------------------------------------------------


class Clock:
    """A host that only records the durations of timers."""

    def __init__(self) -> None:
        self.seconds: list[tuple[float, float]] = []

    def set_timer(self, name: str, seconds: tuple[float, float]) -> None:
        self.seconds.append(seconds)


def test_the_longest_pause_doubles_with_each_attempt_six_times() -> None:
    clock: Any = Clock()
    node = MultiPaxosNode("n1", election_seconds=(1.0, 2.0))
    for attempts in range(8):
        node.attempts = attempts
        node.set_election_timer(clock)
    longest = [2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 128.0]
    assert clock.seconds == [(1.0, most) for most in longest]


def test_a_majority_of_promises_elects_a_leader_that_sends_heartbeats_at_once() -> None:
    world = elect(cluster(3, heartbeats=True), "n1", "n2")
    assert (world["n1"].role, world["n1"].ballot) == (Role.LEADER, Ballot(1, "n1"))
    assert world["n1"].timers == ("heartbeat",)
    world = world.follow("deliver n1 -> n2 Heartbeat", "deliver n1 -> n3 Heartbeat")
    assert [world[name].leader for name in ("n1", "n2", "n3")] == ["n1"] * 3


def test_half_of_the_servers_is_not_a_majority() -> None:
    assert elect(cluster(4), "n1", "n2")["n1"].role is Role.CANDIDATE
    assert elect(cluster(4), "n1", "n2", "n3")["n1"].role is Role.LEADER


def test_a_preempted_leader_steps_down_and_later_uses_a_higher_ballot() -> None:
    world = elect(cluster(3, client("c1", ("n1", Read()))), "n1", "n2")
    world = ask(world, "c1").follow("fire n3 election", "fire n3 election")
    world = world.follow("deliver n1 -> n3 Accept", "deliver n3 -> n1 Rejected")
    server = world["n1"]
    assert (server.role, server.ballot, server.leader) == (Role.FOLLOWER, (2, "n3"), None)
    assert server.timers == ("election",)
    assert world.follow("fire n1 election")["n1"].ballot == (3, "n1")


def test_a_late_promise_elects_no_leader() -> None:
    world = cluster(3).follow("fire n1", "deliver n1 -> n2 Prepare", "fire n3", "fire n3")
    world = world.follow("deliver n3 -> n1 Prepare(ballot=Ballot(2, 'n3')")
    assert not any("-> n1 Promise" in str(choice) for choice in world.choices())


def test_a_promise_of_an_earlier_ballot_does_not_count_nor_one_beyond_the_quorum() -> None:
    world = cluster(3).follow("fire n1", "deliver n1 -> n2 Prepare", "fire n1")
    assert world["n1"].ballot == Ballot(2, "n1")
    assert not any("-> n1 Promise" in str(choice) for choice in world.choices())
    world = elect(cluster(3), "n1", "n2").follow("deliver n1 -> n3 Prepare")
    assert not any("-> n1 Promise" in str(choice) for choice in world.choices())


def test_the_backoff_grows_until_there_is_a_leader() -> None:
    world = cluster(3, heartbeats=True).follow("fire n1", "fire n1", "fire n2")
    assert (world["n1"].attempts, world["n2"].attempts) == (2, 1)
    world = elect(world, "n1", "n3").follow("deliver n1 -> n2 Heartbeat")
    assert (world["n1"].attempts, world["n2"].attempts) == (0, 0)


# -- slots ----------------------------------------------------------------------------------------


def test_a_command_that_a_majority_accepted_is_chosen_and_answered() -> None:
    world = elect(cluster(3, client("c1", ("n1", Write(1)), ("n1", Read()))), "n1", "n2")
    world = ask(world, "c1")
    assert world["n1"].chosen == 0
    world = accepted(world, "n1", "n3").follow("deliver n1 -> c1")
    assert (world["n1"].chosen, world["n1"].state, answers(world, "c1")) == (1, 1, [None])


def test_a_slot_chosen_after_a_gap_waits_for_it() -> None:
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n1", Cas(1, 2)))]
    world = ask(ask(elect(cluster(3, *clients), "n1", "n2"), "c1"), "c2")
    world = accepted(world, "n1", "n2", slot=2)
    assert world["n1"].chosen == 0
    world = accepted(world, "n1", "n3", slot=1)
    assert (world["n1"].chosen, world["n1"].state) == (2, 2)


def test_accepts_are_stored_by_slot_in_whatever_order_they_arrive() -> None:
    server = gap()["n3"]
    assert server.at(1) is None
    assert server.at(2).command == Write(2)


def test_a_new_leader_reproposes_reported_entries_and_fills_gaps_with_no_ops() -> None:
    """n2 promises before it has accepted anything, and n3 has accepted the second slot."""
    world = elect(gap(), "n3", "n2")
    log = world["n3"].log
    assert [entry.command for entry in log] == [None, Write(2)]
    assert [entry.ballot for entry in log] == [Ballot(2, "n3")] * 2
    world = accepted(accepted(world, "n3", "n2", slot=1), "n3", "n2", slot=2)
    assert (world["n3"].chosen, world["n3"].state) == (2, 2)


def test_a_no_op_is_not_given_to_the_machine() -> None:
    node = MultiPaxosNode("n1", log=[Entry(Ballot(1, "n1"))])
    node.state = ()
    assert (learning.apply(node, 1), node.state) == ((), ())


def test_of_two_reports_for_a_slot_the_one_of_the_higher_ballot_is_proposed_again() -> None:
    """n1 holds its own command in slot 1, and n2's was chosen there."""
    world = accepted(ask(elect(first_leader(), "n2", "n3"), "c2"), "n2", "n3")
    world = elect(world.follow("deliver n2 -> n1 Prepare"), "n1", "n2")
    assert [entry.operation.client for entry in world["n1"].log] == ["c2"]


def test_the_higher_ballot_wins_in_any_order_of_reports() -> None:
    node, (host, _) = MultiPaxosNode("n1"), noting("n2", "n3", "n4", "n5")
    node.role, node.ballot = Role.CANDIDATE, Ballot(3, "n1")
    late, early = Entry(Ballot(2, "n2"), Write(2)), Entry(Ballot(1, "n3"), Write(3))
    for sender, entry in (("n2", late), ("n3", early)):
        node.take_promise(host, sender, Promise(node.ballot, ((1, entry),)))
        assert node.reported == {1: late}


def test_followers_learn_what_is_chosen_from_the_next_heartbeat() -> None:
    world = elect(cluster(3, client("c1", ("n1", Write(1))), heartbeats=True), "n1", "n2")
    world = accepted(ask(world, "c1"), "n1", "n2").follow("fire n1 heartbeat")
    assert world["n2"].chosen == 0
    world = world.follow("deliver n1 -> n2 Heartbeat(ballot=Ballot(1, 'n1'), chosen=1)")
    assert (world["n2"].chosen, world["n2"].state) == (1, 1)
    # It lacks no entries, so it sends no `Missing`.
    assert not any(isinstance(sent.message, Missing) for sent in world.in_flight)


def test_followers_learn_what_is_chosen_from_the_next_accept() -> None:
    asking = client("c1", ("n1", Write(1)), ("n1", Write(2)))
    world = accepted(ask(elect(cluster(3, asking), "n1", "n2"), "c1"), "n1", "n2")
    world = ask(world.follow("deliver n1 -> c1"), "c1")
    world = world.follow("deliver n1 -> n2 Accept(slot=2")
    assert (world["n2"].chosen, world["n2"].state) == (1, 1)


def test_a_chosen_entry_from_a_peer_can_fill_a_leaders_gap() -> None:
    node, (host, sent) = MultiPaxosNode("n1", machine=CasRegister()), noting("n2", "n3")
    node.role, node.ballot, node.state = Role.LEADER, Ballot(2, "n1"), None
    node.log = [Entry(node.ballot, Write(1)), Entry(node.ballot, Write(2))]
    node.accepted_by = {1: {"n1"}, 2: {"n1", "n2"}}
    node.catch_up(host, "n3", Chosen(1, (Entry(Ballot(1, "n3"), Write(1)),)))
    assert (node.chosen, node.state) == (2, 2)
    # A request for entries beyond the chosen ones gets no response.
    del sent[:]
    node.tell(host, "n2", Missing(2))
    assert sent == []


def test_a_follower_with_a_stale_entry_asks_what_was_chosen_instead() -> None:
    """n1 holds its own command in slot 1, where n2's was chosen."""
    world = ask(elect(first_leader(heartbeats=True), "n2", "n3"), "c2")
    world = accepted(world, "n2", "n3").follow("fire n2 heartbeat")
    world = world.follow("deliver n2 -> n1 Heartbeat(ballot=Ballot(2, 'n2'), chosen=1)")
    assert world["n1"].chosen == 0
    world = world.follow("deliver n1 -> n2 Missing(chosen=0)", "deliver n2 -> n1 Chosen")
    assert (world["n1"].chosen, world["n1"].state) == (1, 2)
    assert answers(world.follow("deliver n1 -> c1"), "c1") == [Overwritten()]


def test_lost_accepts_are_sent_again_with_a_heartbeat_to_those_that_did_not_answer() -> None:
    faults = Faults(drops=2)
    asking = client("c1", ("n1", Write(1)))
    world = elect(cluster(4, asking, heartbeats=True, faults=faults), "n1", "n2", "n3")
    world = accepted(ask(world, "c1"), "n1", "n2").follow("drop n1 -> n3 Accept")
    world = accepted(world.follow("drop n1 -> n4 Accept", "fire n1 heartbeat"), "n1", "n3")
    assert world["n1"].chosen == 1
    assert not any(
        str(sent.message).startswith("Accept(") and sent.target == "n2" for sent in world.in_flight
    )


def test_a_duplicate_accepted_does_not_count_twice() -> None:
    asking = client("c1", ("n1", Write(1)))
    world = elect(cluster(4, asking, faults=Faults(duplicates=1)), "n1", "n2", "n3")
    world = ask(world, "c1").follow("deliver n1 -> n2 Accept")
    world = world.follow("duplicate n2 -> n1 Accepted", "deliver n2 -> n1 Accepted")
    assert Accepted(Ballot(1, "n1"), 1) in [sent.message for sent in world.in_flight]
    assert not any("-> n1 Accepted" in str(choice) for choice in world.choices())


# -- clients --------------------------------------------------------------------------------------


def test_a_follower_rejects_a_request_and_names_the_leader() -> None:
    asking = client("c1", ("n2", Read()), ("n2", Read()))
    world = ask(cluster(3, asking, heartbeats=True), "c1")
    world = elect(world.follow("deliver n2 -> c1"), "n1", "n3")
    world = ask(world.follow("deliver n1 -> n2 Heartbeat"), "c1").follow("deliver n2 -> c1")
    assert answers(world, "c1") == [NotLeader(None), NotLeader("n1")]
    assert world["n2"].log == []


def patient(*clients: Script) -> World:
    """Return three patient servers, led by n1."""
    return elect(cluster(3, *clients, patient=True, heartbeats=True), "n1", "n2")


MINE = Operation("c1", 1)


def forwarded(world: World, source: str, target: str) -> list[Forwarded]:
    """Return the forwarded requests in flight from `source` to `target`."""
    return [
        each.message
        for each in world.in_flight
        if isinstance(each.message, Forwarded) and (each.source, each.target) == (source, target)
    ]


def test_a_patient_server_keeps_a_request_until_it_has_applied_it() -> None:
    asked = Forwarded(MINE, ClientRequest(Write(1)))
    world = ask(patient(client("c1", ("n2", Write(1)))), "c1")
    assert (world["n2"].held, forwarded(world, "n2", "n1")) == ([asked], [])
    world = world.follow("deliver n1 -> n2 Heartbeat")
    assert (world["n2"].held, forwarded(world, "n2", "n1")) == ([asked], [asked])
    world = world.follow("deliver n2 -> n1 Forwarded").follow("deliver n1 -> n2 Accept")
    assert world["n2"].held == [asked]
    world = world.follow("deliver n2 -> n1 Accepted", "deliver n1 -> c1", "fire n1 heartbeat")
    world = world.follow("deliver n1 -> n2 Heartbeat(ballot=Ballot(1, 'n1'), chosen=1")
    assert (world["n2"].chosen, world["n2"].held) == (1, [])
    assert answers(world, "c1") == [None]


def test_a_patient_leader_forwards_the_command_of_an_overwritten_entry() -> None:
    clients = client("c1", ("n1", Write(1))), client("c2", ("n2", Write(2)))
    world = ask(patient(*clients), "c1")
    world = ask(elect(world, "n2", "n3"), "c2")
    world = world.follow("deliver n2 -> n1 Prepare", "deliver n2 -> n1 Accept(slot=1")
    numbered = Forwarded(MINE, ClientRequest(Write(1), 1))
    assert world["n1"].held == [numbered]
    assert forwarded(world, "n1", "n2") == [numbered]
    world = world.follow("deliver n1 -> n2 Forwarded")
    assert [entry.command for entry in world["n2"].log] == [Write(2), Write(1)]
    assert answers(world, "c1") == []


class Poster(Node):
    """A client node that expects no response."""

    def on_start(self, host: Host) -> None:
        host.send("n1", ClientRequest(Write(1)))


def test_a_nodes_request_without_a_serial_is_dropped_by_a_follower() -> None:
    servers = [MultiPaxosNode(name, heartbeat_seconds=None) for name in ("n1", "n2")]
    world = World.of(*servers, Poster("c1"))
    assert not any("deliver c1" in str(choice) for choice in world.choices())
    world = elect(world, "n1", "n2").follow("deliver c1 -> n1")
    assert [entry.command for entry in world["n1"].log] == [Write(1)]


def test_a_duplicate_request_gets_no_new_slot_and_the_same_answer() -> None:
    world = cluster(3, client("c1", ("n1", Cas(None, 1))), faults=Faults(duplicates=2))
    world = elect(world, "n1", "n2").follow("invoke c1")
    world = world.follow("duplicate c1 -> n1", "duplicate c1 -> n1", "deliver c1 -> n1")
    assert not any(str(choice).startswith("deliver c1") for choice in world.choices())
    world = accepted(world, "n1", "n2").follow("deliver c1 -> n1")
    assert len(world["n1"].log) == 1
    coming = [sent.message.value for sent in world.in_flight if sent.target == "c1"]
    assert coming == [True, True]


def test_a_retried_command_takes_effect_once() -> None:
    """The first request is still open when the retry arrives, so each gets its own slot."""
    asking = Script("c1", insists_on, Cas(None, 1), "n1", "n1")
    world = ask(elect(cluster(3, asking), "n1", "n2"), "c1")
    world = ask(world.follow("fire c1 timeout"), "c1")
    assert [entry.serial for entry in world["n1"].log] == [1, 1]
    world = accepted(accepted(world, "n1", "n2", slot=1), "n1", "n2", slot=2)
    coming = [sent.message.value for sent in world.in_flight if sent.target == "c1"]
    assert (world["n1"].chosen, coming) == (2, [True, True])


def test_the_next_leader_answers_what_it_finishes() -> None:
    world = ask(elect(cluster(3, client("c1", ("n1", Write(1)))), "n1", "n2"), "c1")
    world = world.follow("deliver n1 -> n2 Accept")
    world = accepted(elect(world, "n2", "n3"), "n2", "n3").follow("deliver n2 -> c1")
    assert answers(world, "c1") == [None]


def test_the_journal_answers_with_the_slot_of_a_command() -> None:
    asking = client("c1", ("n1", "a"), ("n1", "b"))
    world = World.of(MultiPaxosNode("n1"), asking).follow("fire n1 election")
    for _ in range(2):
        world = ask(world, "c1").follow("deliver n1 -> c1")
    assert answers(world, "c1") == [1, 2]
    assert world["n1"].state == ("a", "b")


@dataclass(frozen=True)
class Ticks:
    """A state machine that counts the completed rounds."""

    initial = 0
    round_seconds = 1.0

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        return state + 1, ()

    def round_over(self, state: Any) -> Any:
        return "tick"


def test_the_end_of_a_round_is_proposed_once_until_it_is_chosen() -> None:
    servers = [
        MultiPaxosNode(name, machine=Ticks(), heartbeat_seconds=None) for name in ("n1", "n2")
    ]
    world = elect(World.of(*servers), "n1", "n2").follow("fire n1 round", "fire n1 round")
    assert ([entry.command for entry in world["n1"].log], "round" in world["n1"].timers) == (
        ["tick"],
        True,
    )
    world = accepted(world, "n1", "n2").follow("fire n1 round")
    assert (world["n1"].state, len(world["n1"].log)) == (1, 2)


# -- crashes --------------------------------------------------------------------------------------


def test_a_restarted_server_has_its_promise_its_log_and_what_was_chosen() -> None:
    asking = client("c1", ("n1", Write(1)), ("n1", Read()))
    world = elect(cluster(3, asking, faults=Faults(crashes=1)), "n1", "n2")
    world = accepted(ask(world, "c1"), "n1", "n2").follow("crash n1", "restart n1")
    server = world["n1"]
    assert (server.ballot, len(server.log), server.chosen, server.state) == ((1, "n1"), 1, 1, 1)
    assert server.sessions == {"c1": (1, None)}
    assert (server.role, server.timers) == (Role.FOLLOWER, ("election",))


def test_everything_sent_is_synced() -> None:
    faults = Faults(crashes=1, unsynced_loss=True)
    world = elect(cluster(3, client("c1", ("n1", Write(1))), faults=faults), "n1", "n2")
    world = accepted(ask(world, "c1"), "n1", "n2")
    crashes = [str(choice) for choice in world.choices() if "crash" in str(choice)]
    assert crashes == ["crash n1", "crash n2", "crash n3"]


def test_any_server_shares_chosen_entries_even_after_a_restart() -> None:
    asking = client("c1", ("n1", Write(1)))
    faults = Faults(crashes=1)
    world = elect(cluster(3, asking, heartbeats=True, faults=faults), "n1", "n2")
    world = accepted(ask(world, "c1"), "n1", "n2").follow("fire n1 heartbeat")
    world = world.follow("deliver n1 -> n3 Heartbeat(ballot=Ballot(1, 'n1'), chosen=1)")
    world = world.follow("crash n1", "restart n1", "deliver n3 -> n1 Missing")
    told = [sent.message for sent in world.in_flight if isinstance(sent.message, Chosen)]
    assert [len(each.entries) for each in told] == [1]
    assert world.follow("deliver n1 -> n3 Chosen")["n3"].state == 1


# -- building a cluster ---------------------------------------------------------------------------


@pytest.mark.slow
def test_a_record_lost_on_disk_is_fetched_from_a_peer() -> None:
    """Regression: a server that had lost it sent an empty `Chosen`, which crashed the receiver."""
    names = ("n1", "n2", "n3")

    def asks_on() -> Iterator[Any]:
        while True:
            for name in names:
                yield sleep(0.1)
                yield call(name, ClientRequest("x"), timeout=0.5)

    def servers() -> World:
        faults = Faults(crashes=3, unsynced_loss=True, rots=9)
        return World.of(*map(MultiPaxosNode, names), Script("c", asks_on), faults=faults)

    rots = randomly(Rot(), every=3.0, lasting=0.5)
    crashes = randomly(Crash(down_max=1), every=4.0, lasting=0.5)
    run = simulate(servers, seed=63, until=20, faults=[rots, crashes])
    for server in run.world.nodes(MultiPaxosNode):
        assert all(server.log[: server.chosen])


def test_chosen_entries_are_sent_up_to_the_first_gap() -> None:
    host, sent = noting("n2", "n3")
    server = MultiPaxosNode("n1")
    entries = [Entry(Ballot(1, "n1"), command) for command in "abc"]
    server.log, server.chosen = [entries[0], None, entries[2]], 3
    for asked in (0, 1, 2):
        server.tell(host, "n2", Missing(asked))
    assert sent == [("n2", Chosen(1, (entries[0],))), ("n2", Chosen(3, (entries[2],)))]


def test_a_cluster_of_one_elects_itself_and_chooses_at_once() -> None:
    world = ask(cluster(1, client("c1", ("n1", Write(1)))).follow("fire n1"), "c1")
    assert (world["n1"].role, world["n1"].chosen) == (Role.LEADER, 1)


def test_peers_divide_a_world_into_clusters() -> None:
    pairs = {"a1": ("a2",), "a2": ("a1",), "b1": ("b2",), "b2": ("b1",)}
    servers = (
        MultiPaxosNode(name, peers=peers, heartbeat_seconds=None) for name, peers in pairs.items()
    )
    world = elect(elect(World.of(*servers), "a1", "a2"), "b1", "b2")
    assert [server.role for server in world.nodes(MultiPaxosNode)] == ["leader", "follower"] * 2


@pytest.mark.parametrize("peers", [("n1", "n2"), ("n2", "n2")])
def test_peers_with_itself_or_a_duplicate_are_rejected(peers: tuple[str, ...]) -> None:
    with pytest.raises(HappysimError, match=r"n1: peers=.* each other server exactly once"):
        MultiPaxosNode("n1", peers=peers)


@pytest.mark.parametrize("beat", [0.15, 0.2])
def test_heartbeats_no_faster_than_elections_are_rejected(beat: float) -> None:
    with pytest.raises(HappysimError, match=r"less than the 0\.15 of election_seconds"):
        MultiPaxosNode("n1", heartbeat_seconds=beat)


def keeps_asking(*servers: str) -> Iterator[Any]:
    """Retry a write at each of `servers` in turn, until it has a result."""
    answer: Any = TimedOut()
    while isinstance(answer, TimedOut | NotLeader | Overwritten):
        servers = (*servers[1:], servers[0])
        answer = yield call(servers[0], ClientRequest(Write(1)), timeout=0.5)
        yield sleep(0.01)


@pytest.mark.parametrize("progress_seconds", [1.0, slow_case(None)])
def test_a_leader_that_can_send_but_not_receive_steps_down(progress_seconds: float | None) -> None:
    """Otherwise its heartbeats would prevent elections forever."""
    names = ("n1", "n2", "n3")
    servers = [
        MultiPaxosNode(name, machine=CasRegister(), progress_seconds=progress_seconds)
        for name in names
    ]
    simulation = Simulation(World.of(*servers, Script("c", keeps_asking, *names)), seed=1)

    def leader(world: World) -> str | None:
        return next((name for name in names if world[name].role is Role.LEADER), None)

    def is_served(world: World) -> bool:
        return any(each.result is None for each in world.history.completed)

    assert simulation.run_until(lambda world: leader(world) is not None, within=5)
    deaf = leader(simulation.world)
    simulation.cut([(name, str(deaf)) for name in names if name != deaf], "deaf")
    assert simulation.run_until(is_served, within=sized(6, 20)) == (progress_seconds is not None)


def test_a_restart_recovers_the_promise_of_an_entry_that_outlasted_it() -> None:
    faults = Faults(crashes=1, unsynced_loss=True)
    asking = client("c1", ("n1", Write(1)))
    world = elect(cluster(3, asking, heartbeats=True, faults=faults), "n1", "n2")
    world = ask(world, "c1").follow("fire n1 heartbeat", "deliver n1 -> n3 Heartbeat")
    [accept] = {str(step) for step in world.choices() if str(step).endswith("writes to ballot")}
    world = world.after(accept)
    assert world["n3"].ballot < world["n3"].log[0].ballot
    assert votes_are_promised(world) is True
    restarted = world.after("restart n3")["n3"]
    assert restarted.ballot == restarted.log[0].ballot
