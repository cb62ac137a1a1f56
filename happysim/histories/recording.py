"""The data that the stages of reading a history file pass on: `Table`, `Records`, `Recording`.

Each holds columns of equal length. `lines` has the line of each row in the file, for messages.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import accumulate
from typing import Any, NamedTuple

from happysim.spec.linearizability.limits import Limits
from happysim.worlds.client_history.events import HistoryError

INVOKE, OK, FAIL, INFO = "invoke", "ok", "fail", "info"
RETURNED = "returned"  # the call has an end time, and the file does not state an outcome
_SHOWN_MAX = 60  # characters

# The class of a user-defined operation, by its name in the file.
Operations = Mapping[str, Callable[..., Any]]


class FileError(HistoryError):
    """A file cannot be read as a history. The message gives the line, the cause and the remedy."""

    line: int | None = None
    detail = ""

    @classmethod
    def at(cls, line: int, detail: str) -> FileError:
        """Create an error with the message `detail` about line number `line`."""
        made = cls(f"line {line}: {detail}")
        made.line, made.detail = line, detail
        return made


class NoAnswer(FileError):
    """The result of a compare-and-set or lock operation does not say whether it succeeded."""


class NoOperation(FileError):
    """A call in the file has no operation name."""


class TooLarge(FileError):
    """A file exceeds the limit on size or on nesting."""


@dataclass(frozen=True)
class Reading:
    """The user's options for interpreting a history file. None means that it is inferred.

    Attributes:
        columns: The heading to use for a field. An empty heading means that the file lacks it.
        pairs: Whether values are Jepsen's `[key value]` pairs.
        errors: The outcome, `INFO` or `FAIL`, of an error that does not say which it is.
        loose: Whether `"4"`, `4.0` and `4` are one value, as are `:a` and `"a"`.
        operations: User-defined operation classes, by name.
        plain_names: Whether keywords become strings, provided that no two values become equal.
        absent: The results and errors which mean that a read or a dequeue found nothing.
        reads_from: For a read with an empty `result` cell: `value` if its result is in that
            column, or `result` if it returned nil.
        deletes_answer: Whether "not found" is the result of a delete, and not a failure.
    """

    columns: Mapping[str, str] = field(default_factory=dict)
    pairs: bool | None = None
    errors: str | None = None
    loose: bool = False
    operations: Operations | None = None
    plain_names: bool = False
    absent: Sequence[str] | None = None
    reads_from: str | None = None
    deletes_answer: bool = False


@dataclass
class Table:
    """A parsed file as columns, under the file's own headings or keys.

    Attributes:
        columns: The cells under each heading. Some columns of unknown meaning may be missing.
        is_text: Whether every cell is a string, spelled as a person or a spreadsheet would.
        in_order: Whether the format defines the order of entries to be the order of events.
        units: The unit of time under a heading, if a row of units or the format gives one.
        padded_line: The first line on which a value has blanks around it, or 0.
    """

    format: str
    headings: list[str] = field(default_factory=list)
    columns: dict[str, list[Any]] = field(default_factory=dict)
    lines: list[int] = field(default_factory=list)
    is_text: bool = False
    in_order: bool = False
    header_line: int = 1
    units: dict[str, str] = field(default_factory=dict)
    padded_line: int = 0


@dataclass
class Records:
    """The columns of a `Table` that describe calls, keyed by field, such as `client` or `op`."""

    table: Table
    headings: dict[str, str]
    columns: dict[str, list[Any]]
    lines: list[int]
    units: dict[str, str]
    is_jepsen: bool
    limits: Limits
    named: Mapping[str, str]  # the headings that the user chose

    def column(self, name: str) -> list[Any]:
        """Return the cells of a field; all are None if the file lacks it."""
        return self.columns[name] if name in self.columns else [None] * len(self.lines)

    def drop(self, *names: str) -> None:
        """Remove the fields `names`, so that their columns are ignored."""
        for name in names:
            self.columns.pop(name, None)
            self.headings.pop(name, None)

    def rename(self, old: str, new: str) -> None:
        """Reassign the column of field `old` to field `new`."""
        self.columns[new], self.headings[new] = self.columns.pop(old), self.headings.pop(old)


class Fault(NamedTuple):
    """An injected fault, with its start and end on the scale of `Recording.invoked`."""

    name: str
    begin: Any
    end: Any


@dataclass(frozen=True)
class Recording:
    """The calls of a file, one per row, including those that failed.

    Attributes:
        names: The name of each operation, as the file spells it.
        kinds: The standard name of each operation, such as `write` for `PUT`.
        keys: None if the calls have no keys.
        invoked: Numbers that order the events. Equal numbers mean the same time.
        returned: Likewise; None unless the outcome is `OK` or `RETURNED`.
        times: The time of each such number, if `in_places`; `scale` converts it to `unit`.
        in_places: Whether those numbers count the events from 0. Otherwise they are times.
        is_coarse: Whether the times are whole seconds, too coarse to order most calls.
        has_results: Whether the results have a column of their own, apart from the arguments.
        final: The rows that Maelstrom marks as final reads.
        anonymous_line: The first line with a call that has no client, or 0.
        unclear_line: The first line with an error that may or may not have had an effect, or 0.
        conflict_line: The first line with a conflict that is read as a failed comparison, or 0.
        may_be_pairs: Whether the values could be `[key value]` pairs, but were not read so.
        has_pairs: Whether the keys were taken from such pairs.
    """

    lines: Sequence[int]
    clients: Sequence[str]
    names: Sequence[Any]
    kinds: Sequence[str]
    keys: Sequence[Any] | None
    values: Sequence[Any]
    results: Sequence[Any]
    invoked: Sequence[Any]
    returned: Sequence[Any]
    outcomes: Sequence[str]
    faults: tuple[Fault, ...] = ()
    times: Sequence[Any] = ()
    scale: float = 1.0
    unit: str = ""
    in_places: bool = True
    is_coarse: bool = False
    is_text: bool = False
    has_results: bool = False
    final: frozenset[int] = frozenset()
    anonymous_line: int = 0
    unclear_line: int = 0
    conflict_line: int = 0
    may_be_pairs: bool = False
    has_pairs: bool = False

    @cached_property
    def clock(self) -> tuple[float, ...]:
        """The timestamp of each event, never decreasing; empty if the file has no times."""
        return tuple(float(time) * self.scale for time in self._latest)

    def elapsed(self, place: int) -> float:
        """Return the time from the first event to event number `place`.

        This rounds less than subtracting two values of `clock`.
        """
        return float(self._latest[place] - self._latest[0]) * self.scale

    @cached_property
    def _latest(self) -> list[Any]:
        return [*accumulate(self.times, max)]

    def only(self, rows: Sequence[int]) -> Recording:
        """Return the recording of the calls in `rows`."""
        if len(rows) == len(self.lines):
            return self
        names = "lines clients names kinds keys values results invoked returned outcomes"
        columns = {name: getattr(self, name) for name in names.split()}
        kept: dict[str, Any] = {name: each and picked(each, rows) for name, each in columns.items()}
        final = frozenset(at for at, row in enumerate(rows) if row in self.final)
        return replace(self, final=final, **kept)

    def without_failed(self) -> Recording:
        """Return the recording of the calls that may have had an effect."""
        if FAIL not in self.outcomes:
            return self
        return self.only([row for row, each in enumerate(self.outcomes) if each != FAIL])

    def placed(self) -> Recording:
        """Return this recording with each timestamp replaced by its rank among all event times."""
        if self.in_places:
            return self
        ends = (time for fault in self.faults for time in fault[1:])
        times = sorted({*self.invoked, *self.returned, *ends} - {None})
        place = {time: at for at, time in enumerate(times)}.get
        return replace(
            self,
            invoked=[*map(place, self.invoked)],
            returned=[*map(place, self.returned)],
            faults=tuple(Fault(name, place(begin), place(end)) for name, begin, end in self.faults),
            times=times,
            in_places=True,
        )


def shown(value: Any) -> str:
    """Return `repr(value)` for an error message, truncated with an ellipsis if it is long."""
    text = repr(value)
    return text if len(text) <= _SHOWN_MAX else f"{text[:_SHOWN_MAX]}..."


def picked(column: Sequence[Any], rows: Iterable[int]) -> list[Any]:
    """Return the cells of `column` in `rows`."""
    return [column[row] for row in rows]


def mapped(function: Callable[[Any], Any], column: Sequence[Any]) -> list[Any]:
    """Return `function` applied to each cell of `column`, calling it once per distinct cell."""
    known = {cell: function(cell) for cell in set(column)}
    return [*map(known.__getitem__, column)]
