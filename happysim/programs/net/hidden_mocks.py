"""Lets a mock on a standard library class take effect on the emulated class that replaces it.

`mock.patch("socket.socket.connect")` changes `socket.socket`, but a program's sockets are of a
subclass with a `connect` of its own. So once a method is patched, that of the emulated class
becomes a descriptor that prefers the mock for as long as there is one.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
import sys
from asyncio import selector_events
from collections.abc import Callable, Iterator
from functools import partial, partialmethod
from gc import get_referents
from types import FunctionType, MethodDescriptorType, MethodType, ModuleType
from typing import Any

from happysim.programs.heap import patches
from happysim.programs.heap.isolated_modules import is_fake, is_isolated, is_mock_class
from happysim.programs.net.network_loop import SocketMethods
from happysim.programs.net.socket_api import Socket
from happysim.programs.net.tls import PlainTls, TlsSocket
from happysim.programs.net.transports import Datagrams, Wire
from happysim.sandbox.cpython import dict_of, names_in
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Ownership

# Each emulated class, with the class that its objects have on stock Python.
_STOCK: dict[type, type] = {
    Wire: vars(selector_events)["_SelectorSocketTransport"],
    Datagrams: vars(selector_events)["_SelectorDatagramTransport"],
    **dict.fromkeys(SocketMethods.__subclasses__(), asyncio.SelectorEventLoop),
    TlsSocket: ssl.SSLSocket,
    Socket: socket.socket,
    PlainTls: ssl.SSLObject,
}
_BASES = {base for each in _STOCK.values() for base in each.__mro__[:-1]}
_OF_SOCKETS = Socket.__module__, TlsSocket.__module__
# At most this many objects around a mock are searched for the method that it calls through to.
_HOLDERS_MAX = 32


class _UnlessMocked:
    """A descriptor for the method `name` of the `emulated` class, which prefers a mock.

    It returns `own`, the emulated method, unless the method of the standard library's class is
    mocked.
    """

    def __init__(self, emulated: type, name: str, own: Any) -> None:
        self.emulated, self.name, self.own = emulated, name, own

    def __get__(self, instance: Any, kind: type | None = None) -> Any:
        found, loop = self._stock_method(), getattr(here.sandbox, "loop", None)
        # The methods of a real socket are in C, and do not call each other.
        is_inner = sys._getframe(1).f_globals.get("__name__") in _OF_SOCKETS
        is_inner &= issubclass(self.emulated, Socket)
        if (
            instance is None
            or loop is None
            or is_inner
            or not is_fake(found, loop.config.ownership)
        ):
            found = self.own
        else:
            self._redirect_spy(found)
        return found.__get__(instance, kind) if hasattr(type(found), "__get__") else found

    def _stock_method(self) -> Any:
        return _behind_shims(_look_up(_STOCK[self.emulated], self.name))

    def _redirect_spy(self, mock: Any) -> None:
        """Redirect the calls that `mock` makes to the original method to the emulated one.

        The original would need a real socket or transport.
        """
        holders = [mock]
        for holder in holders:
            if len(holders) >= _HOLDERS_MAX:
                continue
            for held, replace in _references(holder):
                if self._is_stock(held):
                    replace(self._dispatching(held))
                elif _may_hold_method(held) and all(held is not each for each in holders):
                    holders.append(held)

    def _is_stock(self, value: Any) -> bool:
        is_own = type(value) is not FunctionType or is_isolated(value.__globals__.get("__name__"))
        if is_own and type(value) is not MethodDescriptorType:
            return False
        names = (f"{base.__name__}.{self.name}" for base in _STOCK[self.emulated].__mro__)
        return value.__qualname__ in names

    def _dispatching(self, real: Any) -> Callable[..., Any]:
        name = self.name

        def original(instance: Any, /, *args: Any, **how: Any) -> Any:
            found = _look_up(type(instance), name)
            method = found.own if isinstance(found, _UnlessMocked) else real
            return method.__get__(instance)(*args, **how)

        return original


class _UnlessConnectIsMocked(_UnlessMocked):
    """A descriptor for `loop.sock_connect` that honors a mock of `socket.connect`.

    asyncio's `sock_connect` calls that method, and ours does not.
    """

    def __get__(self, instance: Any, kind: type | None = None) -> Any:
        found, loop = _look_up(socket.socket, "connect"), getattr(here.sandbox, "loop", None)
        if loop is not None and is_fake(_behind_shims(found), loop.config.ownership):
            return self._stock_method().__get__(instance, kind)
        return super().__get__(instance, kind)


def _look_up(kind: type, name: str) -> Any:
    return next((vars(base)[name] for base in kind.__mro__ if name in vars(base)), None)


def _behind_shims(method: Any) -> Any:
    """Return `method` without happysim's shims around it.

    A shim that was installed while a fixture's mock was active has wrapped that mock.
    """
    while type(method) is FunctionType and "__wrapped__" in vars(method):
        if not str(method.__globals__.get("__name__")).startswith("happysim."):
            break
        method = vars(method)["__wrapped__"]
    return method


def _may_hold_method(value: Any) -> bool:
    return type(value) in (FunctionType, MethodType) or is_mock_class(type(value))


def _references(holder: Any) -> Iterator[tuple[Any, Callable[[Any], None]]]:
    """Yield each object that `holder` refers to directly, with a function that replaces it."""
    spaces: list[tuple[Any, Any]] = [(dict_of(holder), list(dict_of(holder)))]
    if type(holder) is MethodType:
        yield holder.__func__, _keep
        if not issubclass(type(holder.__self__), type | ModuleType):
            spaces = [(space := dict_of(holder.__self__), list(space))]
    elif type(holder) is FunctionType and holder.__globals__.get("__name__") != __name__:
        spaces.append((holder.__globals__, sorted(names_in(holder.__code__))))
        spaces.append((holder.__kwdefaults__ or {}, list(holder.__kwdefaults__ or ())))
        for cell in holder.__closure__ or ():
            yield from ((e, partial(setattr, cell, "cell_contents")) for e in get_referents(cell))
        for at, each in enumerate(holder.__defaults__ or ()):
            yield each, partial(_set_default, holder, at)
    for space, names in spaces:
        yield from ((space[e], partial(space.__setitem__, e)) for e in names if e in space)


def _keep(value: Any) -> None:
    """Ignore `value`, because the function of a bound method cannot be replaced."""


def _set_default(function: Any, at: int, value: Any) -> None:
    function.__defaults__ = (*function.__defaults__[:at], value, *function.__defaults__[at + 1 :])


def reveal(owner: Any, name: str) -> None:
    """Let a mock of the method `name` of `owner` take effect on the emulated classes."""
    if not issubclass(type(owner), type) or owner not in _BASES or name.startswith("__"):
        return
    for emulated, stock in _STOCK.items():
        own = _look_up(emulated, name)
        if owner in stock.__mro__ and _hides(emulated, owner, name, own):
            setattr(emulated, name, _UnlessMocked(emulated, name, own))
        if (owner, name) == (socket.socket, "connect") and issubclass(emulated, SocketMethods):
            own = vars(SocketMethods)["sock_connect"]
            made: Any = _UnlessConnectIsMocked(emulated, "sock_connect", own)
            emulated.sock_connect = made  # type: ignore[method-assign]


def _hides(emulated: type, owner: type, name: str, own: Any) -> bool:
    """Return whether `own`, the method `name` of `emulated`, bypasses a mock of `owner.name`."""
    home = next((base for base in emulated.__mro__ if name in vars(base)), owner)
    if type(own) not in (FunctionType, partialmethod) or home is owner:
        return False
    if owner not in emulated.__mro__:
        return True
    delegates = type(own) is FunctionType and {"super", name} <= names_in(own.__code__)
    return home.__module__.startswith("happysim.") and not delegates


def reveal_all(ownership: Ownership) -> None:
    """Let each mock that is already active, as from a fixture, affect the emulated classes."""
    for base in _BASES:
        for name, held in list(vars(base).items()):
            if is_fake(_behind_shims(held), ownership):
                reveal(base, name)


patches.WHEN_FOLLOWED.append(reveal)
