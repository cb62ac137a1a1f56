"""Lets a replay skip node fields that were added after the trace was saved.

A protocol may gain a field at any time, and users' traces of its variants must keep working. The
other fields, the messages and the faults must still match the trace.

A trace of version 1 names every field of the initial state. A later one has two checksums of the
fields that it omits. The new fields are those whose removal restores the sums: see
`file/initial_state.py`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import reduce
from itertools import combinations

from happysim.content.describe import digest
from happysim.trace.file.format import DIGITS, Step, Trace
from happysim.trace.file.initial_state import PRIME, Field, checksum, fields_of, is_of_engine
from happysim.worlds.state_texts import state_texts
from happysim.worlds.world import World

# Meet in the middle: two subsets of this size find up to twice as many new fields. Larger ones
# would take too long.
_HALF = 3

_Sums = tuple[int, int]


def new_fields(trace: Trace, world: World) -> frozenset[str]:
    """Return the fields of `world`, such as `n1.log`, that the trace's initial state lacked.

    For a trace with checksums, none is found if anything else has changed too.
    """
    recorded = {name for name, _ in trace.first.changed}
    others = [each for each in fields_of(world) if each.name not in recorded]
    own = [each for each in others if not is_of_engine(each)]
    if trace.defaults:
        kinds = _left_over(own, _minus(_sums(others), _parts(trace.defaults)))
        own = [each for each in own if each.declared in kinds]
    return frozenset(each.name for each in own)


def _left_over(fields: Iterable[Field], total: _Sums) -> tuple[str, ...]:
    """Return the names of a few of `fields` whose checksums add up to `total`; empty if none do.

    A field of a class is taken for all nodes of that class together.
    """
    by_kind: dict[str, list[Field]] = {}
    for each in fields:
        by_kind.setdefault(each.declared, []).append(each)
    sums = {kind: _sums(found) for kind, found in by_kind.items()}
    sets: dict[_Sums, tuple[str, ...]] = {}
    for size in range(_HALF + 1):
        for kinds in combinations(sums, size):
            sets.setdefault(reduce(_plus, (sums[kind] for kind in kinds), (0, 0)), kinds)
    for one, kinds in sets.items():
        rest = sets.get(_minus(total, one))
        if rest is not None and not set(rest) & set(kinds):
            return (*kinds, *rest)
    return ()


def _sums(fields: Iterable[Field]) -> _Sums:
    return _parts(checksum(fields))


def _parts(text: str) -> _Sums:
    return int(text[:8], 16), int(text[8:], 16)


def _plus(one: _Sums, other: _Sums) -> _Sums:
    return (one[0] + other[0]) % PRIME, (one[1] + other[1]) % PRIME


def _minus(one: _Sums, other: _Sums) -> _Sums:
    return (one[0] - other[0]) % PRIME, (one[1] - other[1]) % PRIME


def is_as_recorded(step: Step, world: World, new: Collection[str] = ()) -> bool:
    """Return whether `world` matches the digest recorded after `step`, ignoring `new` fields."""
    if step.digest in ("?", world.digest()[:DIGITS]):
        return True
    return bool(new) and step.digest == digest("\n".join(_lines(world, new)))[:DIGITS]


def _lines(world: World, new: Collection[str]) -> list[str]:
    """Return the text of `world` as `World.lines` does, without the fields in `new`."""
    tables, found, shown = world.tables, [], 0
    for slot, name in enumerate(tables.names):
        state = tables.state(slot, world.cells[slot])
        shown += len(tables.state_text(slot, state))
        without = {each.removeprefix(f"{name}.") for each in new if each.startswith(f"{name}.")}
        texts = state_texts(tables.processes[slot], tables.states[slot].values[state], without)
        found += [f"{name}.{field} = {text}" for field, text in texts]
    return found + world.lines()[shown:]
