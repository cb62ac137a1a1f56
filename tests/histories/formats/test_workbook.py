"""Workbooks of spreadsheets: the sheet with the calls is read as a table."""

from __future__ import annotations

import sys
import zipfile
from pathlib import Path

import pytest

from happysim import History, Read, Write
from happysim.histories.recording import FileError

SCHEMAS = "http://schemas.openxmlformats.org"
MAIN = f"{SCHEMAS}/spreadsheetml/2006/main"
OFFICE = f"{SCHEMAS}/officeDocument/2006/relationships"
PACKAGE = f"{SCHEMAS}/package/2006"

Rows = list[list[str | float]]


def save(path: Path, **sheets: Rows) -> None:
    """Write a minimal workbook with `sheets` to `path`."""
    named = "".join(
        f'<sheet name="{name}" sheetId="{number}" r:id="r{number}"/>'
        for number, name in enumerate(sheets, 1)
    )
    linked = "".join(
        f'<Relationship Id="r{number}" Type="{OFFICE}/worksheet" Target="worksheets/{number}.xml"/>'
        for number, _ in enumerate(sheets, 1)
    )
    files = {
        "[Content_Types].xml": f'<Types xmlns="{PACKAGE}/content-types"/>',
        "_rels/.rels": f'<Relationships xmlns="{PACKAGE}/relationships"><Relationship Id="r"'
        f' Type="{OFFICE}/officeDocument" Target="xl/workbook.xml"/></Relationships>',
        "xl/workbook.xml": f'<workbook xmlns="{MAIN}" xmlns:r="{OFFICE}"><sheets>{named}</sheets>'
        "</workbook>",
        "xl/_rels/workbook.xml.rels": f'<Relationships xmlns="{PACKAGE}/relationships">{linked}'
        "</Relationships>",
    }
    for number, rows in enumerate(sheets.values(), 1):
        cells = "".join(f"<row>{''.join(map(cell, row))}</row>" for row in rows)
        files[f"xl/worksheets/{number}.xml"] = (
            f'<worksheet xmlns="{MAIN}"><sheetData>{cells}</sheetData></worksheet>'
        )
    with zipfile.ZipFile(path, "w") as archive:
        for name, text in files.items():
            archive.writestr(name, text)


def cell(value: str | float) -> str:
    if isinstance(value, str):
        return f'<c t="inlineStr"><is><t>{value}</t></is></c>'
    return f"<c><v>{value}</v></c>"


CALLS: Rows = [
    ["Requests of Monday"],
    ["op", "value", "start", "end"],
    ["write", 1, 0.25, 0.5],
    ["read", 1, 0.75, 1],
]


def test_the_sheet_with_the_calls_is_found(tmp_path: Path) -> None:
    pytest.importorskip("python_calamine", reason="workbooks need python-calamine")
    path = tmp_path / "calls.xlsx"
    save(path, Notes=[["see below"]], Calls=CALLS)
    calls = History.read(path).calls
    assert [(each.operation, each.result) for each in calls] == [(Write(1), None), (Read(), 1)]
    save(path, One=CALLS, Two=CALLS)
    with pytest.raises(FileError, match="'One' and 'Two' have calls; save the one sheet"):
        History.read(path)
    path.write_bytes(b"PK\3\4 and nothing else")
    with pytest.raises(FileError, match=r"calls.xlsx: the workbook cannot be read"):
        History.read(path)


def test_without_the_library_it_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "python_calamine", None)
    path = tmp_path / "calls.xlsx"
    save(path, Calls=CALLS)
    with pytest.raises(FileError, match="save its sheet as CSV, or install python-calamine"):
        History.read(path)
