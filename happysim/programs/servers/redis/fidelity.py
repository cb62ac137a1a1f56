"""Looks up whether a Redis command is emulated exactly, approximated or rejected."""

from __future__ import annotations

from functools import lru_cache

from happysim.programs.fidelity import redis as rows
from happysim.programs.fidelity.behavior import Behavior, Status
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.redis import commands
from happysim.programs.servers.redis.forms import unlisted_form
from happysim.programs.servers.redis.resp import Command, commands_text


def _rows_with(status: Status) -> dict[bytes, Behavior]:
    return {name.encode(): row for name, row in rows.TABLE.by_name(status).items()}


_EXACT = _rows_with(Status.EXACT)
_APPROXIMATED = _rows_with(Status.APPROXIMATED) | _rows_with(Status.IGNORED)
_REJECTED = _rows_with(Status.REJECTED)


def check(command: Command, is_in_script: bool = False) -> None:
    """Raise `ServerError` if the model checker does not support the Redis `command`."""
    name = commands.name_of(command)
    place = " in a Lua script" if is_in_script else ""
    row = _REJECTED.get(name) or _REJECTED.get(command[0])
    if name == b"CONFIG|SET" and {e.lower() for e in command[2::2]} - {commands.NOTIFICATIONS}:
        row = rows.SETTINGS
    if name == b"FUNCTION|LOAD" and commands.is_unrepeatable(command[-1], is_open=False):
        row = rows.RANDOM_FUNCTION
    if row is not None:
        raise ServerError(
            f"the Redis command {commands.shown(name)}{place} cannot be checked: {row.text}; "
            "remove or mock it"
        )
    if (form := unlisted_form(command)) is not None:
        listed = f"{commands.shown(name)} {form}".strip()
        raise ServerError(
            f"the Redis command `{commands_text([command])}`{place} cannot be checked: "
            f"{rows.OTHER_FORMS.text}; use the form `{listed}`"
        )


@lru_cache(maxsize=1 << 10)
def notes_on(name: bytes, is_in_script: bool = False) -> tuple[str, ...]:
    """Return the verdict's notes on what is approximated in the command `name`."""
    shown = commands.shown(name)
    notes = []
    if name not in _EXACT:
        notes.append(_APPROXIMATED.get(name, rows.UNKNOWN).note(shown))
    if is_in_script and name in commands.UNORDERED | commands.SCANS:
        notes.append(rows.ORDER_IN_SCRIPT.note(shown))
    if is_in_script and name in commands.RANDOM:
        notes.append(rows.DRAWS.note(shown))
    return tuple(notes)
