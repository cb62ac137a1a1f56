"""Real sockets that were created before a program, as by a fixture: each run gets an emulated copy.

Only sockets without a connection are copied. The real one is never used.
"""

from __future__ import annotations

import os
import socket
import threading
from contextlib import suppress
from typing import Any, NamedTuple

from happysim.programs.net.addresses import parts_of
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.network import Network
from happysim.programs.packets import Port
from happysim.sandbox.intercept import sandboxed

# Threads of these packages serve no socket of a test.
_TOOLS = ("happysim", "execnet", "pytest_timeout", "_pytest", "concurrent", "debugpy", "pydevd")
_FAMILIES = (socket.AF_INET, socket.AF_INET6, getattr(socket, "AF_UNIX", None))


class _Facts(NamedTuple):
    family: int
    is_datagram: bool
    address: Any
    is_listening: bool


def _facts_of(descriptor: int) -> _Facts | None:
    """Describe the real socket `descriptor`, or return None if it is connected or unsupported."""
    try:
        sock = socket.SocketType(fileno=descriptor)
    except (OSError, ValueError):
        return None
    try:
        with suppress(OSError):
            sock.getpeername()
            return None
        if sock.family not in _FAMILIES or sock.type not in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            return None
        listens = bool(sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
        return _Facts(sock.family, sock.type == socket.SOCK_DGRAM, sock.getsockname(), listens)
    finally:
        sock.detach()


def _bound_to(is_datagram: bool, port: Port) -> int | None:
    with suppress(FileNotFoundError):
        for descriptor in map(int, os.listdir("/dev/fd")):  # noqa: PTH208
            facts = _facts_of(descriptor)
            is_open = (
                facts and facts.is_datagram == is_datagram and (is_datagram or facts.is_listening)
            )
            if facts and is_open and parts_of(facts.address)[1] == port:
                return descriptor
    return None


def listening_address(is_datagram: bool, port: Port) -> Any:
    """Return the address of the real socket of this process that listens on `port`, or None."""
    descriptor = _bound_to(is_datagram, port)
    facts = None if descriptor is None else _facts_of(descriptor)
    return facts and facts.address


def _other_thread() -> threading.Thread | None:
    """Return a real thread that may be serving a socket."""
    for each in threading.enumerate():
        code = getattr(each, "_target", None) or type(each)
        package = str(getattr(code, "__module__", "")).partition(".")[0]
        if package not in (*_TOOLS, "threading") and "_happysim_hash" not in vars(each):
            return each
    return None


def copy_of(network: Network, descriptor: int) -> Endpoint | None:
    """Return this run's emulated copy of the real socket `descriptor`, or None if unsupported."""
    copies: dict[int, Endpoint] = network.setting("inherited", {})
    if descriptor not in copies and (facts := sandboxed(None, _facts_of, descriptor)):
        made = Endpoint(network, facts.family, facts.is_datagram)
        if parts_of(facts.address)[1]:
            made.bind(facts.address)
        made.is_listening = facts.is_listening
        copies = copies | {descriptor: made}
        network.keep("inherited", copies)
    return copies.get(descriptor)


def copy_listener(network: Network, is_datagram: bool, port: Port) -> None:
    """Add to `network` an emulated copy of the real socket that listens on `port`, if any.

    Raises `ProgramError` if a real thread or another program may be serving that socket.
    """
    descriptor = sandboxed(None, _bound_to, is_datagram, port)
    if descriptor is None or descriptor in network.setting("inherited", {}):
        return
    thread = sandboxed(None, _other_thread)
    if network.loop.config.names[1:] or thread is not None:
        network.loop.reject(
            f"connects to {port}, on which a real socket of this process is listening",
            "start that server inside the program, in an async fixture, or as a program()",
        )
    copy_of(network, descriptor)
