"""A parser for CSV, TSV and other delimited tables.

The separator is the one that yields the most known column names. The row with those names is the
header, and anything above it is ignored. Blocks of regular rows are converted to columns at once;
other rows, such as units, totals and repeated headers, are examined one by one.
"""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import accumulate, chain, islice, repeat

from happysim.content.plain_text import count_of
from happysim.histories.fields.columns import KeptColumns, field_of, unit_of
from happysim.histories.formats.encoding import blocks_of
from happysim.histories.recording import FileError, Table
from happysim.spec.linearizability.limits import Limits

_FORMATS = {",": "CSV", ";": "CSV with semicolons", "\t": "TSV", "|": "a table with bars"}
_LOOKED_AT = 40  # the header must be within this many lines
_BEGINNING = 1 << 16  # and within this many characters
_ROWS = 2048  # in a block
_TOTALS = {"total", "totals", "sum", "average", "mean", "count", "min", "max"}
_RULE = re.compile(r"[\s:=_-]*")


def read_table(text: str, named: Collection[str], limits: Limits) -> Table | None:
    """Parse CSV or other delimited `text`; return None if no row has the headings of a history.

    `named` has the headings that the user chose, which count as known.
    """
    beginning = "\n".join(text[:_BEGINNING].split("\n")[:_LOOKED_AT])
    found = {separator: _header(beginning, separator, named) for separator in _FORMATS}
    separator = max(found, key=lambda each: found[each][0])
    known, line, headings = found[separator]
    if known < 2:
        return None
    table = Table(_FORMATS[separator], [*filter(None, headings)], is_text=True, header_line=line)
    rows = _DelimitedReader(table, headings, separator, KeptColumns(named))
    start = 0
    for _ in range(line):
        start = text.find("\n", start) + 1 or len(text)
    with _long_fields():
        rows.read(text, start, line + 1, limits)
    if rows.last_width < len(headings) and not text.endswith("\n"):
        raise FileError.at(
            table.lines[-1],
            f"{count_of(rows.last_width, 'field')} for {count_of(len(headings), 'column')}, and "
            "the line has no end; the file may have been cut off",
        )
    rows.check_short_rows()
    return table


@contextmanager
def _long_fields() -> Iterator[None]:
    """Lift the limit of the csv module, which one read of a large set exceeds."""
    before = csv.field_size_limit(1 << 30)
    try:
        yield
    finally:
        csv.field_size_limit(before)


def _header(beginning: str, separator: str, named: Collection[str]) -> tuple[int, int, list[str]]:
    """Find the row in `beginning` with the most known column names, when split at `separator`.

    Returns the number of known names, the row's line, and its cells.
    """
    best: tuple[int, int, list[str]] = 0, 0, []
    skips = f'{separator} "' in beginning
    reader = csv.reader(io.StringIO(beginning), delimiter=separator, skipinitialspace=skips)
    with suppress(csv.Error):  # then this is not the separator
        for row in reader:
            cells = [*map(_cell, row)]
            known = len({found[0] for found in map(field_of, cells) if found is not None})
            known += sum(cell in named for cell in cells if cell)
            if known > best[0]:
                best = known, reader.line_num, cells
    return best


def _cell(text: str) -> str:
    text = text.strip()
    return text if text.isascii() else unicodedata.normalize("NFC", text).strip("\u00a0\ufeff ")


class _DelimitedReader:
    """Adds the rows below a header to a table."""

    def __init__(
        self, table: Table, headings: list[str], separator: str, kept: KeptColumns
    ) -> None:
        self._table, self._headings, self._separator = table, headings, separator
        self._places = {name: at for at, name in enumerate(headings) if name and kept.keeps(name)}
        self._fields = {at: found[0] for at, found in enumerate(map(field_of, headings)) if found}
        self._op = next((at for at, field in self._fields.items() if field == "op"), None)
        self._values = [at for at, field in self._fields.items() if field in ("value", "result")]
        self.last_width = len(headings)
        self._named_width = max(at for at, name in enumerate(headings) if name) + 1
        self._short_rows: list[tuple[int, int]] = []  # the line and the width of each
        self._empty_last_cells = 0
        table.columns = {name: [] for name in self._places}

    def read(self, text: str, start: int, line: int, limits: Limits) -> None:
        """Add the rows of `text` from offset `start`, which is on line `line`, to the table."""
        if text.find('"', start) >= 0:
            self._read_quoted(text, start, line, limits)
            return
        separator, width = self._separator, len(self._headings)
        for block in blocks_of(text, start):
            limits.check()
            rows = block.removesuffix("\n").split("\n")
            lines = range(line, line + len(rows))
            line += len(rows)
            if set(map(str.count, rows, repeat(separator))) == {width - 1}:
                joined = separator.join(rows)
                cells, rest = joined.split(separator), joined.replace(separator, "")
                is_clean = rest.isascii() and " " not in rest and "\t" not in rest
                if self._add_columns([cells[at::width] for at in range(width)], lines, is_clean):
                    continue
            for number, row in zip(lines, rows, strict=True):
                self._add_row(row.split(separator), number)

    def check_short_rows(self) -> None:
        """Raise `FileError` for a row that lacks cells, unless that is the habit of its file.

        A row that was cut off would read as a call without an end, which can violate nothing.
        """
        short = len(self._short_rows)
        if 0 < short < len(self._table.lines) and short <= max(self._empty_last_cells, 1):
            line, width = self._short_rows[0]
            raise FileError.at(
                line,
                f"{count_of(width, 'field')} for {count_of(len(self._headings), 'column')}, unlike "
                "the other rows; restore the row if it was cut off, or else end it with "
                f"{self._separator * (self._named_width - width)!r}",
            )

    def _read_quoted(self, text: str, start: int, line: int, limits: Limits) -> None:
        reader = csv.reader(
            chain.from_iterable(map(io.StringIO, blocks_of(text, start))),
            delimiter=self._separator,
            skipinitialspace=f'{self._separator} "' in text,  # a quote must start its field
            strict=True,
        )
        try:
            done = 0
            while rows := [*islice(reader, _ROWS)]:
                limits.check()
                lines: Sequence[int] = range(line + done, line + reader.line_num)
                if len(lines) != len(rows):
                    heights = ("".join(row).count("\n") + 1 for row in rows[:-1])
                    lines = [*accumulate(heights, initial=line + done)]
                done = reader.line_num
                is_regular = set(map(len, rows)) == {len(self._headings)}
                if not (is_regular and self._add_columns([*zip(*rows, strict=True)], lines, False)):
                    for number, row in zip(lines, rows, strict=True):
                        self._add_row(row, number)
        except csv.Error as error:
            raise FileError.at(line + reader.line_num - 1, f"invalid row: {error}") from None

    def _add_columns(
        self, raw: Sequence[Sequence[str]], lines: Sequence[int], is_clean: bool
    ) -> bool:
        """Add a block of rows, given as the columns `raw`, if each is an ordinary call (fast path).

        `is_clean` means that the cells need no trimming. Returns False, and adds nothing, if the
        rows must be examined one by one.
        """
        if self._op is None:
            return False
        columns = raw if is_clean else [[*map(_cell, column)] for column in raw]
        names = {name: name for name in set(columns[self._op])}
        if not all(name[:1].isalnum() and not unit_of(name) for name in names):
            return False
        if self._headings[self._op] in names:
            return False
        if not is_clean and any([*raw[at]] != columns[at] for at in self._values):
            return False
        for name, at in self._places.items():
            # Equal cells share one string in the columns that have few distinct ones.
            cells = columns[at]
            self._table.columns[name] += map(names.__getitem__, cells) if at == self._op else cells
        self._table.lines += lines
        self.last_width = len(raw)
        self._empty_last_cells += columns[self._named_width - 1].count("")
        return True

    def _add_row(self, row: list[str], line: int) -> None:
        table, width = self._table, len(self._headings)
        cells = [*map(_cell, row)]
        if cells == self._headings or not self._is_call(cells):
            return
        if any(cells[width:]):
            raise FileError.at(
                line,
                f"{count_of(len(cells), 'field')} for {count_of(width, 'column')}; put a text or "
                f"number that contains {self._separator!r} in quotes",
            )
        if not table.padded_line and cells != row:
            padded = {at for at, cell in enumerate(row) if 0 < len(cell.strip()) < len(cell)}
            if self._op not in padded and not padded.isdisjoint(self._values):
                table.padded_line = line
        self.last_width = len(cells)
        if len(cells) >= self._named_width:
            self._empty_last_cells += not cells[self._named_width - 1]
        elif not self._is_write_without_result(cells):
            self._short_rows.append((line, len(cells)))
        cells += [""] * (width - len(cells))
        for name, at in self._places.items():
            table.columns[name].append(cells[at])
        table.lines.append(line)

    def _is_write_without_result(self, cells: Sequence[str]) -> bool:
        """Return whether the short row `cells` has an argument, and lacks only a result."""
        missing = {self._fields.get(at) for at in range(len(cells), self._named_width)}
        has_argument = any(cells[at] for at in self._values if at < len(cells))
        return missing == {"result"} and has_argument and bool(cells[-1])

    def _is_call(self, cells: Sequence[str]) -> bool:
        """Return whether the row `cells` is a call, and not a rule, comment, total or row of units.

        The units in a row of units are stored in the table.
        """
        given = {at: cells[at] for at in self._fields if at < len(cells) and cells[at]}
        name = "" if self._op is None else given.get(self._op, "")
        if self._table.lines and name[:1].isalnum():
            return True
        if all(_RULE.fullmatch(each) for each in cells):
            return False
        if not self._table.lines and given:
            units = {at: unit_of(each) for at, each in given.items()}
            if all(units[at] or _RULE.fullmatch(given[at]) for at in given):
                self._table.units |= {self._headings[at]: u for at, u in units.items() if u}
                return False
        first = next(each for each in cells if each)
        return bool(name) or not (first.startswith("#") or first.strip(":").lower() in _TOTALS)
