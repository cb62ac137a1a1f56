"""Nodes that thaw a field when it is first read, and log that read.

A tracked node is an instance of a subclass with an empty `__dict__` and a non-data descriptor for
each field. So only the first read of a field costs a call, and afterwards the `__dict__` holds
exactly the fields that were read or assigned. Any access to the node as a whole, such as `vars`
or `copy`, reads every field, and puts the node's name into the `__dict__` too.
"""

from __future__ import annotations

import inspect
from abc import ABCMeta
from collections.abc import Callable
from functools import wraps
from opcode import opmap
from types import FunctionType, GetSetDescriptorType
from typing import Any, Protocol

from happysim.model.node import Node
from happysim.sandbox.type_calls import View, redirect_type_calls

# With one of these, a class could reach its fields without the descriptors.
_HOOKS = ("__getattribute__", "__setattr__", "__delattr__", "__del__")
# These methods access the whole node.
_WHOLE_NODE_METHODS = (
    "__reduce_ex__",
    "__reduce__",
    "__getstate__",
    "__dir__",
    "__sizeof__",
    "__delattr__",
)

# Returns the real `__dict__` of a node, without reading anything.
fields_of: Callable[[Any], dict[str, Any]] = vars(Node)["__dict__"].__get__

# A method that takes only the node.
Helper = Callable[[Any], Any]


def can_track(kind: type[Node]) -> bool:
    """Return whether every access to a field of `kind` goes through the instance's `__dict__`."""
    members = _members(kind)
    fields = (type(members.get(name)) for name in ("name", *kind.happysim_fields))
    return (
        type(kind) in (type, ABCMeta)
        and type(members["__dict__"]) is GetSetDescriptorType
        and not any(name in members for name in _HOOKS)
        and not any(hasattr(each, "__get__") for each in fields)
    )


def _members(kind: type) -> dict[str, Any]:
    return {name: each for base in kind.__mro__[-2::-1] for name, each in vars(base).items()}


class FieldSource(Protocol):
    """Supplies a node's fields when a handler first reads them, and logs those reads.

    `state` has each field's value, frozen or numbered, and `reads` receives that by the index of
    each field that is read. `is_void` is set if the handler's result must be discarded, because an
    ordinary node could behave differently.
    """

    state: tuple[Any, ...]
    reads: dict[int, Any]
    is_void: bool


class TrackedField:
    """A descriptor that loads a field from `source` at its first read, and logs that read.

    `value` converts the field's frozen or numbered form in `source.state` to a fresh value.
    """

    def __init__(
        self, source: FieldSource, value: Callable[[Any], Any], name: str, index: int
    ) -> None:
        self._source, self._value, self._name, self._index = source, value, name, index

    def __get__(self, node: Any, owner: Any = None) -> Any:
        if node is None:
            return getattr(owner.__bases__[1], self._name)
        source, fields = self._source, fields_of(node)
        if "name" in fields:  # Then this field was deleted.
            source.is_void = True
        key = source.reads[self._index] = source.state[self._index]
        value = fields[self._name] = self._value(key)
        return value


class _Tracked(View):
    __slots__ = ()

    def __init_subclass__(cls) -> None:
        """Do nothing, so that `Node.__init_subclass__` does not run for a tracked class."""


def tracked_class(
    kind: type[Node],
    name: str,
    field: Callable[[str, int], object],
    wrap: Callable[[Helper], Helper] | None = None,
) -> Any:
    """Return a subclass of `kind` that logs field reads. Instantiate it with `object.__new__`.

    Args:
        kind: A class for which `can_track` holds.
        name: The name of the node. It is in the `__dict__` only after an access to the whole node.
        field: Returns the descriptor for the name and the index of a field.
        wrap: If given, it wraps each method that takes only the node and assigns nothing.
    """
    members = _members(kind)
    actions = kind.happysim_handlers.actions.values()
    redirect_type_calls([*members.values(), *(f for a in actions for f in (a.when, a.over) if f)])

    def whole(node: Any) -> Any:
        found = fields_of(node)
        if "name" not in found:
            ordered = {each: getattr(node, each) for each in ("name", *kind.happysim_fields)}
            ordered |= found
            found.clear()
            found.update(ordered)
        return node

    def of_whole(method: str) -> Callable[..., Any]:
        return lambda node, *arguments: getattr(kind, method)(whole(node), *arguments)

    namespace = {
        **{each: of_whole(each) for each in _WHOLE_NODE_METHODS},
        **{each: field(each, index) for index, each in enumerate(kind.happysim_fields)},
        **{
            each: wraps(member)(wrap(member))
            for each, member in members.items()
            if wrap and _is_helper(each, member)
        },
        "name": name,
        "__slots__": (),
        "__module__": kind.__module__,
        "__qualname__": kind.__qualname__,
        "__class__": property(lambda node: kind),
        "__dict__": property(lambda node: fields_of(whole(node))),
    }
    metaclass: Any = type(kind)
    return metaclass(kind.__name__, (_Tracked, kind), namespace)


def _is_helper(name: str, member: Any) -> bool:
    """Return whether `member` is a plain method that takes only the node and assigns nothing."""
    if type(member) is not FunctionType or name.startswith(("__", "happysim_")):
        return False
    code = member.__code__
    plain = inspect.CO_OPTIMIZED | inspect.CO_NEWLOCALS | inspect.CO_NESTED
    flags = code.co_flags & (inspect.CO_ASYNC_GENERATOR * 2 - 1)
    assigns = opmap["STORE_ATTR"] in code.co_code[::2]
    return code.co_argcount == 1 and not (code.co_kwonlyargcount or flags & ~plain or assigns)
