"""Raft: the safety properties of its paper and its guarantees to clients, on small clusters.

Figure numbers refer to Ongaro and Ousterhout, *In search of an understandable consensus algorithm
(extended version)*, 2014. The protocol has no bound on terms, so the scenarios set one.

Heartbeats are on only if the network is `duplicating`, where a repeated message makes no new state.
On other networks they would make the state space infinite. They would add no violation there,
because a search can delay any message arbitrarily.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations
from typing import Any

from happysim import (
    Append,
    Cas,
    CasRegister,
    Faults,
    Get,
    KeyValue,
    NodeView,
    Read,
    Script,
    SequentialObject,
    World,
    Write,
    always,
    bfs,
    bounded,
    duplicating,
    invariants,
    ordered,
    reachable,
    step_always,
    together,
    uniform,
)
from happysim.protocols.raft import (
    ClientRequest,
    Entry,
    Log,
    NotLeader,
    Overwritten,
    RaftNode,
    Role,
)
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.suites.clients import (
    responses_to,
    try_servers,
)
from happysim.suites.protocols.raft import clusters, elect, max_term, replication
from happysim.suites.protocols.raft.replication import differ
from properties.support import log_clients
from properties.support.log_clients import ask, client
from properties.support.sizes import sized, slow

# -- helpers for scenarios ------------------------------------------------------------------------


def cluster(
    size: int,
    *clients: Script,
    machine: SequentialObject | None = None,
    heartbeats: bool = False,
    **options: Any,
) -> World:
    """Return a world of `clients` and `size` servers as in figure 2 of the Raft paper.

    A new leader appends no no-op. `options` go to `clusters.cluster`.
    """
    basic = BASIC_OPTIONS | {"no_op": False, "heartbeat_seconds": 0.05 if heartbeats else None}
    return clusters.cluster(size, *clients, machine=machine or CasRegister(), **(basic | options))


def servers_of(world: World) -> tuple[NodeView, ...]:
    return world.nodes(RaftNode)


def leaders_of(world: World) -> list[NodeView]:
    return [server for server in servers_of(world) if server.role is Role.LEADER]


def entries_of(log: Log) -> dict[int, Entry]:
    """Return the entries that `log` retains, by index."""
    return dict(enumerate(log.entries, log.offset + 1))


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=bfs(), within=max_term(2))
def elections(kind: type[RaftNode] = RaftNode) -> World:
    """Three servers without clients. Messages are lost, reordered and duplicated."""
    return cluster(3, kind=kind, network=duplicating())


@slow
@bounded(by=bfs(), within=max_term(2), max_depth=sized(10, None))
def elections_and_a_crash(kind: type[RaftNode] = RaftNode) -> World:
    """As `elections`, and n3 may crash and lose unsynced writes."""
    faults = Faults(crashes=1, crashable=("n3",), unsynced_loss=True)
    return cluster(3, kind=kind, faults=faults, network=duplicating())


@bounded(by=bfs(), within=max_term(1))
def four_servers(kind: type[RaftNode] = RaftNode) -> World:
    """Four servers, to check that half of them is not a majority."""
    return cluster(4, kind=kind, network=duplicating())


@slow
@bounded(by=bfs(), within=max_term(1))
def one_command(kind: type[RaftNode] = RaftNode) -> World:
    """Any server may lead term 1, and a client asks n1. No entry is overwritten."""
    asking = client("c1", ("n1", Write(1)))
    return cluster(3, asking, kind=kind, no_op=True, heartbeats=True, network=duplicating())


def n1_stays_leader(world: World) -> bool:
    """Assumption: n1 is never deposed, so it rejects no copy of a request that it has appended."""
    return world["n1"].role is Role.LEADER


@bounded(by=bfs(), within=max_term(1), assuming=n1_stays_leader)
def copied_requests(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads, and duplicates of its client's requests arrive at any time."""
    plan = [Append("k", "x"), Append("k", "y"), Get("k")]
    asking = client("c1", *[("n1", command) for command in plan])
    map_of_text = KeyValue(default="")
    world = cluster(3, asking, kind=kind, machine=map_of_text, network=duplicating())
    return elect(world, "n1", "n2")


def first_leader(kind: type[RaftNode] = RaftNode, *more: Script, **options: Any) -> World:
    """Return the state in which n1 leads term 1 with n2's vote, and has an unreplicated command."""
    clients = [client("c1", ("n1", Read())), client("c2", ("n2", Cas(None, 2))), *more]
    return ask(elect(cluster(3, *clients, kind=kind, **options), "n1", "n2"), "c1")


@bounded(by=bfs(), within=max_term(2), max_depth=sized(11, None))
def rivals(kind: type[RaftNode] = RaftNode) -> World:
    """n1 has a command in term 1. n2 has won term 2 with n3's vote, and has a conflicting one.

    A third client reads from n1, which may not know that it is deposed.
    """
    reader = client("c3", ("n1", Read()))
    world = first_leader(kind, reader, heartbeats=True, network=duplicating())
    return ask(elect(world, "n2", "n3"), "c2")


@slow
@bounded(by=bfs(), within=max_term(2, "n2"), max_depth=sized(15, None))
def in_order(kind: type[RaftNode] = RaftNode) -> World:
    """n2 may challenge the leader n1, over FIFO links, where no message is held back forever."""
    return first_leader(kind, network=ordered())


@bounded(by=bfs(), within=max_term(4, "n2"), max_worlds=60_000, unknown_passes=True)
def figure_8(kind: type[RaftNode] = RaftNode) -> World:
    """Figure 8 (c) of the paper: n1 leads term 3, and has sent n3 its entry from term 1."""
    world = ask(elect(first_leader(kind), "n2", "n3"), "c2")
    world = elect(world.follow("deliver n2 -> n1 RequestVote(term=2,"), "n1", "n3")
    return world.follow(
        "deliver n1 -> n3 AppendEntries(term=3, prev_index=1,",
        "deliver n3 -> n1 AppendEntriesRefusal(term=3,",
        "deliver n1 -> n3 AppendEntries(term=3, prev_index=0,",
        "deliver n1 -> n2 RequestVote(term=3,",
    )


@bounded(by=bfs(), within=max_term(4, "n2"), max_worlds=60_000, unknown_passes=True)
def late_reply(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads again in term 3, while a reply from n2 in term 1 is still in flight.

    In between, n3 led term 2 and replaced the acknowledged entries on n1, but not on n2.
    """
    world = cluster(5, client("c1", ("n1", Write(1))), kind=kind, no_op=True)
    world = ask(elect(world, "n1", "n3", "n4"), "c1")
    both = f"AppendEntries(term=1, prev_index=0, prev_term=0, entries=({Entry(1)!r}, "
    world = elect(world.follow(f"deliver n1 -> n2 {both}"), "n3", "n4", "n5")
    world = elect(world.follow("deliver n3 -> n1 AppendEntries(term=2,"), "n1", "n3", "n4")
    return world.follow(
        "deliver n1 -> n3 AppendEntries(term=3,",
        "deliver n3 -> n1 AppendEntriesReply(term=3,",
        "deliver n1 -> n2 RequestVote(term=3,",
    )


@slow
@bounded(by=bfs(), within=max_term(3, "n1"), max_depth=5)
def early_reply(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads again in term 3, after n2 acknowledged its entries in term 1.

    In between, n3 led term 2 and replaced those entries on n1, so the old acknowledgement is void.
    """
    world = cluster(5, client("c1", ("n1", Write(1))), kind=kind, no_op=True)
    world = ask(elect(world, "n1", "n3", "n4"), "c1")
    both = f"AppendEntries(term=1, prev_index=0, prev_term=0, entries=({Entry(1)!r}, "
    world = world.follow(f"deliver n1 -> n2 {both}", "deliver n2 -> n1 AppendEntriesReply(term=1,")
    world = elect(world, "n3", "n4", "n5").follow("deliver n3 -> n1 AppendEntries(term=2,")
    return elect(world, "n1", "n3", "n4").follow("deliver n1 -> n3 AppendEntries(term=3,")


@slow
@bounded(by=bfs(), within=max_term(3))
def cluster_of_one(kind: type[RaftNode] = RaftNode) -> World:
    """One server, which may crash twice and lose unsynced writes."""
    asking = client("c1", ("n1", Write(1)), ("n1", Cas(1, 2)), ("n1", Read()))
    faults = Faults(crashes=2, unsynced_loss=True)
    return cluster(1, asking, kind=kind, no_op=True, heartbeats=True, faults=faults)


@slow
@bounded(by=uniform(seed=1, runs=sized(8, 120), steps=80), within=max_term(4), unknown_passes=True)
def random_faults(kind: type[RaftNode] = RaftNode) -> World:
    """Random runs with crashes and a partition. n1 leads first, and clients try each server."""
    clients = [
        Script("c1", try_servers, ClientRequest(Write(1)), "n1", "n2", "n3"),
        Script("c2", try_servers, ClientRequest(Cas(1, 2)), "n2", "n1", "n3"),
        client("c3", ("n1", Read()), ("n1", Read())),
    ]
    faults = Faults(crashes=2, partitions=1, unsynced_loss=True)
    return elect(cluster(3, *clients, kind=kind, no_op=True, faults=faults), "n1", "n2")


# -- the safety properties of figure 3 ------------------------------------------------------------


single_leader_per_term = invariants.single_leader_per_term(elections)


leader_append_only = replication.leader_append_only(rivals)


log_matching = replication.log_matching(rivals)


@always(rivals)
def leader_completeness(world: World) -> bool | str:
    """An entry committed in one term is in the log of every leader of a later term."""
    for server in servers_of(world):
        committed = server.commit_index
        for leader in leaders_of(world) if committed else ():
            later = leader.current_term >= server.current_term
            if later and differ(server.log, leader.log, committed):
                return (
                    f"{leader.name} leads term {leader.current_term} without all of what "
                    f"{server.name} has committed up to {committed}"
                )
    return True


@always(rivals)
def state_machine_safety(world: World) -> bool | str:
    """No two servers apply different commands at one index, so equal indices have equal states."""
    for one, other in combinations(servers_of(world), 2):
        applied = min(one.commit_index, other.commit_index)
        if differ(one.log, other.log, applied):
            return f"{one.name} and {other.name} applied different entries up to {applied}"
        equal = one.is_up and other.is_up and one.commit_index == other.commit_index
        if equal and one.state != other.state:
            return f"{one.name} and {other.name} are in different states at {applied}"
    return True


# -- supporting invariants ------------------------------------------------------------------------


@step_always(elections)
def terms_monotonic(before: World, after: World) -> bool | str:
    """Section 5.1 and figure 2: a server's term never decreases, even in a crash."""
    for server in servers_of(before):
        if after[server.name].current_term < server.current_term:
            return f"{server.name} went back from term {server.current_term}"
    return True


@step_always(elections)
def one_vote_a_term(before: World, after: World) -> bool | str:
    """Figure 2: a server never changes its vote within a term."""
    for server in servers_of(before):
        now = after[server.name]
        cast = server.voted_for is not None and now.current_term == server.current_term
        if cast and now.voted_for != server.voted_for:
            return f"{server.name} voted twice in term {server.current_term}"
    return True


commit_index_monotonic = replication.commit_index_monotonic(rivals)


@always(rivals)
def committed_entries_are_on_a_majority(world: World) -> bool | str:
    """Section 5.3: a committed entry is always on the disks of a majority."""
    servers = servers_of(world)
    for server in servers:
        committed = server.commit_index
        holders = [other for other in servers if not differ(server.log, other.log, committed)]
        if 2 * len(holders) <= len(servers):
            names = " ".join(holder.name for holder in holders)
            return f"{server.name} committed {committed} entries that only {names} holds"
    return True


@always(elections)
def election_timer_is_set(world: World) -> bool | str:
    """Section 5.2: a live server that is not the leader has its election timer set."""
    for server in servers_of(world):
        leads = server.role is Role.LEADER
        if server.is_up and not leads and "election" not in server.timers:
            return f"{server.name} waits for a leader, for ever"
    return True


@always(rivals)
def heartbeat_timer_is_set(world: World) -> bool | str:
    """Section 5.2: a leader sends heartbeats, which keep followers from starting elections."""
    for leader in leaders_of(world):
        if leader.heartbeat_seconds is not None and "heartbeat" not in leader.timers:
            return f"{leader.name} leads, and its heartbeat has stopped"
    return True


# -- guarantees to clients ------------------------------------------------------------------------


linearizable = always(rivals)(log_clients.linearizable)


@always(copied_requests)
def one_result_a_command(world: World) -> bool | str:
    """A command has one result, however often it is retried and whichever server responds."""
    for name, calls in world.history.lanes:
        for number in range(1, len(calls) + 1):
            answers = responses_to(world, name, number)
            results = [each for each in answers if not isinstance(each, NotLeader | Overwritten)]
            if any(result != results[0] for result in results):
                return f"call {number} of {name} got the results {results}"
    return True


@always(in_order)
def no_command_is_dropped_silently(world: World) -> bool | str:
    """An outstanding command is in flight, uncommitted in a log, or has a response in flight."""
    return log_clients.no_command_is_dropped(world, log_entries)


def log_entries(world: World) -> Iterator[tuple[Any, bool]]:
    """Yield each entry of each server, and whether that server has committed it."""
    for server in servers_of(world):
        for index, entry in entries_of(server.log).items():
            yield entry, index <= server.commit_index


@always(cluster_of_one)
def a_cluster_of_one_commits_at_once(world: World) -> bool:
    """A single server commits without waiting."""
    return all(leader.commit_index == leader.log.last_index for leader in leaders_of(world))


# -- the same properties in other scenarios -------------------------------------------------------

THEOREMS = (
    single_leader_per_term,
    log_matching,
    leader_completeness,
    state_machine_safety,
    committed_entries_are_on_a_majority,
    election_timer_is_set,
)


safety = together(one_command, *THEOREMS)

single_leader_per_term_of_four_servers = single_leader_per_term.over(four_servers)
single_leader_per_term_through_a_crash = single_leader_per_term.over(elections_and_a_crash)
one_vote_a_term_through_a_crash = one_vote_a_term.over(elections_and_a_crash)
terms_monotonic_through_a_crash = terms_monotonic.over(elections_and_a_crash)
election_timer_is_set_through_a_crash = election_timer_is_set.over(elections_and_a_crash)

safety_in_order = safety.over(in_order)
safety_in_figure_8 = safety.over(figure_8)
safety_with_an_early_reply = safety.over(early_reply)
safety_of_one_server = safety.over(cluster_of_one)
safety_under_random_faults = safety.over(random_faults)


linearizable_despite_copies = linearizable.over(copied_requests)
linearizable_of_one_server = linearizable.over(cluster_of_one)
linearizable_under_random_faults = linearizable.over(random_faults)
no_command_is_dropped_by_one_server = no_command_is_dropped_silently.over(cluster_of_one)
no_command_is_dropped_under_random_faults = no_command_is_dropped_silently.over(random_faults)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------


@reachable(one_command)
def a_command_is_applied_everywhere(world: World) -> bool:
    return all(server.state == 1 for server in servers_of(world))


@reachable(one_command)
def a_refusal_names_the_leader(world: World) -> bool:
    answers = [call.result for call in world.history.completed]
    return any(isinstance(answer, NotLeader) and answer.leader is not None for answer in answers)


@reachable(copied_requests)
def every_request_is_answered(world: World) -> bool:
    return [call.result for call in world.history.completed] == [None, None, "xy"]


@reachable(rivals)
def an_entry_is_overwritten(world: World) -> bool:
    """The deposed leader replaces its client's command with its rival's, and tells the client."""
    first = world["n1"]
    told = [call.result for call in world.history.of("c1")] == [Overwritten()]
    return told and first.state == 2


@reachable(figure_8)
def the_old_entry_is_lost_after_all(world: World) -> bool:
    """Figure 8 (d) of the Raft paper: a leader overwrites an entry that a majority once held."""
    return world["n2"].role is Role.LEADER and world["n3"].log == world["n2"].log


@reachable(cluster_of_one)
def one_server_answers_through_two_crashes(world: World) -> bool:
    answers = [call.result for call in world.history.completed]
    return answers == [None, True, 2] and world.faults_left["restarts"] == 0
