"""`select.select`, `select.poll` and `select.epoll` on emulated sockets."""

from __future__ import annotations

import errno
from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.programs.net.addresses import error_of
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.network import Network
from happysim.programs.net.socket_api import let_packets_arrive
from happysim.programs.threads.thread import Wait

# As on Linux, for `poll` and `epoll` alike.
_IN, _PRI, _OUT, _ERR, _HUP, _NVAL, _RDHUP = 1, 2, 4, 8, 16, 32, 0x2000


def _descriptor(file: Any) -> int:
    if not isinstance(file, int) and not hasattr(file, "fileno"):
        raise TypeError("argument must be an int, or have a fileno() method.")
    number: int = file if isinstance(file, int) else file.fileno()
    if number < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({number})")
    return number


def _events(endpoint: Endpoint | None, asked: int) -> int:
    if endpoint is None:
        return _NVAL
    is_over = endpoint.has_ended or (endpoint.is_peer_gone and endpoint.twin is not None)
    found = _IN if endpoint.is_readable() else 0
    if asked & _OUT and endpoint.is_writable():
        found |= _OUT
    if endpoint.has_heard_end or endpoint.is_reset:
        found |= _RDHUP
    always = _HUP if endpoint.is_reset or (is_over and endpoint.has_heard_end) else 0
    return found & asked | always | (_ERR if endpoint.error else 0)


def _wait(
    network: Network,
    is_ready: Callable[[], object],
    seconds: float | None,
    watched: list[Endpoint | None],
) -> None:
    if seconds == 0 or is_ready():
        switches = [each is None or each.may_switch(is_poll=seconds == 0) for each in watched]
        if any(switches) or not watched:
            let_packets_arrive(network)
    network.loop.threads.wait(is_ready, seconds, Wait.TURN)


def select(network: Network, reads: Any, writes: Any, errors: Any, timeout: Any = None) -> Any:
    """Emulate `select.select`. There is no out-of-band data."""
    if timeout is not None and timeout < 0:
        raise ValueError("timeout must be non-negative")
    watched = [
        [(each, network.endpoint_of(_descriptor(each))) for each in files]
        for files in (reads, writes, errors)
    ]
    if any(endpoint is None for pairs in watched for _, endpoint in pairs):
        raise error_of(errno.EBADF)
    endpoints = [endpoint for pairs in watched for _, endpoint in pairs]
    _wait(network, partial(_selects_any, watched), timeout, endpoints)
    return _selected(watched)


def _selected(watched: Any) -> tuple[list[Any], list[Any], list[Any]]:
    readable = [file for file, endpoint in watched[0] if endpoint.is_readable()]
    return readable, [file for file, endpoint in watched[1] if endpoint.is_writable()], []


def _selects_any(watched: Any) -> bool:
    return any(_selected(watched))


class Poll:
    """Emulates `select.poll()`."""

    def __init__(self, network: Network) -> None:
        self.network, self.asked = network, dict[int, int]()

    def register(self, fd: Any, eventmask: int = _IN | _PRI | _OUT) -> None:
        self.network.endpoint_of(number := _descriptor(fd))
        self.asked[number] = eventmask

    def modify(self, fd: Any, eventmask: int) -> None:
        if _descriptor(fd) not in self.asked:
            raise error_of(errno.ENOENT)
        self.asked[_descriptor(fd)] = eventmask

    def unregister(self, fd: Any) -> None:
        del self.asked[_descriptor(fd)]

    def _ready(self) -> list[tuple[int, int]]:
        found = []
        for descriptor, asked in self.asked.items():
            if events := _events(self.network.endpoint_of(descriptor), asked):
                found.append((descriptor, events))
        return found

    def _wait(self, seconds: float | None) -> None:
        _wait(self.network, self._ready, seconds, [*map(self.network.endpoint_of, self.asked)])

    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        self._wait(None if timeout is None or timeout < 0 else timeout / 1000)
        return self._ready()


class Epoll(Poll):
    """Emulates `select.epoll()`, level-triggered."""

    closed = False

    def register(self, fd: Any, eventmask: int = _IN | _PRI | _OUT) -> None:
        if eventmask >= 1 << 28:
            self.network.loop.reject("uses EPOLLET or EPOLLONESHOT", "use level-triggered polling")
        super().register(fd, eventmask)

    def unregister(self, fd: Any) -> None:
        if self.asked.pop(_descriptor(fd), None) is None:
            raise error_of(errno.ENOENT)

    def _ready(self) -> list[tuple[int, int]]:
        return [each for each in super()._ready() if each[1] != _NVAL]

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        self._wait(None if timeout is None or timeout < 0 else timeout)
        return self._ready()[: maxevents if maxevents > 0 else None]

    def fileno(self) -> int:
        self.network.loop.reject(
            "asks for the descriptor of an epoll", "call its poll() method instead"
        )

    def close(self) -> None:
        self.closed, self.asked = True, {}

    def __enter__(self) -> Epoll:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
