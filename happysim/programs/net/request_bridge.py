"""Bridges one request of a node or script to a program's server, and reads the reply."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Any

from happysim.model.service_messages import HttpRequest, HttpResponse, TcpRequest, TcpResponse
from happysim.programs.net import tls
from happysim.programs.net.asgi.server import parser
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.network import Network
from happysim.programs.packets import ANY_PORT, CLOSE, DATA


class RequestBridge(Endpoint):
    """An emulated connection that carries one `request` from the node or script `sender`.

    The program accepts it as the server's end. Its reply is passed to `respond`, and the client
    then disconnects.
    """

    decoder: tls.Decoder | None = None

    def __init__(
        self,
        network: Network,
        sender: str,
        request: HttpRequest | TcpRequest,
        respond: Callable[[Any], None],
    ) -> None:
        super().__init__(network, socket.AF_INET)
        if isinstance(request, HttpRequest):
            parser()  # If h11 is missing, raise now: the server could catch it in its own write.
        self.request, self.written = request, b""
        self.unanswered = [respond]
        self.is_connected = True
        self.buffer = request.data if isinstance(request, TcpRequest) else self._http(request)
        self.peer = f"198.51.100.{network.loop.config.others.index(sender) + 1}", 32768
        if listener := self._listener():
            if listener.expects_tls:
                self.buffer = tls.CLIENT_HELLO + tls.NO_TOKEN + tls.encoded(self.buffer)
                self.decoder = tls.Decoder()
            listener.queue.append(self)
            listener.wake()
        else:
            network.loop.note(
                f"program {network.name} refused a request because it was not listening"
            )
            self.close()

    def _listener(self) -> Endpoint | None:
        ports = {each.port: each for each in self.network.bound.values() if each.is_listening}
        if self.request.port:
            return ports.get(self.request.port) or ports.get(ANY_PORT)
        if len(ports) > 1:
            self.network.loop.reject(
                f"listens on the ports {', '.join(map(str, ports))}",
                f"choose one with {type(self.request).__name__}(..., port=...)",
            )
        return next(iter(ports.values()), None)

    def _http(self, request: HttpRequest) -> bytes:
        body = request.body.encode()
        usual = {"host": self.network.name, "content-length": len(body)}
        usual |= {"content-type": "application/json"} if body else {}
        given = {each.partition(":")[0].lower() for each in request.headers}
        lines = [f"{request.method} {request.path} HTTP/1.1", *request.headers]
        lines += [f"{name}: {value}" for name, value in usual.items() if name not in given]
        return "\r\n".join([*lines, "", ""]).encode() + body

    def send(self, data: bytes) -> int:
        decoder = self.decoder
        plain = data if decoder is None else decoder.decode(data.removeprefix(tls.SERVER_HELLO))[0]
        if self.unanswered:
            self.written += plain
        self._answer(is_all=decoder is not None and decoder.is_closed)
        return len(data)

    def shutdown(self, how: int) -> None:
        self._answer(is_all=how != socket.SHUT_RD)

    def close(self) -> None:
        if self.holders:
            super().close()  # It only releases one, such as a blocking call that has returned.
        elif not self.is_closed and self.network.loop.is_entered:
            self.is_closed, self.reader = True, None
            self._answer(is_all=True)

    def _answer(self, is_all: bool) -> None:
        request, answer = self.request, None
        if not self.unanswered:
            return
        if isinstance(request, HttpRequest):
            answer = _response(request, self.written, is_all)
        elif request.until and request.until in self.written:
            answer = TcpResponse(self.written.partition(request.until)[0] + request.until)
        elif is_all:
            answer = TcpResponse(self.written)
        if answer is not None:
            self.unanswered.pop()(answer)
            self.hear(DATA, b"" if self.decoder is None else tls.CLOSE_NOTIFY)
            self.hear(CLOSE)

    def own_address(self) -> Any:
        return self.network.address_of(self.network.name), self.request.port or 80


def _response(request: HttpRequest, data: bytes, is_all: bool) -> Any:
    """Parse the HTTP response to `request` from `data`. Return None if it is incomplete.

    `is_all` says that the server has closed the connection.
    """
    h11 = parser()
    http = h11.Connection(h11.CLIENT)
    http.send(h11.Request(method=request.method, target="/", headers=[("host", "")]))
    if data:
        http.receive_data(data)
    if is_all:
        http.receive_data(b"")
    status, body = 0, b""
    try:
        for event in iter(http.next_event, h11.NEED_DATA):
            if isinstance(event, h11.EndOfMessage):
                return HttpResponse(status, body.decode(errors="replace"))
            status, body = getattr(event, "status_code", status), body + getattr(event, "data", b"")
    except h11.RemoteProtocolError:
        return HttpResponse(0)
    return None
