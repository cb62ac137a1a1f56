"""Converts between PostgreSQL's text format and Python's values, for `world[name].query`."""

from __future__ import annotations

import datetime as dt
import json
import re
from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any
from uuid import UUID  # noqa: TID251 - it only parses

_ARRAY_TOKEN = re.compile(r'[{}]|"(?:[^"\\]|\\.)*"|[^{},]+', re.DOTALL)
_INTERVAL = re.compile(r"(?:([+-]?\d+) days? ?)?(?:([+-]?)(\d+):(\d+):([\d.]+))?")


def _interval(text: str) -> dt.timedelta:
    if not (match := _INTERVAL.fullmatch(text)):
        raise ValueError("months and years have no fixed length")
    days, sign, *parts = match.groups("0")
    hours, minutes, seconds = map(float, parts)
    time = dt.timedelta(hours=hours, minutes=minutes, seconds=seconds)
    return dt.timedelta(int(days)) + (-time if sign == "-" else time)


def _array(item: int, text: str) -> Any:
    stack: list[list[Any]] = [[]]
    for token in _ARRAY_TOKEN.findall(text[text.index("{") :]):
        if token == "{":
            stack[-1].append(inner := list[Any]())
            stack.append(inner)
        elif token == "}":
            stack.pop()
        else:
            plain = re.sub(r"\\(.)", r"\1", token[1:-1]) if token[0] == '"' else token
            stack[-1].append(None if token == "NULL" else decoded(item, plain.encode()))
    return stack[0][0]


# By the OID of a type and of its array, as in pg_type.dat.
_TYPES: dict[tuple[int, int], Callable[[str], Any]] = {
    (16, 1000): "t".__eq__,
    (17, 1001): lambda text: bytes.fromhex(text[2:]),
    **dict.fromkeys([(20, 1016), (21, 1005), (23, 1007), (26, 1028)], int),
    **dict.fromkeys([(19, 1003), (25, 1009), (1042, 1014), (1043, 1015)], str),
    **dict.fromkeys([(114, 199), (3802, 3807)], json.loads),
    **dict.fromkeys([(700, 1021), (701, 1022)], float),
    **dict.fromkeys([(1114, 1115), (1184, 1185)], dt.datetime.fromisoformat),
    (1082, 1182): dt.date.fromisoformat,
    (1083, 1183): dt.time.fromisoformat,
    (1186, 1187): _interval,
    (1700, 1231): Decimal,
    (2950, 2951): UUID,
}
_DECODERS = {item: decode for (item, _), decode in _TYPES.items()}
_DECODERS |= {array: partial(_array, item) for item, array in _TYPES}


def decoded(oid: int, data: bytes | None) -> Any:
    """Parse `data`, in text format, as the type `oid`.

    A value that Python cannot represent, such as 'infinity', stays text.
    """
    if data is None:
        return None
    try:
        return _DECODERS.get(oid, str)(data.decode())
    except ValueError:
        return data.decode()


def encoded(value: Any) -> bytes | None:
    """Return the query parameter `value` in PostgreSQL's text format."""
    if isinstance(value, bytes):
        return b"\\x" + value.hex().encode()
    if isinstance(value, list | tuple):
        items = (encoded(each) for each in value)
        quoted = (
            b"NULL" if x is None else b'"%b"' % re.sub(rb'["\\]', rb"\\\g<0>", x) for x in items
        )
        return b"{%b}" % b",".join(quoted)
    text = json.dumps(value) if isinstance(value, dict) else str(value)
    return None if value is None else text.encode()
