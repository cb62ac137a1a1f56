"""Reads transactions in Elle's notation: calls whose value is a list of micro-operations.

That is `[[:append x 1] [:r x [1]]]` in EDN, or `[["append", "x", 1], ["r", "x", [1]]]` in JSON. The
values read are in the completion. A record without a client is a whole, completed transaction.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, NamedTuple

from happysim.histories.calls.cells import structure_of
from happysim.histories.fields.outcome_words import outcomes_of
from happysim.histories.recording import INVOKE, OK, RETURNED, FileError, Recording, Records, shown
from happysim.spec.linearizability.limits import Limits
from happysim.spec.transactions.transaction import (
    APPEND,
    COMMITTED,
    OUTCOMES,
    READ,
    WRITE,
    Transaction,
)

_KINDS = {"append": APPEND, "r": READ, "read": READ, "w": WRITE, "write": WRITE}
_START = re.compile(r"""[\[(]\s*[\[(]\s*[:"']?(?:append|r|read|w|write)\b""", re.IGNORECASE)


class FileTransactions(NamedTuple):
    """The transactions of a file, each with its first line and its row in the recording.

    `is_coarse` is true if the timestamps are whole seconds, too coarse to order most transactions.
    """

    transactions: list[Transaction]
    lines: list[int]
    rows: list[int]
    is_coarse: bool = False


def has_transactions(records: Records) -> bool:
    """Return whether any value in `records` is a transaction such as `[[:append x 1]]`."""
    values = records.column("value")
    if records.table.is_text:
        return "value" in records.columns and _START.search("\n".join(values)) is not None
    return any(
        isinstance(each[0], tuple) and len(each[0]) == 3 and _kind(each[0][0]) is not None
        for each in values
        if type(each) is tuple and each
    )


def with_operations(found: Recording, limits: Limits) -> Recording:
    """Return the calls `found` with their text cells parsed into lists like `[[:append x 1]]`."""

    def parsed(column: Sequence[Any]) -> list[Any]:
        cells = limits.each(zip(column, found.lines, strict=True))
        return [structure_of(text, line) if text else None for text, line in cells]

    return replace(found, values=parsed(found.values), results=parsed(found.results))


def calls_without_clients(records: Records) -> Recording:
    """Return one call per completion row, for a transaction file without clients or times."""
    outcomes = outcomes_of(records.columns["kind"], records.lines)
    nothing, values = [None] * len(outcomes), records.columns["value"]
    names = ["txn"] * len(outcomes)
    found = Recording(
        records.lines, names, names, names, None, values, values, nothing, nothing, outcomes
    ).only([row for row, each in enumerate(outcomes) if each != INVOKE])
    return replace(found, clients=[f"T{number + 1}" for number in range(len(found.lines))])


def transactions_of(recording: Recording, limits: Limits) -> FileTransactions:
    """Return the calls as transactions, in order of invocation. Raises `FileError`."""
    found = recording.placed()
    rows = sorted(range(len(found.lines)), key=lambda row: found.invoked[row] or 0)
    made = []
    for row in limits.each(rows):
        status = OUTCOMES[OK if found.outcomes[row] == RETURNED else found.outcomes[row]]
        result = found.results[row]
        has_result = status == COMMITTED and isinstance(result, tuple) and result
        operations = _operations(result if has_result else found.values[row], found.lines[row])
        times = found.invoked[row], found.returned[row]
        made.append(Transaction(found.clients[row], operations, *times, status))
    return FileTransactions(made, [found.lines[row] for row in rows], rows, found.is_coarse)


def _operations(value: Any, line: int) -> list[tuple[str, Any, Any]]:
    made = []
    for each in value if isinstance(value, tuple) else () if value is None else (value,):
        kind = _kind(each[0]) if isinstance(each, tuple) and len(each) == 3 else None
        if kind is None:
            raise FileError.at(
                line,
                f"{shown(each)} is not an operation of a transaction; write "
                '["append", "x", 1], ["r", "x", [1]] or ["w", "x", 1]',
            )
        made.append((kind, each[1], each[2]))
    return made


@lru_cache(maxsize=64)
def _kind(name: Any) -> str | None:
    return _KINDS.get(str(name).strip(" :'").lower())
