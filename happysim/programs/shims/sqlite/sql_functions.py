"""Replacements for SQLite's time and random functions that use the program's virtual ones."""

# ruff: noqa: TID251 - the sandbox of a program answers these calls

from __future__ import annotations

import datetime
import os
import random
import sqlite3
import time
from contextlib import closing
from functools import lru_cache, partial
from typing import Any

_NOW = {"current_timestamp": "%Y-%m-%d %H:%M:%S", "current_date": "%Y-%m-%d", "current_time": "%X"}
# The index of each function's time argument. If that is omitted, it means now.
_OF_TIMES = {"date": 0, "time": 0, "datetime": 0, "julianday": 0, "unixepoch": 0, "strftime": 1}


def install_sql_functions(connection: sqlite3.Connection) -> None:
    """Replace SQLite's time and random functions on `connection`."""
    for name, form in _NOW.items():
        connection.create_function(name, 0, partial(time.strftime, form))
    for name in _OF_TIMES:
        # Deterministic like SQLite's own, so that an index may use them.
        connection.create_function(name, -1, partial(_of_time, name), deterministic=True)
    connection.create_function("random", 0, lambda: random.getrandbits(64) - (1 << 63))
    connection.create_function("randomblob", 1, lambda size: os.urandom(max(1, int(size or 0))))


def _of_time(name: str, *given: Any) -> Any:
    at, arguments = _OF_TIMES[name], list(given)
    if len(given) == at or (len(given) > at and str(given[at]).lower() == "now"):
        arguments[at : at + 1] = [
            datetime.datetime.now(datetime.UTC).isoformat(" ", "milliseconds")
        ]
    return _by_sqlite(name, *arguments)


@lru_cache(maxsize=1024, typed=True)
def _by_sqlite(name: str, *arguments: Any) -> Any:
    asked = f"select {name}({', '.join('?' * len(arguments))})"
    with closing(sqlite3.Connection(":memory:")) as plain:
        return plain.execute(asked, arguments).fetchone()[0]
