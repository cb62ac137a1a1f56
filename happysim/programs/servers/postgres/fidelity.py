"""Infers from the words of SQL what it may write or lock, and whether it is emulated exactly.

A false match only adds a note to the verdict.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from happysim.programs.fidelity import postgres as rows

_FLAGS = re.IGNORECASE | re.DOTALL
_NOT_CODE = re.compile(
    r"--[^\n]*|/\*.*?\*/|(?<!\w)e'(?:\\.|''|[^'\\])*'|'[^']*'|\"[^\"]*\""
    r"|(?<![\w$])(\$(?:[a-z_]\w*)?\$).*?\1",
    _FLAGS,
)
_FIRST_WORD = re.compile(r"[\s(]*(\w+)")
_WORD, _CALL = re.compile(r"\w+"), re.compile(r"\b(\w+)\s*\(")
_SETTING = re.compile(r"\s*(?:set|show|reset)\s+(?:(?:local|session)\s+)?([\w.]+)")
_SETTING_BY_NAME = re.compile(r"\b(?:set_config|current_setting)\s*\(\s*'([^']+)'", _FLAGS)
# The words that follow SET or SHOW in their other forms.
_SYNTAX = frozenset({"all", "characteristics", "constraints", "names", "schema", "time"})
_SYNTAX |= {"transaction", "role", "authorization"}
_OF_SYSTEM = re.compile(r"(pg|txid|inet_(client|server))_\w+|current_(database|query)")
_NO_TABLE = re.compile(r"\bdistinct\s+from\b|\b(extract|substring|trim)\s*\([^()]*?\bfrom\b")
_QUERY = re.compile(
    r"\b(from|insert\s+into|update\s+\S+.*\bset|merge\s+into)\b|^\s*table\b", _FLAGS
)
_WRITE = re.compile(
    r"\b(insert|update|delete|merge|truncate|create|alter|drop|execute|for\s+(key\s+)?share"
    r"|\w+_xact_lock\w*)\b"
)
_COMMIT = re.compile(r"(^|;|\b(begin|then|else|loop))\s*(commit|rollback)\b")
_COPY_IN = re.compile(r"\bcopy\b[^;]*\bfrom\s+stdin\b")
_UNCOUNTED = re.compile(r"\b(with|do\s+update|\w+_xact_lock\w*)\b")
_ROWS = re.compile(r"\binsert\b.*(\)\s*,\s*\(|\bunnest\b|\bfrom\b)", _FLAGS)
_DML = frozenset({"select", "insert", "update", "delete", "merge"})
_QUERIES = _DML | {"with", "table"}
_ENDS = frozenset({"commit", "end", "rollback", "abort"})
_CONTROL = _ENDS | {"begin", "start", "savepoint", "release", "copy", "discard", "prepare"}


class Features(NamedTuple):
    """Facts about a request's locks, writes and approximations, inferred from its SQL text.

    Attributes:
        notes: The approximations in it.
        may_write: Whether it may write, or take a lock that lasts until its commit.
        fits_transaction: Whether it would do the same between BEGIN and COMMIT.
        counts_its_rows: Whether its command tags count all rows that it writes or locks.
        lists_rows: Whether it may try to insert several rows.
        copies_in: Whether it is a `COPY FROM`.
    """

    notes: tuple[str, ...]
    may_write: bool
    fits_transaction: bool
    counts_its_rows: bool
    lists_rows: bool
    copies_in: bool


def features_of(sql: str, definitions: str, volatile: Mapping[str, str]) -> Features:
    """Return what the text of `sql` reveals about its locks, writes and approximations.

    `definitions` is the source of the functions, views and triggers that it may use. `volatile` has
    the body of each volatile function, or "" if that is not written in SQL.
    """
    code = _code(sql)
    statements = [(m[1], each) for each in code.split(";") if (m := _FIRST_WORD.match(each))]
    kinds = {kind for kind, _ in statements}
    blocks = [_code(m[0].strip("$'")) for m in _NOT_CODE.finditer(sql) if "do" in kinds]
    everything = ";".join([code, *blocks, _code(definitions)])
    called = set(_CALL.findall(everything))
    bodies = [*blocks, *(_code(volatile[each]) for each in sorted(called) if volatile.get(each))]
    queries = sum(_count_queries(text) for kind, text in statements if kind in _QUERIES)
    queries += sum(_count_queries(each) * (2 if "loop" in each else 1) for each in bodies)
    may_write = any(_WRITE.search(each) for each in (code, *bodies))
    commits = bool(kinds & _ENDS) or any(map(_COMMIT.search, bodies))

    unknown = [each.upper() for each in sorted(kinds) if each not in rows.STATEMENTS.names]
    if "concurrently" in _WORD.findall(code):
        unknown.append("CONCURRENTLY")
    fits_transaction = not (unknown or commits or kinds & _CONTROL)
    unknown += _unknown_settings(statements, f"{sql};{definitions}")
    unknown += [f"{each}()" for each in sorted(called) if _is_unknown(each, volatile)]
    notes = [rows.UNKNOWN.note(each) for each in unknown]
    words = set(_WORD.findall(everything))
    notes += [rows.INTERNALS.note(each) for each in rows.INTERNALS.names if each in words]
    if not called.isdisjoint(rows.TRANSACTION_IDS.names):
        notes.append(rows.TRANSACTION_IDS.note())
    if queries > 1:
        notes.append(rows.SEVERAL.note())
    if queries > 0 and any(name.startswith("pg_try_advisory") for name in called):
        notes.append(rows.TRIED_LOCK.note())
    if may_write and commits and queries > 0:
        notes.append(rows.JOINT_COMMIT.note())
    return Features(
        tuple(notes),
        may_write,
        fits_transaction,
        counts_its_rows=kinds <= _DML and not bodies and not _UNCOUNTED.search(code),
        lists_rows=bool(_ROWS.search(code)),
        copies_in=bool(_COPY_IN.search(code)),
    )


def _code(sql: str) -> str:
    """Return `sql` in lower case, without comments, strings, and the quotes around names."""

    def blank(match: re.Match[str]) -> str:
        return re.sub(r"\W", "_", match[0][1:-1]) if match[0][0] == '"' else " "

    return _NOT_CODE.sub(blank, sql).lower()


def _count_queries(code: str) -> int:
    return sum(bool(_QUERY.search(each)) for each in _NO_TABLE.sub("", code).split(";"))


def _unknown_settings(statements: list[tuple[str, str]], text: str) -> Iterator[str]:
    names = {match[1] for _, each in statements if (match := _SETTING.match(each))} - _SYNTAX
    names |= {each.lower() for each in _SETTING_BY_NAME.findall(text)}
    return (each for each in sorted(names) if "." not in each and each not in rows.SETTINGS.names)


def _is_unknown(function: str, volatile: Mapping[str, str]) -> bool:
    """Return whether `function` is a volatile or system SQL function not listed as exact.

    The result is False for `random()`, and for transaction IDs, which add their own notes.
    """
    if function in rows.TRANSACTION_IDS.names:
        return False
    if function in rows.FUNCTIONS.names or function == "random" or volatile.get(function):
        return False
    return function in volatile or bool(_OF_SYSTEM.fullmatch(function))
