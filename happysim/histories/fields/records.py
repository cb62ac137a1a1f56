"""Chooses the columns of a table that make up a history."""

from __future__ import annotations

from collections.abc import Mapping

from happysim.histories.fields.columns import FIELDS, field_of, fields_of, plain_name
from happysim.histories.fields.outcome_words import STATUSES, word_of
from happysim.histories.fields.status_codes import find_statuses
from happysim.histories.recording import FAIL, INFO, INVOKE, OK, FileError, Records, Table
from happysim.spec.linearizability.limits import Limits

_JEPSEN = {
    "process": "client", "type": "kind", "f": "op", "value": "value", "time": "time",
    "index": "index", "final": "final",
}  # fmt: skip
# Fields that other tools add to Jepsen's. They are used only for data that `value` lacks.
_BESIDE_JEPSEN = ("key", "expected", "update", "result", "time")
_CANDIDATES_MAX = 4


def records_of(table: Table, named: Mapping[str, str], limits: Limits) -> Records:
    """Assign the columns of `table` to the fields of a call, such as `client` and `op`.

    `named` maps fields to the headings that the user chose. The others are inferred.
    """
    for field, heading in named.items():
        if field not in FIELDS:
            raise FileError(f"there is no field {field!r}; the fields are {', '.join(FIELDS)}")
        if heading and heading not in table.columns:
            there = ", ".join(map(repr, table.headings[:30]))
            raise FileError(f"there is no column {heading!r}; the file has {there}")
    rest = [each for each in table.headings if each not in named.values()]
    jepsen = _jepsen_fields(table, rest)
    found = jepsen or fields_of(rest, table.header_line, without=named)
    headings = {field: heading for field, heading in (found | dict(named)).items() if heading}
    if not table.lines:
        raise FileError("no calls: there is nothing below the names of the columns")
    units = {}
    for field, heading in headings.items():
        _, _, unit = field_of(heading) or ("", 0, "")
        if unit := table.units.get(heading) or unit:
            units[field] = unit
    columns = {field: table.columns[heading] for field, heading in headings.items()}
    records = Records(table, headings, columns, table.lines, units, bool(jepsen), limits, named)
    if "kind" in columns and "kind" not in named:
        _reconsider_kind(records)
    if not jepsen:
        find_statuses(records)
    return records


def _jepsen_fields(table: Table, headings: list[str]) -> dict[str, str]:
    """Map fields to `headings` if `table` follows Jepsen's schema; otherwise return {}."""
    found: dict[str, str] = {}
    for heading in headings:
        field = _JEPSEN.get(plain_name(heading))
        if field and (field not in found or heading in _JEPSEN):
            found[field] = heading
    others = [(*meaning[:2], each) for each in headings if (meaning := field_of(each))]
    # If the client, operation or value has a non-Jepsen heading, this is another schema.
    if {"client", "op", "value"} & {field for field, _, _ in others} - found.keys():
        return {}
    types = set(map(word_of, set(table.columns[found["kind"]]))) if "kind" in found else set()
    is_events = INVOKE in types or (table.in_order and not any(x[0] == "invoked" for x in others))
    if not (types and is_events and types <= {INVOKE, OK, FAIL, INFO}):
        return {}
    for field, _, heading in sorted(others):
        # In EDN only the exact names count, such as Porcupine's `:key`.
        is_meant = not table.in_order or heading in (field, "new")
        if field in _BESIDE_JEPSEN and is_meant:
            found.setdefault(field, heading)
    return found


def _reconsider_kind(records: Records) -> None:
    """Reassign a `type` or `status` column whose cells are not event types such as `invoke`.

    It becomes the field `ok` if it has booleans, or `op` if it seems to have operation names.
    """
    words = set(map(word_of, set(records.columns["kind"]))) - {""}
    if words and words <= {"true", "false", "yes", "no"}:
        records.rename("kind", "ok")
    elif words and "op" not in records.columns and words.isdisjoint(STATUSES):
        records.rename("kind", "op")


def ignored_headings(records: Records) -> list[str]:
    """Return the headings that have no effect on the history."""
    return [each for each in records.table.headings if each not in records.headings.values()]


def possible_keys(records: Records) -> list[str]:
    """Return the headings of unknown meaning whose cells look like keys: present and repeated."""
    if records.is_jepsen and not records.table.is_text:
        return []
    found = []
    for heading in ignored_headings(records):
        cells = set(records.table.columns.get(heading, ()))
        is_repeated = 1 < len(cells) < len(records.lines) and cells.isdisjoint((None, ""))
        if is_repeated and field_of(heading) is None:
            found.append(heading)
    return found[:_CANDIDATES_MAX]
