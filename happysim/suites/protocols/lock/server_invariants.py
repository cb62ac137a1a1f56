"""Invariants of a `LockServer` named `lock`."""

from __future__ import annotations

from happysim.worlds.world import World


def first_come_first_served(before: World, after: World) -> bool | str:
    """The client that has waited longest gets the lock next."""
    old = before["lock"]
    for lock, lease in after["lock"].leases.items():
        queue = [each.client for each in old.waiters if each.lock == lock]
        if lease.token > old.token and queue and lease.holder != queue[0]:
            return f"{lease.holder} overtook {queue[0]}"
    return True


def grant_has_full_lease(before: World, after: World) -> bool | str:
    """A new holder gets a whole lease, not the rest of the previous one."""
    for lease in after["lock"].leases.values():
        if lease.token > before["lock"].token and lease.aged:
            return f"the lease of {lease.holder} has aged before it began"
    return True


def holds_expire_separately(before: World, after: World) -> bool | str:
    """A request renews only one hold, so a hold that its client is unaware of expires.

    A hold is one acquisition of a reentrant lock.
    """
    for lock, lease in before["lock"].leases.items():
        now = after["lock"].leases.get(lock)
        if now is not None and now.token == lease.token:
            renewed = (lease.aged - now.aged) & now.holds
            if len(renewed) > 1:
                return f"one request renewed the holds {sorted(renewed)} of {lease.holder}"
    return True


def leases_expire(world: World) -> bool | str:
    """The server has a timer while a lock is held, so a dead holder cannot keep it."""
    server = world["lock"]
    return bool(server.timers or not server.leases) or "a lock is held, and no timer is set"


def waiters_are_blocked(world: World) -> bool | str:
    """No client waits for a free lock."""
    server = world["lock"]
    for waiter in server.waiters:
        if waiter.lock not in server.leases:
            return f"{waiter.client} waits for {waiter.lock}, which is free"
    return True
