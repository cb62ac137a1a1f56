"""Socket addresses and error numbers."""

from __future__ import annotations

import os
import socket
from typing import Any

from happysim.programs.packets import ANY_PORT, Port

HERE = "127.0.0.1"
_LOOPBACK = (None, "", HERE, "localhost", "::1", "::", "0.0.0.0")
# The size of `sun_path`.
_PATH_BYTES = 108


def error_of(number: int) -> OSError:
    """Return the `OSError` that the operating system raises for the errno `number`."""
    return OSError(number, os.strerror(number))


def is_loopback(host: str | None) -> bool:
    """Return whether `host` means the program itself."""
    return host in _LOOPBACK or (str(host).startswith("127.") and str(host)[-1].isdigit())


def parts_of(address: Any) -> tuple[Any, Port]:
    """Return the host and the port of `address`; of a Unix socket, None and the path."""
    if not isinstance(address, tuple | list):
        # A path needs room for its terminator, unlike an abstract name.
        if len(path := os.fsencode(address)) + (path[:1] != b"\0") > _PATH_BYTES:
            raise OSError("AF_UNIX path too long")
        return None, os.fsdecode(address)
    host, port = address[0], int(address[1] or 0)
    if not ANY_PORT <= port <= 0xFFFF:
        raise OverflowError("port must be 0-65535.")
    return host.decode() if isinstance(host, bytes) else host, port


def in_family(address: Any, family: int) -> Any:
    """Return an IPv4 `address` as a socket of `family` shows it."""
    if family != socket.AF_INET6 or not isinstance(address, tuple):
        return address
    host, port = address
    return {HERE: "::1", "0.0.0.0": "::"}.get(host, f"::ffff:{host}"), port, 0, 0
