"""Reads histories with one record per call, which has its start and end time.

A call without an end is indeterminate. Calls of one client may overlap, because it may be a pool.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from happysim.histories.calls.faults import is_fault
from happysim.histories.fields.outcomes import OUTCOMES, outcome_of, word_of
from happysim.histories.fields.times import Clock, places
from happysim.histories.recording import (
    Fault,
    FileError,
    Record,
    RecordedCall,
    Recording,
    Records,
)

# Between units of time lies a factor of 1000 or more.
_UNITS_APART = 1000


def calls_of_wholes(records: Records, clock: Clock) -> Recording:
    """The calls of entries that have both times."""
    entries, has_result = records.entries, any("result" in e.fields for e in records.entries)
    if has_result and not any("kind" in entry.fields for entry in entries):
        has_result = not _are_outcomes(entries)
    spans = [(entry, *_span(entry, clock)) for entry in entries]
    if "invoked" not in records.units or "returned" not in records.units:
        _check_units(spans)
    order = places(time for _, begin, end in spans for time in (begin, end) if time is not None)
    calls: list[RecordedCall] = []
    failed: list[RecordedCall] = []
    faults = []
    for number, (entry, begin, end) in enumerate(spans, 1):
        fields = entry.fields
        client = entry.client
        if is_fault(client):
            name, last = str(fields.get("op") or "fault"), None if end is None else order[end]
            faults.append(Fault(name, order[begin], last))
            continue
        outcome = outcome_of(entry) if word_of(entry) else ""
        if outcome == "invoke":
            raise FileError.at(entry.line, "the call has ended, and is said to be invoked")
        value = fields.get("value")
        if fields.get("expected") not in (None, ""):
            value = fields["expected"], fields.get("update")
        is_known = outcome not in ("info", "fail")
        returned = order[end] if end is not None and is_known else None
        result = fields.get("result") if has_result else fields.get("value")
        if end is None and has_result and is_known and result not in (None, ""):
            raise FileError.at(entry.line, "the call has a result, but no time of return")
        name = str(fields.get("op") or "")
        (failed if outcome == "fail" else calls).append(
            RecordedCall(
                entry.line,
                client or f"call {number}",
                name,
                fields.get("key"),
                value,
                order[begin],
                returned,
                result,
                outcome == "ok",
                bool(client),
            )
        )
    times = tuple(map(float, order))
    return Recording(tuple(calls), tuple(faults), times, clock.unit, clock.is_coarse, tuple(failed))


def _are_outcomes(entries: Sequence[Record]) -> bool:
    """Whether the results are words such as `ok`: then they are the kind of the entries."""
    found = {str(entry.fields.get("result") or "").strip().lower() for entry in entries} - {""}
    if not found or not found <= OUTCOMES.keys():
        return False
    for entry in entries:
        entry.fields["kind"] = entry.fields.pop("result", "")
    return True


def _span(entry: Record, clock: Clock) -> tuple[Decimal, Decimal | None]:
    """When a call began, and when it ended, if it did."""
    begin, end, took = (_time(entry, name, clock) for name in ("invoked", "returned", "duration"))
    if begin is None and end is not None and took is not None:
        begin = end - took
    if begin is None:
        raise FileError.at(entry.line, "the call has no time at which it was invoked")
    if end is None and took is not None:
        end = begin + took
    if end is not None and end < begin:
        raise FileError.at(
            entry.line,
            f"the call returned before it was invoked: "
            f"{entry.fields.get('returned', entry.fields.get('duration'))} is less than "
            f"{entry.fields.get('invoked')}",
        )
    return begin, end


def _time(entry: Record, name: str, clock: Clock) -> Decimal | None:
    text: Any = entry.fields.get(name)
    return None if text in (None, "") else clock.times[name, str(text)]


def _check_units(spans: Sequence[tuple[Record, Decimal, Decimal | None]]) -> None:
    """Raise where all ends make sense only in a smaller unit than the beginnings have."""
    ended = [(entry, begin, end) for entry, begin, end in spans if end is not None]
    latest = max((begin for _, begin, _ in ended), default=Decimal(0))
    if len(ended) < 2 or latest <= 0 or any(end <= latest for _, _, end in ended):
        return
    if all(end >= begin * _UNITS_APART for _, begin, end in ended):
        raise FileError.at(
            ended[0][0].line,
            "no call returned before the last was invoked, and each time "
            "of return is more than 1000 times that of invocation; if they are in two units, name "
            "the columns 'invoked_s' and 'returned_ms', and else both with one unit",
        )
