"""WebSockets for an ASGI app, framed by wsproto. There is no compression or keep-alive ping."""

from __future__ import annotations

import asyncio
import importlib
from typing import Any

from happysim.sandbox.installation import install_command

ASGI = {"version": "3.0", "spec_version": "2.3"}
Message = dict[str, Any]
# Close codes, from RFC 6455.
_NORMAL, _NO_CODE, _ABNORMAL, _RESTART = 1000, 1005, 1006, 1012
# How long the client has to answer a close frame.
_CLOSE_SECONDS = 10


class Disconnected(OSError):
    """The app has sent a message to a client that is gone."""


class WebSocket:
    """The ASGI side of a connection whose client has asked for a WebSocket upgrade."""

    happysim_unhashed = ("events",)

    task: asyncio.Task[None]
    # The fragments of an incomplete message, and the data that came before the app accepted.
    partial: Any = None
    early = b""
    close_timer: asyncio.TimerHandle | None = None
    is_accepted = is_rejecting = is_closed = has_closed = False

    def __init__(self, connection: Any, scope: Message) -> None:
        try:
            wsproto = importlib.import_module("wsproto")
        except ImportError:
            command = install_command("wsproto")
            connection.loop.reject("receives a WebSocket request", f"that needs `{command}`")
        self.connection, self.scope, self.events = connection, scope, wsproto.events
        self.framing = wsproto.WSConnection(wsproto.ConnectionType.SERVER)
        self.received = asyncio.Queue[Message]()

    def begin(self, target: bytes, early: bytes) -> bool:
        """Check the upgrade request for `target`, and return whether it is valid.

        If it is not, answer with an error and close. `early` is the data that followed the request.
        """
        scope, self.early = self.scope, early
        try:
            self.framing.initiate_upgrade_connection(scope["headers"], target)
        except importlib.import_module("wsproto.utilities").RemoteProtocolError as error:
            self._write(error.event_hint)
            self.connection.transport.close()
            return False
        (request,) = self.framing.events()
        del scope["method"]
        scope.update(
            type="websocket",
            scheme=scope["scheme"].replace("http", "ws"),
            subprotocols=request.subprotocols,
            extensions={"websocket.http.response": {}},
        )
        self.received.put_nowait({"type": "websocket.connect"})
        return True

    def _write(self, event: Any) -> None:
        self.connection.transport.write(self.framing.send(event))

    def _end(self, code: int, reason: str | None = "") -> None:
        self._notify_app(code, reason)
        if self.close_timer is not None:
            self.close_timer.cancel()
        self.connection.transport.close()

    def _notify_app(self, code: int, reason: str | None) -> None:
        if not self.is_closed:
            self.is_closed = True
            message = {"type": "websocket.disconnect", "code": int(code), "reason": reason or ""}
            self.received.put_nowait(message)

    # -- from the client -------------------------------------------------------------------------

    def data_received(self, data: bytes) -> None:
        if not self.is_accepted:
            self.early += data
            return
        self.framing.receive_data(data)
        for event in self.framing.events():
            if self.is_closed:
                if isinstance(event, self.events.CloseConnection):
                    self._end(event.code)
            elif isinstance(event, self.events.Message):
                self.partial = event.data if self.partial is None else self.partial + event.data
                if event.message_finished:
                    self._deliver()
            elif isinstance(event, self.events.Ping):
                self._write(event.response())
            elif isinstance(event, self.events.CloseConnection):
                self._write(event.response())
                self._end(event.code, event.reason)

    def _deliver(self) -> None:
        whole, self.partial = self.partial, None
        content = {"text": whole} if isinstance(whole, str) else {"bytes": bytes(whole)}
        self.received.put_nowait({"type": "websocket.receive", **content})

    def lost(self) -> None:
        self._end(_NO_CODE if self.is_accepted else _ABNORMAL)

    def shut_down(self) -> None:
        if self.is_accepted and not self.is_closed:
            self._write(self.events.CloseConnection(_RESTART))
        self._end(_RESTART)

    # -- from the app ----------------------------------------------------------------------------

    async def receive(self) -> Message:
        return await self.received.get()

    async def send(self, message: Message) -> None:
        await self.connection.drain()
        kind, events = message["type"].removeprefix("websocket."), self.events
        allowed = (
            ["send", "close"] if self.is_accepted else ["accept", "close", "http.response.start"]
        )
        if self.has_closed or kind not in (
            ["http.response.body"] if self.is_rejecting else allowed
        ):
            raise RuntimeError(f"the app has sent {message['type']}, which is not allowed now")
        if self.is_closed and self.is_accepted:
            raise Disconnected
        headers = list(message.get("headers") or ())
        if kind == "send":
            text = message.get("text")
            self._write(events.Message(message["bytes"] if text is None else text))
        elif kind == "accept":
            self._write(events.AcceptConnection(message.get("subprotocol"), extra_headers=headers))
            self.is_accepted, early, self.early = True, self.early, b""
            self.data_received(early)
        elif kind == "http.response.start":
            self.is_rejecting = True
            self._write(events.RejectConnection(message["status"], headers, has_body=True))
        elif kind == "http.response.body":
            self.has_closed = not message.get("more_body")
            self._write(events.RejectData(message.get("body", b""), self.has_closed))
            if self.has_closed:
                self._end(_ABNORMAL)
        else:
            self._close(message.get("code", _NORMAL), message.get("reason") or "")

    def _close(self, code: int, reason: str) -> None:
        self.has_closed = True
        if self.is_accepted:
            self._write(self.events.CloseConnection(code, reason))
            self._notify_app(code, reason)
            self.close_timer = self.connection.loop.call_later(_CLOSE_SECONDS, self._end, code)
        else:
            self._write(self.events.RejectConnection(403))
            self._end(_ABNORMAL)

    def check_answered(self) -> None:
        if not (self.is_accepted or self.is_closed):
            raise RuntimeError("the app has neither accepted nor closed a WebSocket")

    def finish(self) -> None:
        if self.close_timer is None:
            self.connection.transport.close()
