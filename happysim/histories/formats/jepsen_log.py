"""Extracts operations from a Jepsen log, such as `INFO  jepsen.util - 3 :ok :read nil`."""

from __future__ import annotations

import re

from happysim.histories.formats.edn import read_edn
from happysim.histories.recording import FileError, Record, Records

_LINE = re.compile(r"(?:^|\s)(\d+|:?nemesis)\s+:(invoke|ok|fail|info)\s+:([^\s,]+)[ \t]*(.*)$")
_ABOUT_CALLS = re.compile(r"(?:^|\s):(?:invoke|ok|fail|info)(?:\s|$)")


def read_log(text: str) -> Records | None:
    """The operations of a log, or None where no line has one."""
    entries, odd = [], 0
    for number, line in enumerate(text.split("\n"), 1):
        match = _LINE.search(line)
        if match is None:
            odd = odd or (number if _ABOUT_CALLS.search(line) else 0)
            continue
        client, kind, name, rest = match.groups()
        try:
            values = read_edn(rest)
        except FileError as error:
            raise FileError.at(number, error.detail) from None
        fields = {"client": client.lstrip(":"), "kind": kind, "op": name}
        entries.append(Record(number, {**fields, "value": values[0] if values else None}))
    if entries and odd:
        raise FileError.at(
            odd,
            "part of an operation; a whole one has its process, type and function, as "
            "in `3 :invoke :write 1`",
        )
    return Records(entries, in_order=True) if entries else None
