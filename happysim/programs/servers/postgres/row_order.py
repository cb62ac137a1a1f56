"""Infers from the words of a query whether the order of a scan decides its result.

A false match only turns a proof into a sample.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator

from happysim.programs.net import postgres_wire as wire

# The clauses and functions that take some rows, or that combine rows in their order.
_FOLLOWS_SCAN = re.compile(
    r"\b(limit|offset|fetch\s+(first|next)|distinct\s+on)\b|\b(\w+_agg|xmlagg|over)\s*\("
)
# If several rows of the other table match, it uses any one of them.
_JOINED_UPDATE = re.compile(r"\bupdate\b[^;]*\bset\b[^;]*(?<!distinct )\bfrom\b")
_ORDER_BY = re.compile(r"\border by\b(.*?)(?=\b(?:limit|offset|fetch|for)\b|;|$)")
_GROUP_BY = re.compile(r"\bgroup by\b(.*?)\b(?:having|order by)\b")
_RESULT = re.compile(r"^select (?:distinct )?(.*?) from\b")
_QUALIFIER = re.compile(r"\w+\.")
_COLUMN = re.compile(r"\w+|\*")
_INNERMOST = re.compile(r"\(([^()]*)\)")
_LITERAL = re.compile(r"'[^']*'")
_QUERY = re.compile(r"\b(select|delete|(?<!for )(?<!key )update)\b")
_WIDENS = re.compile(r"\b(or|not|case|join|using|group)\b")
_SUMMARY = r"(count|sum|min|max|avg)\([^()]*\)"
# All rows give the same result, or all are combined into one whatever their order.
_ONE_VALUE = re.compile(
    rf"\s*select\s+(\d+|{_SUMMARY}|coalesce\({_SUMMARY},\s*\d+\))(\s+as\s+\w+)?\s+from\b"
)
_EXISTS = re.compile(r"\s*select\s+exists\s*\(\s*select\b")


def follows_scan(sql: str) -> bool:
    """Return whether `sql` has a clause or a function whose result follows the order of rows."""
    code = _code(sql)
    return bool(_FOLLOWS_SCAN.search(code)) or any(map(_JOINED_UPDATE.search, _levels(code)))


def orders_by_key(sql: str, keys: Iterable[Collection[str]]) -> bool:
    """Return whether the `ORDER BY` of `sql` leaves no ties between different rows.

    It must name all columns of one of the unique `keys`, of the result, or of the `GROUP BY`,
    except those that `WHERE` fixes.
    """
    code = _code(sql)
    levels = list(_levels(code))
    clauses = [match[1] for level in levels for match in _ORDER_BY.finditer(level)]
    ordered = set(_COLUMN.findall(_QUALIFIER.sub("", " ".join(clauses))))
    if len(_QUERY.findall(code)) == 1 and not _WIDENS.search(code):
        ordered |= _fixed_columns(code)
    outermost = _QUALIFIER.sub("", levels[-1])
    lists = (found for pattern in (_RESULT, _GROUP_BY) for found in pattern.findall(outermost))
    return any(key and ordered.issuperset(key) for key in (*keys, *map(_COLUMN.findall, lists)))


def _levels(code: str) -> Iterator[str]:
    """Yield the text in each pair of parentheses, and then the rest, all without inner pairs."""
    while inner := _INNERMOST.findall(code):
        yield from inner
        code = _INNERMOST.sub(" ", code)
    yield code


def has_one_result(sql: str, keys: Iterable[Collection[str]]) -> bool:
    """Return whether `sql` surely has one result, given the unique `keys` of its only table."""
    code = _code(sql)
    if len(_QUERY.findall(code)) != (2 if _EXISTS.match(code) else 1):
        return False
    if _EXISTS.match(code) or (_ONE_VALUE.match(code) and not re.search(r"\bgroup\b", code)):
        return True
    return not _WIDENS.search(code) and any(map(_fixed_columns(code).issuperset, keys))


def _fixed_columns(code: str) -> set[str]:
    """Return the columns that the `WHERE` of `code` compares with a constant."""
    return set(re.findall(r"(\w+) ?= ?[$'\d]", code.partition(" where ")[2]))


def has_found_row(messages: list[wire.Message]) -> bool:
    """Return whether a statement with the reply `messages` has returned or changed a row."""
    return any(
        kind == wire.ROW or (kind == wire.COMPLETE and re.search(rb" [1-9]\d*\0", body))
        for kind, body in messages
    )


def _code(sql: str) -> str:
    return " ".join(_LITERAL.sub("''", sql).replace('"', "").lower().split())
