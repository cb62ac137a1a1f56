"""Decides how each call ended, from its status, its `error` and `ok` cells, and its result.

A timeout is indeterminate, and a failure had no effect. Any other error may be either. A word such
as `failed` in the result of a read is data if some call wrote it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from happysim.histories.calls.names import ATTEMPTS, READS, STANDARD
from happysim.histories.fields.cell_values import pair_of
from happysim.histories.fields.client_terms import says_absent
from happysim.histories.fields.outcome_words import (
    NO,
    OUTCOMES,
    UNCLEAR,
    outcome_of_error,
    outcome_of_flag,
    outcome_of_result,
    word_of,
)
from happysim.histories.fields.status_codes import ABSENT, CONFLICT, MISMATCH, are_http, statuses_of
from happysim.histories.recording import (
    FAIL,
    INFO,
    OK,
    RETURNED,
    FileError,
    Reading,
    Recording,
    Records,
    mapped,
    picked,
)

# If the cells of a call disagree, the outcome that is listed later wins.
_PRECEDENCE = (None, RETURNED, OK, UNCLEAR, FAIL, INFO)
_ERROR_MESSAGE = re.compile(r"err(?:or)?[:_]|timed?_?out")
_WRITES = ("write", "append", "delete", "enqueue", "broadcast", "transfer")
_NO_RESULT = ("", "nil", "null", "none", "nan", "n/a", "_")


def with_outcomes(
    found: Recording, records: Records, rows: Sequence[int], reading: Reading
) -> Recording:
    """Return the calls `found` with each outcome (ok, fail or info) derived from the file's cells.

    `rows` has the row of `records` in which each call ends. An error that does not say whether the
    call took effect gets the outcome `reading.errors`. If that is None, the call is indeterminate
    and `unclear_line` is set.
    """
    if reading.deletes_answer:
        return _with_missing_keys(found, records, rows, reading)
    outcomes, results, errors = [*found.outcomes], [*found.results], reading.errors
    is_whole = "invoked" in records.columns
    stated: list[tuple[int, str | None]] = [*_of_results(found, results, is_whole)]
    stated += _of_responses(found)
    for field, meaning in (("error", outcome_of_error), ("ok", outcome_of_flag)):
        if field in records.columns:
            stated += enumerate(mapped(meaning, picked(records.columns[field], rows)))
    statuses = [*_statuses(records, rows)]
    stated += [(row, FAIL if x in (ABSENT, MISMATCH, CONFLICT) else x) for row, x in statuses]
    if not stated and None not in found.returned:
        return found
    for row, outcome in stated:
        if found.outcomes[row] in (OK, RETURNED):
            outcomes[row] = max(outcomes[row], outcome or RETURNED, key=_PRECEDENCE.index)
    for row, status in statuses:
        if found.outcomes[row] != FAIL == outcomes[row] and _is_answer(found, row, status, errors):
            outcomes[row], results[row] = OK, None if status == ABSENT else False
            if status == CONFLICT and not found.conflict_line:
                found = replace(found, conflict_line=found.lines[row])
    return _with_ends(replace(found, results=results), outcomes, errors)


def _with_missing_keys(
    found: Recording, records: Records, rows: Sequence[int], reading: Reading
) -> Recording:
    """Derive outcomes as `with_outcomes` does, but read a delete's "not found" as result False."""
    made = with_outcomes(found, records, rows, replace(reading, deletes_answer=False))
    deletes = [row for row, kind in enumerate(found.kinds) if kind == "delete"]
    absent = {row for row, status in _statuses(records, rows) if status == ABSENT}
    errors = picked(records.column("error"), rows)
    absent |= {x for x in deletes if says_absent(errors[x]) or says_absent(found.results[x])}
    absent &= {row for row in deletes if found.returned[row] is not None}
    if not absent:
        return made
    outcomes, results, returned = [*made.outcomes], [*made.results], [*made.returned]
    for row in deletes:
        if row in absent:
            outcomes[row], results[row], returned[row] = OK, False, found.returned[row]
        elif returned[row] is not None and word_of(results[row]) not in NO:
            results[row] = True  # this store reports missing keys, and did not here
    return replace(made, outcomes=outcomes, results=results, returned=returned)


def _is_answer(found: Recording, row: int, status: str | None, errors: str | None) -> bool:
    """Return whether the error `status` of call `row` is a valid result rather than a failure.

    That is "not found" for a read or dequeue, and a mismatch or conflict for a compare-and-set. A
    conflict is a failure if the user's option `errors` is `FAIL`.
    """
    if found.kinds[row] == "cas":
        return status == MISMATCH or (status == CONFLICT and errors != FAIL)
    return status == ABSENT and found.kinds[row] in ("read", "dequeue")


def _with_ends(found: Recording, outcomes: list[str], errors: str | None) -> Recording:
    """Return the calls `found` with `outcomes`, and no return time for those that did not succeed.

    An `UNCLEAR` outcome (an error that may have had an effect) becomes the user's option `errors`,
    or indeterminate if that is None.
    """
    returned, unclear_line = [*found.returned], 0
    for row, outcome in enumerate(outcomes):
        if outcome == UNCLEAR:
            outcomes[row] = errors or INFO
            if errors is None and not unclear_line and found.kinds[row] != "read":
                unclear_line = found.lines[row]
        if outcome not in (OK, RETURNED):
            returned[row] = None
        elif returned[row] is None:
            if found.has_results and word_of(found.results[row]) not in _NO_RESULT:
                raise FileError.at(found.lines[row], "the call has a result, but no end time")
            outcomes[row] = INFO
    return replace(found, outcomes=outcomes, returned=returned, unclear_line=unclear_line)


def _statuses(records: Records, rows: Sequence[int]) -> Iterator[tuple[int, str | None]]:
    """Yield (call index, outcome) for the HTTP or gRPC status in each of `rows`."""
    fields = [field for field in ("code", "grpc") if field in records.columns]
    for field in fields:
        meanings = statuses_of(records, field)
        for row, cell in enumerate(picked(records.columns[field], rows)):
            # With a column for each protocol, a call may have used only one.
            if len(fields) == 1 or cell not in (None, ""):
                yield row, meanings[cell]


def _of_responses(found: Recording) -> Iterator[tuple[int, str]]:
    """Yield (row, `UNCLEAR`) for each write whose result looks like an HTTP 4xx or 5xx status.

    The outcome is unclear because the number could also be a version.
    """
    calls = enumerate(zip(found.kinds, found.values, found.results, strict=True))
    said = {row: x for row, (kind, value, x) in calls if x and x != value and kind in _WRITES}
    if are_http(set(said.values())):
        yield from ((row, UNCLEAR) for row, x in said.items() if str(x).startswith(("4", "5")))


def _of_results(found: Recording, results: list[Any], is_whole: bool) -> Iterator[tuple[int, str]]:
    """Yield (row, outcome) for each result that is a status word such as `ok` or `timeout`.

    `results` is a copy of the results of the calls `found`. If a read's result is only such a word,
    its entry is replaced in place by the value read. `is_whole` means that the file has one row per
    call, not one per event.
    """
    texts = {x for x in filter(None, results) if isinstance(x, str) and not x.isdecimal()}
    meanings = {text: outcome_of_result(text) for text in texts}
    if not any(meanings.values()) and not any(map(_is_false, texts)) and False not in results:
        return
    written = set(_written(found))
    only_outcomes = all(
        isinstance(each, str) and word_of(each) in OUTCOMES and str(each) not in written
        for each in set(results) - {None, ""}
    )
    for row, (kind, value, result) in enumerate(
        zip(found.kinds, found.values, found.results, strict=True)
    ):
        outcome = meanings.get(result) if isinstance(result, str) else None
        if kind in STANDARD and kind not in READS:
            # A result that repeats the argument says nothing.
            if outcome is None and kind not in (*ATTEMPTS, "delete") and _is_false(result):
                outcome = UNCLEAR
            if outcome is not None and result != value:
                yield row, outcome
        elif outcome is None or str(result) in written:
            continue
        elif only_outcomes or (outcome == OK and kind in READS and value not in (None, "")):
            results[row] = value if found.has_results else None
            yield row, outcome
        elif _is_error(kind, result, outcome) and not (is_whole and found.outcomes[row] == OK):
            yield row, outcome


def _is_false(result: Any) -> bool:
    return result is False or (isinstance(result, str) and word_of(result) in ("false", "no"))


def _is_error(kind: str, result: str, outcome: str) -> bool:
    """Return whether the string `result` of a `kind` operation is an error message, not data."""
    word = word_of(result)
    if kind not in READS:  # a user's own model may answer "failed" or "error"
        return word in ("timeout", "timed_out", "timedout")
    return outcome != OK and (word in OUTCOMES or bool(_ERROR_MESSAGE.match(word)))


def _written(found: Recording) -> Iterator[str]:
    """Yield the strings that calls wrote."""
    for kind, value in zip(found.kinds, found.values, strict=True):
        if kind not in READS:
            parts = (pair_of(value) or ()) if kind == "cas" or isinstance(value, tuple) else [value]
            yield from (str(each) for each in parts if isinstance(each, str))
