"""`HostConnections`: the methods of a host for the connections of a `tcp()` network."""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import Frozen
from happysim.errors import BadArgument, ProtocolError
from happysim.model.disk import Sync
from happysim.model.host_hooks import HostHooks
from happysim.model.message import freeze_message
from happysim.model.tcp.calls import ConnectionCall, HandlerStart, transmit
from happysim.model.tcp.connections import Endpoint
from happysim.model.tcp.needs import Needs


class HostConnections(HostHooks):
    """A base of `Host`. Its private methods are written for a search; other hosts override them."""

    __slots__ = ("_connection_calls", "_start")

    _sender: str | None
    _syncs: tuple[Sync, ...]
    _connection_calls: tuple[ConnectionCall, ...]
    # None unless the network is `tcp()`.
    _start: HandlerStart | None

    @property
    def connection(self) -> int | None:
        """The number of the connection on which the message being handled has come, on `tcp()`.

        The connections of two processes have rising numbers from 1, the same at both ends. It is
        None in a timer or an action, and for a message that the node has sent to itself.
        """
        self._use_connections("connection", Needs(numbers=True))
        number = self._request_connection()
        return None if number is None else abs(number)

    def connection_to(self, peer: str) -> int | None:
        """Return the number of the connection on which this node sends to `peer`, on `tcp()`.

        That is the newest on which it has sent or received. It may have ended without the node's
        knowledge. Return None if the node has none, so that its next send must connect.
        """
        self._use_connections("connection_to", Needs(numbers=True, open=True), peer)
        return self._current_connection(peer)

    def disconnect(self, peer: str, connection: int | None = None) -> None:
        """Close a connection to `peer`, on `tcp()`. Do nothing if this node has none.

        The peer gets all that this node has sent on it, and then `Disconnected`. This node reads no
        more from it, and its own handler for `Disconnected` does not run.

        Args:
            peer: The name of the other end.
            connection: The number of the connection. The default is `connection_to(peer)`.
        """
        needs = Needs(numbers=connection is not None, open=True)
        where = self._use_connections("disconnect", needs, peer)
        if connection is None:
            connection = self._current_connection(peer)
        elif type(connection) is not int:
            raise BadArgument(f"{where}: {connection!r} is not a number from host.connection")
        if connection is not None:
            self._close_connection(peer, connection)
            self._note_close(peer, connection)

    def _use_connections(self, what: str, needs: Needs, *peers: str) -> str:
        """Check a call of the method `what` about `peers`. Return its place, for errors."""
        where = self._use(what)
        site = self._site
        if site.needs is None:
            raise ProtocolError(
                f"{where}: this network has no connections; pass network=tcp() from "
                "happysim.networks to World.of"
            )
        if needs.numbers > site.needs.numbers or needs.open > site.needs.open:
            raise ProtocolError(
                f"{where}: happysim keeps track of connections only for a class whose own code "
                "asks for them; add `happysim_uses_connections = True` to this node's class"
            )
        for peer in peers:
            if not isinstance(peer, str) or peer not in site.receivers:
                known = ", ".join(site.receivers)
                raise BadArgument(f"{where}: there is no {peer!r} in this world; it has {known}")
        return where

    def _request_connection(self) -> int | None:
        """Return the connection of the message being handled, negated if it is known to be gone."""
        raise NotImplementedError

    def _note_close(self, peer: str, number: int) -> None:
        """Tell the handlers that wait that the connection `number` to `peer` is closed."""
        raise NotImplementedError

    def _tracks_connections(self) -> bool:
        """Return False if this step's message has come on a connection that cannot end."""
        assert self._start is not None
        return self._start.pairs is not None

    def _message(self) -> Frozen:
        """Return the message that has begun this step."""
        assert self._start is not None
        return self._start.message

    def _message_connection(self) -> int | None:
        assert self._start is not None
        return self._start.connection

    def _current_connection(self, peer: str) -> int | None:
        assert self._start is not None
        pairs, message, number, source = self._start
        endpoint = Endpoint(self._site.name, pairs, self._site.numbered)
        if number is not None:
            endpoint.receive(source, message, number)
        transmit(endpoint, [to for to, _, _ in self._sends], self._connection_calls)
        return endpoint.pair(peer).current

    def _close_connection(self, peer: str, number: int) -> None:
        self._add_call(peer, number, is_close=True)

    def _reply_on_old_connection(self, sender: str, reply: Any) -> bool:
        """Lose `reply` and return True, if its request's connection is not the current one."""
        if not self._loses_answer(sender):
            return False
        where = self._use("reply")
        if self._handles_notice():
            raise reply_to_notice(where)
        reply = self._site.wrapped(sender, reply, self._where)
        freeze_message(reply, where)
        self._site.check_receiver(sender, reply, where)
        return True

    def _loses_answer(self, peer: str) -> bool:
        """Lose an answer to `peer` and return True, unless its request's connection is current."""
        number = self._request_connection()
        if number is None:
            return False
        if number < 0:
            return True
        if not self._tracks_connections() or self._current_connection(peer) == number:
            return False
        self._add_call(peer, number, is_close=False)
        return True

    def _handles_notice(self) -> bool:
        """Return whether the message being handled says that its connection has ended."""
        raise NotImplementedError

    def _add_call(self, peer: str, number: int, *, is_close: bool) -> None:
        call = ConnectionCall(is_close, peer, number, len(self._sends), len(self._syncs))
        self._connection_calls += (call,)


def forged_message(name: str) -> ProtocolError:
    """Return the error for a message that the node `name` sends under another name."""
    return ProtocolError(
        f"{name} forges a message, but on a tcp() network it cannot write to another node's "
        "connection; remove the forgery, or use network=ordered()"
    )


def sent_notice(name: str, text: str) -> ProtocolError:
    """Return the error for the notice with `text`, which the process `name` has sent itself."""
    return ProtocolError(
        f"{name} sends {text}, which only the network can send; call host.disconnect(peer)"
    )


def reply_to_notice(where: str) -> ProtocolError:
    """Return the error for a call of `Host.reply`, at `where`, in a handler of `Disconnected`."""
    return ProtocolError(
        f"{where}: this connection has ended; use host.send(sender, ...) to open a new one"
    )
