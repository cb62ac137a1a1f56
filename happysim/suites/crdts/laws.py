"""The laws of CRDTs, as properties of the replicas in `replicas.py`.

The merge laws are checked on the states that replicas hold at the same time. States from different
executions would not do: they may use one identifier for two different updates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import wraps
from itertools import combinations, permutations, product
from typing import ParamSpec

from happysim.errors import HappysimError
from happysim.model.adopted import Saved
from happysim.suites.crdts.data_type import DataType
from happysim.suites.crdts.replicas import Operation, Replica
from happysim.worlds.world import World

_P = ParamSpec("_P")


def _law(function: Callable[_P, bool | str]) -> Callable[_P, bool | str]:
    """Decorate a CRDT law, so that an exception in user code is a violation and gets a trace."""

    @wraps(function)
    def law(*worlds: _P.args, **named: _P.kwargs) -> bool | str:
        try:
            return function(*worlds, **named)
        except HappysimError:
            raise
        except Exception as error:
            return f"the CRDT raised {type(error).__name__}: {error}"

    return law


def _states(world: World) -> tuple[DataType, dict[str, Saved]]:
    replicas = world.nodes(Replica)
    return replicas[0].data_type, {each.name: Saved.of(each.crdt) for each in replicas}


@_law
def commutative(world: World) -> bool | str:
    """merge(a, b) equals merge(b, a)."""
    crdt, states = _states(world)
    for (a, x), (b, y) in combinations(states.items(), 2):
        if differ := crdt.difference(crdt.merged(x, y), crdt.merged(y, x)):
            return f"merge({a}, {b}) gives {differ[0]}, but merge({b}, {a}) gives {differ[1]}"
    return True


@_law
def associative(world: World) -> bool | str:
    """merge(merge(a, b), c) equals merge(a, merge(b, c))."""
    crdt, states = _states(world)
    merged = crdt.merged
    items = states.items()
    triples = permutations(items, 3) if len(items) > 2 else product(items, repeat=3)
    for (a, x), (b, y), (c, z) in triples:
        if differ := crdt.difference(merged(merged(x, y), z), merged(x, merged(y, z))):
            return (
                f"merge(merge({a}, {b}), {c}) gives {differ[0]}, but "
                f"merge({a}, merge({b}, {c})) gives {differ[1]}"
            )
    return True


@_law
def idempotent(world: World) -> bool | str:
    """merge(a, a) equals a, and merging a state for a second time changes nothing."""
    crdt, states = _states(world)
    for a, x in states.items():
        if differ := crdt.difference(x, crdt.merged(x, x)):
            return f"{a} has {differ[0]}, but merge({a}, {a}) gives {differ[1]}"
    for (a, x), (b, y) in permutations(states.items(), 2):
        once = crdt.merged(x, y)
        if differ := crdt.difference(once, crdt.merged(once, y)):
            return f"merge({a}, {b}) gives {differ[0]}, but merging {b} again gives {differ[1]}"
    return True


@_law
def inflationary(before: World, after: World) -> bool | str:
    """An update moves a replica up in the lattice: merging its earlier state does not undo it."""
    for was, now in zip(before.nodes(Replica), after.nodes(Replica), strict=True):
        if now.updates > was.updates:
            crdt, updated = now.data_type, Saved.of(now.crdt)
            if differ := crdt.difference(updated, crdt.merged(updated, Saved.of(was.crdt))):
                return (
                    f"{now.name} has {differ[0]} after an update, but merging its own earlier "
                    f"state gives {differ[1]}"
                )
    return True


@_law
def concurrent_operations_commute(world: World) -> bool | str:
    """If either of two operations can arrive next at a replica, their order does not matter."""
    replicas = world.nodes(Replica)
    made = sum(each.updates for each in replicas)
    for replica in replicas:
        if made - len(replica.seen) < 2:
            continue
        seen, crdt = set(replica.seen), replica.data_type
        waiting: list[Operation] = [each.message for each in world.in_flight_to(replica.name)]
        ready = [each for each in waiting if each.id not in seen and seen.issuperset(each.after)]
        for one, other in combinations(ready, 2):
            state, x, y = Saved.of(replica.crdt), one.operation, other.operation
            orders = [crdt.applied(crdt.applied(state, p), q) for p, q in ((x, y), (y, x))]
            if differ := crdt.difference(*orders):
                return (
                    f"at {replica.name}, applying {x} and then {y} gives {differ[0]}, but the "
                    f"other order gives {differ[1]}"
                )
    return True


@_law
def strong_eventual_consistency(world: World) -> bool | str:
    """Replicas that have seen the same updates are equal."""
    pairs = combinations(world.nodes(Replica), 2)
    return _agree((one, other) for one, other in pairs if one.seen == other.seen)


@_law
def converges(world: World) -> bool | str:
    """Once every update has reached every replica, all replicas are equal."""
    first, *others = world.nodes(Replica)
    if any(each.seen != first.seen for each in others):
        return True
    return _agree((first, each) for each in others)


def _agree(pairs: Iterable[tuple[Replica, Replica]]) -> bool | str:
    for one, other in pairs:
        if differ := one.data_type.difference(Saved.of(one.crdt), Saved.of(other.crdt)):
            seen = f"the updates {', '.join(one.seen)}" if one.seen else "no updates"
            return (
                f"{one.name} and {other.name} have both seen {seen}, but {one.name} has "
                f"{differ[0]} and {other.name} has {differ[1]}"
            )
    return True
