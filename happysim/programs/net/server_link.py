"""The client's side of a connection to a real server.

Connecting and the handshake are not scheduled separately: they happen inside the client's step.
Each request then becomes one packet, which also carries the handshake. The packet's `host` field
holds the source location of the user's code that sent it.
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
from functools import cache, lru_cache
from importlib import metadata
from itertools import chain
from types import FrameType
from typing import Any

from happysim.programs import packets
from happysim.programs.fidelity.behavior import Behavior
from happysim.programs.frames import callers, frames_of, nearest_own, place
from happysim.programs.heap.patches import change_variable
from happysim.programs.net import tls
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.packets import End, Packet, Peers
from happysim.programs.server_engine import Handshake, ServerError
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.intercept import sandboxed

_SIZE_BYTES = 4
_WAIT_FOR = asyncio.wait_for.__code__


def packed(handshake: Handshake, request: bytes) -> bytes:
    """Encode `handshake` and `request` as the data of one packet, each with a length prefix."""
    return b"".join(len(each).to_bytes(_SIZE_BYTES) + each for each in (*handshake, request))


@lru_cache(maxsize=1 << 10)
def unpacked(data: bytes) -> tuple[Handshake, bytes]:
    """Return the handshake and the request that `packed` has encoded in `data`."""
    parts, at = [], 0
    while at < len(data):
        size, at = int.from_bytes(data[at : at + _SIZE_BYTES]), at + _SIZE_BYTES
        parts.append(data[at : at + size])
        at += size
    return tuple(parts[:-1]), parts[-1]


class ServerEndpoint(Endpoint):
    """A client's socket to a real server, which frames the written bytes into requests.

    An `Endpoint` changes to this class when it connects.
    """

    handshake: Handshake = ()
    # The beginning of an incomplete request.
    unsent = b""
    has_asked = is_owed = subscribes = was_polled = False
    # Whether its server may hold state for it, and how many requests await their replies.
    has_session, unanswered = False, 0
    # Whether its last request came from outside the functions that `droppable` names.
    is_spared = False
    # Whether that request belongs to a framework's own handshake, which is served at once, without
    # a choice.
    is_prompt = False
    decoder: tls.Decoder | None = None

    @property
    def is_disposable(self) -> bool:  # type: ignore[override]
        """Whether the server holds no state for this connection, and owes it no reply.

        Most clients are closed by a finalizer, at a moment that may depend on the garbage
        collector. So such a connection closes without a packet, and is part of the state only while
        it is reachable.
        """
        return not (self.has_session or self.unanswered)

    @property
    def expects_data(self) -> bool:
        return self.is_owed or self.subscribes

    def may_switch(self, is_poll: bool) -> bool:
        """Return whether other threads may run before a call that does not block.

        Requests and replies are scheduled anyway, so only a poll (`is_poll`) has to let a reply
        arrive. The first poll of an idle connection does not, because a pool makes one before each
        request, and nothing can arrive there.
        """
        if not is_poll or self.is_closed:
            return False
        is_repeated, self.was_polled = self.was_polled, True
        return self.expects_data or is_repeated

    def hear(self, kind: str, data: bytes = b"") -> None:
        self.is_owed, self.unanswered = False, max(0, self.unanswered - 1)
        super().hear(kind, data if self.decoder is None else tls.encoded(data))

    def close(self) -> None:
        """Close the socket, and notify the server even if that has closed first.

        The server has to know, because a later connection will reuse this one's number.
        """
        if self.is_peer_gone and not self.holders:
            self.is_peer_gone = False
        is_last = not (self.holders or self.is_closed) and self.network.loop.is_entered
        if is_last and self.network.ends.get(self.far.other) is not self:
            self.end = None  # It was unreachable, and its number has been given to another.
        super().close()

    def _transmit(self, kind: str, data: bytes = b"") -> None:
        if kind in (packets.CLOSE, packets.RESET) and not self.is_disposable:
            super()._transmit(packets.CLOSE)

    def _put(self, data: bytes) -> int:
        self.was_polled = False
        if self.decoder is None and not self.has_asked and data.startswith(tls.CLIENT_HELLO):
            self.hear(packets.DATA, tls.SERVER_HELLO)
            self.decoder = tls.Decoder()
        elif self.decoder is None:
            self._frame(data)
        elif not self.decoder.is_closed:
            self._frame(self.decoder.decode(data)[0])
            if self.decoder.is_closed:
                super().hear(packets.DATA, tls.CLOSE_NOTIFY)
        return len(data)

    def _frame(self, data: bytes) -> None:
        loop = self.network.loop
        machine = loop.config.servers[self.far.server]
        self.unsent += data
        try:
            while not loop.is_over and (size := machine.kind.split(self.unsent, self.handshake)):
                request, self.unsent = self.unsent[:size], self.unsent[size:]
                self._request(machine, request)
        except ServerError as error:
            loop.reject(f"cannot use server {machine.name}", str(error))

    def _request(self, machine: Any, request: bytes) -> None:
        reply = None if self.has_asked else machine.greet(self.handshake, request)
        if reply is not None:
            self.handshake += (request,)
            self.hear(packets.DATA, reply)
            return
        self.has_asked = self.is_owed = True
        self.subscribes = self.subscribes or machine.kind.subscribes(request)
        self.has_session = self.has_session or machine.kind.opens_session(request)
        self.unanswered += not self.has_session
        if names := self.network.loop.config.droppable:
            self.is_spared = not any(each.f_code.co_name in names for each in callers())
        line = _line(self.network.loop)
        self.network.send(Packet(packets.DATA, self.far, packed(self.handshake, request), line))


def peers_of(network: Any) -> Peers:
    """Return the server's end and the handshake of each connection from `network` to a server."""
    links = (each for each in network.ends.values() if isinstance(each, ServerEndpoint))
    return tuple(sorted((each.far, each.handshake) for each in links))


def _line(loop: Any) -> str:
    """Return the source location of the user's code that sends the current request.

    Before Python 3.12, `wait_for` starts a task, so the stack of its caller is searched too.
    """
    frames: list[FrameType] = []
    task = asyncio.current_task(loop) if asyncio._get_running_loop() is loop else None
    if task is not None and sys.version_info < (3, 12):
        for other in loop.tasks:
            waiting = frames_of(other) if other is not task else []
            is_in_wait_for = waiting and waiting[0].f_code is _WAIT_FOR
            if is_in_wait_for and locals_of(waiting[0]).get("fut") is task:
                frames += waiting
    return place(nearest_own(chain(callers(), frames), loop.config.ownership))


@cache
def driver_version(package: str) -> str:
    """Return the version of `package`, or "". redis-py asks for it when it connects.

    The real call leaves cyclic garbage that holds the frames of its callers. The collector would
    then decide when a client is finalized, and closes its connections.
    """
    try:
        return sandboxed(None, metadata.version, package)
    except metadata.PackageNotFoundError:
        return ""


def prepare(sandbox: Any) -> None:
    """Set the servers' URL variables in the `sandbox` of a new run.

    Also isolate the class attributes in which drivers keep a connection (`Engine.cached`).
    """
    for name, machine in reversed([*sandbox.loop.config.servers.items()]):
        kind = machine.kind
        for package in sys.modules.keys() & kind.drivers:
            driver_version(package)
        change_variable(sandbox, None, os.environ, kind.variable, kind.url.format(name=name))
        for module, owner, attribute in (re.split("[:.](?=[^:]*$)", each) for each in kind.cached):
            if module in sys.modules:
                sandbox.patches.follow(getattr(sys.modules[module], owner), attribute)


def connect(endpoint: Endpoint, server: str) -> None:
    """Connect `endpoint` to the real server called `server`, at once."""
    network = endpoint.network
    # With a port for each thread, the order in which threads connect does not show in the numbers.
    port = network.loop.config.servers[server].kind.port + network.loop.threads.number
    number = network.loop.scheduler.connection_number(server, port)
    endpoint.__class__ = ServerEndpoint
    endpoint.join(End(network.name, server, port, number, serves=False))
    endpoint.hear(packets.ACCEPT)
    if limit := network.loop.config.servers[server].kind.connection_limit:
        _count_connections(network, server, *limit)


def _count_connections(network: Any, server: str, most: int, beyond: Behavior) -> None:
    """Note `beyond` in the verdict if the programs' peak connections to `server` exceed `most`.

    The peaks of all programs are added up.
    """
    facts, kind = network.loop.config.notes.facts, f"connections to {server}"
    fact = f"{network.name} {sum(end.server == server for end in network.ends)}", kind
    if fact not in facts:
        facts.add(fact)
        if sum(each == kind for _, each in facts) > most:
            network.loop.note(beyond.note())
