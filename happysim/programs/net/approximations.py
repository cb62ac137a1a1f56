"""Adds a note to the verdict if a program depends on Linux behaviour that is not emulated."""

from __future__ import annotations

import socket
from typing import Any

from happysim.programs import packets
from happysim.programs.fidelity import system as rows
from happysim.programs.net.addresses import HERE, parts_of
from happysim.programs.packets import End

# The usual soft limit is 1,024, and a process has some open anyway.
DESCRIPTORS_MAX = 1000
# The default of `net.core.rmem_default` and `wmem_default`, and a bound on the kernel's bytes for
# one packet. Its data may be rounded up to twice the size.
_BUFFER_BYTES, _OVERHEAD = 212_992, 1024
_ONE_ADDRESS = ("", "0.0.0.0", "::", "localhost", HERE, "::1")
_LEVELS = {"SO": socket.SOL_SOCKET, "TCP": socket.IPPROTO_TCP, "IP": socket.IPPROTO_IP}
_LEVELS["IPV6"] = socket.IPPROTO_IPV6
# By level and number. Of two names for one option, that of the table wins.
_OPTION_NAMES = {
    (_LEVELS[prefix], getattr(socket, name)): name
    for name in (*sorted(vars(socket), reverse=True), *rows.TUNING.names, *rows.OPTIONS.names)
    if (prefix := name.partition("_")[0]) in _LEVELS and hasattr(socket, name)
}


def after_option(endpoint: Any, option: tuple[int, int], value: Any) -> None:
    """Add a note to the verdict if the socket `option`, a level and a number, is not emulated."""
    name, loop = _OPTION_NAMES.get(option, str(option)), endpoint.network.loop
    if name == "SO_REUSEADDR":
        endpoint.reuses_address = bool(value)
    if name in rows.TUNING.names or (name == "SO_REUSEADDR" and endpoint.is_datagram and value):
        loop.note(rows.TUNING.note(name))
    elif name not in rows.OPTIONS.names:
        loop.note(rows.OPTION.note(name))
    elif name == "SO_KEEPALIVE" and value and loop.config.faults.partitions:
        loop.note(rows.KEEPALIVE.note())


def after_bind(endpoint: Any, address: Any) -> None:
    """Add a note to the verdict if binding to `address` may differ on Linux, as in TIME_WAIT."""
    network, (host, port) = endpoint.network, parts_of(address)
    if not isinstance(port, int):
        return
    config = network.loop.config
    if host not in (*_ONE_ADDRESS, network.name, network.address_of(network.name)):
        network.loop.note(rows.ADDRESSES.note())
    if port > 0 and not endpoint.is_datagram:
        # After a crash, the earlier socket was made by the same code.
        first = endpoint.reuses_address if config.may_crash or config.faults.crashes else None
        earlier = network.setting("closed ports", {}).get(port, first)
        if earlier is not None and not (earlier and endpoint.reuses_address):
            network.loop.note(rows.TIME_WAIT.note())


def before_close(endpoint: Any) -> None:
    """Remember the port of `endpoint` if it may enter TIME_WAIT, for `after_bind`."""
    port, network = endpoint.port, endpoint.network
    is_tcp = isinstance(port, int) and not endpoint.is_datagram
    if is_tcp and port > 0 and (endpoint.backlog is not None or endpoint.end):
        ports = network.setting("closed ports", {}) | {port: endpoint.reuses_address}
        network.keep("closed ports", dict(sorted(ports.items())))


def before_connect(endpoint: Any, host: Any, port: Any) -> None:
    """Add a note to the verdict if `endpoint` connects to its own program across IP versions."""
    other = endpoint.network.bound.get((endpoint.is_datagram, port))
    if other is not None and other.family != endpoint.family and host in (HERE, "::1"):
        endpoint.network.loop.note(rows.ADDRESSES.note())


def count_sockets(network: Any, more: int) -> None:
    """Add `more` to the count of open sockets. Note in the verdict if it nears Linux's limit."""
    network.sockets += more
    if network.sockets > DESCRIPTORS_MAX:
        network.loop.note(rows.DESCRIPTORS.note())


def after_data(receiver: Any, was_empty: bool) -> None:
    """Note in the verdict if unread writes would fill the buffer of the Unix stream `receiver`.

    Unlike TCP, a Unix socket stores each write separately. `was_empty` means that all earlier
    writes were read.
    """
    if receiver.family not in (socket.AF_INET, socket.AF_INET6):
        receiver.unread_writes = 1 if was_empty else receiver.unread_writes + 1
        if len(receiver.buffer) + receiver.unread_writes * _OVERHEAD > _BUFFER_BYTES:
            receiver.network.loop.note(rows.UNIX_BUFFER.note())


def after_arrival(receiver: Any) -> None:
    """Note in the verdict if the socket `receiver` would overflow a real backlog or buffer."""
    if receiver.is_datagram:
        _check_burst(receiver.network, [len(data) for data, _ in receiver.queue])
    elif receiver.backlog is not None and len(receiver.queue) > receiver.backlog + 1:
        receiver.network.loop.note(rows.BACKLOG.note())


def after_datagram(network: Any, end: End) -> None:
    """Note in the verdict if this step's datagrams to the socket `end` would overflow its buffer.

    A burst can outrun even a receiver that reads at once.
    """
    burst = [each for each in network.sent if each.kind == packets.DATAGRAM and each.end == end]
    _check_burst(network, [len(each.data) for each in burst])


def _check_burst(network: Any, sizes: list[int]) -> None:
    if sum(2 * each + _OVERHEAD for each in sizes) > _BUFFER_BYTES:
        network.loop.note(rows.DATAGRAM_BUFFER.note())
