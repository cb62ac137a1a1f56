"""Handler declarations of a node: the `on` and `action` decorators, and the table they fill."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from traceback import walk_stack
from types import FunctionType, UnionType
from typing import TYPE_CHECKING, Any, ClassVar, NoReturn, TypeVar, overload

from happysim.content.wrong_calls import explained, explained_with
from happysim.errors import ProtocolError
from happysim.model.actions import Action, accepts, declare
from happysim.model.foreign import Foreign
from happysim.model.host_ping import HostPing
from happysim.model.tcp.notices import Disconnected, PeerClosed
from happysim.model.waiting.methods import SERVER_SUFFIX
from happysim.sandbox.function_marks import HANDLES

if TYPE_CHECKING:
    from happysim.model.host import Host

_F = TypeVar("_F", bound=Callable[..., Any])
_OnMessage = TypeVar("_OnMessage", bound="Callable[[Any, Host, str, Any], object]")
_OnTimer = TypeVar(
    "_OnTimer", bound="Callable[[Any, Host], object] | Callable[[Any, Host, Any], object]"
)
_Action = TypeVar("_Action", bound="Callable[[Any, Host], object]")
Guard = Callable[[Any], object]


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

    @explained_with("@on(SomeMessage), and test any condition inside the handler")
    def __call__(self, *messages: type) -> Callable[[_OnMessage], _OnMessage]:
        """Handle these message classes: `handler(self, host, sender, message)`."""
        for kind in messages:
            if not (isinstance(kind, type) and dataclasses.is_dataclass(kind)):
                raise _not_a_message_class(kind)
        if not messages:
            raise ProtocolError("@on() needs a message class; write @on(SomeMessage)")
        return _marker("message", messages)

    @explained_with('@on.timer("name"), and start the timer with host.set_timer("name", seconds)')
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

    if not TYPE_CHECKING:  # Type checkers would accept any name.

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(
                f"there is no @on.{name}; write @on(SomeMessage) for a message, "
                '@on.timer("name") for a timer, and `def on_start(self, host)` without a decorator '
                "for the start and each restart"
            )


def _not_a_message_class(given: object) -> ProtocolError:
    """Return the error for `@on(given)`."""
    if isinstance(given, str):
        return ProtocolError(
            f"@on({given!r}): it takes the class of a message, as in @on(SomeMessage); for a "
            f"timer, write @on.timer({given!r})"
        )
    if isinstance(given, FunctionType):
        return ProtocolError(f"@on on {given.__qualname__} lacks its class; write @on(SomeMessage)")
    if isinstance(given, list | tuple | set | UnionType):
        return ProtocolError("@on takes several classes one by one; write @on(First, Second)")
    if dataclasses.is_dataclass(given):
        name = type(given).__name__
        return ProtocolError(f"@on({given!r}): it takes the class itself; write @on({name})")
    shown = getattr(given, "__name__", repr(given))
    return ProtocolError(
        f"@on({shown}): not a message class; decorate the class with @message first"
    )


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


@explained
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

    if method is None:
        return mark
    is_lambda = getattr(method, "__name__", "") == "<lambda>"
    if not callable(method) or (is_lambda and not accepts(method, 2) and over is None):
        raise ProtocolError(
            "@action takes only keywords; write @action, @action(when=lambda self: ...) or "
            "@action(over=[...]). An action has the name of its method"
        )
    return mark(method)


def _marker(kind: str, what: tuple[Any, ...]) -> Callable[[_F], _F]:
    def mark(method: _F) -> _F:
        if kind == "action" and _is_stacked_action(method):
            raise ProtocolError(
                f"{method.__qualname__} has @action twice, and the options of the lower one would "
                "be lost; combine them"
            )
        HANDLES.put(method, [*HANDLES.of(method), (kind, what)])
        return method

    return mark


def _is_stacked_action(method: Any) -> bool:
    """Return whether `method` is an action already, and not one that a subclass declares again."""
    if all(kind != "action" for kind, _ in HANDLES.of(method)) or hasattr(method, "__wrapped__"):
        return False
    home = method.__qualname__.rpartition(".")[0]
    return any(frame.f_code.co_qualname == home for frame, _ in walk_stack(sys._getframe()))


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
    def message_names(self) -> list[str]:
        """The names of the message classes that the user's handlers take."""
        own = (kind for kind, handler in self.messages.items() if users_name(handler))
        return [kind.__name__ for kind in own if kind is not HostPing]

    @property
    def receives(self) -> dict[type, str]:
        """The name of the handler method for each accepted message class, including `HostPing`."""
        found = {**self.messages, HostPing: "_answer_host_ping"}
        if Disconnected in found:
            found[PeerClosed] = found[Disconnected]
        return found

    def handler_of(self, message: type) -> str | None:
        """Return the name of the handler for a `message` that has arrived, or None.

        As in any RPC system, a remote method takes the requests for another version of itself, if
        they have its name, and its parameters accept their arguments.
        """
        receives = self.receives
        if handler := receives.get(message):
            return handler
        request = self.namesake_of(message)
        return receives[request] if request and _takes_arguments(request, message) else None

    def namesake_of(self, message: type) -> type | None:
        """If `message` is a request, return that of this class's remote method with its name."""
        if hasattr(message, "happysim_is_request"):
            for request, handler in self.messages.items():
                if handler == message.__name__ + SERVER_SUFFIX:
                    return request
        return None


def _takes_arguments(request: Any, other: Any) -> bool:
    """Return whether the remote method of `request` can be called with the fields of `other`."""
    parameters = dataclasses.fields(request)
    needed = {field.name for field in parameters if field.default is dataclasses.MISSING}
    given = {field.name for field in dataclasses.fields(other)}
    return needed <= given <= {field.name for field in parameters}


def users_name(handler: str) -> str:
    """Return the method that the user has written for `handler`, or "" if it only ends waits."""
    return "" if handler.startswith("(") else handler.removesuffix(SERVER_SUFFIX)


def handlers_of(cls: type) -> Handlers:
    """Collect the decorated methods of the node class `cls` and of its bases."""
    found = Handlers({}, {}, {})
    for base in reversed(cls.__mro__):
        for name, method in base.__dict__.items():
            for kind, what in HANDLES.of(method):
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
