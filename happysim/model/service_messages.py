"""What a script or a node sends to a program that knows only its sockets, and what comes back.

Each request has a connection of its own. Its `port` may be left out where there is only one.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from happysim.errors import ProtocolError


@dataclass(frozen=True)
class HttpRequest:
    """`yield call("shop", HttpRequest("POST", "/buy/pear"))`; `headers` are lines.

    A `body` is taken for JSON, unless a header says otherwise.
    """

    method: str
    path: str
    body: str = ""
    headers: tuple[str, ...] = ()
    port: int = 0

    def __post_init__(self) -> None:
        is_whole = isinstance(self.headers, tuple) and str(self.path).startswith("/")
        if not is_whole or not all(
            isinstance(each, str) for each in (self.method, self.body, *self.headers)
        ):
            raise ProtocolError(
                f'{self}: write HttpRequest("POST", "/path", json.dumps(body), ("name: value",))'
            )


@dataclass(frozen=True)
class HttpResponse:
    """The `status` is 0 where the connection was refused, or closed without a whole response."""

    status: int
    text: str = ""

    def json(self) -> Any:
        """The body, read as JSON."""
        return json.loads(self.text)


@dataclass(frozen=True)
class TcpRequest:
    """Bytes for a server. Its answer is read up to `until`; with b"", until it closes."""

    data: bytes
    until: bytes = b"\n"
    port: int = 0

    def __post_init__(self) -> None:
        if not isinstance(self.data, bytes) or not isinstance(self.until, bytes):
            raise ProtocolError(f'{self}: give it bytes, as in TcpRequest(b"get\\n")')


@dataclass(frozen=True)
class TcpResponse:
    """What the server wrote; nothing where the connection was refused."""

    data: bytes
