"""The single lock server: mutual exclusion, increasing fencing tokens, and fair queueing.

Each property is defined once, for every reachable state of the scenario that it names. The end of
the file applies the same properties to other scenarios.
"""

from __future__ import annotations

from typing import Any

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bounded,
    durable,
    on,
    quiescent,
    reachable,
    step_always,
)
from happysim.protocols.lock import (
    Acquire,
    FencedStore,
    FencedWrite,
    LockGrant,
    LockLost,
    LockServer,
    Release,
    Released,
    Renew,
    Renewed,
    WriteAccepted,
    WriteRefused,
)
from happysim.suites.protocols.lock import server_invariants as rules
from properties.support.sizes import slow
from properties.support.worlds import NETWORKS

# -- clients -------------------------------------------------------------------------------------


class Worker(Node):
    """Acquires a lock, writes its name to the store with the grant's token, and releases it."""

    lock: str = "L"
    asks: int = 1  # how often it may send its request
    renewals: int = 0  # how often a `Renewer` may renew its lease
    last_hold: int = durable(default=0)  # hold numbers are never reused
    holds: set[int] = set()  # requested and not yet released
    token: int = 0  # of its latest grant
    is_done: bool = False

    @action(when=lambda self: self.asks and not self.is_done)
    def ask(self, host: Host) -> None:
        self.asks -= 1
        if not self.holds:
            self.last_hold += 1
            host.sync()
            self.holds.add(self.last_hold)
        host.send("lock", Acquire(self.lock, self.last_hold))

    @on(LockGrant)
    def work(self, host: Host, sender: str, grant: LockGrant) -> None:
        if grant.hold not in self.holds:  # a late duplicate of its request was granted
            host.reply(Release(grant.lock, grant.token, grant.hold))
        elif grant.token != self.token:
            self.token = grant.token
            host.send("store", FencedWrite(grant.token, self.name))

    @on(LockLost)
    def give_up(self, host: Host, sender: str, answer: LockLost) -> None:
        if answer.token == self.token:
            self.is_done = True
            self.holds.clear()

    @on(WriteAccepted, WriteRefused)
    def let_go(self, host: Host, sender: str, answer: WriteAccepted | WriteRefused) -> None:
        if answer.token == self.token and self.holds:
            self.is_done = True
            host.send("lock", Release(self.lock, self.token, self.holds.pop()))

    @on(Released)
    def rest(self, host: Host, sender: str, answer: Released) -> None:
        """Do nothing, because the worker has finished."""


class Renewer(Worker):
    """May also renew its lease."""

    @action(when=lambda self: self.renewals and self.token and self.holds)
    def renew(self, host: Host) -> None:
        self.renewals -= 1
        host.send("lock", Renew(self.lock, self.token, min(self.holds)))

    @on(Renewed)
    def go_on(self, host: Host, sender: str, answer: Renewed) -> None:
        """Ignore the confirmed renewal, because the write to the store is already in flight."""


class Nester(Node):
    """Acquires lock L twice, as an outer and an inner hold, and releases the inner one first."""

    holds: set[int] = set()
    token: int = 0
    has_begun: bool = False

    @action(when=lambda self: not self.has_begun)
    def ask_twice(self, host: Host) -> None:
        self.has_begun = True
        self.holds = {1, 2}
        host.send("lock", Acquire("L", hold=1))
        host.send("lock", Acquire("L", hold=2))

    @on(LockGrant)
    def let_go_of_inner(self, host: Host, sender: str, grant: LockGrant) -> None:
        self.token = grant.token
        if grant.hold == 2 and 2 in self.holds:
            self.holds.discard(2)
            host.reply(Release("L", grant.token, hold=2))

    @on(Released)
    def let_go_of_outer(self, host: Host, sender: str, answer: Released) -> None:
        if answer.hold == 2 and 1 in self.holds:
            self.holds.discard(1)
            host.reply(Release("L", self.token, hold=1))


# -- scenarios -----------------------------------------------------------------------------------


def lock_world(
    *clients: Node,
    server: type[LockServer] = LockServer,
    store: type[FencedStore] = FencedStore,
    faults: Faults | None = None,
    network: str = "unordered",
) -> World:
    """Return a lock server, a store, and `clients`, by default two workers for lock L."""
    return World.of(
        server("lock"),
        store("store"),
        *(clients or (Worker("w1"), Worker("w2"))),
        faults=faults,
        network=NETWORKS[network](),
    )


def two_workers(**options: Any) -> World:
    """Two workers. `options` go to `lock_world`: a network, or a server or store class."""
    return lock_world(**options)


@slow
def anyone_crashes_once(**options: Any) -> World:
    """Any one of the four nodes may crash, lose unsynced writes, and restart."""
    return lock_world(faults=Faults(crashes=1, unsynced_loss=True), **options)


def a_worker_dies(**options: Any) -> World:
    return lock_world(faults=Faults(crashes=1, restarts=0, crashable=("w1", "w2")), **options)


def the_server_restarts(**options: Any) -> World:
    """The server may crash and restart, and w1 may retry its request once."""
    faults = Faults(crashes=1, crashable=("lock",), unsynced_loss=True)
    return lock_world(Worker("w1", asks=2), Worker("w2"), faults=faults, **options)


@slow
def a_message_is_lost_and_one_is_copied() -> World:
    return lock_world(faults=Faults(drops=1, duplicates=1))


@slow
@bounded(within=lambda world: world["lock"].token <= 3)
def messages_are_duplicated_forever() -> World:
    """Two workers on a network that may deliver each message any number of times.

    Each duplicate of an old request is granted again, so the search stops at three grants.
    """
    return lock_world(network="duplicating")


def three_workers() -> World:
    """Three workers, so that two can wait at once."""
    return lock_world(Worker("w1"), Worker("w2"), Worker("w3"))


@slow
def two_locks_and_renewals() -> World:
    return lock_world(Renewer("w1", "L", renewals=1), Worker("w2", "L"), Worker("w3", "M"))


@slow
def a_nested_hold(**options: Any) -> World:
    return lock_world(Nester("nester"), Worker("w1"), **options)


@bounded(within=lambda world: world["lock"].token <= 2)
def a_nested_hold_comes_again(**options: Any) -> World:
    """One client acquires a lock twice, nested, and its requests may be duplicated at any time."""
    return lock_world(Nester("nester"), network="duplicating", **options)


# -- safety --------------------------------------------------------------------------------------


@step_always(anyone_crashes_once)
def only_time_takes_a_lock_from_its_holder(before: World, after: World) -> bool:
    """Mutual exclusion: a client loses a lock only by releasing it, or when its lease expires."""
    if not after["lock"].is_up:
        return True
    now = after["lock"].leases
    for lock, lease in before["lock"].leases.items():
        goes_on = lock in now and now[lock].token == lease.token
        lost = lease.holds - now[lock].holds if goes_on else lease.holds
        if (lost - lease.aged) & before[lease.holder].holds:
            return False
    return True


a_request_renews_one_hold = step_always(a_nested_hold_comes_again)(rules.holds_expire_separately)


@always(anyone_crashes_once)
def no_two_clients_hold_under_one_token(world: World) -> bool:
    clients = (*world.nodes(Worker), *world.nodes(Nester))
    tokens = [client.token for client in clients if client.holds and client.token]
    return len(set(tokens)) == len(tokens)


@step_always(anyone_crashes_once)
def fencing_monotonic(before: World, after: World) -> bool:
    """Each grant has a higher token, even after a crash or an expiry."""
    newest = before["lock"].token
    known = [lease.token for lease in before["lock"].leases.values()]
    granted = [lease.token for lease in after["lock"].leases.values()]
    return after["lock"].token >= newest and all(
        token > newest for token in granted if token not in known
    )


@step_always(anyone_crashes_once)
def the_store_is_written_in_order_of_tokens(before: World, after: World) -> bool:
    return after["store"].token >= before["store"].token


first_come_first_served = step_always(three_workers)(rules.first_come_first_served)


a_grant_has_a_whole_round = step_always(three_workers)(rules.grant_has_full_lease)


@always(anyone_crashes_once)
def a_held_lock_always_has_its_timer(world: World) -> bool:
    """The lease timer is set while a lock is held, so a crashed holder cannot keep it."""
    return ("lease" in world["lock"].timers) == bool(world["lock"].leases)


a_free_lock_has_no_waiters = always(anyone_crashes_once)(rules.waiters_are_blocked)


# -- liveness ------------------------------------------------------------------------------------


@quiescent(a_worker_dies)
def every_worker_gets_its_turn(world: World) -> bool:
    """Without message loss, every live worker gets a response to its write."""
    return all(worker.is_done for worker in world.nodes(Worker) if worker.is_up)


@quiescent(anyone_crashes_once)
def every_lock_is_eventually_free(world: World) -> bool:
    """No lock is held and no client is queued forever, despite message loss and crashes."""
    return not world["lock"].leases and not world["lock"].waiters


# -- witnesses: a lock that grants nothing would satisfy all of the above ------------------------


@reachable(two_workers)
def both_workers_write(world: World) -> bool:
    return world["store"].token == 2 and all(worker.is_done for worker in world.nodes(Worker))


@reachable(two_workers)
def a_stale_write_is_rejected(world: World) -> bool:
    """A worker sleeps past its lease, and its write arrives after the next holder's."""
    return any(isinstance(each.message, WriteRefused) for each in world.in_flight)


@reachable(a_worker_dies)
def a_waiter_gets_the_lock_of_a_dead_holder(world: World) -> bool:
    w1, w2 = world["w1"], world["w2"]
    return not w1.is_up and w1.last_hold == 1 and w2.is_done and w2.token == 2


@reachable(the_server_restarts)
def known_limit_a_lease_outlives_the_server(world: World) -> bool:
    """Two workers believe that they hold the lock after the server forgets a lease."""
    return all(worker.holds and worker.token for worker in world.nodes(Worker))


@reachable(three_workers)
def two_wait_at_once(world: World) -> bool:
    return len(world["lock"].waiters) == 2


@reachable(two_locks_and_renewals)
def two_locks_are_held_at_once(world: World) -> bool:
    return len(world["lock"].leases) == 2


@reachable(a_nested_hold)
def the_inner_hold_is_let_go_before_the_outer(world: World) -> bool:
    lease = world["lock"].leases.get("L")
    return lease is not None and lease.holds == world["nester"].holds == {1}


# -- the same properties in other scenarios ------------------------------------------------------

fencing_monotonic_on_an_ordered_network = fencing_monotonic.over(
    anyone_crashes_once, "fencing_monotonic_on_an_ordered_network", network="ordered"
)
all_are_served_on_an_ordered_network = every_worker_gets_its_turn.over(
    two_workers, "all_are_served_on_an_ordered_network", network="ordered"
)

holders_stay_if_a_message_is_copied = only_time_takes_a_lock_from_its_holder.over(
    a_message_is_lost_and_one_is_copied, "holders_stay_if_a_message_is_copied"
)
every_lock_is_free_if_a_message_is_lost = every_lock_is_eventually_free.over(
    a_message_is_lost_and_one_is_copied, "every_lock_is_free_if_a_message_is_lost"
)

holders_stay_if_messages_come_again = only_time_takes_a_lock_from_its_holder.over(
    messages_are_duplicated_forever, "holders_stay_if_messages_come_again"
)
the_store_keeps_order_if_messages_come_again = the_store_is_written_in_order_of_tokens.over(
    messages_are_duplicated_forever, "the_store_keeps_order_if_messages_come_again"
)

tokens_stay_apart_if_the_server_restarts = no_two_clients_hold_under_one_token.over(
    the_server_restarts, "tokens_stay_apart_if_the_server_restarts"
)
fencing_monotonic_if_the_server_restarts = fencing_monotonic.over(
    the_server_restarts, "fencing_monotonic_if_the_server_restarts"
)

holders_stay_though_a_lock_has_several_holds = only_time_takes_a_lock_from_its_holder.over(
    a_nested_hold, "holders_stay_though_a_lock_has_several_holds"
)
several_holds_come_to_an_end = every_lock_is_eventually_free.over(
    a_nested_hold, "several_holds_come_to_an_end"
)

holders_of_several_locks_stay = only_time_takes_a_lock_from_its_holder.over(
    two_locks_and_renewals, "holders_of_several_locks_stay"
)
one_timer_serves_several_locks = a_held_lock_always_has_its_timer.over(
    two_locks_and_renewals, "one_timer_serves_several_locks"
)
queues_of_several_locks_keep_order = first_come_first_served.over(
    two_locks_and_renewals, "queues_of_several_locks_keep_order"
)
all_are_served_by_several_locks = every_worker_gets_its_turn.over(
    two_locks_and_renewals, "all_are_served_by_several_locks"
)
