"""Raft's membership changes: the cluster never splits into two independent majorities.

Section numbers refer to Ongaro, *Consensus: bridging theory and practice*, 2014.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from happysim import (
    CasRegister,
    Faults,
    Script,
    World,
    Write,
    always,
    bfs,
    bounded,
    call,
    duplicating,
    reachable,
    sleep,
    together,
)
from happysim.protocols.raft import (
    ChangeMembership,
    ChangeRefused,
    ClientRequest,
    Configuration,
    RaftNode,
    Role,
    TransferLeadership,
)
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.suites.clients import responses_to, send_requests
from happysim.suites.protocols.raft import elect, max_term, membership
from happysim.suites.protocols.raft.membership import quorums_intersect
from properties.raft.safety import (
    election_timer_is_set,
    entries_of,
    leader_append_only,
    leader_completeness,
    leaders_of,
    linearizable,
    log_matching,
    servers_of,
    single_leader_per_term,
    state_machine_safety,
)
from properties.raft.snapshots import snapshots_of_one_index_are_equal
from properties.support.log_clients import ask, client
from properties.support.sizes import sized, slow

# A sequence of target configurations, each as (voters, learners).
Targets = tuple[tuple[tuple[str, ...], tuple[str, ...]], ...]


def changing(
    size: int, joining: int, *clients: Script, kind: type[RaftNode] = RaftNode, **options: Any
) -> World:
    """Return a world of `size` members, `joining` servers outside the cluster, and `clients`.

    By default a new server becomes a voter directly, without joint consensus or a time as a
    learner.
    """
    faults, network = options.pop("faults", None), options.pop("network", None)
    off = {"learners_first": False, "joint_consensus": False, "heartbeat_seconds": None}
    options = BASIC_OPTIONS | off | options
    names = [f"n{number}" for number in range(1, size + joining + 1)]
    members = names[:size]
    servers = [
        kind(name, machine=CasRegister(), peers=without(members, name), joins=False, **options)
        for name in members
    ]
    late = [kind(name, machine=CasRegister(), joins=True, **options) for name in names[size:]]
    return World.of(*servers, *late, *clients, faults=faults, network=network)


def without(names: list[str], name: str) -> tuple[str, ...]:
    return tuple(each for each in names if each != name)


def admin(name: str, server: str, *targets: str) -> Script:
    """Return a client that asks `server` for each of `targets`, a set of voters like "n1 n2"."""
    wanted = (ChangeMembership(tuple(voters.split())) for voters in targets)
    return Script(name, send_requests, *((server, change) for change in wanted))


def changes(names: tuple[str, ...], targets: Targets) -> Iterator[Any]:
    """Request each of `targets` in turn, retrying across the servers `names` until it is made."""
    at = 0
    for serial, (voters, learners) in enumerate(targets, 1):
        while True:
            request = ChangeMembership(voters, learners, serial)
            answer = yield call(names[at % len(names)], request, timeout=0.5)
            if isinstance(answer, Configuration):
                break
            at += 1
            yield sleep((0.0, 0.1))
        yield sleep((0.0, 1.0))


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=bfs(), within=max_term(2, "n1", "n2"))
def one_joins(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads n1 and n2, and is asked to add n3. Then n2 may take over."""
    world = changing(2, 1, admin("a1", "n1", "n1 n2 n3"), kind=kind, no_op=True)
    return elect(world, "n1", "n2").follow("invoke a1")


@slow
@bounded(by=bfs(), within=max_term(2, "n2", "n3"))
def the_leader_leaves(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads three servers, and is asked to remove itself. The change may be lost."""
    world = changing(3, 0, admin("a1", "n1", "n2 n3"), kind=kind, no_op=True)
    world = elect(world, "n1", "n2")
    world = world.follow("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return ask(world, "a1")


@slow
@bounded(by=bfs(), within=max_term(2, "n2"), max_depth=sized(16, None))
def two_changes(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads three servers, and removes n3 and then n2, which may crash or start an election."""
    clients = [admin("a1", "n1", "n1 n2", "n1"), client("c1", ("n1", Write(1)))]
    faults = Faults(crashes=1, crashable=("n2",), unsynced_loss=True)
    world = elect(changing(3, 0, *clients, kind=kind, no_op=True, faults=faults), "n1", "n2")
    world = world.follow("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return ask(world, "a1")


@bounded(by=bfs(), within=max_term(3, "n1"), max_worlds=100_000, unknown_passes=True)
def two_leaders_change_it(kind: type[RaftNode] = RaftNode, no_op: bool = True) -> World:
    """n1 has replicated the addition of n5 only to n5. n2 leads term 2, and is to remove n1.

    This is the scenario of Ongaro's 2015 bug in single-server changes. Without `no_op`, n1 has
    committed nothing in its term.
    """
    clients = [admin("a1", "n1", "n1 n2 n3 n4 n5"), admin("a2", "n2", "n2 n3 n4")]
    world = elect(changing(4, 1, *clients, kind=kind, no_op=no_op), "n1", "n2", "n3")
    if no_op:
        for voter in ("n2", "n3"):
            request = f"deliver n1 -> {voter} AppendEntries"
            world = world.follow(request, f"deliver {voter} -> n1 AppendEntriesReply")
    world = ask(world, "a1")
    if any(each.target == "n5" for each in world.in_flight):
        world = world.follow("deliver n1 -> n5 AppendEntries")
    return ask(elect(world, "n2", "n3", "n4"), "a2")


@bounded(by=bfs(), within=max_term(2, "n2"))
def a_deposed_leader_is_asked(kind: type[RaftNode] = RaftNode) -> World:
    """n2 leads term 2 and is removing n1. The deposed n1 is asked to keep all three as voters."""
    admins = [admin("a1", "n1", "n1 n2 n3"), admin("a2", "n2", "n2 n3")]
    world = elect(changing(3, 0, *admins, kind=kind, no_op=True), "n1", "n2")
    for voter in ("n2", "n3"):
        request = f"deliver n1 -> {voter} AppendEntries"
        world = world.follow(request, f"deliver {voter} -> n1 AppendEntriesReply")
    world = elect(world, "n2", "n3").follow("deliver n2 -> n3 AppendEntries")
    return ask(world.follow("deliver n3 -> n2 AppendEntriesReply"), "a2")


@bounded(by=bfs(), within=max_term(2, "n2"), max_depth=sized(15, None))
def a_joint_change(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads n1, n2 and n3, and is to change the voters to n1 and n4. n2 may campaign."""
    admins = admin("a1", "n1", "n1 n4")
    world = changing(3, 1, admins, kind=kind, no_op=True, joint_consensus=True)
    world = elect(world, "n1", "n2")
    world = world.follow("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return ask(world, "a1")


@slow
@bounded(by=bfs(), within=max_term(2, "n2"))
def a_joint_change_and_snapshots(kind: type[RaftNode] = RaftNode) -> World:
    """n1 is to make n3 the only voter and n2 a learner. n2 may campaign during joint consensus.

    Each server takes a snapshot after every entry, and receives one entry per message.
    """
    options = {"joint_consensus": True, "snapshot_entries": 1, "max_entries": 1, "no_op": True}
    plan = Script("a1", send_requests, ("n1", ChangeMembership(("n3",), ("n2",))))
    world = elect(changing(3, 0, plan, kind=kind, **options), "n1", "n2")
    for voter in ("n2", "n3"):
        request = f"deliver n1 -> {voter} AppendEntries"
        world = world.follow(request, f"deliver {voter} -> n1 AppendEntriesReply")
    return ask(world, "a1")


@bounded(by=bfs(), within=max_term(2, "n2"))
def a_newcomer_and_snapshots(kind: type[RaftNode] = RaftNode) -> World:
    """n1 is a cluster of one, and is to add n2. Both take snapshots, and keep one entry."""
    options = {"snapshot_entries": 1, "trailing_entries": 1, "no_op": True}
    world = changing(1, 1, admin("a1", "n1", "n1 n2"), kind=kind, **options)
    return world.follow("fire n1 election")


@slow
@bounded(by=bfs(), within=max_term(2, "n2"))
def a_late_order(kind: type[RaftNode] = RaftNode) -> World:
    """n1 has aborted a transfer to n2 and makes it a learner, while `TimeoutNow` is in flight."""
    requests = (
        TransferLeadership("n2"),
        ChangeMembership(("n1", "n3"), ("n2",)),
        ClientRequest(Write(1)),
    )
    plan = Script("a1", send_requests, *(("n1", request) for request in requests))
    world = elect(changing(3, 0, plan, kind=kind, no_op=True, check_quorum=True), "n1", "n2")
    for voter in ("n2", "n3"):
        request = f"deliver n1 -> {voter} AppendEntries"
        world = world.follow(request, f"deliver {voter} -> n1 AppendEntriesReply")
    return ask(ask(world, "a1").follow("deliver n1 -> a1", "fire n1 transfer"), "a1")


# -- safety ---------------------------------------------------------------------------------------


def configurations(server: Any, upto: int) -> list[Configuration]:
    """Return the configurations in the snapshot and log of `server`, up to the index `upto`."""
    first = server.snapshot.configuration
    if first is None:
        peers = server.peers or ()
        first = Configuration() if server.joins else Configuration(frozenset((server.name, *peers)))
    later = [
        entry.command
        for index, entry in entries_of(server.log).items()
        if index > server.snapshot.index and isinstance(entry.command, Configuration)
        if index <= upto
    ]
    return [first, *later]


@always(two_changes)
def adjacent_configurations_intersect(world: World) -> bool | str:
    """Section 4.1: the quorums of consecutive configurations in a log intersect."""
    for server in servers_of(world):
        found = configurations(server, server.log.last_index)
        for one, other in pairwise(found):
            if not quorums_intersect(one, other):
                return f"{server.name} went from {members(one)} to {members(other)} in one step"
    return True


def members(configuration: Configuration) -> str:
    return " ".join(sorted(configuration.members))


@always(two_changes)
def configurations_in_force_intersect(world: World) -> bool | str:
    """Quorums of the latest leader's configuration and the latest committed one intersect.

    Two configurations that can decide at the same time are at most one change apart. A deposed
    leader decides nothing, even if it does not know yet.
    """
    leaders = sorted(leaders_of(world), key=lambda leader: leader.current_term)
    known = [(each.commit_index, each.name) for each in servers_of(world) if each.is_up]
    if leaders and known:
        committed_index, name = max(known)
        committed = configurations(world[name], committed_index)[-1]
        leader = leaders[-1]
        is_deposed = leader.current_term < world[name].current_term
        if (
            committed.voters
            and not is_deposed
            and not quorums_intersect(leader.configuration, committed)
        ):
            return (
                f"{leader.name} leads {members(leader.configuration)}, "
                f"and {members(committed)} is committed on {name}"
            )
    return True


the_newest_configuration_in_the_log_is_used = membership.uses_latest_configuration(two_changes)


a_leader_that_has_left_leads_no_more = membership.leader_is_voter(the_leader_leaves)


@always(a_late_order)
def only_a_live_leader_is_named(world: World) -> bool | str:
    """A server names only a leader that it hears from, so clients are not misdirected forever."""
    for server in servers_of(world):
        if server.leader not in (None, server.name) and not server.hears_leader:
            return f"{server.name} names {server.leader}, and has not heard it for long"
    return True


@always(a_deposed_leader_is_asked)
def a_change_that_is_answered_is_in_force(world: World) -> bool | str:
    """The last acknowledged change is in force, unless another was requested concurrently."""
    calls = [call for name in ("a1", "a2") for call in world.history.of(name)]
    made = [call for call in calls if isinstance(call.result, Configuration)]
    last = [call for call in made if len(call.after) == len(calls) - 1]
    if not last or not all(call.done for call in calls):
        return True
    _, name = max((each.commit_index, each.name) for each in servers_of(world))
    found = configurations(world[name], world[name].commit_index)[-1]
    told = last[0].result
    return found == told or f"{members(told)} is answered, and {members(found)} in force"


@always(a_joint_change_and_snapshots)
def a_change_that_is_made_is_answered(world: World) -> bool | str:
    """Section 4.3: the leader that completes a change responds, even if another began it."""
    made = Configuration(frozenset({"n3"}), frozenset({"n2"}))
    is_made = any(
        configurations(server, server.commit_index)[-1] == made for server in servers_of(world)
    )
    return not is_made or bool(responses_to(world, "a1", 1)) or "a1 waits for what is done"


safety_of_changes = together(
    one_joins,
    single_leader_per_term,
    log_matching,
    leader_completeness,
    state_machine_safety,
    election_timer_is_set,
    adjacent_configurations_intersect,
    configurations_in_force_intersect,
    the_newest_configuration_in_the_log_is_used,
    a_leader_that_has_left_leads_no_more,
)

safety_when_the_leader_leaves = safety_of_changes.over(the_leader_leaves)
safety_of_two_changes = safety_of_changes.over(two_changes)
safety_of_two_leaders = slow(safety_of_changes.over(two_leaders_change_it))
safety_of_a_newcomer = safety_of_changes.over(a_newcomer_and_snapshots)
snapshots_of_a_newcomer_are_like_others = snapshots_of_one_index_are_equal.over(
    a_newcomer_and_snapshots
)
safety_of_a_late_order = safety_of_changes.over(a_late_order)
safety_of_a_joint_change = slow(safety_of_changes.over(a_joint_change))
leader_append_only_while_one_joins = leader_append_only.over(one_joins)
# A membership change is not a command, so it is invisible to other clients.
linearizable_through_changes = linearizable.over(two_changes)


# -- removed servers do not disrupt the cluster ----------------------------------------------------


def n1_and_n2_work(world: World) -> bool:
    """Assumption: n1 leads, and n2 hears from it."""
    return world["n1"].role is Role.LEADER and bool(world["n2"].hears_leader)


@bounded(by=bfs(), within=max_term(3), assuming=n1_and_n2_work)
def one_was_removed(kind: type[RaftNode] = RaftNode, pre_vote: bool = False) -> World:
    """n1 and n2 have removed n3, which does not know and times out repeatedly."""
    options = {"check_quorum": True, "pre_vote": pre_vote, "no_op": True}
    world = elect(
        changing(3, 0, admin("a1", "n1", "n1 n2"), kind=kind, network=duplicating(), **options),
        "n1",
        "n2",
    )
    exchange = ("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    world = ask(world.follow(*exchange), "a1")
    second = "AppendEntries(term=1, prev_index=1, prev_term=1, entries=(E"
    reply = "deliver n2 -> n1 AppendEntriesReply(term=1, index=2"
    world = world.follow(f"deliver n1 -> n2 {second}", reply)
    # Earlier messages from n1 to n3 stay in flight. If n3 responds to one from a newer term, n1
    # steps down once, which is outside this scenario's constraint.
    return world.follow("deliver n1 -> a1")


@always(one_was_removed)
def a_removed_server_is_not_disruptive(world: World) -> bool | str:
    """Section 4.2.3: followers of a live leader ignore a removed server's candidacy."""
    if not world["n2"].hears_leader:
        return True
    term = world["n1"].current_term
    if world["n2"].current_term > term:
        return f"n2 left n1, whom it hears, for term {world['n2'].current_term}"
    return not any(leader.name == "n3" for leader in leaders_of(world))


a_removed_server_is_not_disruptive_with_pre_vote = a_removed_server_is_not_disruptive.over(
    one_was_removed, pre_vote=True
)


# -- witnesses: the invariants are not vacuous -----------------------------------------------------


def committed(world: World, voters: str) -> bool:
    """Return whether some server has committed a configuration with these `voters`."""
    wanted = Configuration(frozenset(voters.split()))
    return any(
        configurations(server, server.commit_index)[-1] == wanted for server in servers_of(world)
    )


@reachable(one_joins)
def a_server_that_joined_counts(world: World) -> bool:
    """An entry is committed thanks to the new voter n3, although the old voter n2 lacks it."""
    return committed(world, "n1 n2 n3") and world["n2"].log.last_index < 2


@reachable(one_joins)
def a_change_is_taken_back(world: World) -> bool:
    """n1 uses a new configuration, and then loses it when n2 takes over."""
    first = world["n1"]
    alone = Configuration(frozenset({"n1", "n2"}))
    return first.current_term == 2 and first.configuration == alone and first.log.last_index == 2


@reachable(the_leader_leaves)
def a_leader_commits_its_own_leave(world: World) -> bool:
    return committed(world, "n2 n3") and not leaders_of(world)


@reachable(the_leader_leaves)
def those_that_stay_elect_another(world: World) -> bool:
    leaders = leaders_of(world)
    return [leader.name for leader in leaders] == ["n3"] and committed(world, "n2 n3")


@reachable(two_changes)
def one_server_is_left(world: World) -> bool:
    return committed(world, "n1") and world["n1"].state == 1


@slow
@reachable(two_leaders_change_it)
def a_leader_without_a_commit_rejects_a_change(world: World) -> bool:
    """The new leader n2 rejects a membership change, because it has not committed its no-op yet."""
    answers = [call.result for call in world.history.of("a2")]
    return isinstance(answers[0], ChangeRefused) and "committed nothing" in answers[0].reason


@reachable(one_was_removed)
def a_removed_server_still_campaigns(world: World) -> bool:
    return world["n3"].role is Role.CANDIDATE and n1_and_n2_work(world)


@slow
@reachable(a_joint_change)
def both_halves_have_agreed(world: World) -> bool:
    """A joint consensus completes: the voters are n1 and n4, and the client has its response."""
    answers = [call.result for call in world.history.of("a1") if call.done]
    return answers == [Configuration(frozenset({"n1", "n4"}))]


@slow
@reachable(a_joint_change)
def the_old_voters_alone_cannot_elect(world: World) -> bool:
    """In joint consensus, a majority of the old voters alone (n2 and n3) does not elect n2."""
    second = world["n2"]
    alone = second.votes == {"n2", "n3"} and second.configuration.is_joint
    return alone and second.role is Role.CANDIDATE


@reachable(a_joint_change_and_snapshots)
def a_change_is_finished_by_another_leader(world: World) -> bool:
    """A new leader, n2, completes the joint consensus that its predecessor began."""
    second = world["n2"]
    done = second.current_term == 2 and not second.configuration.is_joint
    return done and second.snapshot.configuration == second.configuration
