"""Regression scenarios for Raft: scripted runs with late messages."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from happysim import Host, RaftNode, ReadRequest, World, always, reachable
from happysim.model.choice import Choice
from happysim.protocols.raft import (
    AppendEntriesRefusal,
    AppendEntriesReply,
    ChangeMembership,
    Configuration,
    TransferLeadership,
)
from happysim.suites.leader_churn import READ, Text
from happysim.suites.names import server_names
from properties.raft import safety as raft
from properties.support.scripted_runs import (
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    is_of_an_older_term,
    keeps,
    play,
    scripted,
    scripted_world,
    votes_once,
    writers,
)
from properties.support.sizes import slow


class GoesFarBack(RaftNode):
    """Resends from the first entry after a rejection, so a follower gets entries that it has."""

    def take_refusal(self, host: Host, sender: str, refusal: AppendEntriesRefusal) -> None:
        super().take_refusal(host, sender, replace(refusal, conflict_term=0, first_index=1))


RAFT = {"machine": Text(), "check_quorum": False, "max_entries": 1, "trailing_entries": 0}


@slow
@scripted
def a_log_is_overwritten(
    kind: type[RaftNode] = GoesFarBack, snapshots: int | None = None
) -> ScriptedRun:
    """The leader n1 has an unreplicated membership change and two commands, which n3 overwrites.

    `snapshots` is the servers' option `snapshot_entries`.
    """
    servers = [kind(name, snapshot_entries=snapshots, **RAFT) for name in server_names(3)]
    change = "n1", ChangeMembership(("n1", "n3"), ("n2",))
    plot = """
        fire n1 election; n1 n2 n3; ask a; n1 n2 n3
        ask b; n1 > n2; n1 > n3; ask m; ask c; ask d; n3 > n1; lose
        fire n2 election; n2 n3; deliver n2 -> n1 RequestVote; fire n1 election; n1 n3
        lose; fire n3 election; n2 n3; n1 n3
    """
    return play(scripted_world(*servers, m=change, **writers(a="n1", b="n1", c="n1", d="n1")), plot)


@slow
@scripted
def a_raft_server_leads_again(kind: type[RaftNode] = RaftNode) -> ScriptedRun:
    """n1 confirms a read, hands over, is re-elected on its second try, and serves two reads."""
    readers = dict.fromkeys("qrs", ("n1", ReadRequest(READ)))
    servers = [kind(name, **RAFT) for name in server_names(3)]
    plot = """
        fire n1 election; n1 n2; ask q; n1 n2; ask t; n1 n2; lose
        fire n1 election; n1 > n2; n2 > n1; n1 > n2; lose; fire n1 election; n1 n2
        ask r; n1 > n2; ask s; n1 n2
    """
    return play(scripted_world(*servers, t=("n1", TransferLeadership("n2")), **readers), plot)


@slow
@scripted
def a_snapshot_is_late(kind: type[RaftNode] = RaftNode) -> ScriptedRun:
    """The follower n3 catches up without the first snapshot sent to it, and later by a second one.

    It takes no snapshots of its own.
    """
    settings = RAFT | {"pipeline": False, "pre_vote": False, "max_entries": 9}
    servers = [
        kind(name, snapshot_entries=None if name == "n3" else 2, **settings)
        for name in server_names(3)
    ]
    plot = """
        fire n1 election; n1 n2; ask a; n1 > n3; n1 n2; fire n1 heartbeat; lose
        ask b; n1 n2; fire n1 heartbeat; n1 > n3; ask c; n1 n2; lose; fire n1 heartbeat; n1 n3
    """
    return play(scripted_world(*servers, **writers(a="n1", b="n1", c="n1")), plot)


@slow
@scripted
def a_snapshot_meets_a_stale_entry(kind: type[RaftNode] = GoesFarBack) -> ScriptedRun:
    """The old leader n1 has an unreplicated command when it gets a snapshot from the new leader n3.

    n3 has not committed in its term yet, and its snapshot ends before that command.
    """
    settings = RAFT | {"pre_vote": False, "snapshot_entries": 2}
    plot = """
        fire n1 election; n1 n2 n3; ask a; n1 n2 n3; ask b; n1 n2 n3; ask c; lose
        fire n2 election; n2 n3; lose; fire n3 election; n3 > n2; n2 > n3; n1 n3
    """
    servers = [kind(name, **settings) for name in server_names(3)]
    return play(scripted_world(*servers, **writers(a="n1", b="n1", c="n1")), plot)


def bookkeeping_is_correct(choice: Choice, before: World, after: World) -> Iterator[str]:
    """Yield a message for each inconsistent field of the server that took the step `choice`.

    This covers its commit index, pending requests and reads, match indices and configuration.
    """
    old, new = before[choice.node], after[choice.node]
    if not (old.is_up and new.is_up):
        return
    if new.commit_index < old.commit_index:
        yield "what was applied is undone"
    if any(each.round <= old.round for each in new.reads if each not in old.reads):
        yield "a read is to be confirmed by a question from before it"
    if new.pending.keys() != {each.operation for each in new.log.behind(new.commit_index)} - {None}:
        yield f"pending are {list(new.pending)}, and the log says otherwise"
    if max(new.rounds.values(), default=0) > new.round:
        yield "a question counts as answered before it is asked"
    for peer, index in new.match_index.items():
        other = after[peer]
        if other.current_term <= new.current_term and raft.differ(new.log, other.log, index):
            yield f"{peer} is taken to have entry {index}"
    first = Configuration(frozenset(server_names(3)))
    changes = [each.command for each in new.log.entries if isinstance(each.command, Configuration)]
    # No change is committed in these scenarios.
    if new.configuration != [first, *changes][-1] or new.snapshot.configuration not in (
        None,
        first,
    ):
        yield f"the members are {new.configuration}, and {new.snapshot.configuration} in a snapshot"


@always(a_snapshot_meets_a_stale_entry)
def replies_are_true(world: World) -> bool | str:
    for each in world.in_flight:
        reply = each.message
        if isinstance(reply, AppendEntriesReply):
            follower, leader = world[each.source], world[each.target]
            is_current = follower.current_term == leader.current_term == reply.term
            if is_current and raft.differ(follower.log, leader.log, reply.index):
                return f"{each} is not true"
    return True


@always(a_log_is_overwritten)
def no_step_misleads_raft(world: World) -> bool | str:
    return every_step(
        world,
        ignores(is_of_an_older_term),
        has_synced("current_term voted_for log snapshot"),
        votes_once,
        bookkeeping_is_correct,
        keeps(raft.leader_completeness, raft.state_machine_safety),
    )


steps_are_safe_with_snapshots = no_step_misleads_raft.over(a_log_is_overwritten, snapshots=3)
steps_are_safe_for_a_re_elected_leader = no_step_misleads_raft.over(a_raft_server_leads_again)
steps_are_safe_with_a_late_snapshot = no_step_misleads_raft.over(a_snapshot_is_late)


@reachable(a_log_is_overwritten)
def the_first_leader_has_the_log_of_the_third(world: World) -> bool:
    return bool(world["n1"].log.last_term == 3)


@reachable(a_raft_server_leads_again)
def both_reads_are_confirmed(world: World) -> bool:
    return (world["n1"].current_term, world["n1"].rounds) == (4, {"n2": 2})


@reachable(a_snapshot_is_late)
def the_second_snapshot_is_installed(world: World) -> bool:
    return bool(world["n3"].snapshot.index == 4)


@scripted
def two_voters_leave(kind: type[RaftNode] = RaftNode) -> ScriptedRun:
    """A membership change lies between two commands, which commit separately. n2 restarts."""
    plot = """
        fire n1 election; n1 n2; ask a; ask m; ask b; n1 > n2; crash n2; restart n2; n1 n2
    """
    servers = [kind(name, **RAFT) for name in server_names(3)]
    change = "n1", ChangeMembership(("n2",))
    return play(scripted_world(*servers, m=change, **writers(a="n1", b="n1")), plot)


@always(two_voters_leave)
def the_newest_configuration_is_used_and_follows_a_committed_one(world: World) -> bool | str:
    committed = max(each.commit_index for each in raft.servers_of(world))
    for server in raft.servers_of(world):
        entries = raft.entries_of(server.log).items()
        changes = [0, 0, *(at for at, each in entries if isinstance(each.command, Configuration))]
        if server.is_up and (server.configuration_index != changes[-1] or changes[-2] > committed):
            return f"{server.name} uses entry {server.configuration_index} of {changes[2:]}"
    return True


@reachable(two_voters_leave)
def the_leader_leaves_too(world: World) -> bool:
    return world["n1"].commit_index == 5 and not world["n1"].is_leader
