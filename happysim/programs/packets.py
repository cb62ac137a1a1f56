"""The packets that pass between a program and the rest of the world."""

from __future__ import annotations

from typing import NamedTuple

# A number, or the path of a Unix socket.
Port = int | str
# A listener on this port accepts connections to all ports.
ANY_PORT = -1

CONNECT, ACCEPT, REFUSE, DATA, DATAGRAM = "connect", "accept", "refuse", "data", "datagram"
# The sender has stopped writing; has stopped reading too; has aborted the connection.
EOF, CLOSE, RESET = "eof", "close", "reset"
# A sender whose window is full asks for a notification when all is read; and that notification.
FULL, ROOM = "full", "room"
# A message from or to a node or a script; see `net/node_messages.py`.
LETTER = "letter"
# The port of the datagrams whose `data` is a `CallMessage`; see `net/calls.py`.
CALL_PORT = "rpc"

# The first bytes that a client and a server send in the emulation of TLS.
TLS_GREETINGS = b"\x16\x03\x01 client hello\r\n", b"\x16\x03\x03 server hello\r\n"


class End(NamedTuple):
    """One end of a connection: the server's if `serves`, and otherwise the client's.

    `number` distinguishes one client's connections to one port.
    """

    client: str
    server: str
    port: Port
    number: int
    serves: bool

    @property
    def other(self) -> End:
        client, server, port, number, serves = self
        return tuple.__new__(End, (client, server, port, number, not serves))

    @property
    def owner(self) -> str:
        return self.server if self.serves else self.client


# The connections to a real server: its end of each, and the requests that set the connection up.
Peers = tuple[tuple[End, tuple[bytes, ...]], ...]


class Packet(NamedTuple):
    """Data, or a signal such as a reset, in flight to the connection endpoint `end`.

    Except for datagrams, packets arrive in order. For a datagram, `end.client` is the sender,
    `end.number` its port, and `host` its address. A datagram without a `host` reports that this
    port is closed, as ICMP does.
    """

    kind: str
    end: End
    data: bytes = b""
    host: str = ""

    def text(self, is_alone: bool) -> str:
        """Return the text of this packet's arrival in traces.

        `is_alone` is True if the world has only one program.
        """
        end, port = self.end, _port(self.end)
        if not is_alone:
            return f"{end.other.owner} -> {end.owner}: {self.content()}"
        if self.kind == CONNECT:
            return f"a connection to {port} is there"
        return f"{port if end.serves else f'a client of {port}'} hears {self.content(is_alone)}"

    def content(self, is_alone: bool = False) -> str:
        """Describe this packet's payload or signal, without its sender and its receiver."""
        if type(self.data) is not bytes and self.kind == DATAGRAM:
            return str(self.data)
        if self.kind == CONNECT:
            return f"connects to {_port(self.end)}"
        if self.kind == DATAGRAM and not self.host:
            return f"that port {self.end.number} is closed"
        if self.kind in (DATA, DATAGRAM):
            return _short(self.data, is_alone)
        return _WORDS.get(self.kind, self.kind)

    def readable(self, caption: str) -> str:
        """Return `caption` with the bytes literal of this payload shown as text, if printable."""
        try:
            text = self.data.decode().rstrip("\r\n") if type(self.data) is bytes else ""
        except UnicodeDecodeError:
            return caption
        text = text.translate(_ESCAPES)
        if not text.strip() or not text.isprintable():
            return caption
        return caption.replace(_as_bytes(self.data), text)


_ESCAPES = str.maketrans({"\r": r"\r", "\n": r"\n", "\t": r"\t"})
_WORDS = {
    ACCEPT: "accepts",
    REFUSE: "refuses",
    EOF: "the end",
    CLOSE: "the end",
    RESET: "a reset",
    FULL: "that the window is full",
    ROOM: "that the window has room",
    LETTER: "a message",
}


def _port(end: End) -> str:
    return f"port {end.port}" if isinstance(end.port, int) else end.port


def _short(data: bytes, is_alone: bool) -> str:
    line = data[:100].partition(b"\r\n")[0].decode("latin-1")
    if not is_alone and "HTTP/1.1" in line and line.isprintable():
        return line.replace("HTTP/1.1", "").strip()
    return _as_bytes(data)


def _as_bytes(data: bytes) -> str:
    return repr(data) if len(data) <= 40 else f"{data[:37]!r}... ({len(data)} bytes)"
