"""Shims for `socket`, `select`, `selectors` and `ssl`."""

from __future__ import annotations

import asyncio
import select
import selectors
from asyncio import sslproto
from collections.abc import Callable
from functools import cache, partial
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.heap.fingerprint import tell_by
from happysim.programs.net import names, polling, tls
from happysim.programs.net.network_loop import ProgramLoop
from happysim.programs.net.socket_api import Socket, socket_pair
from happysim.programs.net.transports import Wire
from happysim.programs.shims.time_and_random import ProgramSurroundings as Around


def _socket(around: Around, real: Any, kind: type, *args: Any, **how: Any) -> Any:
    return real(kind) if is_aside() else Socket.__new__(_emulated(kind))


@cache
def _emulated(kind: type) -> type[Socket]:
    """Return the class for instances of `kind`, which is `socket.socket` or a subclass."""
    if issubclass(Socket, kind):
        return Socket
    return type(kind.__name__, (kind, Socket), {"__module__": kind.__module__})


def _emulate(
    function: Callable[..., Any], around: Around, real: Any, *args: Any, **how: Any
) -> Any:
    return real(*args, **how) if is_aside() else function(around.loop.network, *args, **how)


def _no_certificates(around: Around, real: Any, *args: Any, **how: Any) -> None:
    # What a module makes when it is imported may serve real connections later.
    if is_aside():
        real(*args, **how)


def _wrap_bio(around: Around, real: Any, *args: Any, **how: Any) -> Any:
    around.loop.note(tls.NOTE)
    return tls.PlainTls(*args, **how)


def _wrap_socket(around: Around, real: Any, context: Any, sock: Any, *args: Any, **how: Any) -> Any:
    if not isinstance(sock, Socket):
        return real(context, sock, *args, **how)
    around.loop.note(tls.NOTE)
    return tls.wrap_socket(context, sock, *args, **how)


def _no_kqueue(network: Any) -> None:
    network.loop.refuse("uses select.kqueue()", "let it use selectors.PollSelector")


_EMULATED: dict[str, Callable[..., Any]] = {
    "socket:socketpair": lambda network, *args, **how: socket_pair(*args, **how),
    "socket:getaddrinfo": names.getaddrinfo,
    "socket:getnameinfo": names.getnameinfo,
    "socket:gethostbyname": names.gethostbyname,
    "socket:gethostbyname_ex": names.gethostbyaddr,
    "socket:gethostbyaddr": names.gethostbyaddr,
    "socket:gethostname": lambda network: network.name,
    "socket:getdefaulttimeout": lambda network: network.setting("timeout"),
    "socket:setdefaulttimeout": lambda network, seconds: network.keep("timeout", seconds),
    "select:select": polling.select,
    "select:poll": polling.Poll,
    "select:epoll": lambda network, *args, **how: polling.Epoll(network),
    "select:kqueue": _no_kqueue,
}
STAND_INS: dict[str, Callable[..., Any]] = {
    "socket:socket.__new__": _socket,
    **{path: partial(_emulate, function) for path, function in _EMULATED.items()},
    "ssl:SSLContext.load_cert_chain": _no_certificates,
    "ssl:SSLContext.load_verify_locations": _no_certificates,
    "ssl:SSLContext.set_default_verify_paths": _no_certificates,
    "ssl:SSLContext.wrap_bio": _wrap_bio,
    "ssl:SSLContext.wrap_socket": _wrap_socket,
}


def _hash_of_writer(writer: Any) -> int:
    """Servers loop over sets of writers: in a program these have one order in all runs."""
    if not isinstance(getattr(writer, "_loop", None), ProgramLoop):
        return object.__hash__(writer)
    if "_happysim_hash" not in vars(writer):
        sock = writer.get_extra_info("socket")
        wire = sock._sock.endpoint.transport if hasattr(sock, "_sock") else None
        is_open = isinstance(wire, Wire) or isinstance(wire := writer.transport, Wire)
        writer._happysim_hash = hash(wire) if is_open else 0
    return int(writer._happysim_hash)


def _without_buffer(protocol: Any) -> dict[str, Any]:
    """Leave out the scratch space of an `SSLProtocol`, which holds stale bytes."""
    return {name: each for name, each in vars(protocol).items() if "_ssl_buffer" not in name}


def install() -> None:
    """Patch what `STAND_INS` cannot reach. Call it once, after these are in place."""
    asyncio.StreamWriter.__hash__ = _hash_of_writer  # type: ignore[assignment, method-assign]
    for name, attribute, function in (
        ("SelectSelector", "_select", "select"),
        ("PollSelector", "_selector_cls", "poll"),
        ("EpollSelector", "_selector_cls", "epoll"),
    ):
        kind = getattr(selectors, name, None)
        if kind and getattr(kind, attribute) is getattr(select, function).__wrapped__:
            setattr(kind, attribute, getattr(select, function))
    transport: Any = sslproto._SSLProtocolTransport
    warn = transport.__del__

    def finalize(made: Any) -> None:
        if not isinstance(made._loop, ProgramLoop):  # A discarded run leaves transports open.
            warn(made)

    transport.__del__ = finalize
    tell_by({"asyncio.sslproto.SSLProtocol": _without_buffer})
