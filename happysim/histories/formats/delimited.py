"""A parser for CSV, TSV and other delimited tables.

The separator is the one that yields the most known column names. The row with those names is the
header, and anything above it is ignored.
"""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections.abc import Iterator, Sequence

from happysim.histories.fields.columns import field_of, fields_of, unit_of
from happysim.histories.recording import FileError, Record, Records

_SEPARATORS = ",;\t|"
_LOOKED_AT = 40  # lines in which the header must stand
_TOTALS = {"total", "totals", "sum", "average", "mean", "count", "min", "max"}
_RULE = re.compile(r"[\s:=_-]*")

Row = tuple[int, list[str]]


def read_table(text: str) -> Records | None:
    """The rows of a table, or None where no row names the columns of a history."""
    beginning = "\n".join(text.split("\n", _LOOKED_AT)[:_LOOKED_AT])
    found = [_header(beginning, separator) for separator in _SEPARATORS]
    known, at = max(found, key=lambda each: each[0])
    if known < 2:
        return None
    separator = _SEPARATORS[found.index((known, at))]
    rows = _rows(text, separator, strict=True)
    for _ in range(at):
        next(rows)
    line, row = next(rows)
    headings = [_cell(each) for each in row]
    names, units = fields_of([each for each in headings if each], line)
    columns = [(place, names[each]) for place, each in enumerate(headings) if each in names]
    made = Records([], is_table=True, units=units)
    cut_off = not text.endswith("\n")
    clean = str.strip if text.isascii() else _cell
    last: Row | None = None
    for line, row in rows:
        cells = list(map(clean, row))
        if cells == headings or not _is_row(cells, columns, made):
            continue
        if any(cells[len(headings) :]):
            raise FileError.at(
                line,
                f"{len(cells)} fields, for {len(headings)} columns; put a text or "
                f"number that holds {separator!r} in quotes",
            )
        last = line, cells
        fields = {name: cells[place] for place, name in columns if place < len(cells)}
        made.entries.append(Record(line, fields, cells != row and _has_edges(row, columns)))
    if cut_off and last is not None and len(last[1]) < len(headings):
        raise FileError.at(
            last[0],
            f"{len(last[1])} fields, for {len(headings)} columns, and no end of "
            "the line; the file may have been cut off",
        )
    return made


def _header(beginning: str, separator: str) -> tuple[int, int]:
    """How many columns of a history the best row names, and the number of that row."""
    best = 0, 0
    for number, (_, row) in enumerate(_rows(beginning, separator, strict=False)):
        known = len({found[0] for found in map(field_of, map(_cell, row)) if found is not None})
        if known > best[0]:
            best = known, number
    return best


def _rows(text: str, separator: str, *, strict: bool) -> Iterator[Row]:
    """The rows as they are, with the lines on which they end."""
    skips = f'{separator} "' in text  # a quote counts only at the beginning of a field
    reader = csv.reader(
        io.StringIO(text), delimiter=separator, skipinitialspace=skips, strict=strict
    )
    try:
        for row in reader:
            yield reader.line_num, row
    except csv.Error as error:
        if strict:
            raise FileError.at(reader.line_num, f"no row of a table: {error}") from None


def _cell(text: str) -> str:
    text = text.strip()
    return text if text.isascii() else unicodedata.normalize("NFC", text).strip("\u00a0\ufeff ")


def _has_edges(row: Sequence[str], columns: Sequence[tuple[int, str]]) -> bool:
    """Whether a value has blanks around it that its operation has not."""
    cells = {name: row[place] for place, name in columns if place < len(row)}
    around = {name for name, cell in cells.items() if 0 < len(cell.strip()) < len(cell)}
    return not around.isdisjoint(("value", "result")) and "op" not in around


def _is_row(cells: Sequence[str], columns: Sequence[tuple[int, str]], made: Records) -> bool:
    """Whether a row is one of a call; a row of units below the header is remembered."""
    given = {name: cells[place] for place, name in columns if place < len(cells) and cells[place]}
    if made.entries and given.get("op", "-")[0].isalnum():
        return True
    if not any(cells) or all(_RULE.fullmatch(each) for each in cells):
        return False
    if not made.entries:
        units = {name: unit_of(each) for name, each in given.items()}
        if given and all(units[name] or _RULE.fullmatch(given[name]) for name in given):
            made.units |= {name: unit for name, unit in units.items() if unit}
            return False
    first = next(each for each in cells if each)
    is_aside = first.startswith("#") or first.strip(":").lower() in _TOTALS
    return not (is_aside and not given.get("op"))
