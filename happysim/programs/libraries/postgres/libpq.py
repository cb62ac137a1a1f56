"""Emulates the socket calls of libpq, PostgreSQL's C client library, in a program.

`compiled_code_guard.py` redirects them here. Every address leads to the world's server, so it does
not matter how libpq was configured. Hosts resolve to Unix sockets, on which libpq uses no
encryption. A call that blocks pauses its thread inside libpq.
"""

from __future__ import annotations

import ctypes
import errno
import math
import os
import select
import socket
import struct
import threading
from collections.abc import Callable
from typing import Any

from happysim.programs.driver_outside_program import check_driver
from happysim.programs.frames import callers, package_of
from happysim.programs.internal_errors import rejection
from happysim.programs.libraries.postgres.link import Link, server_at
from happysim.programs.library import check_version, has_tested_versions
from happysim.programs.net import postgres_wire as wire
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.strand import Gone
from happysim.programs.threads.thread import Wait
from happysim.sandbox.elf_imports import IS_SUPPORTED
from happysim.sandbox.intercept import here

# By C function: its number of arguments.
CALLS = {"socket": 3, "connect": 3, "send": 4, "recv": 4, "poll": 3, "close": 1, "getaddrinfo": 4}
CALLS |= {"getsockopt": 5, "setsockopt": 5, "getsockname": 3}
CALLS |= {"fcntl": 3, "fcntl64": 3}
# Options that would make libpq insist on a feature that the private server lacks: the environment
# variable of each, and the value that turns it off.
OVERRIDES = {
    "channel_binding": ("PGCHANNELBINDING", "disable"),
    "gssencmode": ("PGGSSENCMODE", "disable"),
    "require_auth": ("PGREQUIREAUTH", "none"),
    "requirepeer": ("PGREQUIREPEER", ""),
}
_FIRST_DESCRIPTOR = 1 << 30
_F_SETFL = 4
_POLL = struct.Struct("ihh")
_UNIX = int(getattr(socket, "AF_UNIX", 1)).to_bytes(2, "little")
_ADDRESS_BYTES, _SERVER_AT = 110, b"/happysim/"
_LIBC: Any = ctypes.CDLL(None) if IS_SUPPORTED else None
_GOODBYE = wire.message(wire.TERMINATE)


class _AddressInfo(ctypes.Structure):
    _fields_ = (
        *((name, ctypes.c_int) for name in ("flags", "family", "type", "protocol", "length")),
        *((name, ctypes.c_void_p) for name in ("address", "name", "next")),
    )


# The path of the socket to which libpq is redirected outside programs, while there is one.
RELAYS: list[str] = []


class _Caught(threading.local):
    """Holds an exception that could not propagate through libpq, until `raise_caught` raises it."""

    error: BaseException | None = None


_caught = _Caught()
_raise_pending = ctypes.pythonapi["PyErr_Occurred"]


def set_error_aside() -> None:
    """Save and clear the exception that a C driver has set, because Python cannot run with one."""
    try:
        _raise_pending()
    except BaseException as error:
        _caught.error = _caught.error or error


def raise_caught() -> None:
    """Raise the exception, if any, that was held back during a call of libpq on this thread."""
    error, _caught.error = _caught.error, None
    if error is not None:
        raise error


def check_outside_program(package: str) -> None:
    """Raise `ServerError` if the driver `package` connects from a scenario or a property."""
    if type(here.sandbox) is not ProgramSandbox and not RELAYS:
        check_driver(package)


def overrides(given: dict[str, Any]) -> dict[str, str]:
    """Return the connection options that turn off features which the private server lacks.

    Only those that `given` or the environment sets are included.
    """
    items = OVERRIDES.items()
    return {key: value for key, (name, value) in items if key in given or name in os.environ}


def link_at(loop: Any, descriptor: int) -> Any:
    """Return the emulated socket behind libpq's `descriptor`, or None if it is closed or real."""
    return loop.network.setting("descriptors", {}).get(descriptor)


def _address(path: bytes) -> bytes:
    return (_UNIX + path)[: _ADDRESS_BYTES - 1].ljust(_ADDRESS_BYTES, b"\0")


def _resolve(args: tuple[int, ...], number: int) -> int:
    """Answer the C call `getaddrinfo(*args)` with a Unix socket address; return its error code.

    The path ends with `number`, the index of the server. The C library allocates the answer,
    because libpq may free it when nothing is intercepted.
    """
    hints = _AddressInfo(socket.AI_NUMERICHOST, socket.AF_INET6, socket.SOCK_STREAM)
    failure: int = _LIBC.getaddrinfo(b"::1", None, ctypes.byref(hints), ctypes.c_void_p(args[3]))
    if not failure:
        made = _AddressInfo.from_address(ctypes.c_size_t.from_address(args[3]).value)
        made.family, made.protocol = int.from_bytes(_UNIX, "little"), 0
        ctypes.memmove(made.address, _address(b"%b%d" % (_SERVER_AT, number)), made.length)
    return failure


def redirect(name: str, args: tuple[int, ...], real: Callable[..., int]) -> int | None:
    """Redirect libpq's C call `name` to happysim's private server, outside of any program.

    `real` is the C function. Return its result, or None if the call needs no redirection.
    """
    if RELAYS and name == "getaddrinfo":
        return _resolve(args, 0)
    if RELAYS and name == "connect":
        address = ctypes.create_string_buffer(_address(os.fsencode(RELAYS[-1])))
        return real(args[0], ctypes.addressof(address), _ADDRESS_BYTES)
    return None


def is_emulated(name: str, args: tuple[int, ...]) -> bool:
    """Return whether the C call `name` with `args` is emulated: not if its socket is a real one."""
    descriptor = ctypes.c_int.from_address(args[0]) if name == "poll" else ctypes.c_int(args[0])
    return name in ("socket", "getaddrinfo") or descriptor.value >= _FIRST_DESCRIPTOR


class Call:
    """One emulated C call of libpq: the function `name` with `args`.

    The arguments are addresses, which differ between runs. They are kept here, where they are not
    hashed, and not in a frame that may pause.
    """

    happysim_unhashed = ("args", "loop")

    def __init__(self, loop: Any, name: str, args: tuple[int, ...]) -> None:
        self.loop, self.name, self.args = loop, name.removesuffix("64"), args

    def run(self) -> int:
        """Emulate the call. Return the result of the C function, and set `errno` if it fails."""
        try:
            return int(getattr(self, f"_{self.name}")() or 0)
        except OSError as error:
            ctypes.set_errno(error.errno or errno.EIO)
        except (Gone, Exception) as error:
            if not isinstance(error, Gone) and self.loop.aborted_by is None:
                self.loop.aborted_by = rejection(self.loop.config.name, error)
            _caught.error = _caught.error or error
            ctypes.set_errno(errno.EIO)
        return -1

    def _endpoint(self, descriptor: int | None = None) -> Any:
        found = link_at(self.loop, ctypes.c_int(descriptor or self.args[0]).value)
        if found is None:
            raise OSError(errno.EBADF, os.strerror(errno.EBADF))
        return found

    def _wait(self, is_ready: Callable[[], object], seconds: float | None = None) -> None:
        self.loop.threads.wait(is_ready, seconds, Wait.TURN)

    def _getaddrinfo(self) -> int:
        host = ctypes.string_at(self.args[0]).decode(errors="replace") if self.args[0] else None
        return _resolve(self.args, [*self.loop.config.servers].index(server_at(self.loop, host)))

    def _socket(self) -> int:
        for package in set(filter(has_tested_versions, map(package_of, callers()))):
            check_version(self.loop, package)
        made = Endpoint(self.loop.network, socket.AF_INET)
        vars(made)["blocks"] = not self.args[1] & socket.SOCK_NONBLOCK
        return int(self.loop.network.open_descriptor(made))

    def _fcntl(self) -> None:
        if ctypes.c_int(self.args[1]).value == _F_SETFL:
            self._endpoint().blocks = not self.args[2] & os.O_NONBLOCK

    def _connect(self) -> None:
        address = ctypes.string_at(self.args[1], ctypes.c_uint(self.args[2]).value)
        number = address.partition(_SERVER_AT)[2].partition(b"\0")[0]
        by_number = {b"%d" % at: name for at, name in enumerate(self.loop.config.servers)}
        endpoint = self._endpoint()
        self.loop.network.connect_server(endpoint, server_at(self.loop, by_number.get(number)))
        Link.of(endpoint)

    def _getsockname(self) -> None:
        ctypes.memmove(self.args[1], _UNIX + b"\0", 3)
        ctypes.c_uint.from_address(self.args[2]).value = 3

    def _getsockopt(self) -> None:
        ctypes.c_int.from_address(self.args[3]).value = 0

    def _setsockopt(self) -> None:
        """Ignore the option, because keepalives and the like do not affect an emulated socket."""

    def _send(self) -> int:
        link, data = self._endpoint(), ctypes.string_at(self.args[1], self.args[2])
        if data == _GOODBYE:  # libpq closes the socket next, which means the same.
            return len(data)
        link.requests += link.owner is not None
        return int(link.send(data))

    def _recv(self) -> int:
        link = self._endpoint()
        if link.blocks:
            self._wait(link.is_readable)
        data = link.receive(self.args[2])[0]
        ctypes.memmove(self.args[1], data, len(data))
        return len(data)

    def _poll(self) -> int:
        descriptor, asked, _ = _POLL.unpack(ctypes.string_at(self.args[0], _POLL.size))
        link = self._endpoint(descriptor)
        # libpq subtracts the real time that has passed from a timeout of whole seconds.
        milliseconds = ctypes.c_int(self.args[2]).value
        if not asked & select.POLLOUT:
            self._wait(
                link.is_readable, None if milliseconds < 0 else math.ceil(milliseconds / 1000)
            )
        found = (select.POLLIN | select.POLLOUT if link.is_readable() else select.POLLOUT) & asked
        ctypes.memmove(self.args[0], _POLL.pack(descriptor, asked, found), _POLL.size)
        return bool(found)

    def _close(self) -> None:
        endpoint = self._endpoint()
        self.loop.network.close_descriptor(ctypes.c_int(self.args[0]).value)
        endpoint.close()
