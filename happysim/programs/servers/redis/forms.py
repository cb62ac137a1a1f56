"""Matches the arguments of a Redis command against its listed form."""

from __future__ import annotations

import re
from functools import cache

from happysim.programs.fidelity.redis_forms import FORMS
from happysim.programs.servers.redis import commands
from happysim.programs.servers.redis.resp import Command

_TOKEN = re.compile(r"\]\.\.\.|\.\.\.|[\[\]()|]|[^\s\[\]()|.]+")
_OPERATORS = {"[": "(?:", "]": ")?", "]...": ")*", "(": "(?:", ")": ")", "|": "|", "...": "+"}
# Of an argument that is longer or has other bytes, it only matters that it is not a keyword.
_KEYWORD = re.compile(rb"[A-Za-z][\w-]{0,31}|[=~]")
_NO_KEYWORD = "0"


def unlisted_form(command: Command) -> str | None:
    """Return the listed form of `command` if its arguments do not match that, and otherwise None.

    Missing arguments match, because Redis itself reports those.
    """
    name = commands.name_of(command).decode(errors="replace")
    if (form := FORMS.get(name)) is None:
        return None
    arguments = list(command[1 + name.count("|") :])
    if "numkeys" in form:
        at = form.split().index("numkeys")
        if at < len(arguments) and arguments[at].isdigit():
            del arguments[at + 1 : at + 1 + int(arguments[at])]
    text = "".join(f"{_as_keyword(argument)} " for argument in arguments)
    return None if _pattern(form).fullmatch(text) else form


def _as_keyword(argument: bytes) -> str:
    return argument.decode().upper() if _KEYWORD.fullmatch(argument) else _NO_KEYWORD


@cache
def _pattern(form: str) -> re.Pattern[str]:
    return re.compile("".join(map(_translated, _TOKEN.findall(form))))


def _translated(token: str) -> str:
    if token in _OPERATORS:
        return _OPERATORS[token]
    if token in ("number", "id"):
        word = f"(?:{_NO_KEYWORD}|INF|INFINITY|NAN)"
    else:
        word = r"\S+" if token.islower() else re.escape(token)
    return f"(?:{word} |$)"
