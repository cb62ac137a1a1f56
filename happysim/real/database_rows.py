"""Reads a node's durable fields by verifying and replaying the rows of its database.

Format 2 has one row for each write: `[layouts, edits]` as JSON, with a checksum that continues that
of the row before. The first row sets all fields. Format 1 has one row for each edit of one field,
without names for the fields of dataclasses.
"""

from __future__ import annotations

import json
import sqlite3
import zlib
from typing import Any, NamedTuple

from happysim.real.commit_file import Commit
from happysim.real.schema_migration import Layouts


class DamageError(Exception):
    """A file is corrupt. The argument describes the symptom."""


class Stored(NamedTuple):
    """The contents of a node's database.

    It has the durable fields as JSON, the field names of each stored class (`layouts`), and the
    number and checksum of each write (`commits`).
    """

    fields: dict[str, Any]
    layouts: Layouts
    commits: list[Commit]


def chained(number: int, data: bytes, before: int) -> Commit:
    """Return the `Commit` of row `number`, whose checksum covers `data` and all earlier rows.

    `before` is the checksum of the previous row, or 0.
    """
    return Commit(number, zlib.crc32(data, zlib.crc32(b"%d " % number, before)))


def read_format_2(database: sqlite3.Connection) -> Stored:
    """Replay the writes in a format 2 `database`. Raises `DamageError` on a bad checksum."""
    stored, before = Stored({}, {}, []), 0
    query = "SELECT number, CAST(data AS BLOB), checksum FROM writes ORDER BY number"
    for number, data, checksum in database.execute(query).fetchall():
        if type(number) is not int or chained(number, data or b"", before).checksum != checksum:
            raise DamageError(f"the checksum of write {number} is wrong")
        layouts, edits = json.loads(data)
        stored.layouts.update(layouts)
        for edit in edits:
            _apply(stored.fields, *edit)
        stored.commits.append(Commit(number, checksum))
        before = checksum
    return stored


def read_format_1(database: sqlite3.Connection) -> Stored:
    """Replay the edits in a format 1 `database`, the older format with a row per edit.

    Raises `DamageError` if a checksum is wrong or an edit is missing.
    """
    stored = Stored({}, {}, [])
    query = "SELECT CAST(field AS BLOB), CAST(edit AS BLOB), checksum FROM edits ORDER BY number"
    for field, data, checksum in database.execute(query).fetchall():
        name = (field or b"").decode(errors="replace")
        if zlib.crc32(b"%s %s" % (field or b"", data or b"")) != checksum:
            raise DamageError(f"the checksum of the field {name} is wrong")
        path, start, parts = json.loads(data)
        try:
            _apply(stored.fields, [name, *path], start, None, parts)
        except (LookupError, TypeError):
            raise DamageError(f"an edit of the field {name} is missing") from None
    return stored


def _apply(
    fields: dict[str, Any], path: list[Any], start: int | None, stop: int | None, parts: list[Any]
) -> None:
    holder: Any = fields
    for step in path[:-1]:
        holder = holder[step]
    if start is None:
        holder[path[-1]] = parts[0]
    else:
        holder[path[-1]][start:stop] = parts
