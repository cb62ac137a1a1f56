"""Shims for `socket`, `select`, `selectors` and `ssl`."""

from __future__ import annotations

import asyncio
import os
import selectors
import socket
import tempfile
from asyncio import selector_events, sslproto
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.heap.fingerprint import register_rules
from happysim.programs.heap.stable_hashes import replace_identity_hash
from happysim.programs.net import name_lookup, polling, tls
from happysim.programs.net.network_loop import SocketMethods
from happysim.programs.net.socket_api import Socket, close_descriptor, duplicate, socket_pair
from happysim.programs.net.tls_terms import LACKS_FILES
from happysim.programs.net.transports import Wire
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.early_bindings import intercepted
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.patching import PATCHES

_PUBLIC_BUNDLE_BYTES = 50_000


def _socket(sandbox: ProgramSandbox, real: Any, kind: type, *args: Any, **kwargs: Any) -> Any:
    return real(kind) if is_aside() else Socket.__new__(_emulated(kind))


@cache
def _emulated(kind: type) -> type[Socket]:
    """Return the emulated class that replaces `kind`, which is `socket.socket` or a subclass."""
    if issubclass(Socket, kind):
        return Socket
    return type(kind.__name__, (kind, Socket), {"__module__": kind.__module__})


def _emulate(
    function: Callable[..., Any], sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any
) -> Any:
    return real(*args, **kwargs) if is_aside() else function(sandbox.loop.network, *args, **kwargs)


def _call_on_copy(
    name: str, sandbox: ProgramSandbox, real: Any, sock: Any, *args: Any, **kwargs: Any
) -> Any:
    """Call the method `name` on the run's emulated copy of the real socket `sock`.

    Without a copy, call the `real` method, which the sandbox may reject.
    """
    if isinstance(sock, Socket) and name in vars(Socket):  # As in `socket.socket.bind(self, ...)`.
        return getattr(Socket, name)(sock, *args, **kwargs)
    network = sandbox.loop.network
    made = None if isinstance(sock, Socket) or is_aside() else Socket.copy_of(network, sock)
    return real(sock, *args, **kwargs) if made is None else getattr(made, name)(*args, **kwargs)


def _skip_default_certificates(
    sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any
) -> None:
    """Skip loading the system's root certificates, because emulated TLS does not use them."""
    # A context that a module creates at import may serve real connections later.
    if is_aside():
        real(*args, **kwargs)


def _load_certificates(
    files: tuple[str, ...],
    sandbox: ProgramSandbox,
    real: Any,
    context: Any,
    *args: Any,
    **kwargs: Any,
) -> None:
    """Load certificates into `context` from temporary real copies of the program's files.

    OpenSSL does not see the virtual disk. `files` names the parameters of `real` that are paths.
    """
    if is_aside():
        real(context, *args, **kwargs)
        return
    given = dict(zip(files, args, strict=False)) | {
        name: kwargs.pop(name) for name in files if name in kwargs
    }
    try:
        data = {name: Path(os.fsdecode(path)).read_bytes() for name, path in given.items() if path}
    except OSError:  # A deployment's certificates are often missing on a test machine.
        vars(context)[LACKS_FILES] = True
        return
    # No emulated server has a certificate of the public authorities, which are slow to load.
    if len(data.get("cafile", b"")) < _PUBLIC_BUNDLE_BYTES:
        sandboxed(
            None, _load_copies, partial(real, context), files, data, args[len(files) :], kwargs
        )


def _load_copies(load: Any, files: Any, data: dict[str, bytes], more: Any, kwargs: Any) -> None:
    with tempfile.TemporaryDirectory() as folder:
        for name, content in data.items():
            Path(folder, name).write_bytes(content)
        load(*(Path(folder, name) if name in data else None for name in files), *more, **kwargs)


def _wrap_bio(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    return tls.PlainTls(sandbox.loop.network, *args, **kwargs)


def _wrap_socket(
    sandbox: ProgramSandbox, real: Any, context: Any, sock: Any, *args: Any, **kwargs: Any
) -> Any:
    if not isinstance(sock, Socket) and is_aside():
        return real(context, sock, *args, **kwargs)
    return tls.wrap_socket(context, sandbox.loop._own(sock), *args, **kwargs)


def _set_default_timeout(network: Any, seconds: float | None) -> None:
    if seconds is not None and seconds < 0:
        raise ValueError("Timeout value out of range")
    network.keep("timeout", None if seconds is None else float(seconds))


def _no_kqueue(network: Any) -> None:
    network.loop.reject("uses select.kqueue()", "use selectors.PollSelector instead")


_EMULATED: dict[str, Callable[..., Any]] = {
    "socket:socketpair": lambda network, *args, **kwargs: socket_pair(*args, **kwargs),
    "socket:dup": duplicate,
    "socket:close": close_descriptor,
    "socket:getaddrinfo": name_lookup.getaddrinfo,
    "socket:getnameinfo": name_lookup.getnameinfo,
    "socket:gethostbyname": name_lookup.gethostbyname,
    "socket:gethostbyname_ex": name_lookup.gethostbyaddr,
    "socket:gethostbyaddr": name_lookup.gethostbyaddr,
    "socket:gethostname": lambda network: network.name,
    "socket:getdefaulttimeout": lambda network: network.setting("timeout"),
    "socket:setdefaulttimeout": _set_default_timeout,
    "select:select": polling.select,
    "select:poll": polling.Poll,
    "select:epoll": lambda network, *args, **kwargs: polling.Epoll(network),
    "select:kqueue": _no_kqueue,
}
SHIMS: dict[str, Callable[..., Any]] = {
    "socket:socket.__new__": _socket,
    **{path: partial(_emulate, function) for path, function in _EMULATED.items()},
    **{
        f"socket:socket.{name}": partial(_call_on_copy, name)
        for name in dir(socket.socket)
        if name[0] != "_" and callable(getattr(socket.socket, name))
    },
    "ssl:SSLContext.load_cert_chain": partial(_load_certificates, ("certfile", "keyfile")),
    "ssl:SSLContext.load_verify_locations": partial(_load_certificates, ("cafile",)),
    "ssl:SSLContext.set_default_verify_paths": _skip_default_certificates,
    "ssl:SSLContext.wrap_bio": _wrap_bio,
    "ssl:SSLContext.wrap_socket": _wrap_socket,
}


def _hash_of_writer(writer: Any) -> int:
    """Hash the `StreamWriter` `writer` so that a set of writers has one order in equal runs."""
    if not isinstance(getattr(writer, "_loop", None), SocketMethods):
        return object.__hash__(writer)
    if "_happysim_hash" not in vars(writer):
        sock = writer.get_extra_info("socket")
        wire = sock._sock.endpoint.transport if hasattr(sock, "_sock") else None
        is_open = isinstance(wire, Wire) or isinstance(wire := writer.transport, Wire)
        writer._happysim_hash = hash(wire) if is_open else 0
    return int(writer._happysim_hash)


def _new_selector_loop(kind: type, *args: Any, **kwargs: Any) -> Any:
    """Treat `asyncio.SelectorEventLoop()`, which uvicorn calls, as `new_event_loop()`."""
    sandbox = here.sandbox
    if type(sandbox) is not ProgramSandbox or is_aside():
        return object.__new__(kind)
    if kind is not asyncio.SelectorEventLoop:
        sandbox.loop.reject(f"creates a {kind.__name__}", "call asyncio.new_event_loop() instead")
    return sandbox.loop.lend()


def _without_buffer(protocol: Any) -> dict[str, Any]:
    """Return the attributes of the TLS `protocol`, except its buffer, which has stale bytes."""
    return {name: each for name, each in vars(protocol).items() if "_ssl_buffer" not in name}


def install() -> None:
    """Patch asyncio and `selectors` for emulated sockets. Call once, after installing `SHIMS`."""
    replace_identity_hash(asyncio.StreamWriter, _hash_of_writer)
    loops: Any = selector_events.BaseSelectorEventLoop
    loops.__new__ = staticmethod(_new_selector_loop)
    for name, attribute in (
        ("SelectSelector", "_select"),
        ("PollSelector", "_selector_cls"),
        ("EpollSelector", "_selector_cls"),
    ):
        if kind := getattr(selectors, name, None):
            PATCHES.replace(kind, attribute, intercepted)
    # Permanent, because a discarded run may be collected after its check.
    transport: Any = sslproto._SSLProtocolTransport
    warn = transport.__del__

    def finalize(made: Any) -> None:
        if not isinstance(made._loop, SocketMethods):  # A discarded run leaves transports open.
            warn(made)

    transport.__del__ = finalize
    register_rules({"asyncio.sslproto.SSLProtocol": _without_buffer})
