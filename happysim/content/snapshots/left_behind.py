"""Finds the parts of a new object that come from globals, and of which it has only copies.

Its methods cannot look the originals up. A handler or a property may, and so may its constructor
after a restart.
"""

from __future__ import annotations

from collections import ChainMap
from functools import partial
from types import FrameType, FunctionType, MethodType
from typing import Any, NamedTuple

from happysim.content.snapshots.foreseen_changes import ForeseenChanges
from happysim.content.snapshots.global_objects import Global, Walk, Way, global_objects
from happysim.content.snapshots.held_globals import HeldGlobals, is_value
from happysim.content.snapshots.tree import Tree, address_of, constants_in
from happysim.content.snapshots.tree_builder import without_state
from happysim.sandbox.cpython import closure_of


class LeftBehind(NamedTuple):
    """The original `value` of a part, to which the global `name` leads.

    `is_changed` says whether the object seems to change its copy.
    """

    value: Any
    name: str
    is_changed: bool

    @property
    def has_identity(self) -> bool:
        """Whether it differs even from an unchanged copy."""
        return not is_value(self.value)


class Makers(NamedTuple):
    """The code that has created an object: `functions`, and the values that are `bound` to them."""

    functions: tuple[FunctionType, ...] = ()
    bound: tuple[Global, ...] = ()

    @classmethod
    def of_factory(cls, factory: Any) -> Makers:
        """Return those of the callable `factory`, which outlives the object."""
        bound: list[tuple[str, Any]] = []
        while isinstance(factory, partial):
            bound += (("partial", value) for value in factory.args)
            bound += factory.keywords.items()
            factory = factory.func
        if type(factory) is MethodType:
            bound.append((type(factory.__self__).__name__, factory.__self__))
            factory = factory.__func__
        functions = []
        if type(factory) is FunctionType:
            bound += closure_of(factory).items()
            functions.append(without_state(factory.__code__, factory.__globals__))
        roots = (Global(value, name, Way.CONSTRUCTOR) for name, value in bound)
        return cls(tuple(functions), tuple(roots))

    @classmethod
    def of_call(cls, caller: FrameType, target: Any) -> Makers:
        """Return those of a call of `adopt` on `target`, whose closure may end with the step."""
        own = without_state(caller.f_code, caller.f_globals)
        return cls((own, *cls.of_factory(target).functions))


def left_behind(
    tree: Tree, held: HeldGlobals | None, parts: list[Any], makers: Makers
) -> tuple[LeftBehind, ...]:
    """Return those `parts` of a new object that are mutable, and of which it has only copies.

    `tree` and `held` are those of its snapshot.
    """
    classes = dict.fromkeys(value for value in constants_in(tree) if issubclass(type(value), type))
    near = global_objects(*classes, *makers.functions)
    if near is None:
        return ()
    objects = ChainMap(near.current().objects, Walk(makers.bound, frozenset()).objects)
    shared = {address_of(original.value) for original in held.originals} if held else ()
    addresses = (address for address in map(address_of, parts) if address not in shared)
    copied = [objects[address] for address in addresses if address in objects]
    if not copied:
        return ()
    changes = ForeseenChanges(near, parts)
    return tuple(
        LeftBehind(found.value, found.name, changes.is_changed(found.value))
        for found in copied
        if not (is_value(found.value) and changes.is_fixed(found.value))
    )
