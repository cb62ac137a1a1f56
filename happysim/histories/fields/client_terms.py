"""Translates the terms of client libraries, such as `incr` or `KeyError`, to standard ones."""

from __future__ import annotations

import re
from typing import Any

from happysim.histories.fields.columns import plain_name
from happysim.histories.fields.outcome_words import (
    OUTCOMES,
    outcome_of_error,
    outcome_of_result,
    word_of,
)
from happysim.histories.fields.records import ignored_headings
from happysim.histories.recording import INVOKE, OK, Reading, Records, mapped

# These are not in `calls.names`, because user-defined models may have operations of these names.
_STEPS = dict.fromkeys(("incr", "increment", "inc", "incrby"), 1)
_STEPS |= dict.fromkeys(("decr", "decrement", "dec", "decrby"), -1)
_SYNONYMS = {"push": "enqueue", "pop": "dequeue", "sadd": "add", "smembers": "read"}
_SYNONYMS |= dict.fromkeys(_STEPS, "add")
_ABSENT = re.compile(
    r"(?:err(?:or)?_)?(?:(?:key_)?(?:not_?found|does_not_exist)|no_such_key|key_error|(?:redis_)?nil)"
    r"(?:_error|_exception)?"
)
_MAYBE_ABSENT = re.compile(
    r"not.?found|no.?such|n.t.?exist|no.?(?:rows?|node|value|data|item|message|key)|empty|missing"
    r"|absent|nothing|undefined|enoent|key.?error|\bnil\b|^\W*(?:null|none)\W*$",
    re.IGNORECASE,
)
_NO_RESPONSE = re.compile(
    r"time.?out|timed.?out|deadline|reset|broken|closed|lost|eof|disconnect|cancel|unavailable",
    re.IGNORECASE,
)


def use_synonyms(records: Records) -> None:
    """Rewrite operation names such as `incr` and `push` in `records` to `add` and `enqueue`.

    An increment without an amount adds 1, and the amount of a decrement is negated.
    """
    names = records.column("op")
    if not any(word_of(each) in _SYNONYMS for each in set(names)):
        return
    words = mapped(word_of, names)
    records.columns["op"] = [_SYNONYMS.get(*each) for each in zip(words, names, strict=True)]
    # An ignored column may have the amounts.
    if "value" not in records.columns and ignored_headings(records):
        return
    is_text = records.table.is_text
    values = ["" if is_text and each is None else each for each in records.column("value")]
    for row, step in enumerate(map(_STEPS.get, words)):
        value = values[row]
        if step and value in (None, ""):
            values[row] = str(step) if is_text else step
        elif step == -1 and type(value) is int:
            values[row] = -value
        elif step == -1 and isinstance(value, str):
            values[row] = value[1:] if value.startswith("-") else f"-{value}"
    records.columns["value"] = values


def find_read_results(records: Records, reading: Reading, kinds: list[str]) -> str:
    """Decide which column has the result of reads whose `value` is filled but `result` is empty.

    Returns "value" or "result", or "" if there is no such read. It is "value" if the user's options
    `reading` say so or no read has data in `result`; the values are then copied to the `result`
    column of `records`.
    """
    missing = (None, "") if records.table.is_text else (None,)
    values, results = records.columns["value"], [*records.columns["result"]]
    reads = [row for row, kind in enumerate(kinds) if kind in ("read", "dequeue", "generate")]
    rows = [row for row in reads if results[row] in missing and values[row] not in (None, "")]
    if not rows:
        return ""
    given = (results[row] for row in reads if results[row] not in missing)
    has_data = not all(isinstance(each, str) and outcome_of_result(each) for each in given)
    field = reading.reads_from or ("result" if has_data else "value")
    if field == "value":
        for row in reads:
            if results[row] in missing:
                results[row] = values[row]
        records.columns["result"] = results
    return field


def says_absent(cell: Any) -> bool:
    """Return whether a result or an error clearly means that the key does not exist."""
    return cell in (404, "404") or (
        isinstance(cell, str) and _ABSENT.fullmatch(plain_name(cell)) is not None
    )


def mark_unanswered_failures(records: Records) -> None:
    """Change the status `failed` to an unspecified error if the call only got no response.

    After a timeout or a lost connection, the call may still have taken effect. Changes `records`.
    """
    if not {"kind", "error"} <= records.columns.keys():
        return
    kinds, errors = [*records.columns["kind"]], [*records.columns["error"]]
    for row, error in enumerate(errors):
        if error and word_of(kinds[row]).startswith("fail") and _NO_RESPONSE.search(str(error)):
            kinds[row], errors[row] = OK, "error"
    records.columns |= {"kind": kinds, "error": errors}


def rewrite_not_found(records: Records, reading: Reading, reads: list[bool]) -> tuple[str, ...]:
    """Rewrite "not found" errors and results of reads in `records` to successful reads of nil.

    `reads` says which rows are reads. Returns the ambiguous texts that were left alone but may also
    mean "not found".
    """
    result = "result" if "result" in records.columns else "value"
    blank, unclear = "" if records.table.is_text else None, list[str]()
    for field in ("error", result):
        cells = records.column(field)
        texts = {x for x in set(cells) if isinstance(x, str) and x and not x.isdecimal()}
        absent = {x for x in texts if str(x) in (reading.absent or ())}
        if reading.absent is None or any(reading.absent):
            texts = {*filter(_MAYBE_ABSENT.search, texts)}
            if field == "error":
                texts = {*filter(outcome_of_error, texts)}
            elif texts:
                texts = _unwritten(texts, records, reads)
            is_clear = field == "error" or records.table.is_text
            absent |= {x for x in texts if is_clear and _ABSENT.fullmatch(plain_name(x))}
            if others := texts - absent:
                read = {x for x, is_read in zip(cells, reads, strict=True) if is_read}
                unclear += sorted(map(str, others & read))
        if absent:
            rows = [row for row, cell in enumerate(cells) if reads[row] and cell in absent]
            _set(records, rows, {result: blank, "error": blank, "kind": OK, "ok": OK})
    return tuple(unclear)


def _unwritten(texts: set[str], records: Records, reads: list[bool]) -> set[str]:
    columns = (records.columns.get(name, ()) for name in ("value", "update"))
    written = "\n".join(str(x) for each in columns for row, x in enumerate(each) if not reads[row])
    return {each for each in texts if each not in written}


def _set(records: Records, rows: list[int], cells: dict[str, Any]) -> None:
    kinds = records.column("kind")
    ended = [row for row in rows if OUTCOMES.get(word_of(kinds[row])) != INVOKE]
    for field in cells.keys() & records.columns.keys():
        column = records.columns[field] = [*records.columns[field]]
        for row in ended:
            if not isinstance(column[row], tuple):  # a [key value] pair
                column[row] = cells[field]
