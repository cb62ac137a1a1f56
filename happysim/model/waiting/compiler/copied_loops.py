"""A `for` loop that waits, over an iterator that `loops.py` does not know, such as a generator.

Its items are copied when the loop begins, but Python would compute each when it is needed. Both
give the same if the iterator changes nothing, and if nothing changes that it reads. Otherwise the
loop is rejected.
"""

from __future__ import annotations

import gc
import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from types import CodeType, FunctionType, ModuleType
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import FreezeError
from happysim.model.host import Host
from happysim.model.node import own_fields
from happysim.model.waiting.compiler.loops import END, Items, exact
from happysim.model.waiting.compiler.values import is_mutable
from happysim.model.waiting.host import Misuse
from happysim.sandbox.cpython import ATOMS, closure_of, instructions, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode

# A longer iterator is probably endless.
_ITEMS_MAX = 10_000
# These read all their input when they are made.
_EAGER = (
    itertools.combinations,
    itertools.combinations_with_replacement,
    itertools.permutations,
    itertools.product,
)
# What these methods of a host do depends on the step in which they are called.
_OF_ONE_STEP = frozenset({"now", "send", "broadcast", "reply", "respond", "set_timer", "sync"})
_UNFREEZABLE = object()


@dataclass(frozen=True)
class Copied(Items):
    """The `items` of an iterator, and what it has read.

    `objects` pairs each mutable object with a copy, and `fields` the name of each field.
    """

    items: tuple[Any, ...]
    objects: tuple[tuple[Any, Any], ...]
    fields: tuple[tuple[str, Any], ...] = ()

    def item(self, index: int, node: Any, where: str) -> Any:
        for name, old in self.fields:
            if _frozen(getattr(node, name)) != freeze(old):
                raise _rejection(where, f"the field `{name}`, which it reads, has changed since")
        for value, old in self.objects:
            if _frozen(value) != freeze(old):
                kind = value.__class__.__name__
                raise _rejection(where, f"a {kind} that it reads has changed since")
        return self.items[index] if index < len(self.items) else END

    def shown(self) -> Any:
        return self.items


def items_of(iterable: Iterable[Any], node: Any, where: str, rebound: tuple[str, ...]) -> Any:
    """Return what the loop at `where` in a method of `node` saves for its `iterable`.

    The loop assigns the variables `rebound`, and functions of the method read them.
    """
    source = exact(iterable)
    if source is not None:
        return source
    iterator = iter(iterable)
    inputs = _Inputs(iterator, node)
    for function in inputs.functions:
        for name in filter(rebound.__contains__, function.__code__.co_freevars):
            raise _rejection(where, f"it reads `{name}`, which the loop assigns")
    names = sandboxed(None, inputs.names)
    if inputs.has_host and (uses := names & _OF_ONE_STEP):
        raise _rejection(where, f"it uses host.{min(uses)}")

    fields = own_fields(node) if inputs.functions else ()
    before = {name: _frozen(getattr(node, name)) for name in fields}
    items = tuple(itertools.islice(iterator, _ITEMS_MAX + 1))
    if len(items) > _ITEMS_MAX:
        raise Misuse(
            f"{where}: a `for` loop that waits copies its items, and this "
            f"{type(iterable).__name__} has more than {_ITEMS_MAX:,}; use a `while` loop"
        )
    for name, old in before.items():
        if _frozen(getattr(node, name)) != old:
            raise _rejection(where, f"it changes the field `{name}`")

    objects = _with_copies((value, value) for value in inputs.objects)
    read = [name for name in fields if name in names and inputs.has_node]
    copies = _with_copies((name, getattr(node, name)) for name in read)
    return Copied(items, objects, copies) if objects or copies else items


def detached(items: Items, owner: object) -> Copied:
    """Return a copy of `items`, whose container is inside an `owner` that no path leads into."""
    copy = _with_copies([(owner, owner)])
    if isinstance(items, Copied):
        return Copied(items.items, copy, items.fields)
    return Copied(tuple(items), copy)


def _rejection(where: str, problem: str) -> Misuse:
    return Misuse(
        f"{where}: a `for` loop that waits takes all items of this iterator at its start, but "
        f"{problem}; write `for ... in list(...)` if you want that, or else a `while` loop"
    )


def _frozen(value: Any) -> Frozen:
    try:
        return freeze(value)
    except FreezeError:
        return _UNFREEZABLE


def _with_copies(pairs: Iterable[tuple[Any, Any]]) -> tuple[tuple[Any, Any], ...]:
    """Return `pairs` with a copy of each second value, except for those that are not plain data."""
    frozen = [(key, _frozen(value)) for key, value in pairs]
    return tuple((key, thaw(value)) for key, value in frozen if value is not _UNFREEZABLE)


class _Inputs:
    """The mutable `objects` and the `functions` that an iterator holds."""

    def __init__(self, iterator: Iterator[Any], node: Any) -> None:
        self._node = node
        self.objects: list[Any] = []
        self.functions: list[FunctionType] = []
        self.has_node = False
        self.has_host = False
        seen = {id(iterator)}
        found: list[Any] = [iterator]
        for value in found:
            for part in self._enter(value):
                if type(part) not in ATOMS and id(part) not in seen:
                    seen.add(id(part))
                    found.append(part)

    def _enter(self, value: Any) -> Iterable[Any]:
        """Record `value`, and return its parts."""
        kind = type(value)
        if value is self._node:
            self.has_node = True
        elif isinstance(value, Host):
            self.has_host = True
        elif kind is FunctionType:
            self.functions.append(value)
            return [*closure_of(value).values(), *(value.__defaults__ or ())]
        elif is_mutable(kind) and _frozen(value) is not _UNFREEZABLE:
            self.objects.append(value)
        elif not isinstance(value, (type, ModuleType, CodeType, frozenset, *_EAGER)):
            return gc.get_referents(value)
        return ()

    def names(self) -> set[str]:
        """Return the attributes of variables that the user's code in the iterator may read."""
        if not self.functions:
            return set()
        functions = ReachableCode(self.functions, [self._node.__class__]).functions
        codes = (code for function in functions for code in nested_code(function.__code__))
        return {name for code in codes for name in _attributes_of_variables(code)}


def _attributes_of_variables(code: CodeType) -> Iterator[str]:
    """Yield `table` for `self.table.items()`, and not `items`, which may be a field too."""
    steps = [step for step in instructions(code) if step.opname != "EXTENDED_ARG"]
    for previous, step in itertools.pairwise(steps):
        is_attribute = step.opname in ("LOAD_ATTR", "LOAD_METHOD")
        if is_attribute and previous.opname != "LOAD_ATTR":
            yield step.argval
