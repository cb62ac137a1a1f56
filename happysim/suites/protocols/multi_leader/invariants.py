"""The invariants of `MultiLeaderNode`."""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce
from itertools import permutations
from typing import Any

from happysim.protocols.multi_leader import (
    Context,
    Delete,
    Done,
    Found,
    Get,
    LastWriterWins,
    Merged,
    MultiLeaderNode,
    Put,
    Record,
    Siblings,
    Version,
)
from happysim.protocols.multi_leader.records import NOTHING, covers, has_seen, joined, newest
from happysim.worlds.world import World


def known(world: World, key: str) -> Record:
    """Return the record of `key` that results from merging those of all leaders."""
    return reduce(joined, (each.records.get(key, NOTHING) for each in world.nodes(MultiLeaderNode)))


def all_equal(world: World) -> bool | str:
    """All leaders have the same records."""
    first, *others = world.nodes(MultiLeaderNode)
    for leader in others:
        mine, theirs = first.records, leader.records
        for key in sorted(mine.keys() | theirs.keys()):
            if mine.get(key) != theirs.get(key):
                return f"{first.name} and {leader.name} differ in the key {key!r}"
    return True


def commutative(world: World) -> bool | str:
    """Merging the records of up to three leaders gives the same result in any order."""
    leaders = world.nodes(MultiLeaderNode)
    resolver = leaders[0].resolver

    def merged(one: Record, other: Record) -> Record:
        record = joined(one, other)
        return Record(record.seen, resolver.keep(record.versions))

    for key in sorted({key for leader in leaders for key in leader.records}):
        records = {leader.name: leader.records.get(key, NOTHING) for leader in leaders}
        ends: dict[frozenset[str], Record] = {}
        for order in permutations(records, min(len(records), 3)):
            end = reduce(merged, (records[name] for name in (*order, order[0])))
            if (first := ends.setdefault(frozenset(order), end)) != end:
                return f"the order of merges decides whether {key!r} ends as {first} or as {end}"
    return True


def anti_entropy_continues(world: World) -> bool | str:
    """If two live leaders differ, one of them keeps comparing Merkle trees with the other."""
    for one, other in permutations(world.nodes(MultiLeaderNode), 2):
        if ("anti-entropy" in one.timers) != bool(one.unsure):
            return f"{one.name} has the timers {one.timers}, but must compare {sorted(one.unsure)}"
        compares = other.name in one.unsure or one.name in other.unsure
        if one.is_up and other.is_up and not compares and one.records != other.records:
            return f"{one.name} and {other.name} differ, but neither will start anti-entropy"
    return True


def monotonic(before: World, after: World) -> bool | str:
    """A leader never forgets a write, even in a crash, and an overwritten one never returns."""
    for was, now in _leaders(before, after):
        for key, old in was.records.items():
            new = now.records.get(key, NOTHING)
            if not has_seen(new.seen, old.seen):
                return f"{now.name} had seen {old.seen} of {key!r}, but now only {new.seen}"
            for version in new.versions:
                if covers(old.seen, version.dot) and version not in old.versions:
                    return f"{version} of {key!r} came back at {now.name}"
    return True


def unique_dots(world: World) -> bool | str:
    """A leader keeps each own write that another has seen, so it never reuses a write's id."""
    for leader, other in permutations(world.nodes(MultiLeaderNode), 2):
        for key, record in other.records.items():
            own = tuple(dot for dot in record.seen if dot[0] == leader.name)
            if not has_seen(leader.records.get(key, NOTHING).seen, own):
                return f"{other.name} has seen {own[0]} of {key!r}, but {leader.name} has not"
    return True


# -- writes --------------------------------------------------------------------------------------


def _leaders(before: World, after: World) -> Iterator[tuple[MultiLeaderNode, MultiLeaderNode]]:
    return zip(before.nodes(MultiLeaderNode), after.nodes(MultiLeaderNode), strict=True)


def _newest_own(leader: MultiLeaderNode) -> int:
    return max((dict(each.seen).get(leader.name, 0) for each in leader.records.values()), default=0)


def exactly_once(before: World, after: World) -> bool | str:
    """A leader makes one write for each request that it serves, and none for a duplicate."""
    for was, now in _leaders(before, after):
        has_served = sum(now.served.values()) > sum(was.served.values())
        if has_served != (_newest_own(now) > _newest_own(was)):
            does = "served a request without a write" if has_served else "wrote without a request"
            return f"{now.name} {does}"
    return True


def no_lost_updates(before: World, after: World) -> bool | str:
    """A write replaces exactly the versions in its causal context, and nothing else removes one.

    Only the conflict resolver may drop other versions. This needs clients that never write one
    value, or delete one key, with two different contexts.
    """
    for was, now in _leaders(before, after):
        old_records, new_records = was.records, now.records
        for key in sorted(old_records.keys() | new_records.keys()):
            old = old_records.get(key, NOTHING)
            if old == new_records.get(key, NOTHING):
                continue
            expected = known(before, key).versions
            for version in new_records.get(key, NOTHING).versions:
                if version.dot[0] == now.name and not covers(old.seen, version.dot):
                    clients = [c for c, count in now.served.items() if count != was.served.get(c)]
                    request = _request_of(after, clients, key, version)
                    if request is None:
                        return f"{now.name} stored {version} of {key!r}, which nobody requested"
                    context = old.seen if request.context is None else request.context
                    if version.timestamp <= max(newest(context), newest(old.seen)):
                        return f"{version} of {key!r} is not newer than the writes that it has seen"
                    left = [each for each in expected if not covers(context, each.dot)]
                    expected = tuple(sorted([*left, version], key=lambda each: each.dot))
            keep = now.resolver.keep
            if wrong := _compare(key, keep(expected), keep(known(after, key).versions)):
                return wrong
    return True


def _request_of(
    world: World, clients: list[str], key: str, version: Version
) -> Put | Delete | None:
    for call in world.history.calls:
        request = call.operation
        if call.client.partition("~")[0] not in clients or getattr(request, "key", None) != key:
            continue
        if isinstance(request, Delete) and version.is_deleted:
            return request
        if isinstance(request, Put) and not version.is_deleted and request.value == version.value:
            return request
    return None


def _compare(key: str, expected: tuple[Version, ...], found: tuple[Version, ...]) -> str:
    for version in expected:
        if version not in found:
            return f"{version} of {key!r} is lost, but no write that had seen it replaced it"
    for version in found:
        if version not in expected:
            return f"{version} of {key!r} is current, although it was replaced"
    return ""


# -- responses to clients ------------------------------------------------------------------------


def _last_responses(world: World) -> Iterator[tuple[Any, Done | Found]]:
    """Yield each client's last request with its response, if that is a successful one."""
    for _, calls in world.history.lanes:
        if calls and isinstance(result := calls[-1].result, Done | Found):
            yield calls[-1].operation, result


def session_guarantees(world: World) -> bool | str:
    """A response reflects every write in the causal context of its request.

    That gives read-your-writes, monotonic reads and writes-follow-reads.
    """
    for request, response in _last_responses(world):
        context: Context = request.after if isinstance(request, Get) else request.context or ()
        if not has_seen(response.context, context):
            return f"{request} was answered from the older context {response.context}"
    return True


def durability(world: World) -> bool | str:
    """Each write that a response has shown to a client is still known to some leader."""
    for request, response in _last_responses(world):
        if not has_seen(known(world, request.key).seen, response.context):
            return f"{request} was answered with {response.context}, which no leader has any more"
    return True


def reads_show_siblings(world: World) -> bool | str:
    """A response shows each current version that its causal context lets the client overwrite.

    This is checked only for the built-in conflict resolvers, and for values that are frozensets.
    """
    resolver = world.nodes(MultiLeaderNode)[0].resolver
    if type(resolver) not in (Siblings, Merged, LastWriterWins):
        return True
    for request, response in _last_responses(world):
        values = response.value if isinstance(response.value, tuple) else [response.value]
        shown = frozenset[str]().union(*(each for each in values if isinstance(each, frozenset)))
        for version in resolver.keep(known(world, request.key).versions):
            is_owed = covers(response.context, version.dot) and not version.is_deleted
            if is_owed and not version.value <= shown:
                return f"the response to {request} covers {version}, but does not show it"
    return True
