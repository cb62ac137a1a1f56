"""The replicated lock: mutual exclusion, increasing fencing tokens, and fair queueing.

The searches use small clusters, where a lost message is one that is never delivered. A round may
end at any moment, so a lease may expire right after it began. The simulations check liveness, and a
client that pauses past its lease.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from happysim import (
    Crash,
    Faults,
    Host,
    Link,
    MultiPaxosNode,
    Network,
    Node,
    NodeView,
    Partition,
    Pause,
    Script,
    World,
    always,
    at,
    bfs,
    bounded,
    call,
    constant,
    durable,
    eventually,
    invariants,
    lognormal,
    on,
    post,
    reachable,
    simulated,
    sleep,
    step_always,
    swarm,
    uniform,
)
from happysim.protocols.lock import (
    AcquireLock,
    DistributedLock,
    Expire,
    FencedStore,
    FencedWrite,
    Grant,
    LockLost,
    LockTable,
    ReleaseLock,
    Renewed,
    RenewLock,
    WriteAccepted,
    WriteRefused,
)
from happysim.protocols.raft import Answered, ClientRequest, RaftNode
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.suites.counters import faults_and_clocks
from happysim.suites.protocols.lock import table_invariants as rules
from happysim.suites.protocols.lock.clients import acquire, give_up, nest, visit
from happysim.suites.protocols.lock.table_invariants import tables_of
from happysim.suites.protocols.raft import elect, max_term
from properties.support.sizes import sized, slow

# -- clients -------------------------------------------------------------------------------------


def dies(lock: DistributedLock) -> Iterator[Any]:
    """Acquire `lock`, and never release it."""
    yield from lock.acquiring()


VISITS = 3


def insists(lock: DistributedLock) -> Iterator[Any]:
    """Repeatedly acquire `lock` with retries, write to the store, and release it."""
    for _ in range(VISITS):
        grant = yield from lock.acquiring(attempt_seconds=0.5)
        yield call("store", FencedWrite(grant.token, grant.token), timeout=0.5)
        yield sleep((0.0, 0.5))
        grant.release()


class Writer(Node):
    """A client node that works under the lock for a while, writes, and records the response.

    It retries its request with the same serial until it has a grant.
    """

    servers: tuple[str, ...] = ("n1", "n2", "n3")
    starts_seconds: float = 0.0
    work_seconds: float = 1.0
    attempts: int = durable(default=0)
    grant: Grant | None = None
    said: list[Any] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("ask", seconds=self.starts_seconds)

    @on.timer("ask")
    def ask(self, host: Host) -> None:
        if self.grant is None:
            server = self.servers[self.attempts % len(self.servers)]
            self.attempts += 1
            host.send(server, ClientRequest(AcquireLock("mutex"), serial=1))
            host.set_timer("ask", seconds=1.0)

    @on(Answered)
    def work(self, host: Host, sender: str, answer: Answered) -> None:
        if isinstance(answer.result, Grant) and self.grant is None:
            self.grant = answer.result
            host.set_timer("work", seconds=self.work_seconds)

    @on.timer("work")
    def write(self, host: Host) -> None:
        if self.grant is not None:
            host.send("store", FencedWrite(self.grant.token, host.name))

    @on(WriteAccepted, WriteRefused)
    def let_go(self, host: Host, sender: str, answer: WriteAccepted | WriteRefused) -> None:
        self.said.append(answer)
        if self.grant is not None:
            release = ReleaseLock("mutex", self.grant.token, self.grant.hold)
            host.send(self.servers[0], ClientRequest(release))


# -- clusters ------------------------------------------------------------------------------------

Clients = Callable[[DistributedLock], list[Script]]


def locked(
    size: int,
    clients: Clients,
    kind: type[RaftNode] = RaftNode,
    table: type[LockTable] = LockTable,
    store: type[FencedStore] = FencedStore,
    faults: Faults | None = None,
    network: Network | None = None,
    **options: Any,
) -> World:
    """Return a world of `size` Raft servers that replicate a lock, a fenced store, and clients.

    `clients(lock)` creates the clients.
    """
    servers = [kind(f"n{number}", **options) for number in range(1, size + 1)]
    lock = DistributedLock("mutex", servers, lease_seconds=2.0)
    for each in servers:
        each.machine = table(lock.servers, 2.0)
    return World.of(*servers, store("store"), *clients(lock), faults=faults, network=network)


def searched(size: int, clients: Clients, *voters: str, **options: Any) -> World:
    """Return a world of `size` basic Raft servers with a lock, after `voters` have elected n1."""
    plain = {"no_op": False, "heartbeat_seconds": None} | BASIC_OPTIONS
    return elect(locked(size, clients, **(plain | options)), "n1", *voters)


def servers_of(world: World) -> tuple[NodeView, ...]:
    return world.nodes(RaftNode)


def grants_of(world: World) -> Iterator[tuple[str, Grant]]:
    """Yield (client, grant) for each grant in the history."""
    for name, calls in world.history.lanes:
        for each in calls:
            if isinstance(each.result, Grant):
                yield name, each.result


# -- scenarios -----------------------------------------------------------------------------------


@slow
@bounded(by=bfs(), within=max_term(1))
def two_clients(**kinds: Any) -> World:
    """One server and two clients, which exercises `LockTable`. Leases may expire at any moment."""
    return searched(
        1, lambda lock: [Script(name, visit, lock, "n1") for name in ("c1", "c2")], **kinds
    )


@bounded(by=bfs(), within=max_term(1), max_depth=sized(11, None))
def three_clients(**kinds: Any) -> World:
    """Return one Raft server with a lock, and three clients. Only c1 releases; leases expire.

    So two clients may wait at once. `kinds` are options of `searched`, such as a buggy class.
    """

    def clients(lock: DistributedLock) -> list[Script]:
        waiting = [Script(name, acquire, lock, "n1") for name in ("c2", "c3")]
        return [Script("c1", asks_only, lock), *waiting]

    return searched(1, clients, **kinds)


def asks_only(lock: DistributedLock) -> Iterator[Any]:
    grant = yield lock.acquire()
    yield grant.release()


@slow
@bounded(by=bfs(), within=max_term(1))
def a_nested_hold(**kinds: Any) -> World:
    return searched(
        1, lambda lock: [Script("c1", nest, lock, "n1"), Script("c2", acquire, lock, "n1")], **kinds
    )


@bounded(by=bfs(), within=max_term(1))
def a_client_times_out(**kinds: Any) -> World:
    return searched(
        1,
        lambda lock: [Script("c1", give_up, lock, "n1"), Script("c2", acquire, lock, "n1")],
        **kinds,
    )


@bounded(by=bfs(), within=max_term(1, "n1"))
def three_servers(**kinds: Any) -> World:
    """n1 leads, and the client asks n2, which forwards the request."""
    return searched(3, lambda lock: [Script("c2", acquire, lock, "n2")], "n2", **kinds)


@slow
@bounded(by=bfs(), within=max_term(2, "n2"))
def a_new_leader(**kinds: Any) -> World:
    """n1 leads two servers, and n2 may take over; c1 asks n1, and c2 asks n2."""

    def clients(lock: DistributedLock) -> list[Script]:
        return [Script("c1", acquire, lock, "n1"), Script("c2", acquire, lock, "n2")]

    return searched(2, clients, "n2", **kinds)


@slow
@bounded(by=uniform(seed=2, runs=sized(4, 25), steps=120), within=max_term(4), unknown_passes=True)
def random_faults(**kinds: Any) -> World:
    def clients(lock: DistributedLock) -> list[Script]:
        return [Script(f"c{number}", visit, lock, f"n{number}", 2) for number in (1, 2, 3)]

    faults = Faults(crashes=2, drops=2, duplicates=2, down_max=1, unsynced_loss=True)
    options = {"no_op": True, "pre_vote": True, "snapshot_entries": 3}
    return searched(3, clients, "n2", faults=faults, **(options | kinds))


@bounded(
    by=swarm(
        seed=1,
        runs=sized(3, 12),
        until=12.0,
        calm=200.0,
        menu=faults_and_clocks(),
        arguments={"latency": (0.0005, 0.005, 0.03)},
    ),
    unknown_passes=True,
)
def simulated_run(latency: float = 0.005, size: int = 3, **kinds: Any) -> World:
    """Leases last 2 to 4 seconds, and one client never releases the lock.

    Messages are fast compared with elections, and elections compared with leases.
    """

    def clients(lock: DistributedLock) -> list[Script]:
        names = [f"c{number}" for number in (1, 2, 3)]
        return [Script("c0", dies, lock), *(Script(name, insists, lock) for name in names)]

    network = Network("lan", default=Link(lognormal(latency, 0.5)))
    return locked(size, clients, network=network, **kinds)


KLEPPMANN = (at(2.0, Pause("c1"), lasting=10.0),)


@bounded(by=simulated(seed=1, runs=1, until=20.0, faults=KLEPPMANN), unknown_passes=True)
def a_client_oversleeps(**kinds: Any) -> World:
    """Kleppmann's scenario: c1 holds the lock, and pauses from second 2 to second 12."""
    servers = [kinds.get("kind", RaftNode)(f"n{number}") for number in (1, 2, 3)]
    DistributedLock("mutex", servers, lease_seconds=2.0)
    store = kinds.get("store", FencedStore)("store")
    c1 = Writer("c1", starts_seconds=0.5, work_seconds=3.0)
    c2 = Writer("c2", starts_seconds=1.5, work_seconds=0.5)
    return World.of(*servers, store, c1, c2)


OLD_ROUND = simulated(
    seed=1,
    runs=1,
    until=4.0,
    faults=[at(1.0, Partition(["n1"], ["n2", "n3"]), lasting=0.9), at(2.68, Crash("n2"))],
)


def posts(lock: DistributedLock, count: int) -> Iterator[Any]:
    """Acquire `lock` at the server n1, and then use up log slots with `count` useless requests."""
    yield sleep(0.9)
    yield lock.acquire(to="n1")
    yield sleep(0.15)
    for token in range(count):
        yield post("n1", ClientRequest(RenewLock("mutex", -token, 1)))


def renews(lock: DistributedLock) -> Iterator[Any]:
    """Acquire `lock`, and renew it before its lease expires."""
    yield sleep(2.62)
    grant = yield lock.acquire(to="n3")
    yield sleep(0.42)
    yield grant.renew(to="n3")


@bounded(by=OLD_ROUND, unknown_passes=True)
def an_old_round_is_chosen(table: type[LockTable] = LockTable) -> World:
    """On Multi-Paxos, a stale `Expire` command, which ages all leases, is chosen after a newer one.

    The partitioned leader n1 has proposed it in a late slot. Then n2 leads, commits its own
    `Expire` soon after granting the lock to c2, and crashes. The next leader finds n1's proposal,
    and proposes it again.
    """
    patience = {"n1": (0.15, 0.151), "n2": (0.2, 0.201), "n3": (0.25, 0.251)}
    servers = [MultiPaxosNode(name, election_seconds=each) for name, each in patience.items()]
    lock = DistributedLock("mutex", servers, lease_seconds=0.5)
    for each in servers:
        each.machine = table(lock.servers, 0.5)
    network = Network("lan", default=Link(constant(0.0005)))
    clients = [Script("c1", posts, lock, 12), Script("c2", renews, lock)]
    # The posted requests only use up log slots: nobody holds their tokens.
    return World.of(*servers, *clients, network=network, allows=["unrecorded:ClientRequest"])


def keeps(lock: DistributedLock) -> Iterator[Any]:
    """Acquire `lock`, and renew it twice per lease."""
    yield sleep(1.0)
    grant = yield lock.acquire()
    while True:
        yield sleep(1.0)
        yield grant.renew()


def wants(lock: DistributedLock) -> Iterator[Any]:
    """Request `lock` while another client holds it."""
    yield sleep(1.5)
    yield lock.acquire()


@bounded(by=simulated(seed=1, runs=3, until=12.0), unknown_passes=True)
def a_lock_is_kept(**kinds: Any) -> World:
    """c1 keeps renewing for many lease periods, while c2 waits."""
    return locked(3, lambda lock: [Script("c1", keeps, lock), Script("c2", wants, lock)], **kinds)


# -- mutual exclusion, by tokens -----------------------------------------------------------------


@always(a_new_leader)
def mutual_exclusion(world: World) -> bool | str:
    """No table has two holders of one lock, and no two clients get the same token."""
    owners: dict[int, str] = {}
    found = list(grants_of(world))
    for server, table in tables_of(world):
        locks = [held.lock for held in table.held]
        if len(set(locks)) < len(locks):
            return f"two hold one lock, says {server.name}"
    for client, grant in found:
        if owners.setdefault(grant.token, client) != client:
            return f"{client} and {owners[grant.token]} have the token {grant.token}"
    for server, table in tables_of(world):
        for held in table.held:
            if owners.setdefault(held.token, held.session) != held.session:
                return f"the token {held.token} is of another client, says {server.name}"
    return True


only_time_or_its_holder_takes_a_lock = step_always(a_nested_hold)(
    rules.hold_ends_by_release_or_expiry
)


tables_agree = always(a_new_leader)(rules.tables_agree)


# -- tokens --------------------------------------------------------------------------------------


fencing_monotonic = invariants.fencing_monotonic(a_new_leader)


@step_always(two_clients)
def the_store_is_written_in_order_of_tokens(before: World, after: World) -> bool:
    """The store rejects writes under an expired lease's older token, unless its disk fails."""
    return after["store"].token >= before["store"].token


# -- the queue -----------------------------------------------------------------------------------


first_come_first_served = step_always(three_clients)(rules.first_come_first_served)


waiters_are_blocked = always(three_clients)(rules.waiters_are_blocked)


leases_expire = always(two_clients)(rules.leases_expire)


holds_expire_separately = always(two_clients)(rules.holds_expire_separately)


@always(an_old_round_is_chosen)
def a_timely_renewal_keeps_the_lock(world: World) -> bool:
    """A client that renews its lease on time keeps the lock, across failovers."""
    return not any(isinstance(each.result, LockLost) for each in world.history.of("c2"))


@always(a_lock_is_kept)
def a_renewed_lock_is_not_granted_again(world: World) -> bool | str:
    """A client that receives `Renewed` has a fresh lease."""
    waiting = world.history.of("c2")
    return not (waiting and waiting[0].done) or f"c2 is told {waiting[0].result}"


@reachable(an_old_round_is_chosen)
def a_lease_is_renewed_under_another_leader(world: World) -> bool:
    """A lease is renewed although the log has the same `Expire` command twice."""
    rounds = [entry.command for entry in world["n3"].log if entry]
    ends = [each for each in rounds if isinstance(each, Expire)]
    renewed = any(isinstance(each.result, Renewed) for each in world.history.of("c2"))
    return renewed and len(set(ends)) < len(ends)


@slow
@eventually(simulated_run)
def everyone_gets_the_lock(world: World) -> bool | str:
    """Every client that keeps asking gets the lock, even if a holder crashes."""
    for name in ("c1", "c2", "c3"):
        grants = [grant for client, grant in grants_of(world) if client == name]
        if len(grants) < VISITS:
            return f"{name} has had {len(grants)} of {VISITS} grants"
    return True


# -- witnesses: a lock that grants nothing would satisfy all of the above ------------------------


@reachable(two_clients)
def both_write(world: World) -> bool:
    return world["store"].token == 2 and len({client for client, _ in grants_of(world)}) == 2


@reachable(two_clients)
def a_stale_write_is_rejected(world: World) -> bool:
    """A client sleeps past its lease, and its write arrives after the next holder's."""
    return any(
        isinstance(each.result, WriteRefused)
        for name in ("c1", "c2")
        for each in world.history.of(name)
    )


@reachable(a_nested_hold)
def the_inner_hold_is_let_go_before_the_outer(world: World) -> bool:
    calls = world.history.of("c1")
    inner = len(calls) >= 3 and bool(calls[2].result)
    return inner and any(held.holds == (1,) for _, table in tables_of(world) for held in table.held)


@reachable(three_servers)
def a_request_is_passed_on_and_granted(world: World) -> bool:
    return any(client == "c2" for client, _ in grants_of(world))


@reachable(a_new_leader)
def a_new_leader_grants_an_old_request(world: World) -> bool:
    """The old leader's client c1 waits, and gets the lock after the new leader's client c2."""
    granted = dict(grants_of(world))
    return "c2" in granted and "c1" in granted and granted["c2"].token < granted["c1"].token


@reachable(a_client_oversleeps)
def a_late_write_is_rejected(world: World) -> bool:
    """Kleppmann's scenario: c1 writes after c2 has used a higher token, and is rejected."""
    said = world["c1"].said
    return bool(said) and isinstance(said[0], WriteRefused) and world["store"].value == "c2"


# -- the same properties in other scenarios ------------------------------------------------------

mutual_exclusion_of_two = mutual_exclusion.over(two_clients)
mutual_exclusion_under_random_faults = mutual_exclusion.over(random_faults)

holders_stay = only_time_or_its_holder_takes_a_lock.over(two_clients)
holders_stay_under_a_new_leader = only_time_or_its_holder_takes_a_lock.over(a_new_leader)

tables_of_three_servers_agree = tables_agree.over(three_servers)

fencing_monotonic_for_two = fencing_monotonic.over(two_clients)
fencing_monotonic_simulated = slow(fencing_monotonic.over(simulated_run))

the_store_keeps_order_simulated = slow(the_store_is_written_in_order_of_tokens.over(simulated_run))
the_store_keeps_order_if_one_oversleeps = the_store_is_written_in_order_of_tokens.over(
    a_client_oversleeps
)

queues_keep_order_under_a_new_leader = first_come_first_served.over(a_new_leader)
waiters_are_blocked_after_a_timeout = slow(waiters_are_blocked.over(a_client_times_out))
waiters_are_blocked_under_a_new_leader = waiters_are_blocked.over(a_new_leader)
leases_expire_under_a_new_leader = leases_expire.over(a_new_leader)
