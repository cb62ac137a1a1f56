"""Looks up whether a Redis command is emulated exactly, approximated or rejected."""

from __future__ import annotations

import re
from functools import lru_cache

from happysim.programs.fidelity import redis as rows
from happysim.programs.fidelity.behavior import Status
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.redis import commands
from happysim.programs.servers.redis.resp import Command

_EXACT, _APPROXIMATED, _IGNORED, _REJECTED = (
    {name.encode(): row for name, row in rows.TABLE.by_name(status).items()}
    for status in (Status.EXACT, Status.APPROXIMATED, Status.IGNORED, Status.REJECTED)
)
_CALL = re.compile(rb"""\.p?call\s*\(\s*['"](\w+)['"]""")


def check(command: Command) -> None:
    """Raise `ServerError` if the model checker does not support the Redis `command`."""
    name = commands.name_of(command)
    row = _REJECTED.get(name) or _REJECTED.get(command[0])
    if name == b"CONFIG|SET" and {e.lower() for e in command[2::2]} - {commands.NOTIFICATIONS}:
        row = rows.SETTINGS
    if name == b"FUNCTION|LOAD" and commands.is_unrepeatable(command[-1], is_open=False):
        row = rows.RANDOM_FUNCTION
    if row is not None:
        raise ServerError(
            f"the Redis command {commands.shown(name)} cannot be checked: {row.text}; remove or "
            "mock it"
        )


@lru_cache(maxsize=1 << 10)
def notes_on(name: bytes, script: bytes) -> tuple[str, ...]:
    """Return the verdict's notes on what is approximated in the command `name` or its `script`."""
    called = sorted(calls_in(script))
    found = [
        (_APPROXIMATED | _IGNORED).get(each, rows.UNKNOWN).note(commands.shown(each))
        for each in (name, *called)
        if each not in _EXACT
    ]
    unordered = commands.UNORDERED | commands.SCANS
    found += [rows.ORDER_IN_SCRIPT.note(each.decode()) for each in called if each in unordered]
    return (*found, rows.COMPUTED.note()) if commands.is_open_script(script) else (*found,)


@lru_cache(maxsize=1 << 8)
def calls_in(script: bytes) -> frozenset[bytes]:
    """Return the commands that `script` calls by a literal name."""
    return frozenset(each.upper() for each in _CALL.findall(script))
