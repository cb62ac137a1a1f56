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
from happysim.content.snapshots.identity_use import TRUSTED
from happysim.content.snapshots.tree import Tree, address_of, constants_in
from happysim.content.snapshots.tree_builder import without_state
from happysim.sandbox.ownership import is_installed


class LeftBehind(NamedTuple):
    """The original `value` of a part, to which the global `name` leads.

    `is_changed` says whether the object seems to change its copy. It `is_of_template` if the whole
    object is a copy of a global, which a handler may name in order to adopt it again.
    """

    value: Any
    name: str
    is_changed: bool
    is_of_template: bool

    @property
    def has_identity(self) -> bool:
        """Whether it differs even from an unchanged copy."""
        return not is_value(self.value)


class Makers(NamedTuple):
    """The `code` that has created an object, as functions and classes, and its `bound` values."""

    code: tuple[Any, ...]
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
            factory = factory.__self__
        if not isinstance(factory, type | FunctionType):
            bound.append((type(factory).__name__, factory))
            factory = type(factory)
        roots = (Global(value, name, Way.CONSTRUCTOR) for name, value in bound)
        return cls((factory,), tuple(roots))

    @classmethod
    def of_call(cls, caller: FrameType, target: Any, node: Any) -> Makers:
        """Return those of a call of `adopt` on `target`, in a handler of `node` or with None.

        Closures are left out, because they may end with the step.
        """
        frames = [caller]
        while (outer := frames[-1].f_back) is not None and _is_users(outer):
            frames.append(outer)
        functions = [without_state(frame.f_code, frame.f_globals) for frame in frames]
        if type(target) is FunctionType:
            functions.append(without_state(target.__code__, target.__globals__))
        return cls((*functions, type(node)))


def _is_users(frame: FrameType) -> bool:
    package = str(frame.f_globals.get("__name__")).partition(".")[0]
    return package not in TRUSTED and not is_installed(frame.f_code.co_filename)


def left_behind(
    tree: Tree, held: HeldGlobals | None, parts: list[Any], makers: Makers
) -> tuple[LeftBehind, ...]:
    """Return those `parts` of a new object that are mutable, and of which it has only copies.

    `tree` and `held` are those of its snapshot.
    """
    classes = dict.fromkeys(value for value in constants_in(tree) if issubclass(type(value), type))
    near = global_objects(*classes, *makers.code)
    if near is None:
        return ()
    objects = ChainMap(near.current().objects, Walk(makers.bound, frozenset()).objects)
    shared = {address_of(original.value) for original in held.originals} if held else ()
    addresses = (address for address in map(address_of, parts) if address not in shared)
    copied = [objects[address] for address in addresses if address in objects]
    if not copied:
        return ()
    changes = ForeseenChanges(near, parts)
    is_of_template = copied[0].value is parts[0]
    return tuple(
        LeftBehind(found.value, found.name, changes.is_changed(found.value), is_of_template)
        for found in copied
        if not (is_value(found.value) and changes.is_fixed(found.value))
    )
