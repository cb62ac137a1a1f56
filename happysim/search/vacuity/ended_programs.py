"""Finds properties that pass because `is_up` is false of a program that has ended.

`not p.is_up or CHECK` skips its check in the final states, which may be the only ones that matter.
Such a property is evaluated again as if ended programs were up, and the two results are compared.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from happysim.model.node import Node
from happysim.search.vacuity.sources import attributes_read_by, is_users
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.witness import Witness
from happysim.worlds.world import World

_LACK = (
    "it skips a check because `is_up` is false of a program that has ended (write `p.is_up or "
    "p.is_done`, or `p.is_up and not p.is_done` to skip it on purpose)"
)
# Reading only these checks nothing about a node, a program or a world. `Property.ask` itself reads
# `tables`, once any program of this process has drawn an id.
_STATUS = frozenset({"is_up", "is_done", "name", "names", "tables"})
# Among the reads, this says that an ended program was taken for one that is up.
_HAS_ENDED = "", "has ended"


class _Evaluation(NamedTuple):
    passes: bool
    reads: set[tuple[str, str]]


def ended_program_witnesses(prop: Property) -> Iterator[Witness]:
    """Yield the conditions under which the invariant `prop` is vacuous through `is_up`."""
    is_invariant = prop.sort in (Sort.ALWAYS, Sort.QUIESCENT)
    if is_invariant and is_users(prop.function) and "is_up" in attributes_read_by(prop.function):
        # The skipped check would fail, or no check ever runs.
        yield Witness(partial(_fails, prop), _LACK, True, partial(_would_fail, prop))
        yield Witness(partial(_checks, prop), _LACK, True, partial(_would_check_more, prop))


def _fails(prop: Property, world: World) -> bool:
    return _applies(prop, world) and not _evaluate(prop, world).passes


def _checks(prop: Property, world: World) -> bool:
    if not _applies(prop, world):
        return False
    real = _evaluate(prop, world)
    return bool(real.reads) or not real.passes


def _would_fail(prop: Property, world: World) -> bool:
    return _applies(prop, world) and not all(each.passes for each in _both(prop, world))


def _would_check_more(prop: Property, world: World) -> bool:
    if not _applies(prop, world):
        return False
    real, pretended = _both(prop, world)
    return not real.passes or bool(pretended.reads - real.reads - {_HAS_ENDED})


def _both(prop: Property, world: World) -> tuple[_Evaluation, _Evaluation]:
    """Evaluate `prop` in `world` as it is, and as if its ended programs were up."""
    pretended = _evaluate(prop, world, are_ended_up=True)
    return _evaluate(prop, world) if _HAS_ENDED in pretended.reads else pretended, pretended


def _applies(prop: Property, world: World) -> bool:
    return prop.sort is Sort.ALWAYS or prop.applies_to(world)


def _evaluate(prop: Property, world: World, are_ended_up: bool = False) -> _Evaluation:
    reads: set[tuple[str, str]] = set()
    try:
        passes = prop.ask(prop.function, _LoggedWorld(world, reads, are_ended_up)) is None
    except PropertyError:
        # The property itself reports its errors. It need not be defined for an ended program.
        return _Evaluation(True, {("", "an error")} | reads & {_HAS_ENDED})
    return _Evaluation(passes, reads)


class _Logged:
    """Forwards to a view, and adds the name of each attribute that is read to `reads`."""

    def __init__(self, inner: Any, reads: set[tuple[str, str]], are_ended_up: bool) -> None:
        self._inner, self._reads, self._are_ended_up = inner, reads, are_ended_up

    __class__ = property(lambda self: self._inner.__class__)

    def __getattr__(self, name: str) -> Any:
        if name not in _STATUS:
            self._reads.add((getattr(self._inner, "name", ""), name))
        pretends = name == "is_up" and self._are_ended_up and not isinstance(self._inner, Node)
        if pretends and not self._inner.is_up and self._inner.is_done:
            self._reads.add(_HAS_ENDED)
            return True
        return getattr(self._inner, name)


class _LoggedWorld(_Logged):
    def __getitem__(self, name: str) -> _Logged:
        return _Logged(self._inner[name], self._reads, self._are_ended_up)

    def __contains__(self, name: object) -> bool:
        return name in self._inner

    def node(self, kind: type[Node], name: str) -> _Logged:
        return _Logged(self._inner.node(kind, name), self._reads, self._are_ended_up)

    def nodes(self, kind: type[Node] = Node) -> tuple[_Logged, ...]:
        return tuple(self[each.name] for each in self._inner.nodes(kind))
