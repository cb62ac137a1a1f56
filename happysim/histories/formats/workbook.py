"""Converts a spreadsheet (`.xlsx`, `.xls`, `.ods`) to text. Needs python-calamine."""

from __future__ import annotations

import csv
import io
from collections.abc import Collection
from datetime import datetime
from typing import Any

from happysim.histories.formats.delimited import read_table
from happysim.histories.recording import FileError
from happysim.spec.linearizability.limits import Limits

# The magic numbers of workbooks: a ZIP archive of XML, or the older binary format.
MARKS = (b"PK\3\4", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1")


def text_of_workbook(data: bytes, named: Collection[str]) -> str:
    """Return, as CSV, the one sheet of the workbook `data` that holds a history.

    `named` has the headings that the user chose. Raises `FileError` if no sheet or several do.
    """
    try:
        import python_calamine  # noqa: PLC0415 - optional
    except ImportError:
        raise FileError(
            "this is a workbook or an archive; save its sheet as CSV, or install python-calamine"
        ) from None
    try:
        workbook = python_calamine.load_workbook(io.BytesIO(data))
        sheets = {}
        for name in workbook.sheet_names:
            sheet = workbook.get_sheet_by_name(name, load_merged_cells=False)
            sheets[name] = _text(sheet.to_python(skip_empty_area=False))
    except python_calamine.CalamineError as error:
        raise FileError(f"the workbook cannot be read: {error}") from None
    found = [name for name, text in sheets.items() if read_table(text, named, Limits())]
    if len(found) != 1:
        where = f"{' and '.join(map(repr, found))} have calls" if found else "no sheet has calls"
        raise FileError(f"{where}; save the one sheet to check as CSV")
    return sheets[found[0]]


def _text(rows: list[list[Any]]) -> str:
    """Return the `rows` of a sheet as CSV, one line each."""
    made = io.StringIO()
    csv.writer(made, lineterminator="\n").writerows([_cell(each) for each in row] for row in rows)
    return made.getvalue()


def _cell(value: Any) -> str:
    if isinstance(value, datetime):
        return value.isoformat(sep=" ", timespec="microseconds")
    return " ".join(str(value).split("\n"))
