"""The lock server under load, in virtual time: safety at every step, and liveness.

Workers acquire the lock, sometimes twice, write to the store and release it. They retry after
timeouts, and sometimes sleep past their lease. `properties/lock/single_server.py` checks the same
properties in every reachable state; here each is a monitor of one run.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import Faults, Script, World, bounded, call, eventually, monitor, sleep, swarm
from happysim.protocols.lock import (
    Acquire,
    FencedStore,
    FencedWrite,
    LockGrant,
    LockServer,
    Release,
    Released,
)
from properties.lock.single_server import (
    a_free_lock_has_no_waiters,
    a_grant_has_a_whole_round,
    a_held_lock_always_has_its_timer,
    a_request_renews_one_hold,
)
from properties.support.sizes import sized, slow

# Faults are injected during this many seconds at the start of a run.
FAULT_SECONDS = 15.0
LEASE_SECONDS = 0.5

# -- the workers and the scenario -----------------------------------------------------------------


def retry(to: str, request: Any, timeout: float) -> Iterator[Any]:
    """Send `request` to the node `to` until it responds, and return the response."""
    answer = None
    while not answer:
        answer = yield call(to, request, timeout=timeout)
    return answer


def work(name: str, rounds: int, timeout: float) -> Iterator[Any]:
    """Acquire the lock, write to the store and release the lock, `rounds` times.

    Every second round also acquires it a second time, nested. Each acquisition has a new number.
    """
    for number in range(rounds):
        outer, inner = 2 * number, 2 * number + 1
        grant = yield from retry("lock", Acquire("L", outer), timeout)
        if number % 2:
            yield from retry("lock", Acquire("L", inner), timeout)
            yield from retry("lock", Release("L", grant.token, inner), timeout)
        # This is sometimes longer than the lease.
        yield sleep((0.0, 1.5 * LEASE_SECONDS))
        yield from retry("store", FencedWrite(grant.token, (name, number)), timeout)
        yield from retry("lock", Release("L", grant.token, outer), timeout)
        yield sleep((0.0, LEASE_SECONDS))


@slow
@bounded(
    by=swarm(
        seed=1,
        runs=sized(12, 100),
        until=FAULT_SECONDS,
        calm=30.0,
        arguments={"workers": (1, 2, 3, 4), "timeout": (0.1, 0.5, 2.0)},
    ),
    unknown_passes=True,
)
def lock_under_load(
    server: type[LockServer] = LockServer,
    store: type[FencedStore] = FencedStore,
    workers: int = 3,
    rounds: int = 8,
    timeout: float = 0.5,
) -> World:
    """A server named lock, a store named store, and workers w1, w2, ... that compete for lock L."""
    scripts = [
        Script(f"w{number}", work, f"w{number}", rounds, timeout)
        for number in range(1, workers + 1)
    ]
    return World.of(
        server("lock", lease_seconds=LEASE_SECONDS),
        store("store"),
        *scripts,
        faults=Faults(crashes=1, unsynced_loss=True),
    )


def last_call(world: World, name: str) -> Any:
    """Return the last call of the client `name` that has not timed out, or None."""
    calls = world.history.of(name)
    return calls[-1] if calls else None


def is_worker(name: str) -> bool:
    return name.startswith("w")


# -- safety ---------------------------------------------------------------------------------------


@monitor(lock_under_load)
class only_time_takes_a_lock_from_its_holder:
    """Mutual exclusion: an unexpired lease ends only when each nested acquisition is released."""

    def __init__(self) -> None:
        # The previous lease: its token, its holds, and those that expire in the next round.
        self.lease: tuple[int, frozenset[int], frozenset[int]] | None = None
        self.let_go: set[tuple[int, int]] = set()

    def __call__(self, world: World, name: str) -> bool | str:
        if is_worker(name):
            self.listen(last_call(world, name))
            return True
        if name != "lock":
            return True
        before, lease = self.lease, world["lock"].leases.get("L")
        self.lease = lease and (lease.token, frozenset(lease.holds), frozenset(lease.aged))
        if before is None or not world["lock"].is_up:
            return True
        token, holds, aged = before
        goes_on = lease is not None and lease.token == token
        lost = holds - aged - (lease.holds if goes_on else set())
        kept = [hold for hold in lost if (token, hold) not in self.let_go]
        return not kept or f"token {token} was lost to its holder, who holds on"

    def listen(self, last: Any) -> None:
        if last is not None and isinstance(last.operation, Release):
            self.let_go.add((last.operation.token, last.operation.hold))


@monitor(lock_under_load)
class fencing_monotonic:
    """Each grant has a higher token, even after a crash or an expiry."""

    def __init__(self) -> None:
        self.newest = 0
        self.holder = ""

    def __call__(self, world: World, name: str) -> bool | str:
        if name != "lock":
            return True
        token, lease = world["lock"].token, world["lock"].leases.get("L")
        if token < self.newest:
            return f"the newest token went back from {self.newest} to {token}"
        if lease is not None and lease.token == self.newest and lease.holder != self.holder:
            return f"{lease.holder} was granted token {token}, which {self.holder} had"
        self.newest = token
        self.holder = self.holder if lease is None else lease.holder
        return True


@monitor(lock_under_load)
class no_two_clients_hold_under_one_token:
    """No two clients ever receive the same token."""

    def __init__(self) -> None:
        self.holders: dict[int, str] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        last = last_call(world, name) if is_worker(name) else None
        if last is None or not last.done or not isinstance(last.result, LockGrant):
            return True
        first = self.holders.setdefault(last.result.token, name)
        return first == name or f"{first} and {name} were both granted token {last.result.token}"


@monitor(lock_under_load)
class the_store_is_written_in_order_of_tokens:
    """The store ignores a write whose token is lower than one that it has seen."""

    def __init__(self) -> None:
        self.token = 0

    def __call__(self, world: World, name: str) -> bool | str:
        if name != "store":
            return True
        before, self.token = self.token, world["store"].token
        return self.token >= before or f"the store went back from token {before} to {self.token}"


a_held_lock_has_its_timer_under_load = a_held_lock_always_has_its_timer.over(
    lock_under_load, "a_held_lock_has_its_timer_under_load"
)
a_free_lock_has_no_waiters_under_load = a_free_lock_has_no_waiters.over(
    lock_under_load, "a_free_lock_has_no_waiters_under_load"
)
a_request_renews_one_hold_under_load = a_request_renews_one_hold.over(
    lock_under_load, "a_request_renews_one_hold_under_load"
)
a_grant_has_a_whole_round_under_load = a_grant_has_a_whole_round.over(
    lock_under_load, "a_grant_has_a_whole_round_under_load"
)

# -- liveness, once the faults have stopped -------------------------------------------------------


@eventually(lock_under_load)
def every_worker_gets_done(world: World) -> bool | str:
    """Each worker has released its last hold, so it got the lock every time it asked."""
    working = []
    for name, calls in world.history.lanes:
        last = calls[-1]
        if "~" not in name and not (last.done and isinstance(last.result, Released)):
            working.append(name)
    return not working or f"{' '.join(working)} waits"


@eventually(lock_under_load)
def every_lock_is_eventually_free(world: World) -> bool:
    """No lock is held and no client is queued forever, despite message loss and delays."""
    return not world["lock"].leases and not world["lock"].waiters
