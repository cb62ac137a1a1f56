"""Reads transactions in Elle's notation: calls whose value is a list of micro-operations.

That is `[[:append x 1] [:r x [1]]]` in EDN, or `[["append", "x", 1], ["r", "x", [1]]]` in JSON. The
values read are in the completion. A record without a client is a whole, completed transaction.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from happysim.histories.fields.outcomes import outcome_of
from happysim.histories.fields.values import Values
from happysim.histories.formats.edn import read_edn
from happysim.histories.formats.json_values import read_json
from happysim.histories.recording import FileError, RecordedCall, Recording, Records
from happysim.spec.transactions.transaction import (
    ABORTED,
    APPEND,
    COMMITTED,
    OUTCOMES,
    READ,
    UNKNOWN,
    WRITE,
    Transaction,
)

_KINDS = {"append": APPEND, "r": READ, "read": READ, "w": WRITE, "write": WRITE}
_WHOLE = {int}  # the type of values that need no reading: of long lists that is most of the work


class FileTransactions(NamedTuple):
    """The transactions of a file, and the line on which each begins.

    `is_coarse`: their times are whole seconds.
    """

    transactions: list[Transaction]
    lines: list[int]
    is_coarse: bool = False


def is_transaction(value: Any) -> bool:
    """Whether the value of a call is a list of operations, each a list with its kind."""
    first = _listed(value)[:1]
    return bool(first) and isinstance(first[0], list | tuple) and _kind(first[0]) in _KINDS


def transactions_of(recording: Recording) -> FileTransactions:
    """The calls of a recording as transactions. Raises `FileError` for one that is none."""
    values = Values(None)
    timed = [(each, ABORTED) for each in recording.failed]
    timed += [(each, UNKNOWN if each.returned is None else COMMITTED) for each in recording.calls]
    timed.sort(key=lambda pair: pair[0].invoked)
    made = [_transaction(call, status, values) for call, status in timed]
    return FileTransactions(made, [call.line for call, _ in timed], recording.is_coarse)


def transactions_without_clients(records: Records) -> FileTransactions:
    """The entries that say how a transaction ended, of which nobody knows when it began."""
    values, found = Values(None), FileTransactions([], [])
    for entry in records.entries:
        outcome = outcome_of(entry)
        if outcome != "invoke":
            operations = _operations(entry.fields.get("value"), entry.line, values)
            name = f"T{len(found.lines) + 1}"
            found.transactions.append(Transaction(name, operations, status=OUTCOMES[outcome]))
            found.lines.append(entry.line)
    return found


def _transaction(call: RecordedCall, status: str, values: Values) -> Transaction:
    given = call.result if status == COMMITTED and _listed(call.result) else call.value
    operations = _operations(given, call.line, values)
    return Transaction(call.client, operations, call.invoked, call.returned, status)


def _operations(value: Any, line: int, values: Values) -> list[tuple[str, Any, Any]]:
    made = []
    given = _listed(value)
    if not given and value not in (None, "", (), []):
        given = (value,)
    for each in given:
        if not isinstance(each, list | tuple) or len(each) != 3 or _kind(each) not in _KINDS:
            raise FileError.at(
                line,
                f"{each!r:.60} is no operation of a transaction; write "
                '["append", "x", 1], ["r", "x", [1]] or ["w", "x", 1]',
            )
        _, key, value = each
        if not (isinstance(value, tuple) and _WHOLE.issuperset(map(type, value))):
            value = values.read(value, line)
        made.append((_KINDS[_kind(each)], values.read(key, line), value))
    return made


def _kind(operation: Sequence[Any]) -> str:
    return str(operation[0]).strip(" :").lower() if operation else ""


def _listed(value: Any) -> Sequence[Any]:
    """The operations of a value, which is a text in a table."""
    if isinstance(value, str) and value.lstrip().startswith(("[[", "[ [")):
        found = (read_json if '"' in value else read_edn)(value)
        value = found[0] if len(found) == 1 else found
    return value if isinstance(value, list | tuple) else ()
