"""Extracts operations from a Jepsen log, such as `INFO  jepsen.util - 3 :ok :read nil`.

Whatever follows the value on a line is the operation's error, which is free text.
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from happysim.histories.formats.edn import Edn
from happysim.histories.formats.encoding import lines_of
from happysim.histories.recording import FAIL, INFO, INVOKE, OK, FileError, Table
from happysim.spec.linearizability.limits import Limits

_TYPE = ":(invoke|ok|fail|info)"
_ANY_TYPE = re.compile(rf"{_TYPE}\b")
_LINE = re.compile(rf"(?:^|\s)(\d+|:?nemesis)\s++{_TYPE}\s++:([^\s,]+)[ \t]*(.*)$")
# The results at the end of a log also mention `:ok`, but not after a process or before a function.
_PART = re.compile(rf"(?:^|\s)\d+\s++{_TYPE}(?:\s|$)|(?:^|\s-\s)\s*+{_TYPE}\s++:\w")
# Jepsen logs this in place of a completion if a client throws an exception.
_CRASH = re.compile(r"Process (\d+) crashed")
# The end of a number, of a vector of numbers or of nil. Results and stack traces are indented.
_END_OF_VALUE = re.compile(r"\t?(?! )([-\d\[\] ]+|n?i?l)")
_DIGITS = re.compile(r"\d+")
_BLANKS = re.compile(r"\s+")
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
    damaged = damaged or _torn_completion(text, table, limits)
    if table.lines and damaged:
        raise FileError.at(
            damaged,
            "part of an operation; a whole one has its process, type and function, as "
            "in `3 :invoke :write 1`; repair or remove the line",
        )
    return table if table.lines else None


def _torn_completion(text: str, table: Table, limits: Limits) -> int:
    """Return the first line that has the remains of a completion of a call left open, or 0.

    Such a call is indeterminate, so the loss of its completion may hide a violation. The loss of
    any other line is an error when the events are paired.
    """
    last_rows = {process: row for row, process in enumerate(table.columns["process"])}
    unanswered = {
        process: table.lines[row]
        for process, row in last_rows.items()
        if process.isdecimal() and table.columns["type"][row] == INVOKE
    }
    crashed = set(_CRASH.findall(text)) if unanswered else set()
    invocations = {line for process, line in unanswered.items() if process not in crashed}
    if not invocations:
        return 0
    awaited: set[_Completion] = set()
    for number, line in enumerate(limits.each(lines_of(text)), 1):
        if not awaited and number not in invocations:
            continue
        match = _LINE.search(line)
        if any(completion.is_torn_in(line, match) for completion in awaited):
            return number
        if match and number in invocations:
            prefix = _shape(line[: match.start(1)])
            awaited |= {_Completion(prefix, kind, match[3]) for kind in (OK, FAIL, INFO)}
    return 0


class _Completion(NamedTuple):
    """A line that may complete a call of `function`. Its `prefix` is the shape of the logger's."""

    prefix: str
    kind: str
    function: str

    def is_torn_in(self, line: str, operation: re.Match[str] | None) -> bool:
        """Return whether `line`, which may have a whole `operation`, has a part of this one."""
        start = f"{self.prefix}0 :"
        whole = f"{start}{self.kind} :{_shape(self.function)} "
        if operation:  # It may have been written right behind the part.
            before = _shape(line[: operation.start(1)])
            extra = before.removesuffix(self.prefix) if before.endswith(self.prefix) else ""
            is_behind_part = bool(extra) and whole.startswith(extra)
            return is_behind_part or bool(_LINE.search(operation[4]))
        shape = _shape(line)
        if not shape:
            return False
        if whole.startswith(shape) or shape.startswith(start):
            return True
        head, tab, _ = line.rpartition("\t")
        if tab and head.strip() and whole.endswith(f"{_shape(head)} "):
            return True
        return _END_OF_VALUE.fullmatch(line) is not None


def _shape(text: str) -> str:
    """Return `text` with 0 for each number and single spaces, which evens out times and padding."""
    return _BLANKS.sub(" ", _DIGITS.sub("0", text)).lstrip()


def _value(edn: Edn, text: str, line: int) -> Any:
    try:
        return edn.value(text, 0)[0] if edn.skip(text, 0) < len(text) else None
    except FileError as error:
        raise type(error).at(line, error.detail) from None
