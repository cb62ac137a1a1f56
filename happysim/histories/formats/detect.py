"""Detects the format of a history file and parses it into records."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from happysim.histories.fields.columns import fields_of, plain_name
from happysim.histories.fields.outcomes import is_outcome
from happysim.histories.formats.delimited import read_table
from happysim.histories.formats.edn import Map, read_edn
from happysim.histories.formats.jepsen_log import read_log
from happysim.histories.formats.json_values import read_json
from happysim.histories.formats.rejoined import rejoined
from happysim.histories.recording import FileError, Record, Records

_ASIDE = re.compile(r"(?:\s+|;[^\n]*|//[^\n]*|\#(?![_{])[^\n{\[(]*|,)*")
_FIRST_KEY = re.compile(r"\{\s*(\"|:)")


def records_of(text: str) -> Records:
    """The entries of a text. Raises `FileError` where it is in no format that is known here."""
    if not text.strip():
        raise FileError("the file is empty")
    records = _entries_of(text)
    kinds = [entry.fields.get("kind") for entry in records.entries]
    has_operations = any("op" in entry.fields for entry in records.entries)
    if any(kinds) and not has_operations and not any(map(is_outcome, kinds)):
        for entry in records.entries:
            entry.fields["op"] = entry.fields.pop("kind", None)  # a type such as `read`
    return records


def _entries_of(text: str) -> Records:
    try:
        found = _maps(text) or read_log(text) or read_table(text)
        if found is not None:
            return found
        raise FileError(
            "no history that is known here: neither EDN, JSON nor a log of Jepsen, and no row "
            "names columns such as client, op, value, invoked, returned and result"
        )
    except FileError:
        for maps, log in rejoined(text):
            with suppress(FileError):
                found = _maps(maps) or read_log(log)
                if found is not None:
                    return found
        raise


def _maps(text: str) -> Records | None:
    """The entries of EDN or JSON; None where the text begins as neither."""
    start = _ASIDE.match(text)
    at = start.end() if start else 0
    first = _FIRST_KEY.search(text, at)
    if first is None or not text.startswith(("{", "[", "(", "#_"), at):
        return None
    is_edn = first[1] == ":"
    return _of_maps(read_edn(text) if is_edn else read_json(text), in_order=is_edn)


def _of_maps(values: Sequence[Any], *, in_order: bool) -> Records:
    """The entries of EDN or JSON: maps, or one list of them."""
    while len(values) == 1 and isinstance(values[0], tuple | list):
        values = values[0]
    for number, each in enumerate(values, 1):
        if not isinstance(each, Map):
            raise FileError(f"entry {number} is {each!r:.60}, and no map with the fields of a call")
    distinct = dict.fromkeys(name for each in values for name in each)
    plain = {name: plain_name(str(name)) for name in distinct}
    fields, units = fields_of(dict.fromkeys(plain.values()), 1)
    names = {name: fields[each] for name, each in plain.items() if each in fields}
    entries = [
        Record(each.line, {names[name]: value for name, value in each.items() if name in names})
        for each in values
    ]
    if in_order:
        units.setdefault("time", "ns")  # as Jepsen counts
    return Records(entries, in_order=in_order, units=units)
