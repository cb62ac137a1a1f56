"""Pairs invocation and completion events into calls, as in Jepsen's histories.

`ok` means that the call returned, and `fail` that it did not happen. An `info` call, or one that
never completes, is indeterminate: it may take effect at any later time, or never.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal, InvalidOperation
from typing import Any

from happysim.histories.calls.faults import faults_of, is_fault
from happysim.histories.fields.outcomes import outcome_of
from happysim.histories.fields.times import Clock
from happysim.histories.recording import FileError, Record, RecordedCall, Recording, Records


def calls_of_events(records: Records, clock: Clock | None) -> Recording:
    """Put the ends of calls to their beginnings."""
    entries = _in_order(records, clock)
    times = _times(entries, clock)
    calls: dict[int, RecordedCall] = {}
    open_: dict[str, RecordedCall] = {}
    failed: list[RecordedCall] = []
    given_up: set[str] = set()
    aside: list[tuple[int, Record]] = []
    for place, entry in enumerate(entries):
        client, kind = entry.client, outcome_of(entry)
        if is_fault(client):
            aside.append((place, entry))
            continue
        if not client:
            raise FileError.at(entry.line, "the event has no client (process), so no call")
        if kind == "invoke":
            if client in open_:
                before = open_[client]
                raise FileError.at(
                    entry.line,
                    f"client {client!r} invokes {entry.fields.get('op')!r} "
                    f"while its {before.name!r} of line {before.line} has no result; end that with "
                    "`info` where none came, or give each of them a client",
                )
            given_up.discard(client)
            open_[client] = calls[place] = _invoked(entry, client, place)
        elif client in open_:
            call = open_.pop(client)
            _check_same(entry, call)
            if kind == "fail":
                failed.append(calls.pop(call.invoked))
            elif kind == "ok":
                calls[call.invoked] = _returned(entry, call, place)
            else:
                given_up.add(client)
        elif not (kind == "info" and client in given_up):
            raise FileError.at(
                entry.line,
                f"client {client!r} gets a result ({kind}), but has invoked "
                "nothing before; the file may lack its beginning",
            )
    return Recording(
        tuple(calls.values()),
        faults_of(aside),
        times,
        clock.unit if clock else "",
        failed=tuple(failed),
    )


def _invoked(entry: Record, client: str, place: int) -> RecordedCall:
    fields = entry.fields
    value = fields.get("value")
    if "expected" in fields:
        value = fields["expected"], fields.get("update")
    return RecordedCall(
        entry.line, client, str(fields.get("op") or ""), fields.get("key"), value, place, None
    )


def _returned(entry: Record, call: RecordedCall, place: int) -> RecordedCall:
    fields = entry.fields
    result = fields["result"] if fields.get("result") not in (None, "") else fields.get("value")
    return replace(call, returned=place, result=result, ends_well=True)


def _check_same(entry: Record, call: RecordedCall) -> None:
    """Raise where the end is of another operation than the beginning."""
    name, key = str(entry.fields.get("op") or call.name), entry.fields.get("key")
    if name.lower() != call.name.lower() or (key not in (None, "") and key != call.key):
        raise FileError.at(
            entry.line,
            f"client {call.client!r} gets a result of {name!r}, but has invoked "
            f"{call.name!r} on line {call.line}",
        )


def _in_order(records: Records, clock: Clock | None) -> Sequence[Record]:
    """The events in their order: by `index` where they have one, else as they stand."""
    entries = records.entries
    if all("index" in entry.fields for entry in entries):
        try:
            numbers = [Decimal(str(entry.fields["index"])) for entry in entries]
        except InvalidOperation:
            numbers = []
        if len(set(numbers)) == len(entries):
            order = sorted(range(len(entries)), key=numbers.__getitem__)
            return [entries[at] for at in order]
    if clock is not None and not records.in_order:
        _check_times(entries, clock)
    return entries


def _check_times(entries: Sequence[Record], clock: Clock) -> None:
    """Raise where the times and the lines put the end of a call and the beginning of another apart.

    Whichever of two beginnings is first changes nothing.
    """
    latest: dict[bool, tuple[Decimal, int]] = {}
    for entry in entries:
        text = str(entry.fields.get("time") or "")
        if not text:
            continue
        time, begins = clock.times["time", text], outcome_of(entry) == "invoke"
        before = latest.get(not begins)
        if before is not None and time < before[0]:
            raise FileError.at(
                entry.line,
                f"its time {text} is before that of line {before[1]}; sort the "
                "lines by time, or leave the column of times out where the lines are in order",
            )
        if begins not in latest or time > latest[begins][0]:
            latest[begins] = time, entry.line


def _times(entries: Sequence[Record], clock: Clock | None) -> tuple[float, ...]:
    """The time of each event, none before that of the one before; none where one has no time."""
    texts: list[Any] = [entry.fields.get("time") for entry in entries]
    if clock is None or any(each in (None, "") for each in texts):
        return ()
    made: list[float] = []
    for text in texts:
        time = float(clock.times["time", str(text)])
        made.append(max(time, made[-1]) if made else time)
    return tuple(made)
