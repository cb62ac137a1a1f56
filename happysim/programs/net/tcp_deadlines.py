"""Records that a program has told TCP to end a silent connection soon, which is not emulated.

A suite must then not blame the program for waiting. See `ProgramConfig.tcp_deadline_max`.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Mapping
from typing import Any

from happysim.programs.fidelity import system as rows

_SETTING = "has a TCP deadline"
# Linux's defaults for keepalive, from tcp(7).
_IDLE_SECONDS = 7200
_INTERVAL_SECONDS = 75
_PROBES = 9
# By TCP option: libpq's name for it. `TCP_KEEPALIVE` is that of macOS.
_PARAMETERS = {
    "TCP_USER_TIMEOUT": "tcp_user_timeout",
    "TCP_KEEPIDLE": "keepalives_idle",
    "TCP_KEEPALIVE": "keepalives_idle",
    "TCP_KEEPINTVL": "keepalives_interval",
    "TCP_KEEPCNT": "keepalives_count",
}


def note_options(loop: Any, options: Mapping[tuple[int, int], Any]) -> None:
    """Record the deadline of a socket with `options`, which are by level and number."""
    parameters = {"keepalives": options.get((socket.SOL_SOCKET, socket.SO_KEEPALIVE))}
    for option, parameter in _PARAMETERS.items():
        if hasattr(socket, option):
            parameters[parameter] = options.get((socket.IPPROTO_TCP, getattr(socket, option)))
    note_parameters(loop, parameters)


def note_parameters(loop: Any, parameters: Mapping[str, Any]) -> None:
    """Record the deadline of a connection with libpq's `parameters`.

    libpq itself sets no option, because it takes an emulated socket for a Unix one.
    """
    most = loop.config.tcp_deadline_max
    if most and _ends_within(parameters, most):
        loop.network.keep(_SETTING, True)
        loop.note(rows.TCP_DEADLINE.note())


def has_tcp_deadline(loop: Any) -> bool:
    """Return whether the program on `loop` has set such a deadline on any socket."""
    return bool(loop.network.setting(_SETTING))


def _ends_within(parameters: Mapping[str, Any], seconds: float) -> bool:
    if 0 < _number(parameters.get("tcp_user_timeout")) <= 1000 * seconds:
        return True
    if not _number(parameters.get("keepalives", 1)):
        return False
    idle = _number(parameters.get("keepalives_idle")) or _IDLE_SECONDS
    interval = _number(parameters.get("keepalives_interval")) or _INTERVAL_SECONDS
    probes = _number(parameters.get("keepalives_count")) or _PROBES
    return idle + interval * probes <= seconds


def _number(value: object) -> int:
    """Return the `value` of an option or a parameter, or 0 if it is not set."""
    if isinstance(value, int):
        return value
    if isinstance(value, bytes | bytearray):
        return int.from_bytes(value, sys.byteorder)
    text = str(value).strip()
    return int(text) if text.isdecimal() else 0
