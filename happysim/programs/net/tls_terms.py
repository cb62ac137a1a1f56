"""Negotiates TLS parameters for two contexts of one program, by a real handshake in memory."""

from __future__ import annotations

import ssl
from typing import Any

from happysim.sandbox.intercept import sandboxed

# An attribute of a context whose certificate files were missing.
LACKS_FILES = "_happysim_lacks_files"
_ROUNDS_MAX = 8


class Terms:
    """The result of a TLS handshake for one side: version, cipher, certificates, or an error.

    The defaults are those of a handshake that checks nothing.
    """

    # They follow from the contexts, and keys may differ from run to run.
    happysim_unhashed = ("certificates", "shared_ciphers")

    is_real = False
    # Whether the server fails only once the client has answered its greeting.
    server_fails_late = False
    error: ssl.SSLError | None = None
    version: str | None = "TLSv1.3"
    cipher: Any = "TLS_AES_256_GCM_SHA384", "TLSv1.3", 256
    shared_ciphers: Any = None
    protocol: str | None = None
    # The peer's certificate, parsed and in DER.
    certificates: tuple[Any, Any] = None, None


def negotiate(client: Any, hostname: Any, server: Any) -> tuple[Terms, Terms]:
    """Return the handshake results for the `SSLContext`s `client` and `server`.

    `hostname` is the name that the client expects in the certificate.
    """
    if LACKS_FILES in vars(client) or LACKS_FILES in vars(server):
        return Terms(), Terms()
    return sandboxed(None, _shake, client, hostname, server)


def _shake(client: Any, hostname: Any, server: Any) -> tuple[Terms, Terms]:
    up, down, found = ssl.MemoryBIO(), ssl.MemoryBIO(), (Terms(), Terms())
    ends = client.wrap_bio(down, up, server_hostname=hostname), server.wrap_bio(up, down, True)
    for turn, (end, terms) in enumerate([*zip(ends, found, strict=True)] * _ROUNDS_MAX):
        if terms.is_real:
            continue
        try:
            end.do_handshake()
        except ssl.SSLWantReadError:
            continue
        except ssl.SSLError as error:
            terms.error = error.with_traceback(None)
            if terms is found[1] and turn > 1:
                found[0].server_fails_late = terms.server_fails_late = True
        else:
            terms.version, terms.cipher = end.version(), end.cipher()
            terms.protocol, terms.shared_ciphers = (
                end.selected_alpn_protocol(),
                end.shared_ciphers(),
            )
            terms.certificates = end.getpeercert(), end.getpeercert(True)
        terms.is_real = True
    for terms in found:
        if not terms.is_real:  # Its peer has given up without an alert.
            terms.is_real = True
            terms.error = ssl.SSLEOFError(
                ssl.SSL_ERROR_EOF, "EOF occurred in violation of protocol"
            )
    return found
