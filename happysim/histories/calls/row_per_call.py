"""Reads histories with one record per call, which has its start and end time.

A call without an end is indeterminate. Calls of one client may overlap, because it may be a pool.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal, localcontext
from operator import le
from typing import Any

from happysim.histories.calls.faults import is_fault
from happysim.histories.calls.names import arguments, clients_of, kinds_of
from happysim.histories.fields.numbers import Numbers
from happysim.histories.fields.outcome_words import YES, outcomes_of, word_of
from happysim.histories.fields.times import read_times
from happysim.histories.recording import (
    FAIL,
    INFO,
    INVOKE,
    RETURNED,
    Fault,
    FileError,
    Recording,
    Records,
)

SPAN = ("invoked", "returned", "duration")
# Units of time differ by a factor of at least 1000.
_UNITS_APART = 1000


def calls_of_rows(records: Records, numbers: Numbers) -> tuple[Recording, Sequence[int]]:
    """Read `records` that have one row per call, with its start and end time.

    Returns the calls, and the row of each in `records`. Rows of the nemesis become faults.
    """
    clock, lines = read_times(records, SPAN, numbers), records.lines
    begins, ends = _spans(records, clock.times)
    if "invoked" not in records.units or "returned" not in records.units:
        _check_units(lines, begins, ends)
    records.limits.check()
    clients, names = clients_of(records), records.column("op")
    kinds, distinct = kinds_of(names), set(clients)
    rows: Sequence[int] = range(len(lines))
    values, faults = arguments(records, rows, kinds), []
    if nemeses := set(filter(is_fault, distinct)):
        aside = [row for row in rows if clients[row] in nemeses]
        faults = [Fault(str(names[row] or "fault"), begins[row], ends[row]) for row in aside]
        rows = [row for row in rows if clients[row] not in nemeses]
    outcomes = _outcomes(records, rows, ends)
    if INFO in outcomes or FAIL in outcomes:
        ends = [None if x in (INFO, FAIL) else end for x, end in zip(outcomes, ends, strict=True)]
    anonymous_line = lines[clients.index("")] if "" in distinct else 0
    if anonymous_line:
        clients = [each or f"call {number}" for number, each in enumerate(clients, 1)]
    final = enumerate(records.columns.get("final", ()))
    recording = Recording(
        lines=lines,
        clients=clients,
        names=names,
        kinds=kinds,
        keys=records.columns.get("key"),
        values=values,
        results=records.columns.get("result") or records.column("value"),
        invoked=begins,
        returned=ends,
        outcomes=outcomes,
        faults=tuple(faults),
        scale=clock.scale,
        unit=clock.unit,
        in_places=False,
        is_coarse=clock.is_coarse,
        has_results="result" in records.columns,
        final=frozenset(row for row, cell in final if word_of(cell) in YES),
        anonymous_line=anonymous_line,
    ).only(rows)
    # The native library takes ints and floats only.
    return recording.placed() if isinstance(begins[0], Decimal) else recording, rows


def _outcomes(records: Records, rows: Sequence[int], ends: Sequence[Any]) -> list[str]:
    """Return the outcome (ok, fail or info) that each row's status cell names.

    It is `RETURNED` for a row without a status, or one that is not among the calls `rows`.
    """
    outcomes = [RETURNED] * len(ends)
    if "kind" in records.columns:
        cells = records.columns["kind"]
        if len(rows) < len(cells):
            kept = set(rows)
            cells = [cell if row in kept else None for row, cell in enumerate(cells)]
        outcomes = outcomes_of(cells, records.lines, blank=RETURNED)
        if INVOKE in outcomes:
            line = records.lines[outcomes.index(INVOKE)]
            raise FileError.at(line, "the row is a whole call, but its type is `invoke`")
    return outcomes


def _spans(records: Records, times: dict[str, list[Any]]) -> tuple[list[Any], list[Any]]:
    """Return the start and end time of each call, deriving a missing one from its duration."""
    begins, ends = (times.get(name) or [None] * len(records.lines) for name in SPAN[:2])
    if "duration" in times:
        begins, ends = [*begins], [*ends]
        with localcontext(prec=60):
            for row, took in enumerate(times["duration"]):
                if took is not None and begins[row] is None and ends[row] is not None:
                    begins[row] = ends[row] - took
                elif took is not None and begins[row] is not None and ends[row] is None:
                    ends[row] = begins[row] + took
    with suppress(TypeError):  # a time is missing
        if all(map(le, begins, ends)):
            return begins, ends
    for line, begin, end in zip(records.lines, begins, ends, strict=True):
        if begin is None:
            raise FileError.at(line, "the call has no start time")
        if end is not None and end < begin:
            raise FileError.at(
                line, f"the call returned before it was invoked: {end} is less than {begin}"
            )
    return begins, ends


def _check_units(lines: Sequence[int], begins: Sequence[Any], ends: Sequence[Any]) -> None:
    """Raise `FileError` if `ends` seem to be in a smaller unit than `begins`, such as ms and s."""
    if any(end < begin * _UNITS_APART for begin, end in zip(begins, ends, strict=True) if end):
        return
    ended = [row for row, end in enumerate(ends) if end is not None]
    latest = max((begins[row] for row in ended), default=0)
    if len(ended) > 1 and latest > 0 and all(ends[row] > latest for row in ended):
        raise FileError.at(
            lines[ended[0]],
            "no call returned before the last was invoked, and each end time is more than 1000 "
            "times its start time; if they have different units, name the columns 'invoked_s' and "
            "'returned_ms'; otherwise put the same unit in both names",
        )
