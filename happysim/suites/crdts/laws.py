"""The laws of CRDTs, as properties of the replicas in `replicas.py`.

The merge laws are checked on the states that replicas hold at the same time. States from different
executions would not do: they may use one identifier for two different updates. The equations
themselves are in `equations.py`.
"""

from __future__ import annotations

import enum
import traceback
from collections.abc import Callable, Iterable, Iterator
from functools import wraps
from itertools import combinations
from pathlib import Path
from typing import ParamSpec

from happysim.content.freeze import Frozen, freeze
from happysim.errors import HappysimError
from happysim.model.adoption.adopted import Saved
from happysim.model.note import Note, doubt, unexplored
from happysim.sandbox.panics import exception_or_panic
from happysim.search.convergence.notes import UNCOMPARED
from happysim.spec.property import Property
from happysim.spec.property_marks import ACCESSED
from happysim.suites.crdts import equations
from happysim.suites.crdts.data_type import DataType
from happysim.suites.crdts.replicas import Operation, Replica, data_type_of
from happysim.worlds.world import World

_P = ParamSpec("_P")


class Law(enum.Enum):
    """What a CRDT suite checks. Each value but the last is the name of a function below."""

    COMMUTATIVE = "commutative"
    ASSOCIATIVE = "associative"
    IDEMPOTENT = "idempotent"
    INFLATIONARY = "inflationary"
    OPERATIONS_COMMUTE = "concurrent_operations_commute"
    CONSISTENCY = "strong_eventual_consistency"
    CONVERGES = "converges"
    NO_EXCEPTION = "no_handler_raises"


def law_of(prop: Property) -> Law | None:
    """Return the law that `prop` states, or None if it is not a member of a CRDT suite."""
    function = getattr(prop.function, "__wrapped__", prop.function)
    return Law(function.__name__) if getattr(function, "__module__", "") == __name__ else None


def _law(function: Callable[_P, bool | str]) -> Callable[_P, bool | str]:
    """Decorate a CRDT law, so that an exception in user code is a violation and gets a trace."""

    @wraps(function)
    def law(*worlds: _P.args, **named: _P.kwargs) -> bool | str:
        try:
            return function(*worlds, **named)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            *_, (frame, line) = traceback.walk_tb(error.__traceback__)
            place = (
                f"{frame.f_code.co_qualname}, {Path(frame.f_code.co_filename).name}, line {line}"
            )
            return f"the CRDT raised {type(error).__name__}: {error} (in {place})"

    ACCESSED.put(law, _value_of)
    return law


def _value_of(replica: Replica) -> dict[str, Frozen]:
    """Return the value of `replica` for a diagram, or nothing if it cannot be read or frozen."""
    try:
        return {"value": freeze(Saved.of(replica.crdt).read(replica.data_type.definition.value))}
    except exception_or_panic():  # A law that reads the value reports its exception.
        return {}


def _states(world: World) -> tuple[DataType, dict[str, Saved]]:
    replicas = world.nodes(Replica)
    return replicas[0].data_type, {each.name: Saved.of(each.crdt) for each in replicas}


@_law
def commutative(world: World) -> bool | str:
    """merge(a, b) equals merge(b, a)."""
    return equations.commutativity(*_states(world)) or True


@_law
def associative(world: World) -> bool | str:
    """merge(merge(a, b), c) equals merge(a, merge(b, c))."""
    return equations.associativity(*_states(world)) or True


@_law
def idempotent(world: World) -> bool | str:
    """merge(a, a) equals a, and merging a state for a second time changes nothing."""
    return equations.idempotence(*_states(world)) or True


@_law
def inflationary(before: World, after: World) -> bool | str:
    """An update moves a replica up in the lattice: merging its earlier state does not undo it."""
    for was, now in zip(before.nodes(Replica), after.nodes(Replica), strict=True):
        if now.updates > was.updates:
            earlier, updated = Saved.of(was.crdt), Saved.of(now.crdt)
            return equations.inflation(now.data_type, now.name, earlier, updated) or True
    return True


@_law
def concurrent_operations_commute(world: World) -> bool | str:
    """If either of two operations can arrive next at a replica, their order does not matter."""
    replicas = world.nodes(Replica)
    made = sum(each.updates for each in replicas)
    for replica in replicas:
        if made - len(replica.seen) < 2:
            continue
        seen, state = set(replica.seen), Saved.of(replica.crdt)
        waiting: list[Operation] = [each.message for each in world.in_flight_to(replica.name)]
        ready = [e.operation for e in waiting if e.id not in seen and seen.issuperset(e.after)]
        if reason := equations.commutation(replica.data_type, replica.name, state, ready):
            return reason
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
        if differ := one.data_type.disagreement(Saved.of(one.crdt), Saved.of(other.crdt)):
            seen = f"the updates {', '.join(one.seen)}" if one.seen else "no updates"
            return (
                f"{one.name} and {other.name} have both seen {seen}, but {one.name} has "
                f"{differ[0]} and {other.name} has {differ[1]}"
            )
    return True


def _uncompared_doubts(world: World) -> Iterator[Note]:
    """Yield a doubt for each part of the values that has differed, although `==` was true."""
    answer = "give a value= that returns plain data: with that part if it must agree, else without"
    for part in sorted(data_type_of(world).uncompared):
        text = f"replicas with the same updates differ in `{part}`, which their == ignores"
        yield doubt(unexplored(text), answer)


UNCOMPARED.put(strong_eventual_consistency, _uncompared_doubts)
UNCOMPARED.put(converges, _uncompared_doubts)
