"""Multi-Paxos: exhaustive searches of small clusters, most from a scripted prefix.

The invariants are those of `happysim.suites.multi_paxos`. The scenarios bound the rounds of
ballots. Heartbeats are on only if the network is `duplicating`, where a repeated message makes no
new state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import combinations
from typing import Any

from happysim import (
    Cas,
    CasRegister,
    Faults,
    Read,
    Script,
    World,
    Write,
    always,
    bfs,
    bounded,
    call,
    duplicating,
    ordered,
    reachable,
    step_always,
    together,
)
from happysim.invariants import logs_agree
from happysim.protocols.multi_paxos import (
    Accept,
    Accepted,
    ClientRequest,
    MultiPaxosNode,
    NotLeader,
    Overwritten,
    Role,
)
from happysim.suites.protocols.multi_paxos import invariants as rules
from happysim.suites.protocols.multi_paxos.invariants import leaders_of, servers_of
from properties.support import log_clients
from properties.support.log_clients import ask, client
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import sized, slow


def cluster(
    size: int,
    *clients: Script,
    kind: type[MultiPaxosNode] = MultiPaxosNode,
    heartbeats: bool = False,
    phases: tuple[Any, Any] = (None, None),
    patient: bool = False,
    **options: Any,
) -> World:
    """Return a world of servers n1, n2, ... and their `clients`. `kind` may be a buggy variant.

    `phases` has the quorums of phases 1 and 2. `options` go to `World.of`.
    """
    servers = [
        kind(
            f"n{number}",
            machine=CasRegister(),
            heartbeat_seconds=0.05 if heartbeats else None,
            progress_seconds=None,
            phase_1=phases[0],
            phase_2=phases[1],
            patient=patient,
        )
        for number in range(1, size + 1)
    ]
    return World.of(*servers, *clients, **options)


def repeats(server: str, command: Any) -> Iterator[Any]:
    """Send `command` to `server` twice, with the same serial."""
    for _ in range(2):
        yield call(server, ClientRequest(command, serial=1))


def elect(world: World, candidate: str, *voters: str) -> World:
    """Return the state after `candidate` starts an election and `voters` have promised."""
    world = world.follow(f"fire {candidate} election")
    ballot = f"ballot=Ballot({world[candidate].ballot.round}, '{candidate}')"
    for voter in voters:
        world = world.follow(
            f"deliver {candidate} -> {voter} Prepare({ballot}",
            f"deliver {voter} -> {candidate} Promise({ballot}",
        )
    return world


def choose(world: World, leader: str, slot: int, *acceptors: str) -> World:
    """Return the state after `acceptors` have accepted the proposal of `leader` for `slot`."""
    for acceptor in acceptors:
        ballot = f"ballot=Ballot({world[leader].ballot.round}, '{leader}')"
        world = world.follow(
            f"deliver {leader} -> {acceptor} Accept(slot={slot}, entry=Entry({ballot}",
            f"deliver {acceptor} -> {leader} Accepted({ballot}, slot={slot})",
        )
    return world


def rounds(highest: int, *standing: str) -> Callable[[World], bool]:
    """Return a state constraint: no ballot round exceeds `highest`.

    If `standing` names servers, only those may be candidates.
    """

    def within(world: World) -> bool:
        return all(
            server.ballot.round <= highest
            and (not standing or server.role is not Role.CANDIDATE or server.name in standing)
            for server in servers_of(world)
        )

    return within


# -- scenarios -------------------------------------------------------------------------------------


@bounded(by=bfs(), within=rounds(2, "n1", "n2"))
def elections(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Three servers without clients. n1 and n2 may start elections, up to round 2."""
    return cluster(3, kind=kind)


@slow
@bounded(by=bfs(), within=rounds(1))
def elections_and_a_crash(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """Any server may start one election, and n3 may crash and lose unsynced writes."""
    faults = Faults(crashes=1, crashable=("n3",), unsynced_loss=True)
    return cluster(3, kind=kind, faults=faults)


def first_leader(
    kind: type[MultiPaxosNode] = MultiPaxosNode, *more: Script, **options: Any
) -> World:
    """Return the state in which n1 leads round 1 with n2's promise, and has a request."""
    clients = [client("c1", ("n1", Read())), client("c2", ("n2", Cas(None, 2))), *more]
    return ask(elect(cluster(3, *clients, kind=kind, **options), "n1", "n2"), "c1")


def n1_stays_leader(world: World) -> bool:
    """Assumption: n1 is never deposed, so it rejects no copy of a request that it has proposed."""
    return world["n1"].role is Role.LEADER


@slow
@bounded(by=bfs(), within=rounds(1, "n1"), assuming=n1_stays_leader)
def two_slots(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads, and has two concurrent clients. Messages are reordered and duplicated."""
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n1", Cas(None, 2)))]
    return elect(cluster(3, *clients, kind=kind, network=duplicating()), "n1", "n2")


@slow
@bounded(by=bfs(), within=rounds(2, "n2"), max_depth=sized(12, None))
def successor(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads and has a command. n2 may start an election."""
    return first_leader(kind)


@bounded(by=bfs(), within=rounds(2))
def rivals(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 has a command in round 1, and n2 has won round 2 with n3 and has another command."""
    world = first_leader(kind, heartbeats=True, network=duplicating())
    return ask(elect(world, "n2", "n3"), "c2")


@bounded(by=bfs(), within=rounds(2))
def rivals_and_a_crash(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 and n2 lead rounds 1 and 2 with different commands. n2's only other promise is from n3.

    n3 may crash and lose unsynced writes.
    """
    faults = Faults(crashes=1, unsynced_loss=True, crashable=("n3",))
    return ask(elect(first_leader(kind, faults=faults), "n2", "n3"), "c2")


partial_broadcast = slow(with_partial_sends(rivals_and_a_crash, __name__, "partial_broadcast"))


@slow
@bounded(by=bfs(), within=rounds(2, "n2"), max_depth=sized(12, None))
def in_order(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads and has a command, and n2 may start an election.

    The links are FIFO, so no message can be held back forever.
    """
    return first_leader(kind, network=ordered())


@slow
@bounded(by=bfs(), within=rounds(2, "n3"), max_depth=sized(11, None))
def gap(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 has proposed two slots. n3 has accepted only the second, and may start an election."""
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n1", Write(2)))]
    world = ask(ask(elect(cluster(3, *clients, kind=kind), "n1", "n2"), "c1"), "c2")
    return world.follow("deliver n1 -> n3 Prepare", "deliver n1 -> n3 Accept(slot=2")


@slow
@bounded(by=bfs(), within=rounds(3, "n3"), max_depth=6)
def overtaken(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads round 2 of five servers, unaware that n3 has preempted it and chosen slot 2.

    n2 holds n1's proposal for slot 2. A request for chosen entries (`Missing`), which n1 sent to n3
    before it led, is still in flight.
    """
    clients = [client("c1", ("n1", Write(1))), *(client(c, ("n3", Write(c))) for c in ("c2", "c3"))]
    world = cluster(5, *clients, kind=kind, heartbeats=True, network=duplicating())
    world = choose(ask(elect(world, "n3", "n4", "n5"), "c2"), "n3", 1, "n4", "n5")
    told = "deliver n3 -> n1 Heartbeat(ballot=Ballot(1, 'n3'), chosen=1)"
    world = world.follow("fire n3 heartbeat", told)
    world = ask(elect(world, "n1", "n2", "n4"), "c1")
    held = (f"deliver n1 -> n2 Accept(slot={slot}, entry=Entry(ballot=Ballot(2" for slot in (1, 2))
    world = world.follow(*held, "deliver n1 -> n3 Prepare")
    return choose(ask(elect(world, "n3", "n4", "n5"), "c3"), "n3", 2, "n4", "n5")


@slow
@bounded(by=bfs(), within=rounds(3, "n1"), max_depth=4)
def leads_twice(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads rounds 1 and 3 of five servers. In round 3 it adopts n3's command from round 2.

    n2 accepted a different command in round 1, and its response is still in flight.
    """
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n3", Write(2)))]
    world = ask(elect(cluster(5, *clients, kind=kind), "n1", "n2", "n3"), "c1")
    world = elect(world.follow("deliver n1 -> n2 Accept("), "n3", "n4", "n5")
    world = ask(world, "c2").follow("deliver n1 -> n4 Accept(", "deliver n4 -> n1 Rejected(")
    return elect(world, "n1", "n3", "n4")


@slow
@bounded(by=bfs(), within=rounds(3, "n1"), max_depth=4)
def proposes_twice(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 leads rounds 1 and 3 of five servers, and proposes the same command in both.

    In between, n5 has proposed another command, which no other server has accepted yet.
    """
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n5", Write(2)))]
    world = ask(elect(cluster(5, *clients, kind=kind), "n1", "n2", "n3"), "c1")
    world = ask(elect(choose(world, "n1", 1, "n2"), "n5", "n3", "n4"), "c2")
    world = world.follow("deliver n1 -> n4 Accept(", "deliver n4 -> n1 Rejected(")
    return elect(world, "n1", "n2", "n3")


@bounded(by=bfs(), within=rounds(2))
def asked_again(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """A client retries its command with the same serial, at a server that may restart."""
    asking = Script("c1", repeats, "n1", Cas(None, 1))
    world = cluster(1, asking, kind=kind, faults=Faults(crashes=1, unsynced_loss=True))
    return world.follow("fire n1 election")


@slow
@bounded(by=bfs(), within=rounds(3))
def cluster_of_one(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """One server, which may crash twice and lose unsynced writes."""
    asking = client("c1", ("n1", Write(1)), ("n1", Cas(1, 2)), ("n1", Read()))
    faults = Faults(crashes=2, unsynced_loss=True)
    return cluster(1, asking, kind=kind, faults=faults)


# -- invariants ------------------------------------------------------------------------------------


state_machine_safety = logs_agree(rivals)
single_leader_per_ballot = always(elections)(rules.single_leader_per_ballot)
timers_match_role = always(elections)(rules.timers_match_role)
learned_is_chosen = always(rivals)(rules.learned_is_chosen)
safe_proposals = always(rivals)(rules.safe_proposals)
leader_completeness = always(rivals)(rules.leader_completeness)
promises_are_kept = step_always(rivals)(rules.promises_are_kept)
state_matches_log = always(rivals)(rules.state_matches_log)
leaders_fill_gaps = always(gap)(rules.leaders_fill_gaps)
quorum_suffices = always(cluster_of_one)(rules.quorum_suffices)


@always(rivals)
def replicas_agree(world: World) -> bool | str:
    """Servers agree on the commands that they have applied, and on the resulting states.

    Unlike `logs_agree`, this compares only their current logs, not earlier ones.
    """
    for one, other in combinations(servers_of(world), 2):
        slot = min(one.chosen, other.chosen)
        if [*map(rules.value_of, one.log[:slot])] != [*map(rules.value_of, other.log[:slot])]:
            return f"{one.name} and {other.name} applied different commands up to slot {slot}"
        if one.chosen == other.chosen and one.is_up and other.is_up and one.state != other.state:
            return f"{one.name} and {other.name} are in different states at slot {slot}"
    return True


@always(in_order)
def open_slots_are_replicated(world: World) -> bool | str:
    """Without message loss, each proposal's request or response is in flight or delivered.

    This applies to servers that do not crash. It is strongest on FIFO links, because on other
    networks an undelivered message counts as in flight forever. A peer that has promised a higher
    ballot is exempt.
    """
    asked = [
        (leader, peer.name, slot)
        for leader in leaders_of(world)
        for slot, servers in leader.accepted_by.items()
        for peer in servers_of(world)
        if peer.name not in servers and peer.ballot <= leader.ballot
    ]

    def is_coming(kind: type, source: str, target: str, slot: int) -> bool:
        sent = [each.message for each in world.in_flight_to(target) if each.source == source]
        return any(isinstance(said, kind) and said.slot == slot for said in sent)

    for leader, peer, slot in asked:
        there = is_coming(Accept, leader.name, peer, slot)
        if not there and not is_coming(Accepted, peer, leader.name, slot):
            return f"{leader.name} does not ask {peer} to accept slot {slot}"
    return True


linearizable = always(two_slots)(log_clients.linearizable)


@always(asked_again)
def a_repeated_command_has_one_result(world: World) -> bool | str:
    """A retried command takes effect once, and both requests get its result."""
    results = [each.result for each in world.history.completed]
    answers = [each for each in results if not isinstance(each, NotLeader)]
    return all(answer is True for answer in answers) or f"the answers are {answers}"


@always(in_order)
def no_command_is_dropped_silently(world: World) -> bool | str:
    """An outstanding command is in flight, accepted but not chosen, or has a response in flight."""
    return log_clients.no_command_is_dropped(world, log_entries)


def log_entries(world: World) -> Iterator[tuple[Any, bool]]:
    """Yield each entry of each server, and whether that server has committed it."""
    for server in servers_of(world):
        for slot, entry in enumerate(server.log, 1):
            if entry is not None:
                yield entry, slot <= server.chosen


safety = together(
    rivals,
    single_leader_per_ballot,
    replicas_agree,
    learned_is_chosen,
    leader_completeness,
    state_matches_log,
    timers_match_role,
)
safety_through_a_crash_in_an_election = safety.over(elections_and_a_crash)
safety_of_a_successor = safety.over(successor)
safety_of_two_slots = safety.over(two_slots)
safety_when_proposing_twice = safety.over(proposes_twice)
safety_when_leading_twice = safety.over(leads_twice)
safety_through_a_crash = safety.over(partial_broadcast)
safety_with_a_gap = safety.over(gap)
safety_when_preempted = learned_is_chosen.over(overtaken)
safety_of_one_server = safety.over(cluster_of_one)
promises_are_kept_through_a_crash = promises_are_kept.over(partial_broadcast)
promises_are_kept_in_an_election = promises_are_kept.over(elections_and_a_crash)
linearizable_with_a_successor = linearizable.over(successor)
linearizable_with_rivals = linearizable.over(partial_broadcast)
linearizable_with_one_server = linearizable.over(cluster_of_one)


# -- witnesses: the invariants are not vacuous -----------------------------------------------------


@reachable(elections)
def two_leaders_in_two_ballots(world: World) -> bool:
    """The old leader has not heard of the new one. This is allowed, and causes stale messages."""
    return len(leaders_of(world)) == 2


@reachable(elections_and_a_crash)
def a_restarted_server_leads(world: World) -> bool:
    return world["n3"].role is Role.LEADER and world.faults_left["restarts"] == 0


@reachable(two_slots)
def the_second_slot_is_chosen_first(world: World) -> bool:
    """The second slot is chosen first, and waits for the first."""
    leader = world["n1"]
    return leader.chosen == 0 and leader.accepted_by.keys() == {1, 2} == set(
        map(len, leader.accepted_by.values())
    )


@reachable(successor)
def a_successor_finishes_what_the_first_leader_began(world: World) -> bool:
    """n2 finds the command of c1 in a promise, and responds to c1."""
    return world["n2"].role is Role.LEADER and world["n2"].chosen == 1


@reachable(rivals)
def a_command_gives_way(world: World) -> bool:
    """The deposed leader replaces its client's command with its rival's, and tells the client."""
    told = [call.result for call in world.history.of("c1")] == [Overwritten()]
    return told and world["n1"].state == 2


@reachable(rivals)
def a_deposed_leader_learns_what_was_chosen(world: World) -> bool:
    return world["n1"].chosen == 1 and world["n1"].leader == "n2"


@reachable(gap)
def a_gap_is_filled_with_a_no_op(world: World) -> bool:
    """The second command is applied, and a no-op takes the slot of the first."""
    return world["n3"].chosen == 2 and world["n3"].at(1).operation is None


@reachable(overtaken)
def a_chosen_entry_deposes_a_preempted_leader(world: World) -> bool:
    """n1 steps down although no server has rejected its ballot."""
    return world["n1"].chosen == 2 and world["n1"].ballot == world["n3"].ballot


@reachable(asked_again)
def the_command_is_asked_for_twice_and_answered(world: World) -> bool:
    restarted = world.faults_left["restarts"] == 0
    return restarted and [call.result for call in world.history.completed] == [True, True]


@reachable(cluster_of_one)
def one_server_answers_through_two_crashes(world: World) -> bool:
    answers = [call.result for call in world.history.completed]
    return answers == [None, True, 2] and world.faults_left["restarts"] == 0
