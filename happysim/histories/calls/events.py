"""Pairs invocation and completion events into calls, as in Jepsen's histories.

`ok` means that the call returned, and `fail` that it did not happen. An `info` call, or one that
never completes, is indeterminate: it may take effect at any later time, or never.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal, InvalidOperation
from itertools import compress, islice
from operator import le, lt
from typing import Any

from happysim.histories.calls.faults import faults_of, is_fault
from happysim.histories.calls.names import READS, arguments, clients_of, kinds_of
from happysim.histories.fields.edn_types import MapValue
from happysim.histories.fields.numbers import Numbers
from happysim.histories.fields.outcome_words import OUTCOMES, YES, outcomes_of, word_of
from happysim.histories.fields.times import Clock, read_times
from happysim.histories.recording import (
    INFO,
    INVOKE,
    OK,
    FileError,
    Recording,
    Records,
    picked,
    shown,
)


def calls_of_events(records: Records, numbers: Numbers) -> tuple[Recording, list[int]]:
    """Pair the invocation and completion rows of `records` into calls. May reorder `records`.

    Returns the calls, and the row of the last event of each call.
    """
    is_ordered = _sort_by_index(records) or records.table.in_order
    types = outcomes_of(records.columns["kind"], records.lines)
    clock = _clock(records, numbers, is_ordered)
    times = clock.times["time"] if clock else []
    if clock and not is_ordered:
        _check_times(records, times, types)
    clients, names = clients_of(records), records.column("op")
    begins, ends, aside = _pair(records, clients, types)
    _check_same(records, clients, begins, ends)
    records.limits.check()
    asked = picked(names, begins)
    kinds = kinds_of(asked)
    outcomes = [INFO if types[end] == INVOKE else types[end] for end in ends]
    keys = picked(records.columns["key"], begins) if "key" in records.columns else None
    results, has_results = _results(records, ends, kinds, outcomes)
    final = records.columns.get("final", ())
    marked = {row for row in compress(range(len(final)), final) if word_of(final[row]) in YES}
    pairs = enumerate(zip(begins, ends, strict=True)) if marked else ()
    recording = Recording(
        lines=picked(records.lines, begins),
        clients=picked(clients, begins),
        names=asked,
        kinds=kinds,
        keys=keys,
        values=arguments(records, begins, kinds),
        results=results,
        invoked=begins,
        returned=[end if each == OK else None for end, each in zip(ends, outcomes, strict=True)],
        outcomes=outcomes,
        faults=faults_of([(place, names[place]) for place in aside]),
        times=() if None in times else times,
        scale=clock.scale if clock else 1.0,
        unit=clock.unit if clock else "",
        has_results=has_results,
        final=frozenset(at for at, rows in pairs if not marked.isdisjoint(rows)),
    )
    return recording, ends


def _pair(
    records: Records, clients: Sequence[str], types: Sequence[str]
) -> tuple[list[int], list[int], list[int]]:
    """Match each invocation with the next completion of the same client.

    `types` has each row's event type, such as `invoke` or `ok`. Returns three lists of rows: the
    invocation of each call, its last event (the invocation again if it never completes), and the
    events of non-clients such as the nemesis.
    """
    begins, ends, aside = list[int](), list[int](), list[int]()
    # The index of each client's pending call, or -1. Processes that are not clients have no entry.
    current = dict.fromkeys(_callers(records, clients, types), -1)
    given_up = set[str]()
    for row, (client, kind) in enumerate(zip(clients, types, strict=True)):
        call = current.get(client)
        if call is None:
            aside.append(row)
        elif kind == INVOKE:
            if call >= 0:
                raise _overlap(records, client, begins[call], row)
            current[client] = len(begins)
            begins.append(row)
            ends.append(row)
        elif call >= 0:
            current[client], ends[call] = -1, row
            if kind == INFO:
                given_up.add(client)
        elif not (kind == INFO and client in given_up):
            raise FileError.at(
                records.lines[row],
                f"client {client!r} gets a result ({kind}), but has no call in progress; "
                "the start of the file may be missing; if each row is a whole call, name the "
                "column of its start with --column invoked=NAME",
            )
    return begins, ends, aside


def _callers(records: Records, clients: Sequence[str], types: Sequence[str]) -> set[str]:
    """Return the names in `clients` that issue calls.

    This excludes the nemesis and, in a Jepsen history, named processes with only `info` events.
    """
    found = {each for each in set(clients) if not is_fault(each)}
    if "" in found:
        raise FileError.at(records.lines[clients.index("")], "the event has no client (process)")
    named = {each for each in found if not each.isdecimal()}
    if named and records.is_jepsen:
        found -= named - {each for each, kind in zip(clients, types, strict=True) if kind != INFO}
    return found


def _overlap(records: Records, client: str, first: int, second: int) -> FileError:
    names = records.column("op")
    return FileError.at(
        records.lines[second],
        f"client {client!r} invokes {str(names[second])!r} while its {str(names[first])!r} of line "
        f"{records.lines[first]} has no result; end that call with `info` if it timed out, or give "
        "each call its own client",
    )


def _check_same(
    records: Records, clients: Sequence[str], begins: Sequence[int], ends: Sequence[int]
) -> None:
    """Raise if a completion names another operation or key than its invocation.

    `begins` and `ends` have the rows of each call's invocation and completion.
    """
    for field in ("op", "key"):
        column = records.columns.get(field)
        if column is None or picked(column, begins) == picked(column, ends):
            continue
        if field == "key" and {None, ""}.issuperset(picked(column, begins)):
            records.drop("key")  # only completions have a key, so it is part of the response
            continue
        for begin, end in zip(begins, ends, strict=True):
            asked, answered = column[begin], column[end]
            if field == "op":
                asked, answered = str(asked or "").lower(), str(answered or "").lower()
            if answered not in (None, "") and answered != asked:
                raise FileError.at(
                    records.lines[end],
                    f"client {clients[end]!r} gets a result of {shown(answered)}, but has invoked "
                    f"{shown(asked)} on line {records.lines[begin]}",
                )


def _results(
    records: Records, ends: Sequence[int], kinds: Sequence[str], outcomes: Sequence[str]
) -> tuple[list[Any], bool]:
    """Return the result of each call, and whether results came from a `result` column.

    `ends` has the row of the last event of each call.
    """
    values = picked(records.column("value"), ends)
    if "result" not in records.columns:
        return values, False
    results = picked(records.columns["result"], ends)
    missing = (None, "") if records.table.is_text else (None,)
    if records.is_jepsen and "value" in records.columns and "result" not in records.named:
        # Jepsen puts results in `value`, so use `result` only if no read has a `value`.
        rows = enumerate(zip(kinds, outcomes, strict=True))
        read = [row for row, (kind, each) in rows if kind in READS and each == OK]
        is_in_value = records.table.in_order or any(values[row] not in missing for row in read)
        is_status = bool(read) and all(word_of(results[row]) in OUTCOMES for row in read)
        if is_in_value or is_status or MapValue in set(map(type, results)):
            records.drop("result")
            return values, False
    return [b if a in missing else a for a, b in zip(results, values, strict=True)], True


def _sort_by_index(records: Records) -> bool:
    """Sort `records` by their `index` column if it has distinct numbers; return whether it does."""
    numbers: list[Any] = records.column("index")
    if not {int}.issuperset(map(type, numbers)):
        try:
            numbers = [Decimal(str(each)) for each in numbers]
        except InvalidOperation:
            numbers = []
        if not numbers or not all(each.is_finite() for each in numbers):
            records.drop("index")
            return False
    if all(map(lt, numbers, islice(numbers, 1, None))):
        return True
    if len(set(numbers)) < len(numbers):
        records.drop("index")
        return False
    order = sorted(range(len(numbers)), key=numbers.__getitem__)
    records.lines = picked(records.lines, order)
    records.columns = {name: picked(each, order) for name, each in records.columns.items()}
    return True


def _clock(records: Records, numbers: Numbers, is_ordered: bool) -> Clock | None:
    """Return the timestamps of the events, or None if the file has none.

    If `is_ordered`, the order of events is already known and timestamps are only displayed, so
    invalid ones are dropped instead of raising `FileError`.
    """
    if "time" not in records.columns:
        return None
    try:
        return read_times(records, ("time",), numbers)
    except FileError:
        if not is_ordered:
            raise
        records.drop("time")
        return None


def _check_times(records: Records, times: Sequence[Any], types: Sequence[str]) -> None:
    """Raise if timestamps and line order disagree on which came first: a return or an invocation.

    The order of two invocations, or of two completions, has no effect.
    """
    if None not in times and all(map(le, times, islice(times, 1, None))):
        return
    latest: dict[bool, int] = {}
    for row, time in enumerate(times):
        if time is None:
            continue
        begins = types[row] == INVOKE
        before = latest.get(not begins)
        if before is not None and time < times[before]:
            raise FileError.at(
                records.lines[row],
                f"its time {records.columns['time'][row]} is before that of line "
                f"{records.lines[before]}; sort the lines by time, or pass --column time= if they "
                "are in the right order",
            )
        if begins not in latest or time > times[latest[begins]]:
            latest[begins] = row
