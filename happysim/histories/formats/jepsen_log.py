"""Extracts operations from a Jepsen log, such as `INFO  jepsen.util - 3 :ok :read nil`.

Whatever follows the value on a line is the operation's error, which is free text.
"""

from __future__ import annotations

import re
from typing import Any

from happysim.histories.formats.edn import Edn
from happysim.histories.formats.encoding import lines_of
from happysim.histories.recording import INVOKE, OK, FileError, Table
from happysim.spec.linearizability.limits import Limits

_TYPE = ":(invoke|ok|fail|info)"
_ANY_TYPE = re.compile(rf"{_TYPE}\b")
_LINE = re.compile(rf"(?:^|\s)(\d+|:?nemesis)\s++{_TYPE}\s++:([^\s,]+)[ \t]*(.*)$")
# The results at the end of a log also mention `:ok`, but not after a process or before a function.
_PART = re.compile(rf"(?:^|\s)\d+\s++{_TYPE}(?:\s|$)|(?:^|\s-\s)\s*+{_TYPE}\s++:\w")
_HEADINGS = ("process", "type", "f", "value")


def read_log(text: str, limits: Limits) -> Table | None:
    """Return the operations of a log, or None if no line has one."""
    if not _ANY_TYPE.search(text):
        return None
    table = Table("Jepsen log", [*_HEADINGS], {name: [] for name in _HEADINGS}, in_order=True)
    edn, damaged, shared = Edn(limits), 0, dict[str, str]()
    unended = text.count("\n") + 1
    for number, line in enumerate(limits.each(lines_of(text)), 1):
        match = _LINE.search(line)
        if match is None:
            damaged = damaged or (number if _PART.search(line) else 0)
            continue
        *words, rest = match.groups()
        for name, word in zip(_HEADINGS, words, strict=False):
            table.columns[name].append(shared.setdefault(word, word))
        # The value of a failed or indeterminate operation is that of its invocation.
        is_needed = words[1] in (INVOKE, OK) and words[0].isdecimal()
        if is_needed and not rest and number == unended:
            raise FileError.at(
                number, "no value, and the line has no end; the file may have been cut off"
            )
        table.columns["value"].append(_value(edn, rest, number) if is_needed else None)
        table.lines.append(number)
    if table.lines and damaged:
        raise FileError.at(
            damaged,
            "part of an operation; a whole one has its process, type and function, as "
            "in `3 :invoke :write 1`",
        )
    return table if table.lines else None


def _value(edn: Edn, text: str, line: int) -> Any:
    try:
        return edn.value(text, 0)[0] if edn.skip(text, 0) < len(text) else None
    except FileError as error:
        raise type(error).at(line, error.detail) from None
