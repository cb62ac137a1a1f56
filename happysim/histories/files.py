"""Reads a history file: runs the stages from its bytes to calls or transactions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

from happysim.content.garbage_collection import without_collecting
from happysim.histories.calls.cells import simplified, with_types
from happysim.histories.calls.events import calls_of_events
from happysim.histories.calls.keys import with_keys
from happysim.histories.calls.names import kinds_of
from happysim.histories.calls.operations import TimedCall, in_lanes, operations_of
from happysim.histories.calls.outcomes import with_outcomes
from happysim.histories.calls.row_per_call import SPAN, calls_of_rows
from happysim.histories.calls.transactions import (
    calls_without_clients,
    has_transactions,
    transactions_of,
    with_operations,
)
from happysim.histories.fields.client_terms import (
    find_read_results,
    mark_unanswered_failures,
    rewrite_not_found,
    use_synonyms,
)
from happysim.histories.fields.columns import FIELDS
from happysim.histories.fields.numbers import Numbers
from happysim.histories.fields.records import records_of
from happysim.histories.fields.status_codes import possible_outcomes, unread_outcome
from happysim.histories.formats.detect import table_of
from happysim.histories.formats.encoding import history_text
from happysim.histories.formats.source import history_file, load
from happysim.histories.formats.workbook import MARKS, text_of_workbook
from happysim.histories.recording import (
    FileError,
    Operations,
    Reading,
    Recording,
    Records,
    Table,
)
from happysim.spec.linearizability.limits import Limits
from happysim.spec.transactions.transaction import Transaction
from happysim.worlds.client_history.events import Events
from happysim.worlds.client_history.history import History


class Contents(NamedTuple):
    """An interpreted history file: its calls, and the columns that they were read from."""

    recording: Recording
    records: Records
    are_transactions: bool
    are_events: bool
    maybe_absent: tuple[str, ...] = ()  # results and errors that may mean "nothing found"
    # "value" or "result" if reads have only a `value` cell: which of the two is their result.
    reads_from: str = ""


class FileHistory:
    """A history read from a file, ready to check: the calls that may have taken effect.

    `operations` and `results` have one entry per call. `unplaced` is the recording as it was read,
    whose times may still be timestamps rather than positions in the order of events.
    """

    def __init__(self, recording: Recording, operations: list[Any], results: list[Any]) -> None:
        self.unplaced, self.operations, self.results = recording, operations, results

    @classmethod
    def of(cls, recording: Recording, own: Operations | None = None) -> FileHistory:
        """Build the history of `recording`. `own` maps names to user-defined operation classes."""
        recording = recording.without_failed()
        with without_collecting():
            return cls(recording, *operations_of(recording, own))

    def _rows(self, found: Recording) -> Iterator[Any]:
        columns = found.clients, self.operations, found.invoked, found.returned, self.results
        return zip(*columns, strict=True)

    @cached_property
    def history(self) -> History:
        """The `History` to check. Calls whose times touch are treated as concurrent."""
        return History.timed(self._rows(self.unplaced))

    @cached_property
    def recording(self) -> Recording:
        """The recording behind `calls`, with positions in the order of events instead of times."""
        return self.unplaced.placed()

    @cached_property
    def calls(self) -> list[TimedCall]:
        """The calls in file order, with clients renamed so that none has overlapping calls.

        They are computed lazily, because only the explanation of a violation needs them.
        """
        with without_collecting():
            return in_lanes([*map(TimedCall._make, self._rows(self.recording))])

    def places(self, events: Events) -> list[int]:
        """Return the index in `calls` of each call in `events`, which is `history` as columns."""
        lanes = defaultdict(list)
        for at in sorted(range(len(self.calls)), key=lambda at: self.calls[at].invoked):
            lanes[self.calls[at].client].append(at)
        rows = zip(events.clients, events.indexes, strict=True)
        return [lanes[lane][index] for lane, index in rows]

    def with_ties_broken(self, *, backwards: bool = False) -> History:
        """Return the history with tied timestamps broken by line order, or its reverse."""
        return History.timed(_with_distinct_times(self.calls, -1 if backwards else 1))


def read_history(
    path: str | Path, operations: Operations | None = None, columns: Mapping[str, str] | None = None
) -> FileHistory:
    """Read the calls in a file. Raises `FileError`, which names the file, line and cause."""
    reading = Reading(dict(columns or {}), operations=operations, plain_names=True)
    for field in reading.columns:
        if field not in FIELDS:
            raise FileError(f"columns= has the key {field!r}; choose from {', '.join(FIELDS)}")
    with in_file(path), without_collecting():
        return _history(read_table(history_file(Path(path)), reading, Limits()), reading)


def history_of(text: str, operations: Operations | None = None) -> FileHistory:
    """Read the calls in a text. Raises `FileError` with the line and the cause."""
    return _history(table_of(text, (), Limits()), Reading(operations=operations, plain_names=True))


def _history(table: Table, reading: Reading) -> FileHistory:
    found = contents_of(table, reading, Limits())
    if found.are_transactions:
        raise FileError(
            "these are transactions; check them with isolation(read_transactions(path))"
        )
    for heading, field in possible_outcomes(found.records).items():
        raise FileError(unread_outcome(heading, field))
    return FileHistory.of(found.recording, reading.operations)


def read_transactions(path: str | Path) -> list[Transaction]:
    """Read the transactions in a history file, for `isolation`.

    The file can be EDN, JSON, a Jepsen log or a table, with values in Elle's notation, such as
    `[[:append :x 1] [:r :y [1]]]`. Values keep their types. A keyword is read as a string unless
    the file also contains that string.

    Args:
        path: The file, which may be compressed with gzip, or the folder of a Jepsen or Maelstrom
            run.

    Raises:
        HistoryError: If the file cannot be read, is ambiguous, has more than 1 GiB uncompressed,
            or nests values more than 100 levels deep. The message names the line and the cause.
    """
    reading, limits = Reading(plain_names=True), Limits()
    with in_file(path):
        found = contents_of(read_table(history_file(Path(path)), reading, limits), reading, limits)
        if not found.are_transactions:
            raise FileError(
                "its calls are not transactions; check them with linearize(History.read(path), "
                "object)"
            )
        return transactions_of(found.recording, limits).transactions


@contextmanager
def in_file(path: str | Path) -> Iterator[None]:
    """Prefix `path` to the message of any `FileError` raised in the block."""
    try:
        yield
    except FileError as error:
        separator = ": " if error.line is None else ", "
        raise FileError(f"{path}{separator}{error}") from None


def read_table(path: Path, reading: Reading, limits: Limits) -> Table:
    """Load and parse a file. Raises `FileError` or `LimitReached`."""
    data = load(path, limits)
    named, is_workbook = [*reading.columns.values()], data.startswith(MARKS)
    text = text_of_workbook(data, named) if is_workbook else history_text(data)
    del data
    with without_collecting():
        table = table_of(text, named, limits)
    if is_workbook:
        table.format = "a workbook"
    return table


def contents_of(table: Table, reading: Reading, limits: Limits) -> Contents:
    """Interpret the rows of `table` as calls or transactions, with the options in `reading`.

    `table` is not modified. Raises `FileError` or `LimitReached`.
    """
    with without_collecting():
        records = records_of(table, reading.columns, limits)
        maybe_absent, reads_from = _standardize(records, reading)
        names, are_transactions = records.columns.keys(), has_transactions(records)
        are_events = len(names & set(SPAN)) < 2
        numbers = Numbers.of(records) if table.is_text else Numbers()
        if are_transactions and are_events and "kind" in names and "client" not in names:
            found = calls_without_clients(records)
        else:
            if are_events:
                _check_events(records)
            found, rows = (calls_of_events if are_events else calls_of_rows)(records, numbers)
            _check_values(records, found)
            limits.check()
            if not records.is_jepsen or records.named.keys() & {"code", "grpc", "ok", "error"}:
                found = with_outcomes(found, records, rows, reading)
        records.drop(*(SPAN if are_events else ("time", "index")))
        limits.check()
        if are_transactions:
            found = with_operations(found, limits) if table.is_text else found
        else:
            found = with_keys(
                with_types(found, records, numbers) if table.is_text else found, reading
            )
        found = simplified(found, reading)
        limits.check()
        return Contents(found, records, are_transactions, are_events, maybe_absent, reads_from)


def _standardize(records: Records, reading: Reading) -> tuple[tuple[str, ...], str]:
    """Rewrite client libraries' terms in `records`, such as `incr` or `KeyError`, in place.

    Returns the texts that may also mean "not found" but were left alone, and the result of
    `find_read_results`: the column with the results of reads, or "".
    """
    if reading.operations is None:
        use_synonyms(records)
    names, reads_from = records.columns.keys(), ""
    if {"value", "result"} <= names and len(names & set(SPAN)) > 1:
        reads_from = find_read_results(records, reading, kinds_of(records.column("op")))
    maybe_absent: tuple[str, ...] = ()
    if reading.absent or not (records.is_jepsen or reading.operations):
        kinds, latest = kinds_of(records.column("op")), dict[Any, str]()
        if "" in kinds:  # a completion need not repeat the operation
            for row, client in enumerate(records.column("client")):
                kinds[row] = latest[client] = kinds[row] or latest.get(client, "")
        reads = [kind in ("read", "dequeue") for kind in kinds]
        maybe_absent = rewrite_not_found(records, reading, reads)
    if not records.is_jepsen:
        mark_unanswered_failures(records)
    return maybe_absent, reads_from


def _with_distinct_times(calls: Sequence[TimedCall], way: int) -> list[TimedCall]:
    """Return `calls` with all event times distinct.

    At a tie, returns of calls that began earlier come first. Other ties follow the order of `calls`
    if `way` is 1, and the reverse if it is -1.
    """
    events = [(call.invoked, 1, way * at, 0) for at, call in enumerate(calls)]
    for at, call in enumerate(calls):
        if call.returned is not None:
            events.append((call.returned, int(call.returned == call.invoked), way * at, 1))
    place = {(way * at, end): number for number, (_, _, at, end) in enumerate(sorted(events))}
    return [
        call._replace(invoked=place[at, 0], returned=place.get((at, 1)))
        for at, call in enumerate(calls)
    ]


def _check_values(records: Records, found: Recording) -> None:
    """Raise if calls read or write, but no column has the values."""
    for kinds, name, others in (
        (("write", "append", "enqueue", "cas", "add"), "value", ("expected", "update")),
        (("read", "dequeue"), "result", ("value",)),
    ):
        if records.columns.keys().isdisjoint((name, *others)):
            rows = enumerate(zip(found.kinds, found.returned, strict=True))
            needed = (row for row, (kind, end) in rows if kind in kinds and end is not None)
            if (row := next(needed, None)) is not None:
                raise FileError.at(
                    found.lines[row],
                    f"a call is {str(found.names[row])!r}, but no column has the values; name it "
                    f"{name!r}, or pass --column {name}=NAME",
                )


def _check_events(records: Records) -> None:
    """Raise `FileError` unless `records`, one event per row, have a client and a type column."""
    names, line = records.columns.keys(), records.lines[0]
    if {"kind", "client"} <= names:
        return
    if {"time", "duration"} <= names:
        heading = records.headings["time"]
        raise FileError.at(
            line,
            f"{heading!r} may be when a call began or when it ended; pass --column "
            f"invoked={heading} or --column returned={heading}",
        )
    raise FileError.at(
        line,
        "a call needs its start and end time, or an event its client and its type (invoke, ok, "
        f"fail, info), but the known fields are {', '.join(sorted(names)) or 'none'}; name the "
        "others with --column FIELD=NAME",
    )
