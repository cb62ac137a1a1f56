"""Builds the class of a node's read-only views, for a search and for a simulation.

It is a subclass of the node's class in which each field is a descriptor that logs the read. So
Python itself provides `isinstance`, `match`, `super()`, methods, properties and operators, and
whatever they read of the node is logged too.
"""

from __future__ import annotations

import inspect
from abc import ABCMeta
from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, NoReturn

from happysim.errors import ProtocolError
from happysim.model.adoption.adopting_nodes import with_current_fields
from happysim.model.node import Node, own_fields
from happysim.model.site import Site
from happysim.sandbox.type_calls import View, redirect_type_calls

if TYPE_CHECKING:
    from happysim.worlds.views.field_type import FieldValue

    # A view is an instance of its node's class, so `store: Store = world["store"]` is correct.
    class _View(View, Any): ...  # type: ignore[misc]
else:
    _View = View

# Special methods of a view that give way to those that are written in the node's class.
_OVERRIDABLE = ("__eq__", "__hash__", "__repr__", "__copy__", "__deepcopy__")


class NodeView(_View):
    """A read-only view of a node in one state, as returned by `world[name]` and `World.nodes`.

    A view is also an instance of the node's class. So `isinstance`, `match`, `vars`,
    `dataclasses.asdict` and the node's own methods, properties and operators all work on it. It
    differs from a node in these ways:

    - It has `is_up` and `timers`. If the class defines one of them with a different value, reading
      it is an error.
    - If its handlers wait, it has `open_calls` and `waiting_in(method)`, for use in a bound. The
      first counts its calls that may still be answered. The second returns an object for each run
      of that method that waits, whose attributes are the locals that it still needs.
      `can_go_on(method)` is true if such a run was started, woken or cancelled, and only needs its
      turn.
    - Assignment and `del` raise `AttributeError`.
    - In a search, each read of a mutable field returns a fresh copy. In a simulation it returns the
      field itself, which you must not change.
    - `==`, `hash` and `repr` use the name and the local state, unless the class defines its own.
    - `copy.copy` and `copy.deepcopy` return a read-only view of the node at that moment.
    - A `cached_property` is computed on each read.
    - `type(view)` is the node's class inside a property and the helpers that it names, and a
      subclass with the same name elsewhere. `isinstance` and `__class__` work everywhere.

    Type checkers accept any attribute of `world[name]`. To have the fields checked, write
    `store: Store = world["store"]` or use `world.nodes(Store)`.
    """

    __slots__ = ()

    def __init_subclass__(cls) -> None:
        """Keep the node class's own hook from running: a view class is not another node class."""

    @property
    def name(self) -> str:
        """The name of the node."""
        raise NotImplementedError

    @property
    def is_up(self) -> bool:
        """False if the node has crashed or has not started yet."""
        raise NotImplementedError

    @property
    def timers(self) -> tuple[str, ...]:
        """The pending timers, sorted. One with data reads like `lease Job(number=1)`."""
        raise NotImplementedError

    @property
    def _happysim_site(self) -> Site | None:
        return None

    def __getattr__(self, name: str) -> FieldValue:
        kind: Any = self.__class__
        if (fallback := getattr(kind, "__getattr__", None)) is not None:
            return fallback(self, name)
        if hasattr(kind, name):
            # A property raised AttributeError, which Python has dropped: raise it again.
            return object.__getattribute__(self, name)
        fields = ", ".join(own_fields(kind)) or "none"
        raise AttributeError(
            f"{self.name} ({kind.__name__}) has no field {name!r}; its fields are {fields}"
        )

    def __setattr__(self, name: str, value: object) -> NoReturn:
        self.__delattr__(name)

    def __delattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"{self.name}.{name}: a world is read-only; only handlers change it")


class ComparedByState:
    """Marks the views whose `==` and `hash` cover the whole local state."""

    __slots__ = ()


def view_class(
    base: type[NodeView], kind: type[Node], slots: tuple[str, ...], fields: Mapping[str, object]
) -> Any:
    """Return the class of the read-only views of the node class `kind`.

    It inherits from `base` and `kind`, has `slots` as its `__slots__`, and reads fields through the
    descriptors `fields`.
    """
    members = {name: each for of in kind.__mro__[-2::-1] for name, each in vars(of).items()}
    handlers = kind.happysim_handlers
    only_run = {*handlers.messages.values(), *handlers.timers.values(), *handlers.actions}
    redirect_type_calls(each for name, each in members.items() if name not in only_run)
    own = {
        name: members[name]
        for name in _OVERRIDABLE
        if members.get(name) is not None and not _is_generated(members[name])
    }
    bases = (base, kind) if own.keys() & {"__eq__", "__hash__"} else (base, ComparedByState, kind)
    namespace = {
        **_adapted(base, kind, members),
        **own,
        **_members_for_waits(kind),
        **with_current_fields(kind, fields),
        "happysim_is_view": True,
        "__slots__": slots,
        "__module__": kind.__module__,
        "__qualname__": kind.__qualname__,
        "__doc__": kind.__doc__,
        "__class__": property(lambda view: kind),
        "__dict__": property(_fields_of),
        "__new__": lambda cls, *arguments, **keywords: kind(*arguments, **keywords),
    }
    # Not through the user's metaclass, which may register the class or reject it.
    metaclass: Any = type(kind)
    new: Any = ABCMeta.__new__ if isinstance(kind, ABCMeta) else type.__new__
    return new(metaclass, kind.__name__, bases, namespace)


def _members_for_waits(kind: type[Node]) -> dict[str, object]:
    if kind.happysim_routines is None:
        return {}
    from happysim.model.waiting.measures import view_members  # noqa: PLC0415 - few models need it

    return view_members(kind)


def _adapted(base: type[NodeView], kind: type[Node], members: dict[str, Any]) -> dict[str, object]:
    """Return replacements for the members of `kind` that a view cannot inherit as they are."""
    found: dict[str, object] = {}
    for name, member in members.items():
        if name == "__del__":
            found[name] = lambda view: None
        elif name in ("is_up", "timers"):
            if not callable(member):
                found[name] = _unambiguous(base, kind, name)
        elif isinstance(member, cached_property):
            # A cached value would hide the reads, and outlive the state in a simulation.
            found[name] = property(member.func)
        elif isinstance(member, classmethod) and not name.startswith("__"):
            found[name] = staticmethod(getattr(kind, name))
    return found


def _unambiguous(base: type[NodeView], kind: type[Node], name: str) -> property:
    """Return an attribute that both the view and `kind` define. It raises if they disagree."""

    def read(view: Any) -> Any:
        ours, theirs = getattr(base, name).fget(view), getattr(super(NodeView, view), name)
        if ours != theirs:
            raise ProtocolError(
                f"{view.name}.{name} is ambiguous: {kind.__name__}.{name} is {theirs!r}, but every "
                f"node of a world has its own `{name}`, which is {ours!r}; rename the attribute"
            )
        return ours

    return property(read)


def _fields_of(view: Any) -> dict[str, Any]:
    return {name: getattr(view, name) for name in ("name", *own_fields(view))}


def _is_generated(method: Any) -> bool:
    """Return whether `dataclass` wrote this method."""
    code = getattr(inspect.unwrap(method), "__code__", None)
    return code is not None and code.co_qualname.startswith("__create_fn__")
