"""HTTP/1.1 for an ASGI app. The app is called once the headers arrive; the body streams in."""

from __future__ import annotations

import asyncio
import importlib
from http.client import responses
from typing import Any
from urllib.parse import unquote

from happysim.programs.errors import ProgramError
from happysim.programs.net import tls
from happysim.programs.net.asgi.websocket import ASGI, Message, WebSocket
from happysim.programs.net.endpoint import HIGH_WATER
from happysim.sandbox.installation import install_command
from happysim.sandbox.panics import exception_or_panic

_BAD_REQUEST = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
_WHOLE, _IN_PARTS = "a large body comes whole", "a large body comes in parts"


def parser() -> Any:
    """Import and return h11. Raises `ProgramError` if it is missing."""
    try:
        return importlib.import_module("h11")
    except ImportError:
        command = install_command("h11")
        raise ProgramError(f"parsing HTTP requires the package h11: {command}") from None


def _tokens(headers: Any, name: bytes) -> list[bytes]:
    values = (bytes(value) for key, value in headers if bytes(key).lower() == name)
    return [token.strip().lower() for value in values for token in value.split(b",")]


class _Secure:
    """Wraps the transport `wire` in the TLS stub, with only the methods that are needed here."""

    def __init__(self, wire: Any) -> None:
        self.wire, self.decoder = wire, tls.Decoder()
        self.is_closing, self.get_extra_info = wire.is_closing, wire.get_extra_info

    def write(self, data: bytes) -> None:
        self.wire.write(tls.encoded(data))

    def close(self) -> None:
        if not self.wire.is_closing():
            self.wire.write(tls.CLOSE_NOTIFY)
            self.wire.close()


class Connection(asyncio.Protocol):
    """The server's side of one client connection. Every port takes both plain HTTP and TLS."""

    happysim_unhashed = ("loop",)

    transport: Any = None
    # The parser exists only during a request, so that idle connections have few states.
    http: Any = None
    request: _Request | None = None
    websocket: WebSocket | None = None
    greeting = b""
    is_secure = is_lost = is_stopping = False
    # The event that a writer waits for while the transport's buffer is full.
    has_room: asyncio.Event | None = None

    def __init__(self, app: Any, state: Message) -> None:
        self.app, self.state = app, state
        self.loop: Any = asyncio.get_running_loop()

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def connection_lost(self, error: Exception | None) -> None:
        self.is_lost = True
        self.resume_writing()
        if self.request is not None:
            self.request.has_news.set()
        if self.websocket is not None:
            self.websocket.lost()

    def pause_writing(self) -> None:
        self.has_room = asyncio.Event()

    def resume_writing(self) -> None:
        if self.has_room is not None:
            self.has_room.set()
            self.has_room = None

    async def drain(self) -> None:
        if self.has_room is not None:
            await self.has_room.wait()

    def shut_down(self) -> None:
        """Close the connection now if it is idle, and otherwise after the current response."""
        self.is_stopping = True
        if self.websocket is not None:
            self.websocket.shut_down()
        elif self.request is None or self.request.is_answered:
            self.transport.close()

    def data_received(self, data: bytes) -> None:
        if self.http is None and self.websocket is None and not self.is_secure:
            data = self._after_handshake(data)
        self._take(self.transport.decoder.decode(data)[0] if self.is_secure else data)
        if self.is_secure and self.transport.decoder.is_closed:
            self.transport.close()

    def _take(self, data: bytes) -> None:
        if self.websocket is not None:
            self.websocket.data_received(data)
        elif data:
            h11 = parser()
            self.http = self.http or h11.Connection(h11.SERVER)
            self.http.receive_data(data)
            self._read()

    def _after_handshake(self, data: bytes) -> bytes:
        data, self.greeting = self.greeting + data, b""
        size = len(tls.CLIENT_HELLO + tls.NO_TOKEN)
        if not tls.CLIENT_HELLO.startswith(data[: len(tls.CLIENT_HELLO)]):
            return data
        if len(data) < size:
            self.greeting = data
        else:
            self.is_secure = True
            self.transport.write(tls.SERVER_HELLO)
            self.transport = _Secure(self.transport)
        return data[size:]

    def _read(self) -> None:
        h11, http = parser(), self.http
        while self.http is http:
            try:
                event = http.next_event()
            except h11.RemoteProtocolError:
                if self.request is None or not self.request.has_begun:
                    self.transport.write(_BAD_REQUEST)
                self.transport.close()
                return
            if event is h11.NEED_DATA or event is h11.PAUSED:
                return
            if isinstance(event, h11.Request):
                self._begin(event)
            elif self.request is not None:
                self.request.take(getattr(event, "data", None))
                self.go_on()

    def _begin(self, head: Any) -> None:
        headers, scope = list(head.headers), self._scope(head)
        is_upgrade = b"upgrade" in _tokens(headers, b"connection")
        if is_upgrade and b"websocket" in _tokens(headers, b"upgrade"):
            early, self.http = self.http.trailing_data[0], None
            self.websocket = WebSocket(self, scope)
            if not self.websocket.begin(head.target, early):
                return
            handler: Any = self.websocket
        else:
            handler = self.request = _Request(self, scope)
        handler.task = asyncio.create_task(self.run(handler), name="request")

    def go_on(self) -> None:
        """Start on the next request, if the current one is both fully read and answered."""
        h11, http, request = parser(), self.http, self.request
        if request is None or not request.is_answered:
            return
        if http.our_state is h11.MUST_CLOSE or self.is_stopping:
            self.transport.close()
        elif not request.has_more:
            self.http = self.request = None
            self._take(http.trailing_data[0])

    def _scope(self, head: Any) -> Message:
        path, _, query = head.target.partition(b"?")
        server, client = map(self.transport.get_extra_info, ("sockname", "peername"))
        return {
            "type": "http",
            "asgi": ASGI,
            "http_version": head.http_version.decode(),
            "method": head.method.decode(),
            "scheme": "https" if self.is_secure or server[1] == 443 else "http",
            "path": unquote(path.decode()),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": list(head.headers),
            "client": client,
            "server": server,
            "state": dict(self.state),
        }

    async def run(self, handler: _Request | WebSocket) -> None:
        """Call the app for the request or WebSocket `handler`. An exception fails the program."""
        try:
            await self.app(vars(handler).pop("scope"), handler.receive, handler.send)
            handler.check_answered()
        except (asyncio.CancelledError, GeneratorExit):
            raise
        except exception_or_panic() as error:
            # Starlette raises this for an upload that was broken off, which is not the app's bug.
            if not (self.is_lost and type(error).__name__ in ("ClientDisconnect", "Disconnected")):
                self.loop.failure = self.loop.failure or error
        finally:
            handler.finish()


class _Request:
    happysim_unhashed = ("title",)

    task: asyncio.Task[None]
    # The part of the body that has arrived and that the app has not read.
    body = b""
    has_begun = is_answered = False
    # The head of the answer waits for a body that follows at once, to share its packet.
    head = b""
    flush: asyncio.Handle | None = None

    def __init__(self, connection: Connection, scope: Message) -> None:
        self.connection, self.http, self.scope = connection, connection.http, scope
        self.title, self.is_head = f"{scope['method']} {scope['path']}", scope["method"] == "HEAD"
        self.has_more, self.has_news = True, asyncio.Event()
        self.owes_continue = self.http.they_are_waiting_for_100_continue

    def take(self, data: bytes | None) -> None:
        """Append `data` to the request's body. None marks the end of the body."""
        if data is None:
            self.has_more = False
        elif not self.is_answered:
            self.body += data
        self.has_news.set()

    def check_answered(self) -> None:
        if not self.is_answered and not self.connection.is_lost:
            raise RuntimeError(f"the app has not answered {self.title}")

    def finish(self) -> None:
        if not self.is_answered:
            self._write(b"")
            self.connection.transport.close()

    async def receive(self) -> Message:
        connection = self.connection
        if self.owes_continue and not connection.transport.is_closing():
            self.owes_continue = False
            event = parser().InformationalResponse(status_code=100, headers=[], reason="Continue")
            self._write(self.http.send(event))
        if not (self.is_answered or connection.is_lost):
            await self.has_news.wait()
            self.has_news.clear()
        if self.is_answered or connection.is_lost:
            return {"type": "http.disconnect"}
        size = len(self.body)
        if size > HIGH_WATER and connection.loop.scheduler.choose((_WHOLE, _IN_PARTS)) != _WHOLE:
            size = max(HIGH_WATER, size // 2)
            self.has_news.set()
        body, self.body = self.body[:size], self.body[size:]
        return {"type": "http.request", "body": body, "more_body": self.has_more or bool(self.body)}

    async def send(self, message: Message) -> None:
        h11, http, connection = parser(), self.http, self.connection
        await connection.drain()
        if connection.is_lost and not self.is_answered:
            return
        expected = "http.response.body" if self.has_begun else "http.response.start"
        if self.is_answered or message["type"] != expected:
            instead = "after its answer was complete" if self.is_answered else f"not {expected}"
            raise RuntimeError(f"the app has sent {message['type']}, {instead}")
        if not self.has_begun:
            self.has_begun, self.owes_continue = True, False
            status, headers = message["status"], list(message.get("headers", ()))
            if connection.is_stopping:
                headers.append((b"connection", b"close"))
            reason = responses.get(status, "")
            self.head = http.send(h11.Response(status_code=status, headers=headers, reason=reason))
            self.flush = connection.loop.call_soon(self._write, b"")
            return
        body = b"" if self.is_head else message.get("body")
        data = http.send(h11.Data(data=body)) if body else b""
        if message.get("more_body"):
            self._write(data)
            return
        self._write(data + http.send(h11.EndOfMessage()))
        self.is_answered, self.body = True, b""
        self.has_news.set()
        connection.go_on()

    def _write(self, data: bytes) -> None:
        ready = self.connection.loop._ready
        if ready and ready[-1] is self.flush:  # It would cost a turn.
            ready.pop()
        data, self.head, self.flush = self.head + data, b"", None
        if data:
            self.connection.transport.write(data)
