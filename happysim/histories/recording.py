"""What the readers make of a file: records first, then the calls of clients and the faults.

A `Record` is one entry of a file, whatever its format: a map, a log line or a row of a table. Its
fields have the names of `columns`, and its line is that of the file, for messages.
"""

from __future__ import annotations

import unicodedata
from dataclasses import dataclass, field
from typing import Any

from happysim.worlds.events import HistoryError


class FileError(HistoryError):
    """A file that holds no history; the message names the line, the cause and what to write."""

    line: int | None = None
    detail = ""

    @classmethod
    def at(cls, line: int, detail: str) -> FileError:
        """Return the error that `detail` is wrong in the line numbered `line`."""
        made = cls(f"line {line}: {detail}")
        made.line, made.detail = line, detail
        return made


@dataclass(slots=True)
class Record:
    """One entry of a file, by the names of `columns`."""

    line: int
    fields: dict[str, Any]
    has_edges: bool = False  # blanks around a value, and none around the operation

    @property
    def client(self) -> str:
        """Who the entry is of; empty where it does not say."""
        name = self.fields.get("client")
        return "" if name is None else unicodedata.normalize("NFKC", str(name)).strip()


@dataclass
class Records:
    """The entries of a file.

    `is_table`: every field is a text, and a number in it may be spelled as a spreadsheet does.
    `in_order`: the order of the entries is that of the events, whatever their times say.
    `units` are those that the names of columns give.
    """

    entries: list[Record]
    is_table: bool = False
    in_order: bool = False
    units: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class RecordedCall:
    """One call as its file has it. `invoked` and `returned` are places in the order of events.

    Calls with one place were recorded at one time. `returned` is None where no answer is known.
    """

    line: int
    client: str
    name: str
    key: Any
    value: Any
    invoked: int
    returned: int | None
    result: Any = None
    ends_well: bool = False  # the file says that the call did what it was to do
    has_client: bool = True  # else `client` is a name for this call alone


@dataclass(frozen=True, slots=True)
class Fault:
    """What befell the system while clients called, from one place in the order to another."""

    name: str
    begin: int
    end: int | None


@dataclass(frozen=True)
class Recording:
    """All that is known of a file. `clock` has the time of each place in the order, if any.

    `failed` has the calls that did not happen.
    `is_coarse`: the clock tells whole seconds, in which much may have happened in some order.
    """

    calls: tuple[RecordedCall, ...]
    faults: tuple[Fault, ...] = ()
    clock: tuple[float, ...] = ()
    unit: str = ""
    is_coarse: bool = False
    failed: tuple[RecordedCall, ...] = ()
