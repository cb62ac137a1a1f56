"""A TLS stub: both ends exchange a greeting, and after it bytes pass unencrypted.

So a handshake fails if the peer does not speak TLS, and never because of a certificate.
"""

from __future__ import annotations

import ssl
from typing import Any

from happysim.programs.net.socket_api import Socket

# The signatures are those of the real classes.
# mypy: disable-error-code="override, misc"

NOTE = "TLS passed bytes as they are after its handshake, and no certificate was checked"
CLIENT_HELLO, SERVER_HELLO = b"\x16\x03\x01 client hello\r\n", b"\x16\x03\x03 server hello\r\n"


class _Session:
    """The handshake, and what can be asked about it."""

    context: Any = None
    server_side = session_reused = False
    server_hostname: Any = None
    session: Any = None
    # What has arrived of the peer's greeting.
    greeting = b""
    has_greeted = is_agreed = False

    def _pull(self, most: int) -> bytes:
        raise NotImplementedError

    def _push(self, data: Any) -> int:
        raise NotImplementedError

    def do_handshake(self, block: bool = False) -> None:
        if self.is_agreed:
            return
        if not self.server_side and not self.has_greeted:
            self._push(CLIENT_HELLO)
            self.has_greeted = True
        expected = CLIENT_HELLO if self.server_side else SERVER_HELLO
        while self.greeting != expected:
            if not (more := self._pull(len(expected) - len(self.greeting))):
                raise ssl.SSLEOFError(ssl.SSL_ERROR_EOF, "EOF occurred in violation of protocol")
            self.greeting += more
            if not expected.startswith(self.greeting):
                error = ssl.SSLError(1, "[SSL: WRONG_VERSION_NUMBER] wrong version number")
                error.library, error.reason = "SSL", "WRONG_VERSION_NUMBER"
                raise error
        if self.server_side:
            self._push(SERVER_HELLO)
        self.is_agreed = True

    def read(self, len: int = 1024, buffer: Any = None) -> Any:
        self.do_handshake()
        if buffer is None:
            return self._pull(len)
        size = memoryview(buffer).nbytes
        data = self._pull(min(len or size, size))
        memoryview(buffer).cast("B")[: data.__len__()] = data
        return data.__len__()

    def write(self, data: Any) -> int:
        self.do_handshake()
        return self._push(data)

    def pending(self) -> int:
        return 0

    def version(self) -> str | None:
        return "TLSv1.3" if self.is_agreed else None

    def cipher(self) -> tuple[str, str, int]:
        return "TLS_AES_256_GCM_SHA384", "TLSv1.3", 256

    def compression(self, *args: Any, **how: Any) -> None:
        """Nothing else was negotiated."""

    shared_ciphers = getpeercert = get_channel_binding = compression
    selected_alpn_protocol = selected_npn_protocol = verify_client_post_handshake = compression

    def get_verified_chain(self) -> list[bytes]:
        return []

    get_unverified_chain = get_verified_chain


class PlainTls(_Session, ssl.SSLObject):
    """Emulates `SSLContext.wrap_bio`."""

    def __init__(
        self,
        context: Any,
        incoming: Any,
        outgoing: Any,
        server_side: bool = False,
        server_hostname: Any = None,
        session: Any = None,
    ) -> None:
        self.context, self.incoming, self.outgoing = context, incoming, outgoing
        self.server_side, self.server_hostname = server_side, server_hostname

    def _pull(self, most: int) -> bytes:
        if not self.incoming.pending and not self.incoming.eof:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")
        return bytes(self.incoming.read(most))

    def _push(self, data: Any) -> int:
        return int(self.outgoing.write(data))

    def unwrap(self) -> None:
        """There is no closing handshake."""


class TlsSocket(_Session, Socket, ssl.SSLSocket):
    """The result of `wrap_socket`."""

    shakes_on_connect = False
    # httpcore asks it for the negotiated protocol.
    _sslobj = property(lambda self: self)

    def _pull(self, most: int) -> bytes:
        try:
            return Socket.recv(self, most)
        except BlockingIOError:
            pass
        raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")

    def _push(self, data: Any) -> int:
        try:
            return Socket.send(self, data)
        except BlockingIOError:
            pass
        raise ssl.SSLWantWriteError(ssl.SSL_ERROR_WANT_WRITE, "The operation did not complete")

    def recv(self, buflen: int = 1024, flags: int = 0) -> Any:
        _check_flags(flags)
        return self.read(buflen)

    def recv_into(self, buffer: Any, nbytes: int | None = None, flags: int = 0) -> Any:
        _check_flags(flags)
        return self.read(nbytes or 0, buffer)

    def send(self, data: Any, flags: int = 0) -> int:
        _check_flags(flags)
        return self.write(data)

    def sendall(self, data: Any, flags: int = 0) -> None:
        _check_flags(flags)
        self.do_handshake()
        Socket.sendall(self, data)

    def connect(self, address: Any) -> None:
        Socket.connect(self, address)
        if self.shakes_on_connect:
            self.do_handshake()

    def accept(self) -> tuple[Any, Any]:
        made, address = Socket.accept(self)
        return wrap_socket(self.context, made, True, self.shakes_on_connect), address

    def unwrap(self) -> Any:
        return self


def _check_flags(flags: int) -> None:
    if flags:
        raise ValueError(f"non-zero flags not allowed in calls on {ssl.SSLSocket}")


def wrap_socket(
    context: Any,
    sock: Socket,
    server_side: bool = False,
    do_handshake_on_connect: bool = True,
    suppress_ragged_eofs: bool = True,
    server_hostname: Any = None,
    session: Any = None,
) -> TlsSocket:
    """Emulate `SSLContext.wrap_socket`, which takes over the descriptor of `sock`."""
    if context.check_hostname and not server_hostname:
        raise ValueError("check_hostname requires server_hostname")
    made: TlsSocket = TlsSocket.on(sock.opened())
    made.settimeout(sock.gettimeout())
    made.descriptor, made.options = sock.descriptor, sock.options
    sock.descriptor, sock.is_gone, sock._closed = 0, True, True
    made.context, made.server_side, made.server_hostname = context, server_side, server_hostname
    made.shakes_on_connect, made.endpoint.expects_tls = do_handshake_on_connect, server_side
    if made.endpoint.is_connected and do_handshake_on_connect:
        try:
            made.do_handshake()
        except OSError:
            made.close()
            raise
    return made
