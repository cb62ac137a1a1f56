"""The invariants of `CRDTStore`."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from functools import reduce
from itertools import permutations
from typing import Any

from happysim.model.map_operations import Put
from happysim.protocols.crdt import (
    Add,
    Assign,
    CRDTStore,
    Decrement,
    Get,
    Increment,
    MVRegister,
    ORSet,
    Remove,
)
from happysim.protocols.crdt.codec import encode
from happysim.protocols.crdt.messages import COUNTER, REGISTER, SET, VALUES, Key
from happysim.protocols.crdt.replica import Replica, State
from happysim.worlds.world import World

# Returns the requests that a client makes, given its name.
Plan = Callable[[str], Sequence[Any]]


def states(store: CRDTStore) -> dict[Key, State]:
    """Return the replicated state of `store`, by key."""
    return {key: entry.state() for key, entry in store.entries.items()}


def all_equal(world: World) -> bool | str:
    """All stores have the same state."""
    first, *others = world.nodes(CRDTStore)
    mine = states(first)
    for store in others:
        for key in _differing(mine, states(store)):
            return f"{first.name} and {store.name} differ in the {key[0]} {key[1]!r}"
    return True


def _differing(one: dict[Key, State], other: dict[Key, State]) -> list[Key]:
    return sorted(key for key in one.keys() | other.keys() if one.get(key) != other.get(key))


# -- merging -------------------------------------------------------------------------------------


def merged(one: Replica, other: Replica) -> Replica:
    """Return a copy of `one` that has merged `other`."""
    made = one.copy()
    made.merge(other.state())
    return made


def _pairs(world: World) -> Iterator[tuple[str, Replica, Replica]]:
    """Yield (description, replica, replica) for each key that an ordered pair of stores shares."""
    for one, other in permutations(world.nodes(CRDTStore), 2):
        theirs = other.entries
        for key, mine in one.entries.items():
            if key in theirs:
                yield f"the {key[0]} {key[1]!r} of {other.name} into {one.name}", mine, theirs[key]


def commutative(world: World) -> bool | str:
    """Merging two stores gives the same state in either direction."""
    for what, mine, theirs in _pairs(world):
        one, other = merged(mine, theirs), merged(theirs, mine)
        if one.state() != other.state():
            return f"merging {what} gives {one!r}, but the other direction gives {other!r}"
    return True


def _dots(entry: Replica) -> set[tuple[str, int]]:
    """Return the identifiers of the adds in a set, or of the writes in a multi-value register."""
    _, _, kept = entry.state()
    if isinstance(entry, MVRegister):
        return {dot for dot, _ in kept}
    return {dot for _, dots in kept for dot in dots}


def _has_seen(entry: Replica, dot: tuple[str, int]) -> bool:
    return bool(dot[1] <= dict(entry.state()[1]).get(dot[0], 0))


def observed_remove(world: World) -> bool | str:
    """A remove or an overwrite cancels the updates that it has seen, and no others."""
    for what, mine, theirs in _pairs(world):
        if isinstance(mine, ORSet | MVRegister):
            own, kept = _dots(mine), _dots(merged(mine, theirs))
            for dot in sorted(_dots(theirs)):
                was_removed = _has_seen(mine, dot) and dot not in own
                if (dot in kept) == was_removed:
                    does = "restores the removed" if was_removed else "loses the"
                    return f"merging {what} {does} update {dot}"
    return True


# -- one store -----------------------------------------------------------------------------------


def monotonic(before: World, after: World) -> bool | str:
    """A store never forgets an update, including a remove, even in a crash."""
    for was, now in zip(before.nodes(CRDTStore), after.nodes(CRDTStore), strict=True):
        entries = now.entries
        for key, entry in was.entries.items():
            if key not in entries or (entry != entries[key] and not entry.leq(entries[key])):
                return f"{now.name} has forgotten an update of the {key[0]} {key[1]!r}"
    return True


def unique_replica_ids(world: World) -> bool | str:
    """Each replica has the id of its store, even if the store learned of its key by gossip."""
    for store in world.nodes(CRDTStore):
        for key, entry in store.entries.items():
            if entry.replica != store.replica_id:
                return f"{store.name} writes the {key[0]} {key[1]!r} as {entry.replica}"
    return True


def json_round_trip(world: World) -> bool | str:
    """A replica is unchanged by a round trip through JSON: 1 does not become "1"."""
    for store in world.nodes(CRDTStore):
        for entry in store.entries.values():
            copy = type(entry).from_dict(json.loads(json.dumps(entry.to_dict())))
            if copy != entry:
                return f"{entry!r} comes back from JSON as {copy!r}"
    return True


def gossip_continues(world: World) -> bool | str:
    """A store gossips for as long as a peer lacks one of its updates."""
    stores = world.nodes(CRDTStore)
    entries = {store.name: store.entries for store in stores}
    for store in stores:
        lacking = store.lacking
        if ("gossip" in store.timers) != bool(lacking):
            return f"{store.name} has the timers {store.timers}, but {len(lacking)} keys to send"
        if not store.is_up:
            continue
        for peer, theirs in entries.items():
            if peer == store.name:
                continue
            for key, entry in entries[store.name].items():
                if (peer, key) not in lacking and not (key in theirs and entry.leq(theirs[key])):
                    return f"{store.name} will not send the {key[0]} {key[1]!r}, which {peer} lacks"
    return True


# -- the clients' updates --------------------------------------------------------------------------


def _effect(update: Any) -> tuple[Key, Callable[[Any], Any]]:
    """Return the key of `update`, and a function from its old value to the expected new one."""

    def others(elements: Sequence[Any]) -> list[Any]:
        return [each for each in elements if encode(each) != encode(update.element)]

    effects: dict[type, tuple[str, Callable[[Any], Any]]] = {
        Increment: (COUNTER, lambda count: count + update.amount),
        Decrement: (COUNTER, lambda count: count - update.amount),
        Put: (REGISTER, lambda _: update.value),
        Assign: (VALUES, lambda _: (update.value,)),
        Add: (SET, lambda it: tuple(sorted([*others(it), update.element], key=encode))),
        Remove: (SET, lambda it: tuple(others(it))),
    }
    kind, change = effects[type(update)]
    return (kind, update.key), change


def _served(store: CRDTStore, plan: Plan) -> list[Any]:
    """Return the updates that `store` has applied. `plan(client)` lists a client's requests."""
    served = (each for client, count in store.served.items() for each in plan(client)[:count])
    return [each for each in served if not isinstance(each, Get)]


def exactly_once(world: World, plan: Plan) -> bool | str:
    """The merged counters of all stores include each served increment and decrement exactly once.

    `plan(client)` lists the requests of a client.
    """
    expected, held = dict[Key, int](), dict[Key, list[Replica]]()
    for store in world.nodes(CRDTStore):
        for key, change in map(_effect, _served(store, plan)):
            if key[0] == COUNTER:
                expected[key] = change(expected.get(key, 0))
        for key, entry in store.entries.items():
            held.setdefault(key, []).append(entry)
    for key in sorted(key for key in {*expected, *held} if key[0] == COUNTER):
        count = reduce(merged, held[key]).value if key in held else 0
        if count != expected.get(key, 0):
            return (
                f"together the stores count {count} for {key[1]!r}, but the updates that they "
                f"served add up to {expected.get(key, 0)}"
            )
    return True


def updates_take_effect(before: World, after: World, plan: Plan) -> bool | str:
    """An update changes the value at its store as it would in a sequential program.

    `plan(client)` lists the requests of a client.
    """
    for was, now in zip(before.nodes(CRDTStore), after.nodes(CRDTStore), strict=True):
        for client, count in now.served.items():
            update = plan(client)[count - 1]
            if count <= was.served.get(client, 0) or isinstance(update, Get):
                continue
            key, change = _effect(update)
            old, new = was.value(*key), now.value(*key)
            if encode(new) != encode(change(old)):
                return f"{update} changed the value at {now.name} from {old!r} to {new!r}"
            entry = now.entries.get(key)
            if isinstance(update, Add | Assign) and isinstance(entry, ORSet | MVRegister):
                earlier = was.entries.get(key)
                if earlier is not None and all(_has_seen(earlier, dot) for dot in _dots(entry)):
                    return f"{update} at {now.name} has no new identifier, so it can be cancelled"
    return True


def durability(world: World) -> bool | str:
    """A store has a record of each update that it has acknowledged to its client.

    The client of the store `a` is named `at_a`.
    """
    for store in world.nodes(CRDTStore):
        client = f"at_{store.name}"
        served = store.served.get(client, 0)
        for call in world.history.of(client)[served:]:
            if call.done and not isinstance(command := call.operation.command, Get):
                return f"{store.name} acknowledged {command}, but has no record of it"
    return True


def read_your_writes(world: World) -> bool | str:
    """A client that reads a key that no other client updates gets the result of its own updates."""
    for store in world.nodes(CRDTStore):
        expected: dict[Key, Any] = {}
        for call in world.history.of(f"at_{store.name}"):
            command = call.operation.command
            if not call.done or command.key != store.name:
                continue
            if not isinstance(command, Get):
                key, change = _effect(command)
                expected[key] = change(expected.get(key, 0 if key[0] == COUNTER else ()))
            elif call.result != (wanted := expected[command.kind, command.key]):
                return f"{call.client} wrote {wanted!r}, but {command} returned {call.result!r}"
    return True


def progress(world: World, plan: Plan) -> bool | str:
    """Each client has a response to all of its requests, which `plan(client)` lists."""
    for store in world.nodes(CRDTStore):
        client = f"at_{store.name}"
        done = sum(call.done for call in world.history.of(client))
        if done < len(plan(client)):
            return f"{client} has no response to {plan(client)[done]}"
    return True
