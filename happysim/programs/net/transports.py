"""asyncio's own transports on emulated sockets, whose state is the same in every run."""

from __future__ import annotations

from asyncio import constants, selector_events
from collections.abc import Iterator
from typing import Any

from happysim.programs.net.addresses import in_family
from happysim.programs.net.endpoint import HIGH_WATER
from happysim.programs.net.network import Network
from happysim.programs.net.socket_api import Socket

_ASYNCIO: Any = selector_events
_NAMES = ("sockname", "peername")


class _Unnamed(Socket):
    """The class of a socket while its transport is created, which hides its addresses.

    Asking for them would allocate a client port, which should happen only on demand.
    """

    def getsockname(self) -> None:
        return None

    getpeername = getsockname


class _Transport:
    _extra: dict[str, Any]
    _closing: bool
    route: Any = None

    def __init__(self, loop: Any, sock: Socket, *args: Any, **how: Any) -> None:
        endpoint, kind = sock.opened(), type(sock)
        self.network, endpoint.transport = loop.network, self
        if endpoint.route is not None:
            self.route, self.serves = endpoint.route, not endpoint.far.serves
            self.family = endpoint.family
            if kind is Socket:
                sock.__class__ = _Unnamed
        try:
            super().__init__(loop, sock, *args, **how)  # type: ignore[call-arg]
        finally:
            sock.__class__ = kind
        self._sendfile_compatible = constants._SendfileMode.FALLBACK
        if loop.config.window < HIGH_WATER:
            self.set_write_buffer_limits(0)  # type: ignore[attr-defined]

    def __repr__(self) -> str:
        return f"<transport of {self.network.name}>"

    def __del__(self) -> None:
        """Do not warn: a transport is only collected when its run is discarded."""

    def __hash__(self) -> int:
        """Hash by the ports, so that a set of transports has one order in all runs."""
        return sum(each[1] for each in map(self.get_extra_info, _NAMES) if isinstance(each, tuple))

    def is_closing(self) -> bool:
        # A writer that is collected between steps has nothing to do, nor to warn of.
        return self._closing or not self.network.loop.is_entered

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if self.route is None or name not in _NAMES:
            return self._extra.get(name, default)
        addresses = self.route.addresses(self.network, self.serves)
        return in_family(addresses[_NAMES.index(name)], self.family)


class Wire(_Transport, _ASYNCIO._SelectorSocketTransport):  # type: ignore[misc]
    """asyncio's transport for a TCP or Unix stream, on an emulated socket."""


class Datagrams(_Transport, _ASYNCIO._SelectorDatagramTransport):  # type: ignore[misc]
    """asyncio's transport for datagrams, on an emulated socket."""


class Clients:
    """Replaces the weak set in which an `asyncio.Server` of Python 3.13 keeps its transports.

    A set would hash them, and so allocate their ports.
    """

    def __init__(self, network: Network, server: Any) -> None:
        self.network, self.server, self.count = network, server, 0

    def add(self, transport: Wire) -> None:
        self.count += 1

    def discard(self, transport: Wire) -> None:
        self.count -= 1

    def __len__(self) -> int:
        return self.count

    def __iter__(self) -> Iterator[Wire]:
        mail: Any = vars(self.network.loop)["mail"]
        ends = [each for _, each in sorted(self.network.ends.items(), key=lambda at: repr(at[0]))]
        wires = [each.transport for each in (*ends, *(mail.exchanges if mail else ()))]
        return iter([each for each in wires if each is not None and each._server is self.server])

    def copy(self) -> list[Wire]:
        return list(self)
