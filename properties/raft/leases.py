"""A Raft leader steps down when it hears no quorum, and its lease reads are never stale."""

from __future__ import annotations

from typing import Any

from happysim import (
    Crash,
    Link,
    Network,
    Partition,
    RaftNode,
    ReadRequest,
    Script,
    World,
    always,
    at,
    constant,
    monitor,
    reachable,
)
from happysim.suites.leader_churn import (
    READ,
    Text,
    TextIsLinearizable,
    reader_script,
    writer_script,
)
from properties.support.timed import NAMES, lasting


def led_by_the_first(kind: Any, **settings: Any) -> list[Any]:
    patience = {"n1": (0.15, 0.2), "n2": (0.3, 0.4), "n3": (0.5, 0.6)}
    return [kind(name, Text(), election_seconds=patience[name], **settings) for name in NAMES]


@lasting(4.0, at(1.0, Partition(["n2", "n3"], ["n1"], one_way=True)))
def a_leader_goes_deaf(kind: type[Any] = RaftNode) -> World:
    """The leader stops receiving from the others, but they and the clients still hear it."""
    clients = Script("a", writer_script, "a", NAMES), Script("b", writer_script, "b", NAMES[::-1])
    return World.of(*led_by_the_first(kind), *clients)


@always(a_leader_goes_deaf)
def it_leads_just_while_it_hears(world: World) -> bool:
    seconds = world.now / 10**9
    return seconds < 0.5 or 1.0 < seconds < 3.0 or world["n1"].is_leader == (seconds <= 1.0)


@lasting(
    5.0, at(0.1, Crash("n3"), lasting=2.9), at(3.0, Crash("n1")), at(3.0, Crash("n2"), lasting=0.1)
)
def a_lease_comes_before_a_commit(kind: type[RaftNode] = RaftNode) -> World:
    """n2 leads after a restart. n3 confirms that quickly, but is slow to receive the log."""
    servers = led_by_the_first(kind, lease_reads=True, max_entries=1, pipeline=False)
    clients = (
        Script("a", writer_script, "a", NAMES),
        Script("r", reader_script, ReadRequest(READ), "n2"),
    )
    return World.of(*servers, *clients, network=Network("wan", default=Link(constant(0.03))))


@monitor(a_lease_comes_before_a_commit)
class no_read_is_old(TextIsLinearizable):
    """No read is stale. A lease proves the leadership, but not what is committed."""


@reachable(a_lease_comes_before_a_commit)
def a_read_waits_in_spite_of_a_lease(world: World) -> bool:
    return bool(world["n2"].reads and world["n2"].lease_until)
