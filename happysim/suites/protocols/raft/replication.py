"""Invariants of logs, commits and the state machine.

Sections are those of Ongaro, *Consensus: bridging theory and practice*, 2014.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import combinations
from typing import Any

from happysim.protocols.raft import Configuration, Log, RaftNode, Role
from happysim.protocols.raft.configuration import is_quorum
from happysim.suites.protocols.raft.elections import could_win
from happysim.suites.protocols.raft.rules import (
    RaftMonitor,
    Server,
    Servers,
    listed,
    state_rule,
    step_rule,
    term_at,
)
from happysim.worlds.world import World


def differ(one: Log, other: Log, upto: int) -> bool:
    """Return whether two logs differ up to the index `upto`. Compacted entries count as equal."""
    if upto > min(one.last_index, other.last_index):
        return True
    first = max(one.offset, other.offset)
    if upto < first:
        return False
    if term_at(one, first) != term_at(other, first):
        return True
    return one.behind(first, upto - first) != other.behind(first, upto - first)


@state_rule("log")
def log_matching(servers: Servers) -> str | None:
    """Figure 3.2: logs with the same term at an index are identical up to that index."""
    for one, other in combinations(servers.values(), 2):
        mine, theirs = one.log, other.log
        first, index = max(mine.offset, theirs.offset), min(mine.last_index, theirs.last_index)
        while index > first and term_at(mine, index) != term_at(theirs, index):
            index -= 1
        if index > first and differ(mine, theirs, index):
            return (
                f"{one.name} and {other.name} have an entry of the same term at index {index}, "
                "but their logs differ up to there"
            )
    return None


@step_rule("current_term role log")
def leader_append_only(before: Server, after: Server, servers: Servers) -> str | None:
    """Figure 3.2: a leader never overwrites or deletes entries of its log."""
    leads = before.role is after.role is Role.LEADER and before.current_term == after.current_term
    if leads and differ(before.log, after.log, before.log.last_index):
        return f"{after.name}, the leader of term {after.current_term}, changed its log"
    return None


@state_rule("current_term role log match_index heard round rounds")
def acknowledgements_are_true(servers: Servers) -> str | None:
    """Sections 3.5 and 3.8: a follower durably has the term and the entries that a leader counts.

    A follower that has moved to a later term may have lost the entries to another leader.
    """
    for leader in servers.values():
        if leader.role is not Role.LEADER:
            continue
        term = leader.current_term
        if max(leader.rounds.values(), default=0) > leader.round:
            return f"{leader.name} counts a response to a probe that it has not sent in term {term}"
        for name, peer in servers.items():
            index = leader.match_index.get(name, 0)
            is_counted = index or name in leader.heard or leader.rounds.get(name)
            if is_counted and peer.current_term < term:
                return (
                    f"{leader.name} counts a response of {name} in term {term}, but {name} is in "
                    f"term {peer.current_term}"
                )
            if index and peer.current_term == term and differ(leader.log, peer.log, index):
                return f"{leader.name} has match_index {index} for {name}, whose log does not match"
    return None


@step_rule("commit_index")
def commit_index_monotonic(before: Server, after: Server, servers: Servers) -> str | None:
    """Figure 3.1: the commit index never decreases between two restarts."""
    if after.commit_index < before.commit_index:
        return f"{after.name} went back from index {before.commit_index} to {after.commit_index}"
    return None


@step_rule("current_term role log commit_index configuration")
def committed_on_quorum(before: Server, after: Server, servers: Servers) -> str | None:
    """Sections 3.5 and 4.3: a leader commits only entries that a quorum of voters holds."""
    leads = Role.LEADER in (before.role, after.role) and before.current_term == after.current_term
    index = after.commit_index
    if not leads or index <= before.commit_index:
        return None
    holders = [name for name, each in servers.items() if not differ(after.log, each.log, index)]
    # The step may also have appended a configuration, before the commit or after it.
    if any(is_quorum(each.configuration.electorates, holders) for each in (before, after)):
        return None
    return f"{after.name} committed index {index}, which only {listed(holders)} holds"


@state_rule("current_term role log commit_index configuration")
def leader_completeness(servers: Servers) -> str | None:
    """Figure 3.2: every later leader, and every electable server, has all committed entries.

    Checking electable servers finds a violation one election earlier.
    """
    for server in servers.values():
        index = server.commit_index
        term = term_at(server.log, index)
        if index and term is not None:
            said = _lost(index, term, server.current_term, servers.values())
            if said is not None:
                return said
    return None


def _lost(index: int, term: int, committed_in: int, servers: Iterable[Server]) -> str | None:
    """Describe a leader or electable server that lacks a committed entry, or return None.

    The entry has this `index` and `term`, and was committed in the term `committed_in`.
    """
    everyone = list(servers)
    for server in everyone:
        if server.log.agrees(index, term):
            continue
        entry = f"the committed entry of term {term} at index {index}"
        if server.role is Role.LEADER and server.current_term >= committed_in:
            return f"{server.name} leads term {server.current_term} without {entry}"
        if could_win(server, everyone):
            return f"{server.name} could win the next election without {entry}"
    return None


class LeaderCompleteness(RaftMonitor):
    """A monitor that every later leader, and every electable server, has all committed entries.

    Unlike `leader_completeness`, it remembers a commit after crashes have reset the commit indices.
    """

    def __init__(self) -> None:
        self.seen: dict[str, tuple[Any, ...]] = {}
        # The last committed index, the term of its entry, and the term in which it was committed.
        self.newest = (0, 0, 0)

    def __call__(self, world: World, name: str) -> bool | str:
        if not self.is_server(world, name):
            return True
        server = world[name]
        log, index = server.log, server.commit_index
        now = server.is_up, server.role, index, log.last_index, log.last_term
        if now == self.seen.get(name):
            return True
        self.seen[name] = now
        if index > self.newest[0] and (term := term_at(log, index)) is not None:
            self.newest = index, term, server.current_term
        return _lost(*self.newest, world.nodes(RaftNode)) or True


class StateMachineSafety(RaftMonitor):
    """Figure 3.2: servers apply the same entry at each index, and have the same state after it."""

    def __init__(self) -> None:
        self.seen: dict[str, tuple[int, Any, Any]] = {}
        # By index: the first server that got there, and its entry, or its state and sessions.
        self.entries: dict[int, tuple[str, Any]] = {}
        self.states: dict[int, tuple[str, Any]] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not self.is_server(world, name):
            return True
        server = world[name]
        index, before = server.commit_index, self.seen.get(name, (0, None, None))
        if (index, server.state, server.sessions) == before:
            return True
        now = self.seen[name] = index, server.state, dict(server.sessions)
        log = server.log
        for at in range(max(before[0], log.offset) + 1, min(index, log.last_index) + 1):
            first, entry = self.entries.setdefault(at, (name, log.entry(at)))
            if entry != log.entry(at):
                return f"at index {at}, {first} applied {entry} and {name} {log.entry(at)}"
        if not server.is_up:
            return True
        first, known = self.states.setdefault(index, (name, now))
        for at, what in ((1, "state"), (2, "sessions")):
            if known[at] != now[at]:
                return f"at index {index}, {first} had the {what} {known[at]}, and {name} {now[at]}"
        return True


@state_rule("commit_index state sessions")
def replicas_agree(servers: Servers) -> str | None:
    """Section 2.1: servers that have applied equally many entries are in the same state."""
    for one, other in combinations([each for each in servers.values() if each.is_up], 2):
        is_same = (one.state, one.sessions) == (other.state, other.sessions)
        if one.commit_index == other.commit_index and not is_same:
            return (
                f"{one.name} and {other.name} differ in their state or sessions at index "
                f"{one.commit_index}"
            )
    return None


@step_rule("machine log commit_index state sessions")
def applies_each_command_once(before: Server, after: Server, servers: Servers) -> str | None:
    """Section 6.3: a server applies the committed commands in order, and skips only retries."""
    first, last = before.commit_index, after.commit_index
    if not after.log.offset <= first <= last:
        return None  # The entries are compacted. Their result is compared with other servers'.
    state = before.state
    serials = {client: serial for client, (serial, _) in before.sessions.items()}
    for entry in after.log.behind(first, last - first):
        if entry.operation is None or isinstance(entry.command, Configuration):
            continue
        if entry.serial > serials.get(entry.operation.client, 0):
            serials[entry.operation.client] = entry.serial
            state, _ = after.machine.apply(state, entry.command)
    if state != after.state:
        return f"{after.name} has the state {after.state} at index {last}; its log gives {state}"
    return None


@state_rule("role log commit_index pending reads")
def no_request_is_stranded(servers: Servers) -> str | None:
    """Section 6.2: a server holds no request that it can never answer."""
    for server in servers.values():
        if server.reads and server.role is not Role.LEADER:
            return f"{server.name} is not the leader, and has not rejected its pending reads"
        if server.pending:
            logged = {each.operation for each in server.log.entries}
            if gone := [each for each in server.pending if each not in logged]:
                return f"{server.name} would ignore {gone[0]} as pending, but it is not in its log"
    return None
