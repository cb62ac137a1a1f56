"""Invariants of a `LockTable` that Raft replicates, for searches."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations
from typing import Any

from happysim.model.script import Operation
from happysim.protocols.lock import (
    AcquireLock,
    Expire,
    Held,
    Locks,
    ReleaseLock,
    RenewLock,
    WithdrawLock,
)
from happysim.protocols.machine import Addressed
from happysim.protocols.raft import Entry, RaftNode
from happysim.worlds.world import World

# A call number that no client reaches.
_UNUSED = 10**6


def tables_of(world: World) -> Iterator[tuple[Any, Locks]]:
    """Yield each server that is up, with its table."""
    for server in world.nodes(RaftNode):
        if isinstance(server.state, Locks):
            yield server, server.state


def _applied(before: World, after: World) -> Iterator[tuple[str, Locks, Locks, tuple[Entry, ...]]]:
    """Yield (server name, old lock table, new lock table, log entries applied) for one step."""
    for server, old in tables_of(before):
        now = after[server.name]
        first, last = server.commit_index, now.commit_index
        if isinstance(now.state, Locks) and now.log.offset <= first < last:
            yield server.name, old, now.state, now.log.behind(first, last - first)


def _released(held: Held, entries: tuple[Entry, ...]) -> set[int]:
    """Return the ids of the acquisitions of the lock `held` that `entries` release or withdraw."""
    holds, grant = set(), (held.lock, held.token)
    for entry in entries:
        command, operation = entry.command, entry.operation
        if isinstance(command, ReleaseLock) and (command.lock, command.token) == grant:
            holds.add(command.hold)
        elif isinstance(command, WithdrawLock) and operation and operation.client == held.session:
            holds.add(operation.number - command.back)
    return holds


def hold_ends_by_release_or_expiry(before: World, after: World) -> bool | str:
    """A client keeps a lock until it releases it, or two lease rounds end without a renewal.

    Each `Expire` command ends a round. Each acquisition of the reentrant lock is checked
    separately.
    """
    for name, old, new, entries in _applied(before, after):
        rounds = sum(isinstance(entry.command, Expire) for entry in entries)
        for held in old.held:
            now, released = new.holding(held.lock), _released(held, entries)
            kept = set(now.holds) if now is not None and now.token == held.token else set()
            if any(rounds + (hold in held.aged) < 2 for hold in set(held.holds) - kept - released):
                return f"on {name}, {held.session} lost its lock before its lease was over"
            if len(entries) == 1 and set(held.holds) & released & kept:
                return f"on {name}, a hold that {held.session} released still counts"
    return True


def grant_has_full_lease(before: World, after: World) -> bool | str:
    """A new holder gets a whole lease, not the rest of the previous one."""
    for name, old, new, entries in _applied(before, after):
        if len(entries) != 1:
            continue
        for held in new.held:
            if held.aged and _is_new(held, old):
                return f"on {name}, the lease of {held.session} has aged before it began"
    return True


def _is_new(held: Held, old: Locks) -> bool:
    previous = old.holding(held.lock)
    return previous is None or (previous.token, previous.session) != (held.token, held.session)


def first_come_first_served(before: World, after: World) -> bool | str:
    """Waiters get the lock in their order of arrival, and stay queued until they give up."""
    for name, old, new, entries in _applied(before, after):
        if len(entries) != 1:
            continue  # Other steps apply the same entries one by one.
        sender = entries[0].operation.client if entries[0].operation else ""
        for lock in sorted({each.lock for each in old.waiting}):
            held = new.holding(lock)
            queue = [each.operation.client for each in old.queue(lock)]
            served = [held.session] if held is not None and _is_new(held, old) else []
            served += [each.operation.client for each in new.queue(lock)]
            others = [each for each in queue if each != sender]
            if served[:1] == [sender] != queue[:1] and others:
                return f"on {name}, {sender} overtook {others[0]}"
            if [each for each in served if each != sender][: len(others)] != others:
                return f"on {name}, the queue for {lock} went from {queue} to {served}"
    return True


def waiters_are_blocked(world: World) -> bool | str:
    """A waiter is queued once, by its latest request, for a lock that another client holds."""
    for server, table in tables_of(world):
        clients = [each.operation.client for each in table.waiting]
        for client, waiter in zip(clients, table.waiting, strict=True):
            held = table.holding(waiter.lock)
            if clients.count(client) > 1:
                return f"on {server.name}, {client} is queued twice"
            if held is None or held.session == client:
                return f"on {server.name}, {client} waits for a lock that no other client holds"
            if server.sessions[client][0] != waiter.operation.number:
                return f"on {server.name}, {client} is still queued after it gave up"
    return True


def leases_expire(world: World) -> bool | str:
    """Only the leader has the expiry timer, and two `Expire` commands end every lease.

    So a dead holder loses its lock.
    """
    for server, table in tables_of(world):
        if server.is_leader != ("round" in server.timers):
            return f"{server.name} is a {server.role}, and has the timers {server.timers}"
        later = table
        for _ in range(2):
            command = server.machine.round_over(later)
            later = later if command is None else server.machine.apply(later, command)[0]
        for held in table.held:
            if (now := later.holding(held.lock)) is not None and now.token == held.token:
                return f"on {server.name}, {held.session} would keep its lock forever"
    return True


def holds_expire_separately(world: World) -> bool | str:
    """An acquisition whose release was lost expires, even if its client renews a nested one."""
    for server, table in tables_of(world):
        for held in table.held:
            later = table
            for number in (_UNUSED, _UNUSED + 1):
                acquire = Addressed(AcquireLock(held.lock), Operation(held.session, number))
                renew = RenewLock(held.lock, held.token, number)
                for command in (acquire, renew, Expire(later.rounds)):
                    later = server.machine.apply(later, command)[0]
            if (now := later.holding(held.lock)) is not None and set(held.holds) & set(now.holds):
                return f"on {server.name}, an old hold of {held.session} would never expire"
    return True


def stale_expiry_is_ignored(world: World) -> bool | str:
    """An `Expire` command for an earlier lease round has no effect.

    A new leader may commit such a command after a later one.
    """
    for server, table in tables_of(world):
        if table.rounds and server.machine.apply(table, Expire(table.rounds - 1))[0] != table:
            return f"on {server.name}, a second end of round {table.rounds} would age the leases"
    return True


def stale_release_is_ignored(world: World) -> bool | str:
    """The release of an acquisition that has ended leaves the client's other ones alone.

    A client repeats a release if the response was lost.
    """
    for server, table in tables_of(world):
        for held in table.held:
            release = ReleaseLock(held.lock, held.token, _UNUSED)
            command = Addressed(release, Operation(held.session, _UNUSED))
            if server.machine.apply(table, command)[0].holding(held.lock) != held:
                return f"on {server.name}, a repeated release by {held.session} would count twice"
    return True


def tables_agree(world: World) -> bool | str:
    """The table depends only on the applied log, not on clocks or on which server leads."""
    for (one, mine), (other, theirs) in combinations(tables_of(world), 2):
        if one.commit_index == other.commit_index and mine != theirs:
            return f"{one.name} and {other.name} have different tables at index {one.commit_index}"
    return True
