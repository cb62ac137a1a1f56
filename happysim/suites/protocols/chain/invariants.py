"""The invariants of chain replication and CRAQ, for any state machine.

They read the `ChainServer`s of a world, and the `ChainMaster` named `master`.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Any

from happysim.model.script import Operation, TimedOut
from happysim.protocols.chain import Chain, ChainServer, Redirect, Update
from happysim.suites.clients import no_request_is_dropped
from happysim.worlds.world import World


def servers_of(world: World) -> tuple[Any, ...]:
    """Return all servers, in or out of the chain."""
    return world.nodes(ChainServer)


def in_chain(world: World) -> list[Any]:
    """Return the servers that know the latest chain and have the full state, head first."""
    chain = world["master"].chain
    servers = [world[name] for name in chain.servers]
    return [each for each in servers if each.is_full and each.chain.epoch == chain.epoch]


def is_member(server: Any, chain: Chain) -> bool:
    """Return whether `server` is in `chain`, and has received the state if it is joining."""
    return server.name in chain.servers and chain.since(server.name) in (0, server.joined)


def update_propagation(world: World) -> bool | str:
    """Each server's history is a prefix of its predecessor's.

    This is the Update Propagation Invariant of van Renesse and Schneider 2004, section 3.2.
    """
    for before, after in pairwise(in_chain(world)):
        if after.last > before.last:
            return f"{after.name} is at {after.last}, before {before.name} at {before.last}"
        if before.stable <= after.last and before.state_at(after.last) != after.state:
            return f"{after.name} is at {after.last}, in another state than {before.name} was"
        if after.last == before.last and after.sessions != before.sessions:
            return f"{after.name} and {before.name} are at {after.last} by other updates"
    return True


def inprocess_requests(world: World) -> bool | str:
    """A server's history is its committed updates, then its unacknowledged ones, without gaps.

    This is the Inprocess Requests Invariant of van Renesse and Schneider 2004.
    """
    # A tail that crashes right after storing a snapshot marks it as stable when it restarts.
    for server in (each for each in servers_of(world) if each.is_up):
        numbers = [entry.number for entry in server.sent]
        is_whole = numbers == list(range(server.stable + 1, server.last + 1))
        if server.last < server.stable or not is_whole:
            return f"{server.name} has {numbers} between {server.stable} and {server.last}"
        if server.state_at(server.last) != server.state:
            return f"{server.name} is not in the state that its updates lead to"
    return True


def stability(world: World) -> bool | str:
    """A server marks an update as stable (committed) only if every server in the chain has it."""
    for other in in_chain(world):
        for server in servers_of(world):
            if server.is_full and server.stable > other.last:
                return f"{server.name} takes {server.stable} for stable; {other.name} lacks it"
    return True


def durability(world: World) -> bool | str:
    """Every acknowledged update is on each server of the latest chain that is not still joining."""
    chain = world["master"].chain
    holders = [name for name in chain.servers if not chain.since(name)]
    for client, calls in world.history.lanes:
        acknowledged = [
            number
            for number, each in enumerate(calls, 1)
            if each.done
            and isinstance(each.operation, Update)
            and not isinstance(each.result, Redirect | TimedOut)
        ]
        if not acknowledged:
            continue
        for name in holders or chain.servers:
            session, number = world[name].sessions.get(client), acknowledged[-1]
            if session is None or session.operation < number:
                where = f"{name} does not have it" if holders else "is gone"
                return f"update {number} of {client} was answered, and {where}"
    return True


def monotonic_history(before: World, after: World) -> bool | str:
    """Epochs never decrease, and a server keeps its updates until it rejoins the chain."""
    for server in servers_of(before):
        now = after[server.name]
        if server.joined == now.joined and now.last < server.last:
            return f"{server.name} went back from {server.last} to {now.last}"
        if now.chain.epoch < server.chain.epoch:
            return f"{server.name} went back from {server.chain} to {now.chain}"
    return True


def single_chain_per_epoch(before: World, after: World) -> bool | str:
    """The master gives each new chain a higher epoch, even across crashes."""
    old, new = before["master"].chain, after["master"].chain
    is_same = (new.epoch, new.servers) == (old.epoch, old.servers)
    return is_same or new.epoch > old.epoch or f"{new} follows {old}"


def state_transfer(before: World, after: World) -> bool | str:
    """The master counts a new server as up to date only after its state transfer.

    A transfer from an earlier time that the server was added is not enough.
    """
    old, new = before["master"].chain, after["master"].chain
    for name, since in old.joining:
        if name in new.servers and not new.since(name) and after[name].joined != since:
            return f"the master believes that {name} has the state of epoch {since}"
    return True


def removed_servers_are_silent(world: World) -> bool | str:
    """If servers are fail-stop, only those with the state of the latest chain may serve reads."""
    chain = world["master"].chain
    for server in servers_of(world):
        if server.is_up and server.may_answer and not is_member(server, chain):
            stale = f"{server.name} serves reads by {server.chain}, but the latest is {chain}"
            return not is_fail_stop(world) or stale
    return True


def removed_servers_redirect(world: World) -> bool | str:
    """A server that knows of its removal keeps no query waiting, as it may never be answerable."""
    for server in servers_of(world):
        if server.asking and not server.is_full:
            return f"{server.name} is not part of {server.chain}, but has a query to answer"
    return True


def retransmission(world: World) -> bool | str:
    """A server that waits for an acknowledgement or a version has a timer set to ask again."""
    for server in servers_of(world):
        if server.is_up and server.is_full and not server.timers:
            if not server.is_tail and server.stable < server.last:
                return f"{server.name} waits for an acknowledgement, for ever"
            if server.asking:
                return f"{server.name} waits for a version, for ever"
    return True


def clean_keys_are_committed(world: World, *queries: Any) -> bool | str:
    """Check that a key which a CRAQ server considers clean has its committed value there.

    `queries` are the read commands to try. Returns True or the violation.
    """
    for server in servers_of(world):
        if not server.is_full:
            continue
        for query in queries:
            _, here = server.machine.apply(server.state, query)
            _, committed = server.machine.apply(server.stable_state, query)
            if here != committed and not server.is_dirty(query):
                key = server.machine.key(query)
                return f"{key} is clean at {server.name} as {here}; committed is {committed}"
    return True


def no_update_is_dropped(world: World) -> bool | str:
    """On a lossless network, some server has each update, or its client is notified."""

    def is_pending(world: World, asked: Operation) -> bool:
        sessions = [server.sessions.get(asked.client) for server in servers_of(world)]
        return any(found and found.operation == asked.number for found in sessions)

    return no_request_is_dropped(world, is_pending)


def converges(world: World) -> bool | str:
    """The chain's servers have the same, fully committed state, and no waiting query.

    If the master detects failures itself, every live server is back in the chain.
    """
    master, live = world["master"], {each.name for each in servers_of(world) if each.is_up}
    is_complete = master.check_seconds is None or live <= set(master.chain.servers)
    if master.chain.joining or not is_complete:
        return f"the chain is {master.chain}"
    ready = [each for each in in_chain(world) if each.may_answer and not each.asking]
    if len(ready) < len(master.chain.servers):
        return f"of {master.chain}, only {[each.name for each in ready]} are ready"
    ends = {(each.last, each.stable, each.state) for each in ready}
    is_agreed = len(ends) == 1 and all(last == stable for last, stable, _ in ends)
    return is_agreed or f"the servers end at (last, stable, state) = {sorted(ends)}"


def is_fail_stop(world: World) -> bool:
    """Constrain a search to fail-stop servers: the master removes only servers that are down.

    A removed server stays down until another one has heard of the new chain, and the master waits
    for that before its next change. So a state shows whether the removal was accurate.

    It must also have synced its first start. With an empty disk it cannot tell a restart from the
    creation of the chain, and only a lease would keep it from serving reads.
    """
    latest = world["master"].chain
    known = max((each.chain for each in servers_of(world)), key=lambda chain: chain.epoch)
    if latest.epoch <= known.epoch:
        return True
    removed = [world[name] for name in known.servers if name not in latest.servers]
    have_stopped = all(server.life > 0 and not server.is_up for server in removed)
    return latest.epoch == known.epoch + 1 and have_stopped
