"""Infers from the words of a query without ORDER BY whether the order of a scan decides its result.

A false match only turns a proof into a sample.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable

from happysim.programs.net import postgres_wire as wire

# The clauses and functions that take some rows, or that combine rows in their order.
_FOLLOWS_SCAN = re.compile(
    r"\b(limit|offset|fetch\s+(first|next)|distinct\s+on)\b|\b(\w+_agg|xmlagg|over)\s*\("
)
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
    return bool(_FOLLOWS_SCAN.search(_code(sql)))


def has_one_result(sql: str, keys: Iterable[Collection[str]]) -> bool:
    """Return whether `sql` surely has one result, given the unique `keys` of its only table."""
    code = _code(sql)
    if len(_QUERY.findall(code)) != (2 if _EXISTS.match(code) else 1):
        return False
    if _EXISTS.match(code) or (_ONE_VALUE.match(code) and not re.search(r"\bgroup\b", code)):
        return True
    condition = code.partition(" where ")[2]
    fixed = set(re.findall(r"(\w+) ?= ?[$'\d]", condition))
    return not _WIDENS.search(code) and any(map(fixed.issuperset, keys))


def has_found_row(messages: list[wire.Message]) -> bool:
    """Return whether a statement with the reply `messages` has returned or changed a row."""
    return any(
        kind == wire.ROW or (kind == wire.COMPLETE and re.search(rb" [1-9]\d*\0", body))
        for kind, body in messages
    )


def _code(sql: str) -> str:
    return " ".join(_LITERAL.sub("''", sql).replace('"', "").lower().split())
