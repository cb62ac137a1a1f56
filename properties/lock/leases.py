"""Lock leases last while they are renewed, and waiters are served in order."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    ClientRequest,
    LockServer,
    RaftNode,
    Script,
    World,
    always,
    call,
    reachable,
    sleep,
)
from happysim.protocols.lock import (
    Acquire,
    AcquireLock,
    LockGrant,
    LockLost,
    LockTable,
    Release,
    ReleaseLock,
    Renew,
    Renewed,
    RenewLock,
    WithdrawLock,
)
from properties.support.timed import lasting, paced


@lasting(10.0)
def a_lock_is_kept(kind: type[LockServer] = LockServer) -> World:
    """Client a acquires a reentrant lock twice, and keeps renewing only the first acquisition.

    Client b takes other locks. Finally a releases the lock, acquires it again, and repeats the old
    release.
    """
    holder = [Acquire("L", 1), Acquire("L", 2), *[Renew("L", 1, 1)] * 4, *[Acquire("L", 1)] * 4]
    holder += [Renew("L", 1, 2), Renew("L", 1, 1), Release("L", 1, 1)]
    holder += [Acquire("L", 1), Release("L", 1, 1), Renew("L", 11, 1)]
    other = [Acquire(f"M{number}", 1) for number in range(9)]
    clients = Script("a", paced, "n1", 0.6, *holder), Script("b", paced, "n1", 0.7, *other)
    return World.of(kind("n1", lease_seconds=1.0), *clients)


@lasting(10.0)
def a_replicated_lock_is_kept(table: type[LockTable] = LockTable) -> World:
    """On Raft, client a acquires a lock twice, and keeps renewing only the first acquisition.

    Client b withdraws a request whose number is also that of a's acquisition.
    """
    holder: list[Any] = [AcquireLock("L"), AcquireLock("L"), *[RenewLock("L", 1, 1)] * 4]
    holder += [AcquireLock("L", again) for again in range(6, 10)]
    holder += [RenewLock("L", 1, 2), RenewLock("L", 1, 1), ReleaseLock("L", 1, 1)]
    holder += [AcquireLock("L", 13), ReleaseLock("L", 1, 1), RenewLock("L", 3, 1)]
    return World.of(
        # Two renewals of the first acquisition may be two pauses apart.
        RaftNode("n1", table(("n1",), 1.25), heartbeat_seconds=None),
        Script("a", paced, "n1", 0.6, *map(ClientRequest, holder)),
        Script("b", paced, "n1", 0.7, *map(ClientRequest, (AcquireLock("M"), WithdrawLock("L")))),
    )


@always(a_lock_is_kept)
def a_hold_lasts_just_while_it_is_renewed(world: World) -> bool | str:
    for each in world.history.of("a"):
        asked = getattr(each.operation, "command", each.operation)
        is_renewal = each.done and isinstance(asked, Renew | RenewLock)
        if is_renewal and not isinstance(each.result, Renewed if asked.hold == 1 else LockLost):
            return f"{asked} is answered with {each.result}"
    return True


@reachable(a_lock_is_kept)
def the_last_renewal_is_answered(world: World) -> bool:
    return sum(each.done for each in world.history.of("a")) == 16


a_replicated_hold_lasts_while_it_is_renewed = a_hold_lasts_just_while_it_is_renewed.over(
    a_replicated_lock_is_kept
)
also_by_a_cluster = the_last_renewal_is_answered.over(a_replicated_lock_is_kept)


@lasting(3.0)
def two_locks_have_queues(is_replicated: bool = False) -> World:
    """Client a holds lock L and e holds M. b waits for M, c and d wait for L, and c retries."""

    def asks(pause: float, lock: str, attempts: int = 1) -> Iterator[Any]:
        yield sleep(pause)
        for again in range(attempts):
            request = ClientRequest(AcquireLock(lock, again)) if is_replicated else Acquire(lock, 1)
            grant = yield call("n1", request, timeout=0.25 if again + 1 < attempts else None)
        yield sleep(0.7)
        ends = lock, grant.token, grant.hold
        yield call("n1", ClientRequest(ReleaseLock(*ends)) if is_replicated else Release(*ends))

    plans = {"a": (0.5, "L"), "e": (0.6, "M"), "b": (0.7, "M"), "c": (0.8, "L", 2), "d": (0.9, "L")}
    server = (
        RaftNode("n1", LockTable(("n1",)), heartbeat_seconds=None)
        if is_replicated
        else LockServer("n1")
    )
    return World.of(server, *(Script(name, asks, *plan) for name, plan in plans.items()))


@reachable(two_locks_have_queues)
def each_gets_its_own_lock_in_turn(world: World) -> bool:
    grants = [each for each in world.history.completed if isinstance(each.result, LockGrant)]
    granted = {each.result.token: each.client + each.result.lock for each in grants}
    return granted == dict(enumerate(("aL", "eM", "cL", "bM", "dL"), 1))


also_from_a_cluster = each_gets_its_own_lock_in_turn.over(two_locks_have_queues, is_replicated=True)
