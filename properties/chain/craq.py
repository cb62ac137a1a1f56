"""CRAQ over small scenarios: every server serves reads, and they are still linearizable."""

from __future__ import annotations

from typing import Any

from happysim import (
    Get,
    KeyValue,
    Put,
    World,
    always,
    bounded,
    message,
    quiescent,
    reachable,
    together,
)
from happysim.protocols.chain import AskVersion, ChainServer, Update
from happysim.suites.protocols.chain import invariants
from properties.chain import safety as chain
from properties.chain.safety import READ, X1, X2, Watchdog, chain_of, client
from properties.support.sizes import slow
from properties.support.worlds import ask, no_copy_in_flight

Y1 = Update(Put("y", 1))

# -- scenarios ------------------------------------------------------------------------------------


@slow
def two_writes(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The head has two uncommitted writes of one key. A client reads there, then at the tail."""
    clients = [
        client("c1", ("n1", X1)),
        client("c2", ("n1", X2)),
        client("c3", ("n1", READ), ("n2", READ)),
    ]
    world = chain_of(2, *clients, kind=kind, reads="any", **options)
    return world.follow(*ask("c1", "n1"), *ask("c2", "n1"))


@message
class Clear:
    """Removes all keys."""


class Clearable(KeyValue):
    """A map with a command that affects every key."""

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        return ((), None) if operation == Clear() else super().apply(state, operation)

    def key(self, operation: Any) -> Any:
        return None if operation == Clear() else super().key(operation)


def all_keys_at_once(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """One client writes a key and then clears all keys, while another reads."""
    clients = [client("c1", ("n1", X1), ("n1", Update(Clear()))), client("c2", ("n1", READ))]
    return chain_of(2, *clients, kind=kind, reads="any", machine=Clearable(), **options)


@slow
def reads_down_the_chain(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", READ), ("n2", READ), ("n3", READ))]
    return chain_of(3, *clients, kind=kind, reads="any", **options)


def a_reader_is_taken_out(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The head n1 learns of its removal while a query waits there for the tail's version.

    n1 has a write that the tail n2 will never get, and n2 reuses its sequence number for another
    write.
    """
    clients = [
        client("c1", ("n1", X1)),
        client("c2", ("n1", READ), ("n2", READ)),
        client("c3", ("n2", Y1)),
    ]
    world = chain_of(2, *clients, Watchdog("dog", "n1"), kind=kind, reads="any", **options)
    return world.follow(
        *ask("c1", "n1"),
        *ask("c2", "n1"),
        "act dog report",
        "deliver dog -> master",
        "deliver master -> n1 CurrentChain",
        "deliver master -> n2 CurrentChain",
    )


@bounded(within=no_copy_in_flight)
def a_dirty_read_at_the_end(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """A query of an uncommitted key waits for the tail, and a server may lose a message."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", READ))]
    options = {"network": "unordered", "faults": chain.ONE_LOSS, **options}
    world = chain_of(2, *clients, kind=kind, reads="any", **options)
    return world.follow(*ask("c1", "n1"), *ask("c2", "n1"))


# -- invariants -----------------------------------------------------------------------------------


@always(two_writes)
def clean_keys_are_committed(world: World) -> bool | str:
    """A key that a server finds clean has the committed value."""
    return invariants.clean_keys_are_committed(world, Get("x"), Get("y"))


@quiescent(a_dirty_read_at_the_end)
def no_query_is_left(world: World) -> bool:
    return not any(server.asking for server in world.nodes(ChainServer))


linearizable = chain.linearizable.over(two_writes)
safety = together(two_writes, *chain.SAFETY, clean_keys_are_committed)
reading_down_the_chain = safety.over(reads_down_the_chain)
when_the_tail_fails = safety.over(chain.a_server_fails, victim="n3", reads="any")
when_a_reader_is_removed = safety.over(a_reader_is_taken_out)
when_a_server_joins = safety.over(chain.a_server_joins, reads="any")

# -- witnesses ------------------------------------------------------------------------------------


@reachable(two_writes)
def the_head_answers_a_clean_read(world: World) -> bool:
    """The client c3 reads the latest write at the head."""
    c3 = world.history.of("c3")
    return bool(c3) and c3[0].done and c3[0].result == 2


@reachable(two_writes)
def an_older_version_is_answered(world: World) -> bool:
    """The head has two versions of a key, and a client reads the older, committed one there."""
    c3 = world.history.of("c3")
    return bool(c3) and c3[0].done and c3[0].result == 1 and world["n1"].last == 2


def two_keys() -> World:
    clients = client("c1", ("n1", Y1)), client("c2", ("n1", READ))
    return chain_of(2, *clients, reads="any").follow(*ask("c1", "n1"))


@reachable(two_keys)
def a_clean_key_is_read_beside_a_dirty_one(world: World) -> bool:
    """The head serves x while y is dirty there, without a message to the tail."""
    asks_tail = any(isinstance(each.message, AskVersion) for each in world.in_flight)
    is_read = any(each.done for each in world.history.of("c2"))
    return is_read and not asks_tail and world["n1"].is_dirty(Get("y"))
