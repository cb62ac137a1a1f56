"""Raft with its default settings in virtual time, with latencies, crashes and partitions.

Besides the guarantees of the other files, it makes progress once faults stop, and its lease reads,
which depend on clocks, are linearizable.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    Cas,
    CasRegister,
    Clog,
    Crash,
    Drift,
    Link,
    Network,
    Partition,
    Read,
    Script,
    Skew,
    World,
    Write,
    at,
    bounded,
    call,
    constant,
    datacenter_network,
    eventually,
    randomly,
    simulated,
    sleep,
)
from happysim.model.script import TimedOut
from happysim.protocols.raft import (
    ClientRequest,
    NotLeader,
    Overwritten,
    RaftNode,
    ReadRequest,
    TransferLeadership,
)
from properties.raft.membership import changes, committed
from properties.raft.safety import leaders_of, linearizable, servers_of
from properties.support.sizes import sized, slow

COMMANDS = 12
NAMES = ("n1", "n2", "n3", "n4", "n5")


def writes_on(wait: float, size: int, first: str, *commands: Any) -> Iterator[Any]:
    """After `wait` seconds, send each of `commands`, retrying it until it has a result.

    The client starts at the server `first`, and moves on through the `size` servers of the cluster.
    """
    yield sleep(wait)
    server, pause = first, 0.01
    for serial, command in enumerate(commands, 1):
        while True:
            answer = yield call(server, ClientRequest(command, serial), timeout=0.1)
            if not isinstance(answer, NotLeader | Overwritten | TimedOut):
                break
            known = answer.leader if isinstance(answer, NotLeader) else None
            server = known or NAMES[(NAMES.index(server) + 1) % size]
            yield sleep(pause)
        yield sleep(pause)


def reads_on(wait: float, server: str, times: int) -> Iterator[Any]:
    """After `wait` seconds, read from `server` this many `times`, ignoring redirects."""
    yield sleep(wait)
    for _ in range(times):
        yield call(server, ReadRequest(Read()), timeout=0.1)
        yield sleep(0.02)


def in_datacenter(servers: list[RaftNode], *clients: Script) -> World:
    return World.of(*servers, *clients, network=Network("lan", default=datacenter_network()))


@bounded(
    by=simulated(
        seed=1,
        runs=sized(2, 6),
        until=6.0,
        calm=6.0,
        faults=[
            randomly(Crash(down_max=2), every=1.0, lasting=0.5),
            randomly(Partition(), every=1.5, lasting=0.7),
        ],
    ),
    unknown_passes=True,
)
def five_simulated(kind: type[RaftNode] = RaftNode) -> World:
    """Five servers that compact their logs frequently."""
    servers = [
        kind(name, machine=CasRegister(), snapshot_entries=8, trailing_entries=2) for name in NAMES
    ]
    clients = [
        Script("c1", writes_on, 0.0, 5, "n1", *map(Write, range(1, COMMANDS + 1))),
        Script(
            "c2", writes_on, 0.0, 5, "n2", *[Cas(value, -value) for value in range(1, COMMANDS + 1)]
        ),
        Script("c3", reads_on, 0.0, "n3", 20),
    ]
    return in_datacenter(servers, *clients)


CUT_OFF = simulated(
    seed=1,
    runs=sized(2, 6),
    until=3.0,
    faults=[
        at(1.2, Partition(["n1"], ["n2", "n3"]), lasting=1.5),
        # The worst drift that `clock_drift` allows: n1's leases are longest, and the others'
        # timeouts shortest.
        at(0.0, Drift("n1", -0.01)),
        at(0.0, Drift("n2", 0.01)),
        at(0.0, Drift("n3", 0.01)),
    ],
)


@bounded(by=CUT_OFF, unknown_passes=True)
def leases_simulated(kind: type[RaftNode] = RaftNode) -> World:
    """The leader n1 is cut off from the other servers, but not from a reading client."""
    return cut_off(kind)


@slow
@bounded(
    by=simulated(
        seed=1,
        runs=1,
        until=2.5,
        faults=[
            at(1.2, Partition(["n1"], ["n2", "n3"]), lasting=1.2),
            at(0.0, Skew("n1", -60.0)),
        ],
    ),
    unknown_passes=True,
)
def leases_of_a_clock_that_is_behind(kind: type[RaftNode] = RaftNode) -> World:
    """The clock of n1 is negative. Leases assume only the rates of clocks, not their readings."""
    return cut_off(kind)


def cut_off(kind: type[RaftNode]) -> World:
    """Return a world of three servers with lease reads, in which a client makes n1 the leader.

    Another client reads at n1, and a third writes at any server.
    """
    names = NAMES[:3]
    servers = [kind(name, machine=CasRegister(), lease_reads=True) for name in names]
    clients = [
        Script("a1", makes_lead, 0.8, "n1", *names),
        Script("r1", reads_on, 1.1, "n1", 60),
        Script("w1", writes_on, 1.1, 3, "n1", *map(Write, range(1, 31))),
    ]
    return in_datacenter(servers, *clients)


def leads_again(names: tuple[str, ...]) -> Iterator[Any]:
    """Make n1 lead and confirm reads, then transfer to n2, and then back to n1."""
    yield from makes_lead(0.8, "n1", *names)
    yield from reads_on(0.0, "n1", 40)
    yield from makes_lead(0.1, "n2", *names)
    yield from makes_lead(0.1, "n1", *names)


@bounded(
    by=simulated(
        seed=1,
        runs=sized(2, 6),
        until=6.0,
        faults=[at(4.0, Partition(["n1"], ["n2", "n3"]), lasting=1.5)],
    ),
    unknown_passes=True,
)
def a_second_time_in_office(kind: type[RaftNode] = RaftNode) -> World:
    """In its second term as leader, n1 is cut off from the servers but not from a reader."""
    names = NAMES[:3]
    clients = [
        Script("a1", leads_again, names),
        Script("r1", reads_on, 3.9, "n1", 60),
        Script("w1", writes_on, 3.9, 3, "n1", *map(Write, range(1, 31))),
    ]
    return in_datacenter([kind(name, machine=CasRegister()) for name in names], *clients)


def writes_at(wait: float, server: str, value: int) -> Iterator[Any]:
    """After `wait` seconds, retry writing `value` at `server` until that succeeds."""
    yield sleep(wait)
    while (yield call(server, ClientRequest(Write(value)), timeout=0.1)) is not None:
        yield sleep(0.002)


BUSY = simulated(seed=1, runs=4, until=1.0, calm=1.0)


@slow
@bounded(by=BUSY, unknown_passes=True)
def one_takes_in_another(kind: type[RaftNode] = RaftNode) -> World:
    """A distant n2 joins the cluster of n1 while clients write continuously."""
    servers = [
        kind("n1", machine=CasRegister(), peers=()),
        kind("n2", machine=CasRegister(), joins=True),
    ]
    clients = [Script(f"w{number}", writes_for_ever, "n1") for number in (1, 2)]
    learns_and_votes = ((("n1",), ("n2",)), (("n1", "n2"), ()))
    admin = Script("a1", changes, ("n1",), learns_and_votes)
    network = Network("uneven", default=Link(constant(0.01)))
    network.add_link("n1", "n2", Link(constant(0.05)))
    return World.of(*servers, *clients, admin, network=network)


def writes_for_ever(server: str) -> Iterator[Any]:
    """Write to `server` continuously."""
    while True:
        yield call(server, ClientRequest(Write(1)), timeout=0.1)


LATE_NEWS = simulated(
    seed=1,
    runs=1,
    until=2.0,
    faults=[
        at(1.52, Partition(["n1"], ["n3", "n4"])),
        at(1.52, Partition(["n1"], ["n2"]), lasting=0.335),
    ],
)


@slow
@bounded(by=LATE_NEWS, unknown_passes=True)
def leases_and_late_news(kind: type[RaftNode] = RaftNode) -> World:
    """n3 campaigns while n1 leads, and its vote request reaches n2 late.

    n2 has lost contact with n1 and regained it by then, and only its vote could elect n3. n1 still
    holds a lease confirmed by n2 and n5, and a client reads from it.
    """
    patience = {
        "n1": (0.15, 0.9),
        "n2": (0.165, 0.1651),
        "n3": (0.17, 0.1701),
        "n4": (0.16, 0.1601),
        "n5": (0.3, 0.4),
    }
    servers = [
        kind(name, machine=CasRegister(), lease_reads=True, election_seconds=seconds)
        for name, seconds in patience.items()
    ]
    clients = [
        Script("a1", makes_lead, 0.8, "n1", *NAMES),
        Script("r1", reads_on, 1.8, "n1", 10),
        Script("w1", writes_at, 1.8, "n3", 1),
    ]
    network = Network("uneven", default=Link(constant(0.0001)))
    network.add_link("n3", "n2", Link(constant(0.125)))
    network.add_link("n4", "n2", Link(constant(0.075)))
    return World.of(*servers, *clients, network=network)


LATE_ORDER = simulated(
    seed=1,
    runs=1,
    until=3.0,
    faults=[
        at(1.99, Clog("n1", "n2"), lasting=0.41),
        at(2.39, Partition(["n2", "n3"], ["n1"], one_way=True), lasting=0.6),
    ],
)


@bounded(by=LATE_ORDER, unknown_passes=True)
def leases_and_a_late_order(kind: type[RaftNode] = RaftNode) -> World:
    """The leader n1 has aborted a transfer to n2, but its `TimeoutNow` reaches n2 after all.

    The voters for n2 do not wait for n1's lease to expire, and n1 does not learn of the election.
    """
    names = NAMES[:3]

    def hands_over() -> Iterator[Any]:
        yield sleep(2.0)
        yield call("n1", TransferLeadership("n2"), timeout=0.5)

    servers = [kind(name, machine=CasRegister(), lease_reads=True) for name in names]
    clients = [
        Script("a1", makes_lead, 0.8, "n1", *names),
        Script("a2", hands_over),
        Script("r1", reads_on, 2.38, "n1", 20),
        Script("w1", writes_at, 2.4, "n2", 7),
    ]
    return in_datacenter(servers, *clients)


def makes_lead(wait: float, to: str, *servers: str) -> Iterator[Any]:
    """After `wait` seconds, ask each of `servers` to transfer leadership to the server `to`.

    Only the current leader among them complies.
    """
    yield sleep(wait)
    for server in servers:
        yield call(server, TransferLeadership(to), timeout=0.05)


reads_of_a_re_elected_leader_are_linearizable = slow(linearizable.over(a_second_time_in_office))
reads_by_lease_are_linearizable = slow(linearizable.over(leases_simulated))
reads_by_a_clock_that_is_behind_are_linearizable = linearizable.over(
    leases_of_a_clock_that_is_behind
)
reads_by_lease_are_linearizable_in_spite_of_late_news = linearizable.over(leases_and_late_news)

reads_by_lease_are_linearizable_in_spite_of_a_late_order = linearizable.over(
    leases_and_a_late_order
)


@eventually(five_simulated)
def every_command_gets_through(world: World) -> bool:
    """Once faults stop, a leader is elected and a majority follows it."""
    for leader in leaders_of(world):
        done = {name: leader.sessions.get(name, (0, None))[0] for name in ("c1", "c2")}
        followers = [each for each in servers_of(world) if each.commit_index == leader.commit_index]
        if done == {"c1": COMMANDS, "c2": COMMANDS} and len(followers) > len(NAMES) // 2:
            return True
    return False


@eventually(one_takes_in_another)
def a_server_gets_its_vote_though_there_is_always_more(world: World) -> bool:
    """Section 4.2.1: a learner that keeps up is promoted even if it lacks the latest commit."""
    return committed(world, "n1 n2")
