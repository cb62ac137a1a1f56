"""Exhaustive searches of multi-leader replication, with the invariants of `suites.multi_leader`.

Safety is checked on a duplicating network, and convergence where each message arrives once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from happysim import (
    Faults,
    Script,
    World,
    always,
    bounded,
    call,
    invariants,
    quiescent,
    reachable,
    step_always,
)
from happysim.protocols.multi_leader import (
    Delete,
    Found,
    Get,
    LastWriterWins,
    Leaf,
    MultiLeaderNode,
    NotYet,
    Push,
    Put,
    Siblings,
)
from happysim.protocols.multi_leader.records import NOTHING
from happysim.suites import Suite
from happysim.suites.clients import send_requests
from happysim.suites.protocols.gossip_stores import in_flight_at_most
from happysim.suites.protocols.multi_leader import invariants as multi_leader_invariants
from happysim.suites.protocols.multi_leader.suite import REPLICATION
from properties.support.sizes import sized, slow
from properties.support.worlds import NETWORKS, ask, impatient

# Keyed by the names that traces use.
RESOLVERS: dict[str, Any] = {"siblings": Siblings(), "last writer wins": LastWriterWins()}
LWW = {"resolver": "last writer wins"}
READ = Get("k")


def reads_elsewhere(first: str, second: str, write: Any) -> Iterator[Any]:
    """Send `write` to the leader `first`, and then read its key at `second` and at `first`.

    Each read passes on the causal context of the previous response.
    """
    done = yield call(first, write)
    answer = yield call(second, Get(write.key, after=done.context))
    if isinstance(answer, Found):
        yield call(first, Get(write.key, after=answer.context))


def reads_then_writes(leader: str, other: str, key: str, value: Any) -> Iterator[Any]:
    """Read `key` at `leader`, and write `value` at `other` with the causal context of that read."""
    found = yield call(leader, Get(key))
    yield call(other, Put(key, value, found.context))


def writes_twice(leader: str, key: str, first: Any, second: Any) -> Iterator[Any]:
    """Write the value `first` with an empty causal context, then `second` with the response's."""
    done = yield call(leader, Put(key, first, context=()))
    yield call(leader, Put(key, second, done.context))


def leaders_and_clients(
    requests: dict[str, tuple[Any, ...]],
    *clients: Script,
    leaders: tuple[str, ...] = ("a", "b"),
    kind: type[MultiLeaderNode] = MultiLeaderNode,
    resolver: str = "siblings",
    network: str = "duplicating",
    faults: Faults | None = None,
) -> World:
    """Return a world of `leaders` and `clients`, plus clients that send `requests`, by leader name.

    The client that sends requests to the leader a is named at_a.
    """
    scripts = [
        Script(f"at_{leader}", send_requests, *((leader, each) for each in asked))
        for leader, asked in requests.items()
    ]
    return World.of(
        *(kind(name, RESOLVERS[resolver], tree_depth=1) for name in leaders),
        *scripts,
        *clients,
        network=NETWORKS[network](),
        faults=faults,
    )


def losing(drops: int, *leaders: str) -> Faults:
    """Return a budget of `drops` among `leaders` only, because the clients do not retry."""
    return Faults(drops=drops, droppable=leaders)


def one_per_link(world: World) -> bool:
    """State constraint: each link has at most one push and one anti-entropy message."""
    sent = [each for each in world.in_flight if isinstance(each.message, REPLICATION)]
    links = Counter((each.source, each.target, isinstance(each.message, Push)) for each in sent)
    return all(number == 1 for number in links.values())


# -- scenarios ------------------------------------------------------------------------------------


@bounded(max_depth=14)
def two_writes(kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "siblings") -> World:
    """Both leaders write one key, possibly concurrently, and then a writes it again."""
    requests = {"a": (Put("k", "x"), Put("k", "z")), "b": (Put("k", "y"),)}
    return leaders_and_clients(requests, kind=kind, resolver=resolver)


@bounded(max_depth=14)
def a_key_is_deleted(
    kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "siblings"
) -> World:
    requests = {"a": (Put("k", "x"),), "b": (Delete("k"), READ)}
    return leaders_and_clients(requests, kind=kind, resolver=resolver)


@bounded(max_depth=14)
def a_context_is_old(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """The client c reads a key and overwrites what it read. Another write may come in between."""
    c = Script("c", reads_then_writes, "a", "a", "k", "y")
    return leaders_and_clients({"a": (Put("k", "x", context=()),)}, c, kind=kind)


@bounded(max_depth=14)
def a_client_goes_on(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """The client c writes a key twice, the second time with the first response's causal context.

    Another client writes the same key concurrently.
    """
    c = Script("c", writes_twice, "a", "k", "y", "z")
    return leaders_and_clients({"a": (Put("k", "x", context=()),)}, c, kind=kind)


@slow
@bounded(max_depth=6)
def a_writer_has_read_elsewhere(
    kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "last writer wins"
) -> World:
    """The client c has read the value x at leader a, and overwrites it at b, whose clock lags.

    A third leader writes z, with a timestamp in between. The clock of a is ahead because it has
    accepted writes of other keys.
    """
    c = Script("c", reads_then_writes, "a", "b", "k", "y")
    requests = {"a": (Put("m", 1), Put("m", 2), Put("k", "x")), "d": (Put("m", 1), Put("k", "z"))}
    world = leaders_and_clients(
        requests,
        c,
        leaders=("a", "b", "d"),
        kind=kind,
        resolver=resolver,
        network="unordered",
    )
    for leader in "aad":
        world = world.follow(*ask(f"at_{leader}", leader), f"deliver {leader} -> at_{leader}")
    return world.follow(*ask("at_a", "a"), *ask("c", "a"), "deliver a -> c")


@bounded(max_depth=14)
def a_client_moves(
    kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "siblings"
) -> World:
    """c writes at a, reads at b, and reads at a again. Another client writes at b."""
    c = Script("c", reads_elsewhere, "a", "b", Put("k", "x"))
    return leaders_and_clients({"b": (Put("k", "y"),)}, c, kind=kind, resolver=resolver)


@slow
@bounded(within=one_per_link)
def two_writes_and_a_loss(
    kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "siblings", drops: int = 1
) -> World:
    """Two writes to one key, and a lost message."""
    requests = {"a": (Put("k", "x"),), "b": (Put("k", "y"),)}
    return leaders_and_clients(
        requests, kind=kind, resolver=resolver, network="unordered", faults=losing(drops, "a", "b")
    )


@slow
@bounded(within=one_per_link)
def two_keys(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """Two keys in different leaves of the Merkle tree are written, and one message may be lost."""
    requests = {"a": (Put("k", "x"), Put("m", "x"))}
    return leaders_and_clients(requests, kind=kind, network="unordered", faults=losing(1, "a", "b"))


@slow
@bounded(within=one_per_link, max_depth=sized(12, None))
def a_leader_restarts(
    kind: type[MultiLeaderNode] = MultiLeaderNode, resolver: str = "siblings"
) -> World:
    """One leader may crash, lose unsynced writes, and restart."""
    requests = {"a": (Put("k", "x"),), "b": (Put("k", "y"),)}
    faults = Faults(crashes=1, unsynced_loss=True)
    return leaders_and_clients(
        requests, kind=kind, resolver=resolver, network="unordered", faults=faults
    )


@slow
@bounded(within=one_per_link)
def a_call_times_out() -> World:
    """Each leader gets a write. a may crash, and its client may then get no response."""
    writer = Script("at_a", impatient, "a", Put("k", "x"))
    faults = Faults(crashes=1, crashable=("a",), unsynced_loss=True)
    return leaders_and_clients({"b": (Put("k", "y"),)}, writer, network="unordered", faults=faults)


@bounded(within=one_per_link)
def a_leader_keeps_news_to_itself(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """The push of a's write to b is lost, and a may crash before anti-entropy repairs that."""
    faults = Faults(crashes=1, drops=1, crashable=("a",))
    requests = {"a": (Put("k", "x"),)}
    world = leaders_and_clients(requests, kind=kind, network="unordered", faults=faults)
    return world.follow(*ask("at_a", "a"), "drop a -> b Push")


@slow
@bounded(within=in_flight_at_most(2, REPLICATION))
def three_leaders(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """Three leaders, one write, and one lost message."""
    return leaders_and_clients(
        {"a": (Put("k", "x"),)},
        leaders=("a", "b", "c"),
        kind=kind,
        network="unordered",
        faults=losing(1, "a", "b", "c"),
    )


# -- invariants -----------------------------------------------------------------------------------

converges = slow(
    invariants.converges(two_writes_and_a_loss, value="records", updates=send_requests)
)
converges_after_a_restart = invariants.converges(a_call_times_out, value="records", updates=Put)
no_lost_updates = step_always(two_writes)(multi_leader_invariants.no_lost_updates)
monotonic = step_always(two_writes)(multi_leader_invariants.monotonic)
exactly_once = step_always(two_writes)(multi_leader_invariants.exactly_once)
unique_dots = always(two_writes)(multi_leader_invariants.unique_dots)
commutative = always(two_writes)(multi_leader_invariants.commutative)
anti_entropy_continues = always(two_writes)(multi_leader_invariants.anti_entropy_continues)
session_guarantees = always(a_client_moves)(multi_leader_invariants.session_guarantees)


@always(a_context_is_old)
def only_shown_versions_are_replaced(world: World) -> bool | str:
    """Versions that the client c has not read survive its write, as concurrent siblings."""
    served = world["a"].served
    written = {
        each.operation.value
        for name, calls in world.history.lanes
        for each in calls[: served.get(name, 0)]
        if isinstance(each.operation, Put)
    }
    shown = {value for each in world.history.of("c") if each.done for value in each.result.value}
    current = {version.value for version in multi_leader_invariants.known(world, "k").versions}
    lost = written - shown - current
    return not lost or f"{sorted(lost)} are lost, and c, which wrote, was not shown them"


@quiescent(two_writes_and_a_loss, drops=0, **LWW)
def one_write_wins(world: World) -> bool:
    return values_at(world, "a") == values_at(world, "b") in (["x"], ["y"])


def values_at(world: World, name: str) -> list[Any]:
    return [each.value for each in world[name].records.get("k", NOTHING).versions]


# -- reachable states -----------------------------------------------------------------------------


@reachable(two_writes)
def concurrent_writes_are_siblings(world: World) -> bool:
    return values_at(world, "b") == ["x", "y"]


@reachable(two_writes)
def a_later_write_replaces_both(world: World) -> bool:
    return values_at(world, "b") == ["z"] and ("b", 1) in world["b"].records["k"].seen


@reachable(a_key_is_deleted)
def a_deleted_key_reads_as_absent(world: World) -> bool:
    return any(each.result == Found((), (("a", 1), ("b", 2))) for each in world.history.of("at_b"))


@reachable(a_client_moves)
def a_leader_that_is_behind_says_so(world: World) -> bool:
    return any(isinstance(each.result, NotYet) for each in world.history.of("c"))


@reachable(a_client_moves)
def a_client_reads_its_write_elsewhere(world: World) -> bool:
    calls = world.history.of("c")
    return len(calls) > 2 and calls[2].done and calls[1].result.value == ("x", "y")


@slow
@reachable(two_writes_and_a_loss)
def anti_entropy_reaches_a_leaf(world: World) -> bool:
    return any(isinstance(each.message, Leaf) for each in world.in_flight)


@reachable(two_writes_and_a_loss, drops=0, **LWW)
def known_limit_the_last_writer_wins_over_a_concurrent_write(world: World) -> bool:
    return values_at(world, "a") == ["y"] and world["a"].records["k"].seen == (("a", 1), ("b", 1))


others = Suite(
    "multi_leader",
    [
        each.over(scenario, f"{each.name}[{name}]", **arguments)
        for name, scenario, arguments, properties in (
            ("delete", a_key_is_deleted, {}, (no_lost_updates, monotonic)),
            ("second_write", a_client_goes_on, {}, (only_shown_versions_are_replaced,)),
            ("3_nodes_lww", a_writer_has_read_elsewhere, {}, (commutative, monotonic)),
            (
                "lww",
                two_writes_and_a_loss,
                {"drops": 0, **LWW},
                (converges, anti_entropy_continues),
            ),
            ("crash", a_leader_restarts, {}, (monotonic, unique_dots)),
            ("drop_and_crash", a_leader_keeps_news_to_itself, {}, (converges,)),
            ("2_keys", two_keys, {}, (converges,)),
            ("3_nodes", three_leaders, {}, (converges,)),
        )
        for each in properties
    ],
)
