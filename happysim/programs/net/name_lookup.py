"""Name lookup in a program: the hosts are the programs of its world, and the loopback."""

from __future__ import annotations

import ipaddress
import socket
from typing import Any

from happysim.programs.net.addresses import HERE, in_family
from happysim.programs.net.network import Network


def port_of(service: Any) -> int:
    """Return the port that `service` gives by number or by name."""
    service = service.decode() if isinstance(service, bytes) else service or 0
    is_name = isinstance(service, str) and not service.isdigit()
    return socket.getservbyname(service) if is_name else int(service)


def _is_numeric(host: Any) -> bool:
    try:
        ipaddress.ip_address(str(host))
    except ValueError:
        return False
    return True


def gethostbyname(network: Network, host: Any) -> str:
    """Emulate `socket.gethostbyname`."""
    name = None if _is_numeric(host) else network.named(host)
    return host if _is_numeric(host) else HERE if name is None else network.address_of(name)


def getaddrinfo(
    network: Network,
    host: Any,
    port: Any,
    family: int = 0,
    type: int = 0,
    proto: int = 0,
    flags: int = 0,
) -> list[Any]:
    """Emulate `socket.getaddrinfo`. Each host has one address."""
    host = host.decode() if isinstance(host, bytes) else host
    if host and flags & socket.AI_NUMERICHOST and not _is_numeric(host):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    is_any = not host and flags & socket.AI_PASSIVE
    address: Any = "0.0.0.0" if is_any else gethostbyname(network, host), port_of(port)
    if ":" in address[0]:
        family, address = socket.AF_INET6, (*address, 0, 0)
    else:
        family = socket.AddressFamily(family or socket.AF_INET)
        address = in_family(address, family)
    kind = socket.SocketKind(type or socket.SOCK_STREAM)
    usual = socket.IPPROTO_UDP if kind == socket.SOCK_DGRAM else socket.IPPROTO_TCP
    return [(family, kind, proto or usual, "", address)]


def gethostbyaddr(network: Network, host: Any) -> tuple[str, list[str], list[str]]:
    """Emulate `socket.gethostbyaddr` and `socket.gethostbyname_ex`."""
    return network.named(host) or "localhost", [], [gethostbyname(network, host)]


def getnameinfo(network: Network, address: Any, flags: int = 0) -> tuple[str, str]:
    """Emulate `socket.getnameinfo`."""
    is_numeric = flags & socket.NI_NUMERICHOST
    return address[0] if is_numeric else gethostbyaddr(network, address[0])[0], str(address[1])
