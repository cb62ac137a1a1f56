"""A TLS stub: bytes pass unencrypted, and every handshake succeeds."""

from __future__ import annotations

import ssl
from typing import Any

NOTE = "TLS passed bytes as they are: no handshake failed, and no certificate was looked at"


class PlainTls:
    """Stands for an `ssl.SSLObject`, between two `ssl.MemoryBIO`s."""

    def __init__(self, incoming: Any, outgoing: Any, server_side: bool = False) -> None:
        self.incoming, self.outgoing, self.server_side = incoming, outgoing, server_side

    def read(self, most: int = 1024) -> bytes:
        if not self.incoming.pending and not self.incoming.eof:
            raise ssl.SSLWantReadError
        return bytes(self.incoming.read(most))

    def write(self, data: bytes) -> int:
        return int(self.outgoing.write(data))

    def pending(self) -> int:
        return 0

    def version(self) -> str:
        return "TLSv1.3"

    def do_handshake(self, *args: Any, **how: Any) -> None:
        """There is nothing to agree on, nor to tell of."""

    unwrap = cipher = shared_ciphers = compression = getpeercert = do_handshake
    selected_alpn_protocol = get_channel_binding = do_handshake
