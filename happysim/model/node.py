"""Node: one process, written as a class with typed fields and handlers.

This module defines how a class declares its fields (`durable`, `ghost`) and its handlers (`on`,
`on.timer`, `action`). It knows nothing about worlds, or about when a handler runs.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar, dataclass_transform, get_origin, overload

from happysim.content.freeze import freeze, reject_class, thaw
from happysim.errors import ProtocolError
from happysim.model.actions import Action, declare
from happysim.model.external_control import ExternalControl
from happysim.model.foreign import Foreign, unwrapping
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.program_node import is_program

if TYPE_CHECKING:
    from happysim.model.host import Host

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Callable[..., Any])
_OnMessage = TypeVar("_OnMessage", bound="Callable[[Any, Host, str, Any], object]")
_OnTimer = TypeVar(
    "_OnTimer", bound="Callable[[Any, Host], object] | Callable[[Any, Host, Any], object]"
)
_Action = TypeVar("_Action", bound="Callable[[Any, Host], object]")
Guard = Callable[[Any], object]
# How programs become nodes: for a search, for a simulation, or always all in a single node.
SEARCHED, TIMED, ONE_NODE = "searched", "in time", "one node"
_RESERVED_FIELDS = {
    "name": "every node already has this field; remove it",
    "timers": "this name is reserved for the node's pending timers; rename the field",
    "unsynced": "this name is reserved for the node's unsynced writes; rename the field",
    "is_up": "this name is reserved for whether the node is up; rename the field",
}


@overload
def durable() -> Any: ...
@overload
def durable(default: _T) -> _T: ...
@overload
def durable(*, factory: Callable[[], _T]) -> _T: ...
def durable(default: Any = dataclasses.MISSING, *, factory: Any = dataclasses.MISSING) -> Any:
    """Declare a field of a node that survives a crash: `term: int = durable(0)`.

    A write reaches the disk when the handler returns. If the scenario has
    `Faults(unsynced_loss=True)`, only `Host.sync` makes it safe.

    With neither argument, the field is a required argument of the node's constructor. Type checkers
    treat it as optional all the same, so declare it after the other required fields.

    Args:
        default: The initial value. Each node gets its own copy of a list, dict, set or dataclass.
        factory: A function without arguments that returns the initial value, called once per node.

    Raises:
        ProtocolError: If both `default` and `factory` are given.
    """
    return _marked_field("durable", default, factory)


@overload
def ghost(default: _T) -> _T: ...
@overload
def ghost(*, factory: Callable[[], _T]) -> _T: ...
def ghost(default: Any = dataclasses.MISSING, *, factory: Any = dataclasses.MISSING) -> Any:
    """Declare a ghost (history) variable, which only properties read: `votes: int = ghost(0)`.

    It survives crashes and upgrades, and is not part of the disk: it needs no sync, and no disk
    fault touches it. Handlers write it like any field, but must not act on it, because a real node
    would have lost it. `spawn` does not store it.

    If a node crashes inside a handler, the field keeps the value that it had at the `Host.sync`
    that the node was about to make, or else at the end of the handler.

    Args:
        default: The initial value. Each node gets its own copy of a list, dict, set or dataclass.
        factory: A function without arguments that returns the initial value, called once per node.

    Raises:
        ProtocolError: Unless exactly one of `default` and `factory` is given.
    """
    if default is dataclasses.MISSING and factory is dataclasses.MISSING:
        raise ProtocolError("ghost() needs an initial value, as in `votes: int = ghost(0)`")
    return _marked_field("ghost", default, factory)


def _marked_field(mark: str, default: Any, factory: Any) -> Any:
    if default is not dataclasses.MISSING and factory is not dataclasses.MISSING:
        raise ProtocolError(f"{mark}() takes a default or a factory, not both")
    if factory is not dataclasses.MISSING:
        return field(default_factory=factory, metadata={mark: True})
    if _is_mutable(default):
        return field(default_factory=_copier(default), metadata={mark: True})
    return field(default=default, metadata={mark: True})


def optional() -> Any:
    """Declare a keyword-only field that defaults to None, and is not printed while it is None.

    A class can gain such a field without changing the digests in saved traces and checkpoints.
    """
    return field(default=None, kw_only=True, metadata={"optional": True})


def _is_mutable(default: Any) -> bool:
    """Return whether a dataclass would reject `default`, as it does a list, a dict or a set."""
    return type(default).__hash__ is None


def _copier(default: Any) -> Callable[[], Any]:
    frozen = freeze(default, "a field's default")
    return lambda: thaw(frozen)


class _On:
    """Register a method of a node as the handler of a message or a timer.

    - `@on(Message, ...)` handles instances of these `@message` classes. The method is called as
      `handler(self, host, sender, message)`, where `sender` is the name of the sender.
    - `@on.timer(name, ...)` runs when one of these timers fires. The method is called as
      `handler(self, host)`, or as `handler(self, host, data)` if the timer was set with data.
    - `@on.foreign` handles anything that a node sends and that no other handler accepts, such as a
      dict or bytes. The method is called as `handler(self, host, sender, copy)`.

    Example::

        class Server(Node):
            @on(Ping)
            def ping(self, host: Host, sender: str, ping: Ping) -> None:
                host.reply(Pong())

    A class has one handler per message class and per timer. A subclass overrides a handler by
    defining a method of the same name, without a decorator. An exception that escapes from a
    handler is reported as a violation.
    """

    def __call__(self, *messages: type) -> Callable[[_OnMessage], _OnMessage]:
        """Handle these message classes: `handler(self, host, sender, message)`."""
        for kind in messages:
            if not (isinstance(kind, type) and dataclasses.is_dataclass(kind)):
                shown = getattr(kind, "__name__", repr(kind))
                raise ProtocolError(
                    f"@on({shown}): not a message class; decorate the class with @message first"
                )
        if not messages:
            raise ProtocolError("@on() needs a message class; write @on(SomeMessage)")
        return _marker("message", messages)

    def timer(self, *names: str) -> Callable[[_OnTimer], _OnTimer]:
        """Handle the timers called `names`: `handler(self, host)`.

        If the timer was set with data, the method is called as `handler(self, host, data)`.
        """
        if not names or not all(isinstance(n, str) and n.isprintable() and n for n in names):
            raise ProtocolError('@on.timer takes names of timers, as in @on.timer("election")')
        return _marker("timer", names)

    def foreign(self, method: _OnMessage) -> _OnMessage:
        """Handle any object that no other handler accepts, such as a dict or bytes.

        The method is called as `handler(self, host, sender, copy)`, with a copy of what was sent.
        """
        return _marker("message", (Foreign,))(method)


on = _On()


@overload
def action(method: _Action, *, when: Guard | None = None) -> _Action: ...
@overload
def action(method: None = None, *, when: Guard | None = None) -> Callable[[_Action], _Action]: ...
@overload
def action(
    *,
    over: Iterable[Any] | Callable[[Any], Iterable[Any]],
    when: Callable[..., object] | None = None,
) -> Callable[[_F], _F]: ...
def action(method: Any = None, *, when: Any = None, over: Any = None) -> Any:
    """Mark a method of a node as a guarded action, which can run whenever it is enabled.

    An action is a step that a node takes on its own, such as a client's next request. A single node
    with only actions is a plain transition system, like a TLA+ specification::

        class Pool(Node):
            jobs: set[int] = {1, 2}
            busy: dict[str, int | None] = {"a": None, "b": None}

            @action(over=["a", "b"], when=lambda self, worker: self.busy[worker] is None)
            def take(self, host: Host, worker: str) -> None:
                self.busy[worker] = job = host.choose(self.jobs)
                self.jobs.remove(job)

    An action is disabled if it has nothing to choose from, in `over` or in `Host.choose`. Fairness
    applies to each value of `over` by itself, and never to the options of `Host.choose`.

    Args:
        method: The method, called as `method(self, host)`, followed by the values of `over`.
        when: The guard. It receives the node, and the action is enabled if it returns a true value.
            It may only read the node's fields. With `over`, it may also take the values.
        over: The values of the action's parameter: a collection, or a function that takes the node
            and returns one. Each is a step of its own, such as `act pool take('a')`, and the method
            gets a copy of it. If the method has several parameters, each value is a tuple of them.
    """

    def mark(function: _F) -> _F:
        declared = declare(getattr(function, "__name__", ""), function, when, over)
        return _marker("action", (declared,))(function)

    return mark if method is None else mark(method)


def _marker(kind: str, what: tuple[Any, ...]) -> Callable[[_F], _F]:
    def mark(method: _F) -> _F:
        handles = [*getattr(method, "_happysim_handles", ()), (kind, what)]
        method._happysim_handles = handles  # type: ignore[attr-defined]
        return method

    return mark


@dataclass(frozen=True)
class Handlers:
    """A class's handlers, stored as method names so that a subclass can override them."""

    messages: dict[type, str]
    timers: dict[str, str]
    actions: dict[str, Action]
    # A program takes messages as a node does, and calls as a script does.
    is_program: ClassVar[bool] = False
    # An external node accepts messages and sets timers that are not declared here.
    is_open: ClassVar[bool] = False

    @property
    def receives(self) -> dict[type, str]:
        """The handler of each message class that the node accepts, including `HostPing`."""
        return {**self.messages, HostPing: "_answer_host_ping"}


# `durable` is not a field specifier: type checkers would see its default only as a keyword.
@dataclass_transform(eq_default=False, field_specifiers=(field,))
@dataclass(eq=False)
class Node:
    """The base class of a process in a protocol: typed fields, and handlers that change them.

    A subclass is a dataclass whose first field is `name`, so it needs no `__init__`::

        class Store(Node):
            fenced: bool
            term: int = durable(0)
            writes: list[int] = []

        Store("store", fenced=True)

    Each node gets its own copy of a mutable default. A required field cannot follow a field with a
    default, even an inherited one, unless it is keyword-only (`_: dataclasses.KW_ONLY`). To change
    an inherited default, repeat the annotation. The field names `name`, `timers`, `unsynced` and
    `is_up` are reserved.

    Declare handlers with `on` and `action`. A crash cancels the node's timers and resets each field
    that is neither `durable` nor a `ghost` to the value that the node was constructed with.

    **Values.** Fields are compared by value, and each handler gets fresh copies. They can hold
    numbers, strings, bytes, enums, the built-in containers, deques, dataclasses, `Decimal`,
    `Fraction`, `UUID`, `Path` and the `datetime` classes (with a `timezone` or a `ZoneInfo`).
    Values that code can distinguish are different states: `1`, `1.0` and `True`, or dicts with
    different insertion orders, except for an `UnorderedDict`. Two fields must not share a mutable
    object.

    To store any other object, wrap it in `adopt`. It is faster to give its class a method
    `__freeze__(self)`, which returns its state as plain data, and a classmethod
    `__thaw__(cls, state)`, which rebuilds it.

    **Determinism.** A handler must keep its state in the node's fields and perform all effects
    through its `Host`. Using a clock, randomness, the network, a process or a thread, or writing a
    file, raises `DeterminismError`. Reading files, importing and logging are allowed. See `allows`
    in `World.of` for exceptions.

    Attributes:
        name: The node's unique name: a printable string without spaces, `|` or `~`.
    """

    name: str

    happysim_handlers: ClassVar[Handlers] = Handlers({}, {}, {})
    happysim_fields: ClassVar[tuple[str, ...]] = ()
    happysim_durable: ClassVar[tuple[bool, ...]] = ()
    happysim_ghosts: ClassVar[frozenset[str]] = frozenset()
    happysim_optional: ClassVar[frozenset[str]] = frozenset()
    happysim_family: ClassVar[type]
    # For a base class that declares another class's fields: the class name that traces use for
    # them.
    happysim_fields_of: ClassVar[str] = ""
    # Fields left out of texts, because the names of a program's states vary with the Python
    # version.
    happysim_hidden: ClassVar[frozenset[str]] = frozenset()
    # Whether its steps are so expensive that a random run computes only the one that it takes.
    happysim_is_costly: ClassVar[bool] = False
    happysim_external: ClassVar[ExternalControl | None] = None

    if TYPE_CHECKING:
        # Only the views from `world.nodes(Store)` have these, but they are typed as the node class.
        @property
        def is_up(self) -> bool: ...
        @property
        def timers(self) -> tuple[str, ...]: ...

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        reject_class(cls, "a node cannot hold another node; store that node's name instead")
        for taken in sorted(_RESERVED_FIELDS.keys() & inspect.get_annotations(cls).keys()):
            raise ProtocolError(f"{cls.__name__}.{taken}: {_RESERVED_FIELDS[taken]}")
        _own_defaults(cls)
        # Each check makes a class for its programs, which mostly inherits all fields.
        if not is_program(cls) or inspect.get_annotations(cls):
            dataclass(eq=False)(cls)
        declared = dataclasses.fields(cls)
        cls.happysim_fields = tuple(each.name for each in declared if each.name != "name")
        cls.happysim_durable = tuple(
            bool(each.metadata.get("durable")) for each in declared if each.name != "name"
        )
        cls.happysim_ghosts = frozenset(
            each.name for each in declared if each.metadata.get("ghost")
        )
        cls.happysim_optional = frozenset(
            each.name for each in declared if each.metadata.get("optional")
        )
        # Peers are nodes of one protocol; a broken variant still is a peer of the correct class.
        if Node in cls.__bases__:
            cls.happysim_family = cls
        cls.happysim_handlers = _handlers_of(cls)
        if foreign := cls.happysim_handlers.messages.get(Foreign):
            setattr(cls, foreign, unwrapping(getattr(cls, foreign)))

    @classmethod
    def happysim_where(cls, handler: str, name: str) -> str:
        """Return the description of `handler` on the node `name`, for error messages."""
        return f"{cls.__name__}.{handler} on {name}"

    @classmethod
    def happysim_assumption(cls) -> str:
        """Return the assumption that verdicts must state for nodes of this class, or ""."""
        return ""

    def on_start(self, host: Host) -> None:
        """Run when the node starts, and again after each restart. Does nothing by default."""

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Validate this node against its `peers`. `World.of` calls this before any node starts.

        A protocol overrides it to raise `ScenarioError` for nodes that cannot work together.
        """

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return why this node cannot work on a simulation's network, or "" if it can.

        `peers` are the other nodes of this protocol, and `round_trip(name)` is the shortest round
        trip to a node, in seconds. The simulation is rejected if none of them can work.
        """
        return ""

    def _answer_host_ping(self, host: Host, sender: str, ping: HostPing) -> None:
        host.send(sender, HostPong(ping.sequence, ping.origin))


Node.happysim_family = Node


def _own_defaults(cls: type) -> None:
    """Replace each mutable default of `cls` by a factory, so that each node gets its own copy."""
    inherited = {name for base in cls.__mro__[1:] for name in _declared(base)}
    for name in sorted(inherited & cls.__dict__.keys() - _declared(cls)):
        raise ProtocolError(
            f"{cls.__name__}.{name} is a field of its base class; to override its default, repeat "
            f"the annotation: `{name}: ... = ...`"
        )
    for name in _declared(cls):
        default = cls.__dict__.get(name)
        if _is_mutable(default):
            setattr(cls, name, field(default_factory=_copier(default)))


def _declared(cls: type) -> set[str]:
    """Return the names that `cls` itself annotates, except ClassVars."""
    annotations = inspect.get_annotations(cls)
    return {name for name, kind in annotations.items() if not _is_class_var(kind)}


def _is_class_var(kind: Any) -> bool:
    if isinstance(kind, str):
        return kind.removeprefix("typing.").startswith("ClassVar")
    return kind is ClassVar or get_origin(kind) is ClassVar


def _handlers_of(cls: type) -> Handlers:
    found = Handlers({}, {}, {})
    for base in reversed(cls.__mro__):
        for name, method in base.__dict__.items():
            for kind, what in getattr(method, "_happysim_handles", ()):
                _register(found, cls, name, kind, what)
    return found


def _register(found: Handlers, cls: type, name: str, kind: str, what: tuple[Any, ...]) -> None:
    if kind == "action":
        found.actions[name] = what[0].named(name)
        return
    table: dict[Any, str] = found.messages if kind == "message" else found.timers
    for key in what:
        other = table.get(key, name)
        if other != name and other in cls.__dict__ and name in cls.__dict__:
            shown = key if isinstance(key, str) else key.__name__
            raise ProtocolError(
                f"{cls.__name__}: both {other} and {name} handle {shown}; keep one of them"
            )
        table[key] = name
