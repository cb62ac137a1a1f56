"""The invariants of Multi-Paxos, for any quorums. See section 3 of Lamport, *Paxos made simple*."""

from __future__ import annotations

from functools import lru_cache
from itertools import product
from typing import Any

from happysim.protocols.ballot import Ballot
from happysim.protocols.machine import apply_command, is_service
from happysim.protocols.multi_paxos import Entry, MultiPaxosNode, Role
from happysim.protocols.multi_paxos.quorums import Phase, quorums_of
from happysim.suites.protocols.paxos_rules import Phases, Vote, not_chosen, shown, unsafe_proposal
from happysim.worlds.past import Past
from happysim.worlds.world import World


def servers_of(world: World) -> tuple[Any, ...]:
    """Return all Multi-Paxos servers, up or down."""
    return world.nodes(MultiPaxosNode)


def leaders_of(world: World) -> list[Any]:
    """Return the servers that believe that they lead."""
    return [server for server in servers_of(world) if server.role is Role.LEADER]


def value_of(entry: Entry | None) -> Any:
    """Return (command, client, serial) of `entry`, which is its value without the ballot."""
    if entry is None:
        return None
    return entry.command, entry.operation and entry.operation.client, entry.serial


@lru_cache(maxsize=16)
def phases_for(names: tuple[str, ...], phase_1: Phase, phase_2: Phase) -> Phases:
    """Return the quorum systems of the servers `names`, given their options for each phase."""
    return Phases(names, quorums_of(phase_1, names), quorums_of(phase_2, names))


def _phases(world: World) -> Phases:
    servers = servers_of(world)
    return phases_for(tuple(each.name for each in servers), servers[0].phase_1, servers[0].phase_2)


def _with_votes(votes: tuple[Any, ...], server: Any) -> tuple[Any, ...]:
    held = ((at, e.ballot, value_of(e)) for at, e in enumerate(server.log, 1) if e is not None)
    new = [each for each in held if each not in votes]
    # Sorted, so that the order in which slots were filled is not part of the state.
    return tuple(sorted((*votes, *new), key=lambda vote: vote[:2])) if new else votes


_VOTES: Past[tuple[Any, ...]] = Past((), _with_votes, of=MultiPaxosNode, name="votes")


def _at(log: list[Entry | None], slot: int) -> Entry | None:
    return log[slot - 1] if slot <= len(log) else None


def _learned(world: World) -> list[tuple[str, int, Entry | None]]:
    """Return (server name, slot, entry) for each distinct entry that a server has learned."""
    found: list[tuple[str, int, Entry | None]] = []
    seen: dict[int, list[Entry | None]] = {}
    for server in servers_of(world):
        chosen = server.chosen
        log = server.log if chosen else []
        for slot in range(1, chosen + 1):
            if (entry := _at(log, slot)) not in seen.setdefault(slot, []):
                seen[slot].append(entry)
                found.append((server.name, slot, entry))
    return found


# -- safety ---------------------------------------------------------------------------------------


def single_leader_per_ballot(world: World) -> bool | str:
    """A server leads only ballots with its own name, so no ballot ever has two leaders."""
    for leader in leaders_of(world):
        if leader.ballot.name != leader.name:
            return f"{leader.name} leads {shown(leader.ballot)}, which is not its own"
    return True


def learned_is_chosen(world: World) -> bool | str:
    """A server applies only commands that a quorum accepted and every election would find."""
    learned = _learned(world)
    logs = {server.name: server.log for server in servers_of(world)} if learned else {}
    for name, slot, entry in learned:
        held = ((each, _at(log, slot)) for each, log in logs.items())
        accepted = {each: Vote(e.ballot, value_of(e)) for each, e in held if e is not None}
        if why := not_chosen(_phases(world), accepted, value_of(entry)):
            return f"{name} takes {value_of(entry)} as chosen in slot {slot}, but {why}"
    return True


@_VOTES.reader
def safe_proposals(world: World) -> bool | str:
    """In each slot, a ballot has one command, and no lower one can choose another (Lamport's P2).

    It records every vote, so it also covers chosen commands that no server has learned.
    """
    by_slot: dict[int, list[Any]] = {}
    for server in servers_of(world):
        for slot, ballot, value in _VOTES.of(world, server):
            by_slot.setdefault(slot, []).append((server.name, ballot, value))
    if not by_slot:
        return True
    phases, promised = _phases(world), {each.name: each.ballot for each in servers_of(world)}
    for slot, votes in by_slot.items():
        if why := unsafe_proposal(phases, promised, votes):
            return f"slot {slot}: {why}"
    return True


@_VOTES.reader
def chosen_in_one_ballot(world: World) -> bool | str:
    """A quorum accepted each applied entry in a single ballot, no higher than the entry's ballot.

    So a server that copies the entry can infer from its ballot which leaders may have missed it.
    """
    learned = _learned(world)
    voters: dict[int, dict[Ballot, list[str]]] = {}
    if learned:
        for server in servers_of(world):
            for slot, ballot, _ in _VOTES.of(world, server):
                voters.setdefault(slot, {}).setdefault(ballot, []).append(server.name)
    for name, slot, entry in learned:
        is_quorum, ballots = _phases(world).choosing.holds, voters.get(slot, {}).items()
        if entry and not any(each <= entry.ballot and is_quorum(by) for each, by in ballots):
            return f"{name} applied its slot {slot} of {shown(entry.ballot)}, which was not chosen"
    return True


def votes_are_promised(world: World) -> bool | str:
    """A live server has promised a ballot at least as high as that of each entry in its log."""
    for server in servers_of(world):
        highest = max((entry.ballot for entry in server.log if entry), default=None)
        if server.is_up and highest is not None and highest > server.ballot:
            return f"{server.name} has an entry of {shown(highest)}, but has not promised it"
    return True


def leader_completeness(world: World) -> bool | str:
    """A leader has every command that was chosen in its own ballot or a lower one."""
    for leader in leaders_of(world):
        log, ballot = leader.log, leader.ballot
        for name, slot, entry in _learned(world):
            if entry and entry.ballot <= ballot and value_of(_at(log, slot)) != value_of(entry):
                return f"{leader.name} leads without the command that {name} has in slot {slot}"
    return True


def leader_has_unlearned_slots(world: World) -> bool | str:
    """A leader has every command that a quorum holds from one lower ballot, even behind a hole."""
    logs = {server.name: server.log for server in servers_of(world)}
    held = [(slot, each) for log in logs.values() for slot, each in enumerate(log, 1) if each]
    for leader, (slot, entry) in product(leaders_of(world), held):
        if entry.ballot < leader.ballot and value_of(_at(leader.log, slot)) != value_of(entry):
            holders = [name for name, log in logs.items() if _at(log, slot) == entry]
            if _phases(world).choosing.holds(holders):
                return f"{leader.name} leads without slot {slot}, which {', '.join(holders)} chose"
    return True


def promises_are_kept(before: World, after: World) -> bool | str:
    """A server accepts nothing below its promise (Lamport's P1a), and retracts no promise or vote.

    It may copy a chosen entry of any ballot. A crash may lose such copies, and another server's
    ballot that it has only heard of, because neither needs a sync. `tallies_are_accurate` reports
    the loss of a promise that was sent.
    """
    for server in servers_of(before):
        name, now = server.name, after[server.name]
        promised, has_crashed = server.ballot, server.is_up and not now.is_up
        if now.ballot < promised and (not has_crashed or promised.name == name):
            return f"{name} went back from {shown(promised)} to {shown(now.ballot)}"
        old_log, new_log = server.log, now.log
        if old_log == new_log:
            continue
        first = server.chosen + 1 if has_crashed else 1
        for slot in range(first, max(len(old_log), len(new_log)) + 1):
            old, new = _at(old_log, slot), _at(new_log, slot)
            if old and (new is None or new.ballot < old.ballot):
                return f"{name} retracted its vote for {shown(old.ballot)} in slot {slot}"
            if new and new != old and new.ballot < promised and slot > now.chosen:
                return f"{name} had promised {shown(promised)}, and accepted {shown(new.ballot)}"
    return True


def tallies_are_accurate(world: World) -> bool | str:
    """Candidates and leaders count only servers that have responded to their current ballot."""
    servers = {server.name: server for server in servers_of(world)}
    for name, server in servers.items():
        if server.role is Role.CANDIDATE:
            for peer in sorted(server.promised_by):
                if peer not in servers or servers[peer].ballot < server.ballot:
                    return f"{name} counts {peer}, which has not promised {shown(server.ballot)}"
        if server.role is not Role.LEADER:
            continue
        for slot, counted in server.accepted_by.items():
            for peer in sorted(counted):
                entry = _at(servers[peer].log, slot) if peer in servers else None
                if entry is None or entry.ballot < server.ballot:
                    ballot = shown(server.ballot)
                    return f"{name} counts {peer}, which has not accepted slot {slot} in {ballot}"
    return True


def state_matches_log(world: World) -> bool | str:
    """A live server's state is that of applying its chosen commands in order, each one once."""
    for server in servers_of(world):
        if not server.is_up or is_service(machine := server.machine):
            continue
        state, serials = machine.initial, dict[str, int]()
        for entry in filter(None, server.log[: server.chosen] if server.chosen else ()):
            command, client, serial = value_of(entry)
            if client is not None and serial > serials.get(client, 0):
                serials[client] = serial
            elif client is not None or command is None:
                continue  # A retry, or a no-op.
            state, _ = apply_command(machine, state, command)
        if server.state != state:
            return f"{server.name} has the state {server.state!r}, but its log gives {state!r}"
    return True


# -- preconditions of progress --------------------------------------------------------------------


def leaders_fill_gaps(world: World) -> bool | str:
    """A leader's log has no gap, because no command after one could ever be applied."""
    for leader in leaders_of(world):
        if None in leader.log:
            return f"{leader.name} leads with nothing in slot {leader.log.index(None) + 1}"
    return True


def quorum_suffices(world: World) -> bool | str:
    """A server proceeds as soon as a quorum has responded, even if that is only itself."""
    phases = _phases(world)
    for server in servers_of(world):
        if server.role is Role.CANDIDATE and phases.electing.holds(server.promised_by):
            return f"{server.name} has a quorum of promises, but does not lead"
        if server.role is Role.LEADER:
            slot = server.chosen + 1
            if phases.choosing.holds(server.accepted_by.get(slot, ())):
                return f"a quorum has accepted slot {slot}, but {server.name} does not apply it"
    return True


def timers_match_role(world: World) -> bool | str:
    """A live leader sends heartbeats and has no election timer. Every other server has one."""
    for server in servers_of(world):
        if not server.is_up:
            continue
        if server.role is not Role.LEADER:
            if "election" not in server.timers:
                return f"{server.name} does not lead, and will never start an election"
        elif "election" in server.timers:
            return f"{server.name} leads, and will depose itself"
        elif server.heartbeat_seconds is not None and "heartbeat" not in server.timers:
            return f"{server.name} leads, but its heartbeats have stopped"
        elif server.progress_seconds and server.accepted_by and "progress" not in server.timers:
            return f"{server.name} has open proposals, and will never step down for them"
    return True


def leader_stability(before: World, after: World) -> bool | str:
    """Without faults, a leader that all servers follow is never replaced."""
    views = [{(each.leader, each.ballot) for each in servers_of(w)} for w in (before, after)]
    if len(views[0]) > 1 or not leaders_of(before) or views[1] == views[0]:
        return True
    return f"{leaders_of(before)[0].name} was healthy and followed by all, but is being replaced"
