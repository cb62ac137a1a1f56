"""Describes how a history file was read, as text and as JSON."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from happysim.content.freeze import freeze
from happysim.content.plain_text import count_of
from happysim.front.commands.history.result import HistoryResult
from happysim.histories.fields.records import ignored_headings
from happysim.histories.files import Contents
from happysim.histories.recording import FAIL, INFO, OK, RETURNED, Recording

_HEADINGS_SHOWN = 12
_VALUE_MAX = 1000  # characters


def counts_of(contents: Contents) -> dict[str, int]:
    """Count the calls, clients, keys and outcomes in the `contents` of a history file.

    `calls` leaves out failed calls, but includes failed transactions.
    """
    found = contents.recording
    outcomes = Counter(found.outcomes)
    checked = found if contents.are_transactions else found.without_failed()
    keys = found.keys or ()
    is_plain = {int, str}.issuperset(map(type, keys))
    return {
        "calls": len(checked.lines),
        "clients": len(set(checked.clients)),
        "keys": len(set(keys if is_plain else map(freeze, keys))),
        "ok": outcomes[OK] + outcomes[RETURNED],
        "failed": outcomes[FAIL],
        "indeterminate": outcomes[INFO],
    }


def size_text(contents: Contents, counts: dict[str, int]) -> str:
    """Return the size of a history in words, such as "12 calls of 3 clients"."""
    noun = "transaction" if contents.are_transactions else "call"
    return f"{count_of(counts['calls'], noun)} of {count_of(counts['clients'], 'client')}"


def reading_lines(contents: Contents, result: HistoryResult, counts: dict[str, int]) -> list[str]:
    """Return the lines that say how a history file was read: its format, model and columns."""
    records, found = contents.records, contents.recording
    model = f"model {result.model}" + (f", initially {result.initial}" if result.initial else "")
    if found.keys is not None:
        source = "[key value] pairs" if found.has_pairs else repr(records.headings["key"])
        model += f", {count_of(counts['keys'], 'key')} from {source}"
    elif not contents.are_transactions:
        model += ", no keys"
    fields = {heading: field for field, heading in records.headings.items()}
    used = [
        each if records.is_jepsen or each.lower() == fields[each] else f"{each} (as {fields[each]})"
        for each in records.table.headings
        if each in fields
    ]
    ignored = ignored_headings(records)
    rest = len(ignored) - _HEADINGS_SHOWN
    unused = ", ".join(ignored[:_HEADINGS_SHOWN]) + (f" and {rest:,} more" if rest > 0 else "")
    is_left_out = counts["failed"] and not contents.are_transactions
    uncounted = " (the total above leaves out failed calls)" if is_left_out else ""
    return [
        f"read as {records.table.format}: {model}; {counts['ok']:,} ok, {counts['failed']:,} "
        f"failed, {counts['indeterminate']:,} indeterminate{uncounted}",
        f"used: {', '.join(used)}; ignored: {unused or 'nothing'}",
    ]


def details_of(
    contents: Contents, result: HistoryResult, calls: list[dict[str, Any]]
) -> dict[str, Any]:
    """Return how a history file was read and checked, as the `details` of `--json`.

    `calls` are the JSON records of the calls to list in it.
    """
    records, found = contents.records, contents.recording
    return {
        "format": records.table.format,
        "entries": "events" if contents.are_events else "calls",
        "model": result.model,
        "contract": result.contract or None,
        "initial": result.initial or None,
        "keys": None if found.keys is None else "pairs" if found.has_pairs else "column",
        "columns": dict(records.headings),
        "ignored": ignored_headings(records),
        "anomalies": list(result.anomalies),
        "calls": calls,
    }


def call_records(found: Recording, rows: Sequence[int]) -> list[dict[str, Any]]:
    """Return a JSON record for each call of the history `found` whose index is in `rows`.

    Values are text, because JSON lacks their types.
    """
    return [
        {
            "line": found.lines[row],
            "client": found.clients[row],
            "operation": found.kinds[row] or "txn",
            "key": None if found.keys is None else _text(found.keys[row]),
            "value": _text(found.values[row]),
            "result": _text(found.results[row]),
            "outcome": OK if found.outcomes[row] == RETURNED else found.outcomes[row],
        }
        for row in rows
    ]


def _text(value: Any) -> str | None:
    text = repr(value)
    if value is None:
        return None
    return f"{text[:_VALUE_MAX]}..." if len(text) > _VALUE_MAX else text
