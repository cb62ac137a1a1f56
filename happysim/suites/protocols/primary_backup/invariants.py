"""The invariants of primary-backup replication, for any state machine.

They read the `PrimaryBackupServer`s of a world, and the `ViewService` named `views`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations
from typing import Any

from happysim.model.script import Operation, TimedOut
from happysim.protocols.primary_backup import Mode, NotPrimary, PrimaryBackupServer
from happysim.suites.clients import no_request_is_dropped
from happysim.worlds.world import World


def servers_of(world: World) -> tuple[Any, ...]:
    """Return all servers, in or out of the view."""
    return world.nodes(PrimaryBackupServer)


def prefix_consistency(world: World) -> bool | str:
    """A backup's log is a prefix of its primary's, once it has joined the primary's epoch."""
    for primary in servers_of(world):
        if not primary.is_primary:
            continue
        for backup in servers_of(world):
            if not backup.epoch == backup.joined == primary.epoch:
                continue
            places = [primary.base, *(entry.place for entry in primary.log)]
            if backup.last >= primary.base and backup.last not in places:
                return f"{backup.name} is at {backup.last}, and {primary.name} was never there"
    return True


def log_matching(world: World) -> bool | str:
    """Servers whose logs end at the same entry have the same state and the same client sessions."""
    for one, other in combinations(servers_of(world), 2):
        is_same = one.state == other.state and results_of(one) == results_of(other)
        if one.last == other.last and not is_same:
            return f"{one.name} and {other.name} are at {one.last}, in different states"
    return True


def results_of(server: Any) -> dict[str, tuple[int, Any]]:
    """Return the number and the result of each client's last command on `server`, by client.

    This omits the reply address of the latest retry, in which servers may differ.
    """
    return {name: (each.operation, each.result) for name, each in server.sessions.items()}


def state_matches_log(world: World) -> bool | str:
    """No log entry is applied twice or skipped.

    The state is compared with a replay of the log only until the log is compacted.
    """
    for server in servers_of(world):
        numbers = [entry.place[1] for entry in server.log]
        is_right = numbers == list(range(server.base[1] + 1, server.last[1] + 1))
        if server.base == (0, 0):
            state = server.machine.initial
            for entry in server.log:
                state, _ = server.machine.apply(state, entry.command)
            is_right = is_right and state == server.state
        if not is_right:
            return f"{server.name} is not in the state that its log leads to"
    return True


def _acknowledged(world: World) -> Iterator[tuple[str, int]]:
    """Yield (client, call number) of the latest commands that a client or primary saw finish."""
    for name, calls in world.history.lanes:
        for number in range(len(calls), 0, -1):
            call = calls[number - 1]
            if call.done and not isinstance(call.result, NotPrimary | TimedOut):
                yield name, number
                break
    for server in servers_of(world):
        if not server.answered:
            continue
        for name, session in server.sessions.items():
            if session.number <= server.answered:
                yield name, session.operation


def _has(server: Any, client: str, number: int) -> bool:
    session = server.sessions.get(client)
    return session is not None and session.operation >= number


def replication_quorum(world: World) -> bool | str:
    """An acknowledged command is on all backups (SYNC), or at least one (SEMI_SYNC).

    The backups are those of the last settled view, which is the last one allowed to serve clients.
    """
    view, mode = world["views"].settled, world["n1"].mode
    if mode is Mode.ASYNC:
        return True
    for name, number in _acknowledged(world):
        backups = [each for each in view.backups if _has(world[each], name, number)]
        if len(backups) < mode.backups_needed(len(view.backups)):
            return f"command {number} of {name} was answered, and is on {backups} of {view}"
    return True


def durability(world: World) -> bool | str:
    """The primary of the latest view has every acknowledged command. ASYNC does not promise it."""
    view = world["views"].view
    for name, number in _acknowledged(world):
        if not _has(world[view.primary], name, number):
            return f"command {number} of {name} was answered, and {view.primary} does not have it"
    return True


def sound_confirmations(world: World) -> bool | str:
    """A backup has every entry that its primary counts as confirmed, until it joins a new epoch."""
    for primary in servers_of(world):
        if not primary.is_primary:
            continue
        for name, place in primary.confirmed.items():
            if (world[name].joined, world[name].last) < (primary.epoch, place):
                belief = f"{name} to have confirmed {place} in epoch {primary.epoch}"
                return f"{primary.name} takes {belief}"
    return True


def state_transfer(world: World) -> bool | str:
    """A view may serve clients only once its primary and enough backups have its initial log."""
    view = world["views"].settled
    joined = [name for name in view.members if world[name].joined >= view.epoch]
    needed = world["n1"].mode.backups_needed(len(view.backups))
    if view.primary not in joined or len(joined) <= needed:
        return f"{view} is settled, but only {joined} have joined it"
    for server in servers_of(world):
        if server.is_primary and server.is_settled and server.epoch > view.epoch:
            return f"{server.name} takes {server.view} for settled, but the service does not"
    return True


def sound_seals(world: World) -> bool | str:
    """The view service counts only `Sealed` replies for its epoch that match their sender's log.

    With `Sealed`, a server promises to ignore earlier primaries, and reports where its log ends.
    """
    service = world["views"]
    for name, seal in service.sealed.items():
        if min(seal.epoch, world[name].epoch) < service.epoch:
            return f"{name} is taken to have sealed epoch {service.epoch}"
        log = world[name].joined, world[name].last
        if log[0] < seal.epoch and seal.log != log:
            return f"{name} sealed its log at {log}, but the service has {seal.log}"
    return True


def monotonic_history(before: World, after: World) -> bool | str:
    """Epochs never decrease, and a log only grows until it joins a later epoch."""
    for server in servers_of(before):
        now = after[server.name]
        if now.epoch < server.epoch:
            return f"{server.name} went back from epoch {server.epoch}"
        if (now.joined, now.last) < (server.joined, server.last):
            return f"{server.name} went back from {server.last} to {now.last}"
    return True


def epoch_fencing(before: World, after: World) -> bool | str:
    """A server's log changes only on behalf of the latest epoch that it has heard of."""
    for server in servers_of(before):
        now = after[server.name]
        if now.last != server.last and now.joined != now.epoch:
            return f"{server.name} obeys a primary from before epoch {now.epoch}"
    return True


def single_view_per_epoch(before: World, after: World) -> bool | str:
    """The service never reuses an epoch or returns to an earlier view, even across crashes."""
    old, new = before["views"], after["views"]
    if new.epoch < old.epoch:
        return f"the service goes back from epoch {old.epoch} to {new.epoch}"
    for first, second in (old.view, new.view), (old.settled, new.settled):
        if second != first and second.epoch <= first.epoch:
            return f"{second} follows {first}"
    return True


def newest_log_leads(before: World, after: World) -> bool | str:
    """With SEMI_SYNC, no backup of a new view had reported a newer log than its primary has.

    This compares only members of the last view that was allowed to serve clients. With SYNC each of
    them has every acknowledged command.
    """
    old, view = before["views"], after["views"].view
    if view == old.view or after["n1"].mode is not Mode.SEMI_SYNC:
        return True
    primary = after[view.primary]
    for name, seal in old.sealed.items():
        is_candidate = name in view.backups and name in old.settled.members
        if is_candidate and (seal.joined, seal.last) > (primary.joined, primary.last):
            return f"{view.primary} leads {view}, but the log of {name} is newer"
    return True


def retransmission(world: World) -> bool | str:
    """A primary with a lagging backup or an unsettled view has a timer set to send again."""
    for server in servers_of(world):
        if server.is_up and server.is_primary and not server.timers:
            lags = any(server.confirmed.get(each) != server.last for each in server.view.backups)
            if lags or not server.is_settled:
                return f"{server.name} has the timers {server.timers}"
    return True


def no_command_is_dropped(world: World) -> bool | str:
    """On a lossless network, some server has each command, or its client is notified."""

    def is_pending(world: World, asked: Operation) -> bool:
        return any(_has(each, asked.client, asked.number) for each in servers_of(world))

    return no_request_is_dropped(world, is_pending)


def live_servers_agree(world: World) -> bool | str:
    """The servers that are up have the same log position and state."""
    ends = [(each.last, each.state) for each in servers_of(world) if each.is_up]
    return all(each == ends[0] for each in ends) or f"copies end at {dict(ends)}"


def converges(world: World) -> bool | str:
    """All live servers are in one serving view, and have the same log position and state."""
    settled = world["views"].settled
    is_complete = set(settled.members) == {each.name for each in servers_of(world) if each.is_up}
    return live_servers_agree(world) if is_complete else f"the view is {settled}"
