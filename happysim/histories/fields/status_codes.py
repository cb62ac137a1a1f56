"""Reads HTTP and gRPC statuses, and spots ignored columns that may say how calls ended.

**Source**: RFC 9110, section 15, and the mapping to HTTP in gRPC's `google/rpc/code.proto`.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any

from happysim.histories.fields.columns import field_of, is_outcome_heading, plain_name
from happysim.histories.fields.outcome_words import (
    NO,
    OUTCOMES,
    UNCLEAR,
    YES,
    outcome_of_flag,
    outcome_of_result,
    word_of,
)
from happysim.histories.recording import FAIL, INFO, INVOKE, OK, FileError, Records, mapped

# Failures that also say something about the object: no such key, or not the expected value.
ABSENT, MISMATCH, CONFLICT = "absent", "mismatch", "conflict"
# In the order of their numbers. RESOURCE_EXHAUSTED is also the status of an oversized response.
_GRPC = {
    "ok": OK, "cancelled": INFO, "unknown": INFO, "invalid_argument": FAIL,
    "deadline_exceeded": INFO, "not_found": ABSENT, "already_exists": CONFLICT,
    "permission_denied": FAIL, "resource_exhausted": UNCLEAR, "failed_precondition": MISMATCH,
    "aborted": FAIL, "out_of_range": FAIL, "unimplemented": FAIL, "internal": INFO,
    "unavailable": INFO, "data_loss": INFO, "unauthenticated": FAIL,
}  # fmt: skip
_NAMES = _GRPC | {"canceled": INFO, "created": OK, "no_content": OK, "conflict": CONFLICT}
# Proxies log 444, 460 and 499 if the connection closed before the response.
_HTTP = {404: ABSENT, 410: ABSENT, 409: CONFLICT, 412: MISMATCH, 304: FAIL, 307: FAIL, 308: FAIL}
_HTTP |= dict.fromkeys((408, 444, 460, 499), INFO)
_HTTP_CLASSES = {0: INFO, 1: INFO, 2: OK, 4: FAIL, 5: INFO}
_NUMBER = re.compile(r"(?:http(?:/[\d.]+)?_?)?(\d{1,3})(?:\.0)?(?::?_[a-z].*)?")
_BLANK = ("", "_", "nil", "null", "none", "nan", "n/a")
LOG_LEVEL = "log level"
_LEVEL_HEADING = re.compile(r"level|lvl|severity")
_ROUTINE = frozenset({"trace", "debug", "verbose", "info", "information", "notice"})
_LEVELS = _ROUTINE | {"warn", "warning", "err", "error", "severe", "critical", "fatal", "panic"}
_COMMON = frozenset({200, 201, 202, 204, *range(400, 430), 499, *range(500, 505)})


def _number(cell: Any) -> int | None:
    match = _NUMBER.fullmatch(word_of(cell))
    return int(match[1]) if match else None


def _named(cell: Any) -> str | None:
    return _NAMES.get(re.sub(r"^(?:grpc_)?(?:status_)?(?:codes?_)?", "", plain_name(str(cell))))


def are_http(cells: Collection[Any]) -> bool:
    """Return whether there are numbers among `cells`, and all are common HTTP statuses or 0."""
    numbers = {_number(each) for each in cells if word_of(each)[:1].isdecimal()} - {0}
    return bool(numbers) and numbers <= _COMMON


def _has_statuses(cells: Collection[Any]) -> bool:
    words = (each for each in cells if word_of(each) not in OUTCOMES)
    return any(_named(each) or (_number(each) or 0) > 1 for each in words)


def find_statuses(records: Records) -> None:
    """Find the column of HTTP or gRPC statuses by its cells, and make it the field `code`.

    Headings such as `status` and `code` are too vague to decide this. Changes `records`.
    """
    columns = records.columns
    if "code" not in records.named and plain_name(records.headings.get("code", "")) == "code":
        cells = set(columns["code"])
        if not any(_named(x) or _number(x) is not None or outcome_of_result(str(x)) for x in cells):
            records.drop("code")
    is_whole = len(columns.keys() & {"invoked", "returned", "duration"}) > 1
    if columns.keys() & {"code", "grpc"}:
        if is_whole and "kind" in columns and "ok" not in columns:
            records.rename("kind", "ok")  # so that a code can make `error` more precise
    elif "ok" in columns and _has_statuses(set(columns["ok"])):
        records.rename("ok", "code")
    elif "kind" in columns and _has_statuses(set(columns["kind"])):
        records.rename("kind", "code")
        if not is_whole:
            begins = mapped(lambda cell: OUTCOMES.get(word_of(cell)) == INVOKE, columns["code"])
            columns["kind"] = [INVOKE if each else OK for each in begins]


def statuses_of(records: Records, field: str) -> dict[Any, str | None]:
    """Map each distinct HTTP or gRPC status in the column of `field` to the call's outcome.

    Raises `FileError` if the numbers could be either kind of status.
    """
    cells, heading = set(records.columns[field]), records.headings[field]
    numbers = {_number(each) for each in cells} - {None}
    is_grpc = field == "grpc"
    if not is_grpc and numbers and "http" not in heading.lower() and numbers <= {*range(100)}:
        if numbers != {0}:
            raise FileError(
                f"the numbers in {heading!r} are not HTTP statuses; pass --column grpc={heading} "
                f"for gRPC codes, --column error={heading} if 0 means success, or --column code= "
                "to ignore them"
            )
        is_grpc = True
    made = {cell: _meaning(cell, is_grpc) for cell in cells}
    # A column that is only filled in for errors leaves successful calls blank.
    if OK in made.values() or (numbers and "status" in heading.lower()):
        return {cell: meaning or INFO for cell, meaning in made.items()}
    return made


def _meaning(cell: Any, is_grpc: bool) -> str | None:
    number = _number(cell)
    if word_of(cell) in _BLANK:
        return None
    if number is None:
        return INFO if word_of(cell) == "_1" else _named(cell) or outcome_of_flag(cell)
    if is_grpc:
        return [*_GRPC.values()][number] if number < len(_GRPC) else UNCLEAR
    return _HTTP.get(number) or _HTTP_CLASSES.get(number // 100, UNCLEAR)


def possible_outcomes(records: Records) -> dict[str, str | None]:
    """Find the ignored columns of `records` that may say whether calls succeeded.

    Maps each such heading to the field to suggest for it, such as `error`; to `LOG_LEVEL` if it
    holds log levels; or to None if there is no suggestion.
    """
    table, found = records.table, dict[str, str | None]()
    if "" in map(records.named.get, ("code", "grpc", "ok", "error")):
        return found
    if records.is_jepsen and not table.is_text:
        return found  # `type` is the outcome by definition
    for heading in table.headings:
        if heading in records.headings.values():
            continue
        cells = {each for each in set(table.columns.get(heading, ())) if each not in (None, "")}
        field, is_named = (field_of(heading) or ("",))[0], is_outcome_heading(heading)
        sample = sorted(map(str, cells))[:100]
        words = set(map(word_of, sample))
        if not cells or (records.is_jepsen and field == "error"):
            continue
        are_codes = are_http(sample) and (is_named or (not field and len(cells) > 1))
        # Outcomes would include successes, as a word or as a blank.
        is_level = (
            "info" in words and not is_named and {None, ""}.isdisjoint(table.columns[heading])
        )
        if words <= _LEVELS and (is_level or _LEVEL_HEADING.search(heading.lower())):
            if not words <= _ROUTINE:
                found[heading] = LOG_LEVEL
        elif field in ("code", "grpc", "ok", "error"):
            found[heading] = field
        elif are_codes or (words & OUTCOMES.keys() and all(map(outcome_of_result, sample))):
            found[heading] = "code"
        elif is_named and words <= YES | NO:
            is_error = re.search("err|fail|time|exception", heading.lower())
            found[heading] = "error" if is_error else "ok"
        elif is_named or any(OUTCOMES.get(word) in (FAIL, INFO) for word in words):
            found[heading] = None
    return found


def ignored_outcome(heading: str, field: str | None) -> str:
    """Return the warning that the ignored column `heading` may say whether calls succeeded.

    `field` is what `possible_outcomes` suggests to read it as.
    """
    if field == LOG_LEVEL:
        return (
            f"the column {heading!r} is ignored as a log level, but has warnings or errors; if "
            "those calls did not succeed, say so in a column 'status'"
        )
    return (
        f"the column {heading!r} is ignored, but may say how calls ended; to use it, name it "
        f"{field or 'code'!r} or pass --column {field or 'code'}=NAME; --column code= ignores it"
    )


def unread_outcome(heading: str, field: str | None) -> str:
    """Return the error of `History.read` in the case of `ignored_outcome`."""
    if field == LOG_LEVEL:
        problem = "is a log level, but has warnings or errors"
        remedy = "if those calls did not succeed, say so in a column 'status'"
    else:
        problem = "may say how calls ended"
        columns = {field or "code": heading}
        remedy = f"to use it, pass columns={columns!r}"
    return f"the column {heading!r} {problem}; {remedy}; columns={{'code': ''}} ignores it"
