"""Node: one process, written as a class with typed fields and handlers.

What lives here: how a class declares its fields (`durable` or not) and its handlers (`on`,
`on.timer`, `action`). What this file does not know: when a handler runs, and what a world is.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar, dataclass_transform, get_origin, overload

from happysim.content.freeze import freeze, refuse_kind, thaw
from happysim.errors import ProtocolError
from happysim.model.foreign import Foreign, unwrapping
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.program_control import ProgramControl
from happysim.model.raised import Raised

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
# How programs become nodes: for a search, for a run in time, or all as one whatever is beside them.
SEARCHED, IN_TIME, ONE_NODE = "searched", "in time", "one node"
_TAKEN = {
    "name": "every node has this field already; drop it",
    "timers": "a world shows a node's set timers under this name; give the field some other name",
    "unsynced": "a world shows unsynced writes under this name; give the field some other name",
    "is_up": "a world says under this name whether a node is up; give the field some other name",
}


@overload
def durable() -> Any: ...
@overload
def durable(default: _T) -> _T: ...
@overload
def durable(*, factory: Callable[[], _T]) -> _T: ...
def durable(default: Any = dataclasses.MISSING, *, factory: Any = dataclasses.MISSING) -> Any:
    """Declare a field that survives a crash: `term: int = durable(0)`.

    `default` may be a list, dict, set or dataclass: every node gets a copy of its own. `factory` is
    called with nothing for each node instead. With neither, a node must be given the value.
    """
    if default is not dataclasses.MISSING and factory is not dataclasses.MISSING:
        raise ProtocolError("durable() takes a default or a factory, not both")
    if factory is not dataclasses.MISSING:
        return field(default_factory=factory, metadata={"durable": True})
    if _is_mutable(default):
        return field(default_factory=_copier(default), metadata={"durable": True})
    return field(default=default, metadata={"durable": True})


def optional() -> Any:
    """Declare a field that is None unless it is given by keyword, and no part of texts while it is.

    So a class can get one without a change to the digests in saved traces and checkpoints.
    """
    return field(default=None, kw_only=True, metadata={"optional": True})


def _is_mutable(default: Any) -> bool:
    """True for what a dataclass refuses as a default: a list, dict, set or dataclass, say."""
    return type(default).__hash__ is None


def _copier(default: Any) -> Callable[[], Any]:
    frozen = freeze(default, "a field's default")
    return lambda: thaw(frozen)


class _On:
    """`@on(Message)` marks the handler of a message, `@on.timer(name)` that of a timer."""

    def __call__(self, *messages: type) -> Callable[[_OnMessage], _OnMessage]:
        """The method below handles these messages: `handler(self, host, sender, message)`."""
        for kind in messages:
            if not (isinstance(kind, type) and dataclasses.is_dataclass(kind)):
                shown = getattr(kind, "__name__", repr(kind))
                raise ProtocolError(
                    f"@on({shown}): not a message class; decorate the class with @message first"
                )
        if not messages:
            raise ProtocolError("@on() names no message class; write @on(SomeMessage)")
        return _marker("message", messages)

    def timer(self, *names: str) -> Callable[[_OnTimer], _OnTimer]:
        """The method below runs when a timer of that name fires: `handler(self, host)`.

        Where the timer was set with data, it is called as `handler(self, host, data)`.
        """
        if not names or not all(isinstance(n, str) and n.isprintable() and n for n in names):
            raise ProtocolError('@on.timer takes names of timers: @on.timer("election")')
        return _marker("timer", names)

    def foreign(self, method: _OnMessage) -> _OnMessage:
        """The method below takes whatever no other handler does: a dict, bytes, any object.

        It is called as `handler(self, host, sender, copy)`, with a copy of what was sent.
        """
        return _marker("message", (Foreign,))(method)


on = _On()


@overload
def action(method: _Action, *, when: Guard | None = None) -> _Action: ...
@overload
def action(method: None = None, *, when: Guard | None = None) -> Callable[[_Action], _Action]: ...
def action(method: Any = None, *, when: Guard | None = None) -> Any:
    """Mark a method that may run at any moment at which `when(self)` holds: `method(self, host)`.

    `@action` alone may always run. An action is how a node acts by itself: a client's next request,
    an internal step, a transition of a raw transition system.
    """
    mark: Callable[[Any], Any] = _marker("action", (when,))
    return mark if method is None else mark(method)


def _marker(kind: str, what: tuple[Any, ...]) -> Callable[[_F], _F]:
    def mark(method: _F) -> _F:
        handles = [*getattr(method, "_happysim_handles", ()), (kind, what)]
        method._happysim_handles = handles  # type: ignore[attr-defined]
        return method

    return mark


@dataclass(frozen=True)
class Handlers:
    """What a class reacts to: names of methods, so that an override in a subclass is found."""

    messages: dict[type, str]
    timers: dict[str, str]
    actions: dict[str, Callable[[Any], bool] | None]
    # A program takes messages as a node does, and calls as a script does.
    is_program: ClassVar[bool] = False

    @property
    def receives(self) -> dict[type, str]:
        """Every message that the class takes: those that it declares, and what any node answers."""
        return {**self.messages, HostPing: "_answer_host_ping"}


# `durable` is not a field specifier: type checkers would see its default only as a keyword.
@dataclass_transform(eq_default=False, field_specifiers=(field,))
@dataclass(eq=False)
class Node:
    """One process of a protocol: typed fields and handlers; deterministic; no I/O of its own.

    A subclass is a dataclass whose first field is `name`. Fields declared with `durable(...)`
    survive a crash; every other field returns to the value it was made with. Handlers change
    `self` and speak through the `Host` they are given, and through nothing else.

    Fields hold ordinary values: numbers, text, lists, dicts, sets, deques, dataclasses, nested.
    The engine keeps their content and hands every handler fresh copies.
    """

    name: str

    happysim_handlers: ClassVar[Handlers] = Handlers({}, {}, {})
    happysim_fields: ClassVar[tuple[str, ...]] = ()
    happysim_durable: ClassVar[tuple[bool, ...]] = ()
    happysim_optional: ClassVar[frozenset[str]] = frozenset()
    happysim_family: ClassVar[type]
    # Of a base class that declares the fields of another: the name that traces know them by.
    happysim_fields_of: ClassVar[str] = ""
    # Fields that no text shows: the names of a program's states differ between versions of Python.
    happysim_hidden: ClassVar[frozenset[str]] = frozenset()
    happysim_is_program: ClassVar[bool] = False
    happysim_control: ClassVar[ProgramControl | None] = None
    # Of a program, the timer by which it goes on: see `happysim.trace.divergence.changed_programs`.
    happysim_goes_on: ClassVar[str] = ""
    # Of a node that runs several programs: their names, each with how its fields begin.
    happysim_members: ClassVar[dict[str, str]] = {}

    if TYPE_CHECKING:
        # Only the views from `world.nodes(Store)` have these, but they are typed as the node class.
        @property
        def is_up(self) -> bool: ...
        @property
        def timers(self) -> tuple[str, ...]: ...

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        refuse_kind(cls, "a node's state is its own, so keep the other node's name")
        for taken in sorted(_TAKEN.keys() & inspect.get_annotations(cls).keys()):
            raise ProtocolError(f"{cls.__name__}.{taken}: {_TAKEN[taken]}")
        _own_defaults(cls)
        # Each check makes a class for its programs, which mostly inherits all fields.
        if not cls.happysim_is_program or inspect.get_annotations(cls):
            dataclass(eq=False)(cls)
        declared = dataclasses.fields(cls)
        cls.happysim_fields = tuple(each.name for each in declared if each.name != "name")
        cls.happysim_durable = tuple(
            bool(each.metadata.get("durable")) for each in declared if each.name != "name"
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
        """What errors call a handler of the node of that name."""
        return f"{cls.__name__}.{handler} on {name}"

    @classmethod
    def happysim_assumption(cls) -> str:
        """What a verdict has to say of nodes of this class, that no search varied; or nothing."""
        return ""

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        """Of programs: within which bounds they were varied."""
        return ()

    @classmethod
    def happysim_gap(cls) -> str:
        """Which choices of such nodes were too many to try, so that nothing holds; or nothing."""
        return ""

    def happysim_stuck(self) -> Raised | None:
        """Of a program: what is wrong if nothing happens any more."""
        return None

    def on_start(self, host: Host) -> None:
        """Run once when the node starts, and again after each restart. Does nothing here."""

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Run by `World.of`, with the other nodes of this protocol, before anything starts.

        A protocol raises `ScenarioError` here for nodes that cannot work together. Does nothing
        here.
        """

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Run before a run in time: why this node could not work on its network; or nothing.

        `peers` are the other nodes of this protocol, `round_trip` says how many seconds one takes
        at least, to any node. Where none of them could work, the run is refused. Nothing here.
        """
        return ""

    def _answer_host_ping(self, host: Host, sender: str, ping: HostPing) -> None:
        host.send(sender, HostPong(ping.sequence, ping.origin))


def _own_defaults(cls: type) -> None:
    """Turn a mutable default into one copy a node, as the author means it."""
    inherited = {name for base in cls.__mro__[1:] for name in _declared(base)}
    for name in sorted(inherited & cls.__dict__.keys() - _declared(cls)):
        raise ProtocolError(
            f"{cls.__name__}.{name} is a field of its base class, and keeps the default it has "
            f"there unless it has a type here too: `{name}: ... = ...`"
        )
    for name in _declared(cls):
        default = cls.__dict__.get(name)
        if _is_mutable(default):
            setattr(cls, name, field(default_factory=_copier(default)))


def _declared(cls: type) -> set[str]:
    """The names that a class itself declares with a type, but for ClassVars."""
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
        found.actions[name] = what[0]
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
