"""A TLS stub: bytes pass unencrypted, between an exchange of greetings and a close_notify.

A handshake therefore fails if the peer does not speak TLS. `tls_terms.py` checks certificates.
"""

from __future__ import annotations

import ssl
import sys
from contextlib import suppress
from typing import Any

from happysim.model.note import assumption
from happysim.programs.fidelity.system import CERTIFICATES
from happysim.programs.net.network import Network
from happysim.programs.net.socket_api import Socket
from happysim.programs.net.tls_terms import Terms, negotiate
from happysim.programs.packets import TLS_GREETINGS

# The signatures are those of the real classes.
# mypy: disable-error-code="override, misc"

# A token of four digits follows the client's greeting; see `_Session._offer`.
CLIENT_HELLO, SERVER_HELLO = TLS_GREETINGS
NO_TOKEN = b"0000"
_TOKENS_EACH = 100
_IGNORES_EOF = getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
_SECOND_FLIGHT = b"\x15"
# The first byte of this is escaped in the data by doubling it, so text is unchanged on the wire.
CLOSE_NOTIFY = b"\x15\x00"
_ESCAPE = CLOSE_NOTIFY[:1]


def encoded(data: bytes) -> bytes:
    """Return `data` with the first byte of `CLOSE_NOTIFY` escaped, for sending."""
    return data.replace(_ESCAPE, 2 * _ESCAPE)


class Decoder:
    """Unescapes the bytes that a peer of the TLS stub has sent, up to its close_notify."""

    is_closed = is_escaped = False

    def decode(self, raw: bytes) -> tuple[bytes, bytes]:
        """Return the unescaped data in `raw`, and any bytes that follow a TLS close_notify."""
        parts, at = [], 0
        while at < len(raw) and not self.is_closed:
            if self.is_escaped:
                self.is_escaped, self.is_closed = False, raw[at] != _ESCAPE[0]
                parts.append(b"" if self.is_closed else _ESCAPE)
                at += 1
            else:
                end = raw.find(_ESCAPE, at)
                self.is_escaped, end = end >= 0, len(raw) if end < 0 else end
                parts.append(raw[at:end])
                at = end + 1
        return b"".join(parts), raw[at:]


def _ragged_end() -> ssl.SSLEOFError:
    error = ssl.SSLEOFError(ssl.SSL_ERROR_EOF, "EOF occurred in violation of protocol")
    error.library, error.reason = "SSL", "UNEXPECTED_EOF_WHILE_READING"
    return error


class _Session:
    """The stub TLS handshake and record layer that `PlainTls` and `TlsSocket` share."""

    network: Network
    context: Any = None
    server_side = session_reused = False
    server_hostname: Any = None
    session: Any = None
    # The part of the peer's greeting that has arrived, and this handshake's token.
    greeting = token = b""
    is_agreed = has_closed = suppress_ragged_eofs = False
    decoder: Decoder
    terms = Terms()

    def _pull(self, most: int) -> bytes:
        raise NotImplementedError

    def _push(self, data: bytes) -> None:
        raise NotImplementedError

    def _put_back(self, data: bytes) -> None:
        raise NotImplementedError

    def do_handshake(self, block: bool = False) -> None:
        if self.is_agreed:
            return
        if not self.server_side and not self.token:
            self._offer()
        expected = CLIENT_HELLO if self.server_side else SERVER_HELLO
        size = len(expected) + (len(NO_TOKEN) if self.server_side else 0)
        while len(self.greeting) < size:
            if not (more := self._pull(size - len(self.greeting))):
                raise _ragged_end()
            self.greeting += more
            if not expected.startswith(self.greeting[: len(expected)]):
                error = ssl.SSLError(1, "[SSL: WRONG_VERSION_NUMBER] wrong version number")
                error.library, error.reason = "SSL", "WRONG_VERSION_NUMBER"
                raise error
        self._agree()

    def _offer(self) -> None:
        """Send the client's greeting, with a token.

        By the token, a server in the same program finds this client's `SSLContext`.
        """
        network = self.network
        offers = network.setting("tls offers", {})
        first = 1 + _TOKENS_EACH * network.loop.config.names.index(network.name)
        tokens = (b"%04d" % each for each in range(first, first + _TOKENS_EACH))
        token = next((each for each in tokens if each not in offers), NO_TOKEN)
        self._push(CLIENT_HELLO + token)
        self.token = token
        if token != NO_TOKEN:
            network.keep("tls offers", offers | {token: (self.context, self.server_hostname)})

    def _agree(self) -> None:
        network = self.network
        offers = dict(network.setting("tls offers", {}))
        if self.server_side and not self.token:
            token = self.token = self.greeting[len(CLIENT_HELLO) :]
            if type(offer := offers.get(token)) is tuple:
                offers[token], self.terms = negotiate(offer[0], offer[1], self.context)
            self._push(SERVER_HELLO)
        elif not self.server_side and isinstance(terms := offers.pop(self.token, None), Terms):
            self.terms = terms
            if terms.server_fails_late:
                self._push(_SECOND_FLIGHT)
        network.keep("tls offers", offers or None)
        # A private server or an ASGI app has no session here, and no certificate to get wrong.
        if self.server_side and not self.terms.is_real:
            network.loop.note(CERTIFICATES.note())
        else:
            unchecked = "" if self.terms.is_real else ", and its client trusted the server"
            text = f"TLS did not encrypt the data{unchecked}"
            network.loop.note(assumption(text, "no encryption"))
        if self.server_side and self.terms.server_fails_late:
            self._pull(len(_SECOND_FLIGHT))
        if self.terms.error is not None:
            raise self.terms.error
        self.is_agreed, self.greeting, self.token = True, b"", b""
        self.decoder = Decoder()

    def _read(self, most: int) -> bytes:
        """Return up to `most` bytes of data, or b"" after the peer's close_notify."""
        data = b""
        while most and not data and not self.decoder.is_closed:
            if not (raw := self._pull(most)):
                raise _ragged_end()
            data, rest = self.decoder.decode(raw)
            if rest:
                self._put_back(rest)
        return data

    def read(self, len: int = 1024, buffer: Any = None) -> Any:
        self.do_handshake()
        size = len if buffer is None else min(len or sys.maxsize, memoryview(buffer).nbytes)
        try:
            data = self._read(size)
        except ssl.SSLEOFError:
            if not (self.suppress_ragged_eofs or self.context.options & _IGNORES_EOF):
                raise
            data = b""
        if buffer is None:
            return data
        memoryview(buffer).cast("B")[: data.__len__()] = data
        return data.__len__()

    def write(self, data: Any) -> int:
        self.do_handshake()
        self._push(encoded(bytes(memoryview(data))))
        return memoryview(data).nbytes

    def unwrap(self) -> Any:
        if not self.has_closed:
            self._push(CLOSE_NOTIFY)
            self.has_closed = True
        if self._read(1024):
            raise ssl.SSLError(1, "[SSL: APPLICATION_DATA_AFTER_CLOSE_NOTIFY] application data")

    def pending(self) -> int:
        return 0

    def version(self) -> str | None:
        return self.terms.version if self.is_agreed else None

    def cipher(self) -> Any:
        return self.terms.cipher

    def shared_ciphers(self) -> Any:
        return self.terms.shared_ciphers

    def selected_alpn_protocol(self) -> str | None:
        return self.terms.protocol

    def getpeercert(self, binary_form: bool = False) -> Any:
        return self.terms.certificates[binary_form]

    def get_channel_binding(self, cb_type: str = "tls-unique") -> bytes:
        return bytes(12)

    def compression(self) -> None:
        """Return None: the stub negotiates no compression."""

    selected_npn_protocol = verify_client_post_handshake = compression

    def get_verified_chain(self) -> list[bytes]:
        return [*filter(None, self.terms.certificates[1:])]

    get_unverified_chain = get_verified_chain


class PlainTls(_Session, ssl.SSLObject):
    """The `ssl.SSLObject` that the emulated `SSLContext.wrap_bio` returns. It does not encrypt."""

    def __init__(
        self,
        network: Network,
        context: Any,
        incoming: Any,
        outgoing: Any,
        server_side: bool = False,
        server_hostname: Any = None,
        session: Any = None,
    ) -> None:
        self.network, self.context = network, context
        self.incoming, self.outgoing = incoming, outgoing
        self.server_side, self.server_hostname = server_side, server_hostname

    def _pull(self, most: int) -> bytes:
        if not self.incoming.pending and not self.incoming.eof:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")
        return bytes(self.incoming.read(most))

    def _push(self, data: bytes) -> None:
        self.outgoing.write(data)

    def _put_back(self, data: bytes) -> None:
        with suppress(ssl.SSLError):  # The stream has ended.
            self.incoming.write(data + self.incoming.read())


class TlsSocket(_Session, Socket, ssl.SSLSocket):
    """The `ssl.SSLSocket` that the emulated `wrap_socket` returns. It does not encrypt."""

    shakes_on_connect = False
    # How much of the current write was sent.
    pushed = 0
    # httpcore asks it for the negotiated protocol.
    _sslobj = property(lambda self: self)

    def _pull(self, most: int) -> bytes:
        try:
            return Socket.recv(self, most)
        except BlockingIOError:
            pass
        raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")

    def _push(self, data: bytes) -> None:
        """Send all of `data`, or raise `SSLWantWriteError` if that would block.

        As with OpenSSL, the caller then has to try again with the same data.
        """
        with suppress(BlockingIOError):
            while self.pushed < len(data):
                self.pushed += Socket.send(self, data[self.pushed :])
            self.pushed = 0
            return
        raise ssl.SSLWantWriteError(ssl.SSL_ERROR_WANT_WRITE, "The operation did not complete")

    def _put_back(self, data: bytes) -> None:
        self.endpoint.buffer = data + self.endpoint.buffer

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
        self.send(data, flags)

    def connect(self, address: Any) -> None:
        Socket.connect(self, address)
        if self.shakes_on_connect:
            self.do_handshake()

    def accept(self) -> tuple[Any, Any]:
        made, address = Socket.accept(self)
        how = self.shakes_on_connect, self.suppress_ragged_eofs
        return wrap_socket(self.context, made, True, *how), address

    def unwrap(self) -> Any:
        """Return this socket, which is a plain one from now on."""
        super().unwrap()
        self.__class__ = _Unwrapped  # type: ignore[assignment]
        return self


class _Unwrapped(Socket, ssl.SSLSocket):
    _sslobj = None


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
    made.suppress_ragged_eofs = suppress_ragged_eofs
    if made.endpoint.is_connected and do_handshake_on_connect:
        try:
            made.do_handshake()
        except OSError:
            made.close()
            raise
    return made
