"""Rejects the settings of `spawn` under which a stranger could reach a node, or pose as one.

These checks open no socket and look up no name.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from ipaddress import IPv6Address, ip_address

from happysim.real.errors import SpawnError

_OR_ALLOW_IT = "or accept that with anyone_may_connect=True; see `happysim guide spawn`"


def check_loopback(addresses: Mapping[str, tuple[str, int]]) -> None:
    """Raise `SpawnError` if one of the nodes' `addresses` may be outside loopback."""
    for name, (host, _) in addresses.items():
        if not _is_loopback(host):
            raise SpawnError(
                f"spawn: the host {host!r} of {name} is not localhost or a loopback address, so "
                "others on the network could read and forge messages; pass tls=(listening, "
                "connecting), or tls=False if you trust that network; see `happysim guide spawn`"
            )


def check_listening(context: ssl.SSLContext) -> None:
    """Raise `SpawnError` if the listening `context` accepts a client without a certificate."""
    if context.verify_mode != ssl.CERT_REQUIRED:
        raise SpawnError(
            "spawn: the listening context of tls= requires no certificate, so anyone can send "
            f"any message; set its verify_mode to ssl.CERT_REQUIRED, {_OR_ALLOW_IT}"
        )
    # With this option, the handshake of TLS 1.3 asks for no certificate.
    if context.post_handshake_auth:
        raise SpawnError(
            "spawn: the listening context of tls= has post_handshake_auth, so anyone can send "
            f"any message without a certificate; set that to False, {_OR_ALLOW_IT}"
        )


def check_connecting(context: ssl.SSLContext) -> None:
    """Raise `SpawnError` if the connecting `context` accepts any server."""
    # For a client, CERT_OPTIONAL means the same as CERT_REQUIRED.
    if context.verify_mode == ssl.CERT_NONE:
        raise SpawnError(
            "spawn: the connecting context of tls= verifies no certificate, so anyone can pose "
            f"as a node; set its verify_mode to ssl.CERT_REQUIRED, {_OR_ALLOW_IT}"
        )


def _is_loopback(host: str) -> bool:
    try:
        address = ip_address(host)
    except ValueError:
        # Only this name always means loopback (RFC 6761).
        return host.lower() == "localhost"
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped.is_loopback
    return address.is_loopback
