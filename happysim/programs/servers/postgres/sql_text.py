"""Infers from the words of a statement how it may behave, such as by reading the clock.

The server decides what the statement really does, so a false match only costs time. The text that
is searched includes the parameters, and the definitions of the functions, views, triggers and
defaults that the statement may use.
"""

from __future__ import annotations

import enum
import re
from functools import lru_cache
from typing import NamedTuple

from happysim.programs.fidelity.postgres import ALWAYS_REJECTED, REJECTED_IN_USE
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.postgres.row_order import follows_scan

TIMEOUTS = (
    *("deadlock_timeout", "lock_timeout", "statement_timeout"),
    *("idle_in_transaction_session_timeout", "idle_session_timeout"),
)
_FLAGS = re.IGNORECASE | re.DOTALL
WORD = re.compile(r"\w+")
WRITES = re.compile(r"\b(insert|update|delete|merge|copy|truncate|commit|alter)\b", _FLAGS)
CLOCK = re.compile(
    r"\b(now|today|tomorrow|yesterday|current_(date|time|timestamp)|localtime(stamp)?|timeofday"
    r"|(clock|statement|transaction)_timestamp|age\s*(?=\()|pg_sleep\w*|moddatetime)\b",
    _FLAGS,
)
_START = r"(?:^|[;'$]|\b(?:begin|then|else|loop)\b)(?:\s|--[^\n]*\n|/\*.*?\*/)*"
_SESSION = re.compile(
    rf"{_START}(set(?!\s+(transaction|constraints)\b)|reset|prepare|deallocate|discard)\b"
    r"|\b(listen|set_config|pg_settings|with\s+hold|pg_(try_)?advisory_lock\w*)\b",
    _FLAGS,
)
_CUSTOM_SETTING = re.compile(r"(?:\bset\s+(?:local\s+|session\s+)?|')\"?(\w+\"?\.[\w.\"]+)", _FLAGS)
_DURATION = re.compile(
    rf"\b({'|'.join(TIMEOUTS)})\W+(?:to\W+)?(\d+(?:\.\d*)?)\s*(us|ms|s|min|h|d)?\b", _FLAGS
)
_MICROSECONDS = {"us": 1, "ms": 10**3, "s": 10**6, "min": 6e7, "h": 36e8, "d": 864e8, "": 10**3}
# Event triggers do not see these.
_SHARED_DDL = re.compile(
    r"\b(create|alter|drop)\s+(role|user|group|database|event\s+trigger|tablespace)\b"
    rf"|{_START}(analy[sz]e|vacuum|cluster|reindex|reassign|grant|revoke)\b",
    _FLAGS,
)
_DEFINITION = re.compile(r"\bcreate\s+(or\s+replace\s+)?(function|procedure|view)\b", _FLAGS)
BEGIN = re.compile(r"\s*(begin|start\s+transaction)[a-z\s,]*;?\s*", _FLAGS)
SELECT = re.compile(r"\s*select\b", _FLAGS)
CONSTANT = re.compile(r"\s*(select|show)\b(?!.*\b(from|table)\b)", _FLAGS)
_READ = re.compile(r"\s*(select|show|commit|rollback|savepoint|release)\b[^;]*;?\s*", _FLAGS)
_SYSTEM_TABLE = re.compile(r"\b(information_schema|(from|join)\s+(pg_catalog\.)?pg_\w+)\b", _FLAGS)
_ORDERED = re.compile(r"\border\s+by\b", _FLAGS)
_INSERT = re.compile(r"\s*insert\b", _FLAGS)
_NOT_READ = re.compile(r"\b(for|into|chain|prepared)\b", _FLAGS)

_ALWAYS, _IN_USE = (
    [(re.compile(row.pattern, _FLAGS), row.text) for row in each]
    for each in (ALWAYS_REJECTED, REJECTED_IN_USE)
)
_LITERAL = re.compile(r"'[^']*'")


class Isolation(enum.IntEnum):
    """A transaction isolation level. Under stronger ones, a read keeps a snapshot or locks."""

    READ_COMMITTED = 0
    REPEATABLE_READ = 1
    SERIALIZABLE = 2


def isolation_in(text: str) -> Isolation:
    """Return the strongest isolation level that `text` names."""
    lower = text.lower()
    if "serializable" in lower:
        return Isolation.SERIALIZABLE
    return Isolation.REPEATABLE_READ if "repeatable" in lower else Isolation.READ_COMMITTED


class Traits(NamedTuple):
    """The possible effects of a request, inferred from its text.

    `timeouts` are the values that it may set, in microseconds.
    """

    reads_clock: bool
    changes_session: bool
    changes_cluster: bool
    listens: bool
    is_read: bool
    # Whether the order of its rows may depend on the DDL of earlier runs.
    is_unordered: bool
    # Whether SQL leaves the order of its rows open, if they come from a table.
    lacks_order: bool
    # Whether it has an `ORDER BY`.
    is_sorted: bool
    # Whether it takes only some of its rows, or combines them in their order.
    follows_scan: bool
    isolation: Isolation
    custom_settings: frozenset[str]
    timeouts: frozenset[tuple[str, int]]
    # The timeouts that it names without a value that could be read.
    unread_timeouts: frozenset[str]


@lru_cache(maxsize=4096)
def traits_of(sql: str, values: str, definitions: str) -> Traits:
    """Infer the possible effects of `sql`, such as a clock reading, from its text.

    `values` are its parameters, and `definitions` is the source of the functions, views and
    triggers that it may use. Raises `ServerError` if it uses a feature that cannot be checked.
    """
    text, lower = f"{sql};{definitions};{values}", f"{sql} {definitions} {values}".lower()
    # A string is data, unless it is the body of a function or a block.
    code = sql if "$$" in sql or sql.lstrip()[:2].lower() == "do" else _LITERAL.sub("''", sql)
    _reject(code, _ALWAYS)
    _reject(definitions, _ALWAYS)
    if not _DEFINITION.search(sql):
        _reject(f"{code};{definitions}", _IN_USE)
    changes_session = bool(_SESSION.search(f"{sql};{definitions}"))
    names = _CUSTOM_SETTING.findall(text) if changes_session else ()
    timeouts = frozenset(
        (name.lower(), microseconds(number, unit)) for name, number, unit in _DURATION.findall(text)
    )
    named = {each for each in TIMEOUTS if each in lower and changes_session}
    return Traits(
        reads_clock=bool(CLOCK.search(text)),
        changes_session=changes_session,
        changes_cluster=bool(_SHARED_DDL.search(f"{code};{definitions}")),
        listens=changes_session and "listen" in WORD.findall(lower),
        is_read=not definitions and _is_read(sql),
        is_unordered=bool(_SYSTEM_TABLE.search(code)) and not _ORDERED.search(code),
        lacks_order=not (_INSERT.match(code) or _ORDERED.search(f"{code};{definitions}")),
        is_sorted=bool(_ORDERED.search(f"{code};{definitions}")),
        follows_scan=follows_scan(f"{sql};{definitions}"),
        isolation=isolation_in(lower),
        custom_settings=frozenset(each.replace('"', "").lower() for each in names),
        timeouts=timeouts,
        unread_timeouts=frozenset(named - {name for name, _ in timeouts}),
    )


def _is_read(sql: str) -> bool:
    """Return whether `sql` surely writes nothing and locks no row, if it calls no volatile code."""
    return bool(BEGIN.fullmatch(sql) or (_READ.fullmatch(sql) and not _NOT_READ.search(sql)))


def _reject(text: str, patterns: list[tuple[re.Pattern[str], str]]) -> None:
    for pattern, why in patterns:
        if match := pattern.search(text):
            what = " ".join(match[0].split())[:60]
            raise ServerError(f"SQL that uses `{what}` cannot be checked: {why}")


def microseconds(number: str, unit: str) -> int:
    """Convert the timeout `number` in `unit` to microseconds, in whole ms as PostgreSQL does."""
    return round(float(number) * _MICROSECONDS[unit.lower()] / 1000) * 1000


def literal(text: bytes) -> bytes:
    """Return `text` as an SQL string."""
    return b"E'%b'" % text.replace(b"\\", b"\\\\").replace(b"'", b"''")
