"""Any file that holds a history: which format it is, and from its entries to calls.

`columns` knows what fields are called, `events` and `whole_calls` put calls together, and
`operations` says what they asked of an object.
"""

from __future__ import annotations

import gzip
import zlib
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from happysim.histories.calls.events import calls_of_events
from happysim.histories.calls.operations import (
    Operations,
    TimedCall,
    in_lanes,
    kind_of,
    timed_calls,
)
from happysim.histories.calls.transactions import (
    FileTransactions,
    is_transaction,
    transactions_of,
    transactions_without_clients,
)
from happysim.histories.calls.whole_calls import calls_of_wholes
from happysim.histories.fields.numbers import LOST, Numbers, are_rounded, plain_letters
from happysim.histories.fields.times import Clock, TimeText, read_times
from happysim.histories.formats.detect import records_of
from happysim.histories.formats.encoding import text_of
from happysim.histories.formats.workbook import MARKS, text_of_workbook
from happysim.histories.recording import FileError, Record, Recording, Records
from happysim.spec.transactions.transaction import Transaction
from happysim.worlds.events import Events, without_collecting
from happysim.worlds.history import History

_GZIP = b"\x1f\x8b"
_TIMES = ("invoked", "returned", "duration", "time")
_NO_TIME = {"", "-", "--", "nil", "null", "none", "n/a", "#n/a", "nan", "nat"}


class FileHistory(NamedTuple):
    """A file as calls for `History.timed`, beside what else it tells: lines, times and faults."""

    recording: Recording
    calls: list[TimedCall]

    @property
    def history(self) -> History:
        """The history, to be judged. Of calls within one moment none is before another."""
        return History.timed(self.calls)

    def places(self, events: Events) -> list[int]:
        """Return, for each row of the `events` of `history`, the index of its call in `calls`."""
        lanes = defaultdict(list)
        for at in sorted(range(len(self.calls)), key=lambda at: self.calls[at].invoked):
            lanes[self.calls[at].client].append(at)
        rows = zip(events.clients, events.indexes, strict=True)
        return [lanes[lane][index] for lane, index in rows]

    def one_by_one(self, *, backwards: bool = False) -> History:
        """The history in which calls within one moment follow one another as their lines do."""
        return History.timed(_one_by_one(self.calls, -1 if backwards else 1))


def read_history(path: str | Path, operations: Operations | None = None) -> FileHistory:
    """The calls in a file. Raises `FileError`, which names the file, the line and the cause."""
    found = read_file(path, operations)
    if isinstance(found, FileTransactions):
        raise FileError(
            f"{path}: these are transactions; judge them with isolation(read_transactions(path))"
        )
    return found


def read_transactions(path: str | Path) -> list[Transaction]:
    """The transactions in a file, for `isolation`.

    Raises `HistoryError`, which names the file, the line and the cause.
    """
    found = read_file(path)
    if isinstance(found, FileHistory):
        raise FileError(
            f"{path}: its calls are no transactions; judge them with linearize(History.read(path), "
            "object)"
        )
    return found.transactions


def read_file(
    path: str | Path, operations: Operations | None = None
) -> FileHistory | FileTransactions:
    """What is in a file: calls, or transactions where their values are lists of operations."""
    try:
        data = Path(path).read_bytes()
        if data.startswith(_GZIP):
            data = gzip.decompress(data)
        text = text_of_workbook(data) if data.startswith(MARKS) else text_of(data)
        with without_collecting():
            return _found_in(text, operations)
    except (OSError, EOFError, zlib.error) as error:
        why = getattr(error, "strerror", None) or error
        raise FileError(f"{path}: cannot be read: {why}") from None
    except FileError as error:
        separator = ": " if error.line is None else ", "
        raise FileError(f"{path}{separator}{error}") from None


def history_of(text: str, operations: Operations | None = None) -> FileHistory:
    """The calls in a text. Raises `FileError` with the line and the cause."""
    found = _found_in(text, operations)
    if isinstance(found, FileTransactions):
        raise FileError("these are transactions, and no calls of one object")
    return found


def _found_in(text: str, operations: Operations | None) -> FileHistory | FileTransactions:
    records = records_of(text)
    if not records.entries:
        raise FileError("no calls: there is nothing below the names of the columns")
    names = {name for entry in records.entries for name in entry.fields}
    has_transactions = any(is_transaction(each.fields.get("value")) for each in records.entries)
    if has_transactions and "kind" in names and "client" not in names and not _has_spans(names):
        return transactions_without_clients(records)
    _check_values(records.entries, names)
    _clean_times(records.entries)
    numbers = _numbers_of(records)
    if _has_spans(names):
        clock = _clock(records, ("invoked", "returned", "duration"), numbers)
        recording = calls_of_wholes(records, clock)
    else:
        _check_events(names, records.entries[0].line)
        recording = calls_of_events(records, _clock_of_events(records, numbers))
    if has_transactions:
        return transactions_of(recording)
    made = timed_calls(recording.calls, numbers if records.is_table else None, operations)
    return FileHistory(recording, in_lanes(made))


def _one_by_one(calls: Sequence[TimedCall], way: int) -> list[TimedCall]:
    """The calls with moments of their own: first all returns of calls that began before."""
    events = [(call.invoked, 1, way * at, 0) for at, call in enumerate(calls)]
    for at, call in enumerate(calls):
        if call.returned is not None:
            events.append((call.returned, int(call.returned == call.invoked), way * at, 1))
    place = {(way * at, end): number for number, (_, _, at, end) in enumerate(sorted(events))}
    return [
        call._replace(invoked=place[at, 0], returned=place.get((at, 1)))
        for at, call in enumerate(calls)
    ]


# -- times and numbers ----------------------------------------------------------------------------


def _clean_times(entries: Iterable[Record]) -> None:
    """Give each time as a text, which is empty where there is none."""
    for entry in entries:
        for name in _TIMES:
            if name in entry.fields:
                text = str(entry.fields[name]).strip()
                if not text.isascii() or not text[:1].isdecimal():
                    text = plain_letters(text)
                    text = "" if text.lower() in _NO_TIME else text
                entry.fields[name] = text


def _numbers_of(records: Records) -> Numbers:
    if not records.is_table:
        return Numbers()
    times = _texts(records.entries, _TIMES)
    kinds = [kind_of(each) for each in records.entries]
    single = [each for each, kind in zip(records.entries, kinds, strict=True) if kind != "cas"]
    values = _texts(single, ("value", "result"))
    if are_rounded(text for _, text in values):
        line, text = next(each for each in values if len(each[1]) > 15)
        raise FileError.at(line, f"{text} {LOST}")
    edged = next((each.line for each in single if each.has_edges), None)
    if "append" in kinds and edged is not None:
        raise FileError.at(
            edged,
            "a text has blanks around it, which may be part of it or of the table; "
            "save the calls as JSON",
        )
    return Numbers((times, values))


def _texts(entries: Sequence[Record], names: Iterable[str]) -> list[tuple[int, str]]:
    return [
        (entry.line, plain_letters(entry.fields[name]))
        for name in names
        for entry in entries
        if entry.fields.get(name)
    ]


def _clock(records: Records, names: Iterable[str], numbers: Numbers) -> Clock:
    texts = [
        TimeText(entry.line, name, entry.fields[name])
        for name in names
        for entry in records.entries
        if entry.fields.get(name)
    ]
    return read_times(texts, records.units, numbers)


def _clock_of_events(records: Records, numbers: Numbers) -> Clock | None:
    """The times of events, if they have any. Where their order is known they are only drawn."""
    if not any(entry.fields.get("time") for entry in records.entries):
        return None
    try:
        return _clock(records, ("time",), numbers)
    except FileError:
        if records.in_order:
            return None
        raise


def _has_spans(names: set[str]) -> bool:
    return len(names & {"invoked", "returned", "duration"}) > 1


def _check_values(entries: Sequence[Record], names: set[str]) -> None:
    """Raise where calls read or write, and no field says what."""
    for kinds, name, other in (
        (("write", "append", "enqueue", "cas"), "value", "expected"),
        (("read", "dequeue"), "result", "value"),
    ):
        if names.isdisjoint((name, other)):
            entry = next((each for each in entries if kind_of(each) in kinds), None)
            if entry is not None:
                raise FileError.at(
                    entry.line,
                    f"a call is {entry.fields['op']!r}, and no field or column "
                    f"has the values; name it {name!r}",
                )


def _check_events(names: set[str], line: int) -> None:
    """Raise where entries are neither whole calls nor events."""
    if {"kind", "client"} <= names:
        return
    if {"time", "duration"} <= names:
        raise FileError.at(
            line,
            "'time' may be when a call began or when it ended; call it 'invoked' or 'returned'",
        )
    raise FileError.at(
        line,
        f"a call needs the times at which it was invoked and returned, or an event "
        "its client and its type (invoke, ok, fail, info); here are "
        f"{', '.join(sorted(names)) or 'none'}",
    )
