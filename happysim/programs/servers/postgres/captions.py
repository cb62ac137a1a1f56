"""Requests and replies as one line of text each. Saved traces contain these."""

from __future__ import annotations

import datetime as dt
import re
import struct
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from uuid import UUID  # noqa: TID251 - it only parses

from happysim.programs.net import postgres_wire as wire
from happysim.programs.net.postgres_wire import Bind, Parse

_SQL_MAX, _VALUE_MAX, _ROWS_MAX = 240, 60, 3
_NUMBER = re.compile(r"-?\d+(\.\d+)?")
# The start of a comment, or else text in which none can start.
_TOKEN = re.compile(
    rb"--[^\r\n]*|/\*|[eE]'(?:\\.|''|[^'\\])*'|'[^']*'|\"[^\"]*\""
    rb"|(\$(?:[A-Za-z_]\w*)?\$).*?\1|[A-Za-z_][\w$]*",
    re.DOTALL,
)
_COMMENT_EDGE = re.compile(rb"/\*|\*/")
_TEXT_TYPES = (19, 25, 1042, 1043)
_WITHOUT_SQL = {
    wire.TERMINATE: "disconnect",
    wire.CLOSE: "close a statement",
    wire.EXECUTE: "fetch rows",
    wire.COPY_FAIL: "abort COPY",
    wire.CALL: "call a function",
}


def _integer(data: bytes) -> str:
    return str(int.from_bytes(data, signed=True))


def _timestamp(data: bytes) -> str:
    return f"'{dt.datetime(2000, 1, 1) + dt.timedelta(microseconds=int(_integer(data)))}'"


# By the OID of a type: how its binary format is shown.
_BINARY: dict[int, Callable[[bytes], str]] = {
    16: lambda data: "true" if any(data) else "false",
    **dict.fromkeys((20, 21, 23), _integer),
    701: lambda data: repr(struct.unpack("!d", data)[0]),
    1082: lambda data: f"'{dt.date(2000, 1, 1) + dt.timedelta(int(_integer(data)))}'",
    **dict.fromkeys((1114, 1184), _timestamp),
    2950: lambda data: f"'{UUID(bytes=data)}'",
    3802: lambda data: _value(data[1:], 25, False),
}
# By the length of a value that is not text: its likely type.
_GUESSES = {1: 16, 2: 21, 4: 23, 8: 20, 16: 2950}


def _cut(text: str, most: int) -> str:
    return text if len(text) <= most else f"{text[: most - 3]}..."


def _value(data: bytes | None, oid: int, is_binary: int) -> str:
    if data is None:
        return "NULL"
    text = data[: 4 * _VALUE_MAX].decode(errors="surrogateescape")
    is_text = " ".join(text.split())[:_VALUE_MAX].isprintable()
    oid = oid or (0 if is_text else _GUESSES.get(len(data), 0))
    if (is_binary or not is_text) and oid in _BINARY:
        with suppress(OverflowError, ValueError, struct.error):
            return _BINARY[oid](data)
    if not is_text:
        return f"'\\x{_cut(data[:_VALUE_MAX].hex(), _VALUE_MAX)}'"
    text = _cut(" ".join(text.split()), _VALUE_MAX).replace("'", "''")
    return text if _NUMBER.fullmatch(text) and oid not in _TEXT_TYPES else f"'{text}'"


def _values(row: wire.Row, types: Sequence[int], formats: Sequence[int]) -> Iterator[str]:
    for at, each in enumerate(row):
        yield _value(each, types[at] if at < len(types) else 0, at < len(formats) and formats[at])


def _sql(data: bytes, most: int = _SQL_MAX) -> str:
    return _cut(" ".join(data.decode(errors="replace").split()), most).rstrip("; ")


def _statement(sql: bytes, most: int) -> str:
    """Return `sql` on one line of at most `most` characters, without its comments.

    On one line, a comment would hide the rest of the statement.
    """
    kept, start, at = [], 0, 0
    while token := _TOKEN.search(sql, at):
        at = token.end()
        if token[0] == b"/*":
            depth = 1
            while depth and (edge := _COMMENT_EDGE.search(sql, at)):
                depth, at = depth + (1 if edge[0] == b"/*" else -1), edge.end()
            if depth:
                break
        if token[0].startswith((b"--", b"/*")):
            kept.append(sql[start : token.start()])
            start = at
    return _sql(b" ".join([*kept, sql[start:]]), most) or _sql(sql, most)


def of_request(request: bytes) -> str:
    """Return the SQL of `request`, with its parameters."""
    return "; ".join(statements_of(request, _SQL_MAX))


def statements_of(request: bytes, most: int = sys.maxsize) -> list[str]:
    """Return each statement of `request` with its parameters, both cut to `most` characters."""
    if wire.is_first(request):
        return ["cancel the statement" if request[4:8] == wire.CANCEL_CODE else "connect"]
    found = list(wire.messages(request))
    texts, parsed = [], dict[bytes, Parse]()
    for kind, body in found:
        if kind in (wire.QUERY, wire.DEFERRED):
            texts.append(_statement(body[:-1], most) or "ping (an empty query)")
        elif kind in (wire.PARSE, wire.REMINDER):
            statement = Parse.of(body)
            parsed[statement.name] = statement
        elif kind == wire.BIND:
            name, row, formats = Bind.of(body)
            statement = parsed.get(name, Parse(name, b"EXECUTE " + name))
            values = enumerate(_values(row, statement.types, formats), 1)
            shown = _cut(", ".join(f"${at} = {each}" for at, each in values), most)
            texts.append(_statement(statement.sql, most) + (shown and f" [{shown}]"))
    texts = texts or [f"prepare {_statement(each.sql, most)}" for each in parsed.values()]
    if any(kind == wire.COPY_DONE for kind, _ in found):
        size = sum(len(body) for kind, body in found if kind == wire.COPY_DATA)
        texts.append(f"COPY data, {size} bytes")
    others = (_WITHOUT_SQL[kind] for kind, _ in found if kind in _WITHOUT_SQL)
    return texts or [next(others, "sync")]


def of_reply(reply: bytes) -> str:
    """Return the rows, command tags, errors and notifications in `reply`."""
    texts, rows = [], list[bytes]()
    columns: list[tuple[int, int, int]] = []
    for kind, body in wire.messages(reply):
        if kind == wire.COLUMNS:
            columns = wire.columns_of(body)
        elif kind == wire.ROW:
            rows.append(body)
        elif kind == wire.COMPLETE:
            tag = _sql(body[:-1])
            texts.append(_rows(rows, columns) or ("no rows" if tag == "SELECT 0" else tag))
            rows = []
        elif kind == wire.ERROR:
            fields = wire.fields_of(body)
            texts.append(_sql(b"%b %b: %b" % (fields[b"S"], fields[b"C"], fields[b"M"])))
        elif kind == wire.NOTIFY:
            channel, payload, _ = body[4:].split(b"\0")
            texts.append(f"NOTIFY {_sql(channel)}, {_value(payload, 25, False)}")
        elif kind == wire.COPY_IN:
            texts.append("ready for COPY data")
    return "; ".join([*texts, _rows(rows, columns)] if rows else texts) or "ok"


def _rows(rows: list[bytes], columns: list[tuple[int, int, int]]) -> str:
    types, formats = [each[1] for each in columns], [each[2] for each in columns]
    shown = (", ".join(_values(wire.row_of(each), types, formats)) for each in rows[:_ROWS_MAX])
    more = f", ... ({len(rows)} rows)" if len(rows) > _ROWS_MAX else ""
    return _cut(", ".join(f"({each})" for each in shown), _SQL_MAX) + more
