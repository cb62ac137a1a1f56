"""A minimal ASGI server: the lifespan protocol, and HTTP/1.1 on every port of its program.

An exception from the app ends the run, whereas a real server would log it and answer 500.
"""

from __future__ import annotations

import asyncio
import importlib
from http.client import responses
from typing import Any
from urllib.parse import unquote

from happysim.programs.errors import ProgramError
from happysim.programs.net.sockets import Socket
from happysim.programs.packets import ANY_PORT

_ASGI = {"version": "3.0", "spec_version": "2.3"}
_Message = dict[str, Any]


def parser() -> Any:
    """The library that speaks HTTP. Raises `ProgramError` where it is missing."""
    try:
        return importlib.import_module("h11")
    except ImportError:
        raise ProgramError("an ASGI app is served by way of h11: pip install h11") from None


def is_serving(loop: Any) -> bool:
    """True once the app of this loop has started."""
    sock = loop.network.bound.get((False, ANY_PORT))
    return sock is not None and sock.on_read is not None


async def serve(app: Any) -> None:
    """Connections wait while the app starts."""
    loop: Any = asyncio.get_running_loop()
    sock = Socket(loop.network)
    sock.bind(("", ANY_PORT))
    sock.listen()
    state: _Message = {}
    lifespan = await _started(app, state)
    server = await loop.create_server(lambda: _Connection(app, state), sock=sock)
    await server.serve_forever()
    lifespan.cancel()


async def _started(app: Any, state: _Message) -> asyncio.Task[None]:
    asked = asyncio.Queue[_Message]()
    asked.put_nowait({"type": "lifespan.startup"})
    answered, answers = asyncio.Event(), list[_Message]()

    async def send(message: _Message) -> None:
        answers.append(message)
        answered.set()

    task = asyncio.create_task(
        app({"type": "lifespan", "asgi": _ASGI, "state": state}, asked.get, send)
    )
    # By the specification, an app that raises instead of answering has no lifespan.
    task.add_done_callback(lambda _: task.cancelled() or task.exception())
    task.add_done_callback(lambda _: answered.set())
    await answered.wait()
    if answers and answers[0]["type"] == "lifespan.startup.failed":
        await task
        raise RuntimeError(f"the app failed to start: {answers[0].get('message', '')}")
    return task


class _Connection(asyncio.Protocol):
    """Hands a request to the app once all of it is there."""

    def __init__(self, app: Any, state: _Message) -> None:
        self.app, self.state = app, state
        self.transport: Any = None
        self.unread = b""
        self.request: _Request | None = None

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def connection_lost(self, error: Exception | None) -> None:
        if self.request is not None:
            self.request.is_over.set()

    def data_received(self, data: bytes) -> None:
        self.unread += data
        if self.request is not None or not self.unread:
            return
        h11 = parser()
        http = h11.Connection(h11.SERVER)
        http.receive_data(self.unread)
        events = list[Any]()
        try:
            while not events or not isinstance(events[-1], h11.EndOfMessage):
                events.append(http.next_event())
                if events[-1] is h11.NEED_DATA:
                    return
        except h11.RemoteProtocolError:
            self.transport.write(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n")
            self.transport.close()
            return
        self.unread = http.trailing_data[0]
        self.request = _Request(self, http, b"".join(each.data for each in events[1:-1]))
        self.request.task = asyncio.create_task(
            self.request.run(self._scope(events[0])), name="request"
        )

    def _scope(self, head: Any) -> _Message:
        if (b"upgrade", b"websocket") in list(head.headers):
            self.transport.sock.network.loop.refuse(
                "is asked for a WebSocket", "an app is served HTTP only; run its own server instead"
            )
        path, _, query = head.target.partition(b"?")
        server, client = self.transport.addresses
        return {
            "type": "http",
            "asgi": _ASGI,
            "http_version": head.http_version.decode(),
            "method": head.method.decode(),
            "scheme": "https" if server[1] == 443 else "http",
            "path": unquote(path.decode()),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": list(head.headers),
            "client": client,
            "server": server,
            "state": dict(self.state),
        }


class _Request:
    task: asyncio.Task[None]

    def __init__(self, connection: _Connection, http: Any, body: bytes) -> None:
        self.connection, self.http = connection, http
        self.body: bytes | None = body
        self.head, self.has_body = b"", True
        self.is_over = asyncio.Event()

    async def run(self, scope: _Message) -> None:
        loop: Any = asyncio.get_running_loop()
        self.has_body = scope["method"] != "HEAD"
        try:
            await self.connection.app(scope, self.receive, self.send)
            if not self.is_over.is_set():
                raise RuntimeError(f"the app has not answered {scope['method']} {scope['path']}")
        except Exception as error:
            loop.failure = loop.failure or error
        finally:
            if not self.is_over.is_set():
                self.connection.transport.close()

    async def receive(self) -> _Message:
        if self.body is None:
            await self.is_over.wait()
            return {"type": "http.disconnect"}
        body, self.body = self.body, None
        return {"type": "http.request", "body": body, "more_body": False}

    async def send(self, message: _Message) -> None:
        h11, http, connection = parser(), self.http, self.connection
        if message["type"] == "http.response.start":
            status, headers = message["status"], list(message.get("headers", ()))
            reason = responses.get(status, "")
            self.head = http.send(h11.Response(status_code=status, headers=headers, reason=reason))
            return
        data, self.head = self.head, b""
        if self.has_body and message.get("body"):
            data += http.send(h11.Data(data=message["body"]))
        if message.get("more_body"):
            connection.transport.write(data)
            return
        connection.transport.write(data + http.send(h11.EndOfMessage()))
        self.is_over.set()
        connection.request = None
        if http.our_state is h11.MUST_CLOSE:
            connection.transport.close()
        else:
            connection.data_received(b"")
