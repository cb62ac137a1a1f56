"""Differential test: generated statements on two SQLite connections, on stock Python and searched.

No lock is released while a statement waits, so a result also says whether SQLite has waited.
"""

from __future__ import annotations

import os
import sqlite3
import tempfile
import time

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from properties.support.sizes import sized
from tests.support.programs import outcomes_of

PROGRAMS = int(os.environ.get("HAPPYSIM_PROGRAMS") or sized(5, 70))
COUNTERS = "select last_insert_rowid(), changes(), total_changes()"
STATEMENTS = (
    *("begin", "begin", "begin immediate", "begin exclusive", "savepoint s", "release s", "commit"),
    *("select * from t", "select 1", COUNTERS),
    *("insert into t (n) values (7)", "insert into t values (1, 0)", "update t set n = n + 1"),
    *("delete from t where id = 2", "create table u (n)", "drop table u", "pragma busy_timeout"),
)
CALLS = {
    "commit": lambda db, cursors: db.commit(),
    "rollback": lambda db, cursors: db.rollback(),
    "leave with": lambda db, cursors: db.__exit__(None, None, None),
    "start reading": lambda db, cursors: cursors.append(db.execute("select * from t")),
    "read one": lambda db, cursors: [each.fetchone() for each in cursors],
    "drop cursors": lambda db, cursors: cursors.clear(),
    "many": lambda db, cursors: db.executemany("insert into t values (?, 0)", [[8], [9]]).rowcount,
    "script": lambda db, cursors: db.executescript("select ';'; update t set n = n * 2;").rowcount,
    "autocommit": lambda db, cursors: setattr(db, "isolation_level", None),
}
STEPS = st.lists(
    st.tuples(st.integers(0, 1), st.sampled_from([*STATEMENTS, *CALLS, "start reading"])),
    min_size=8,
    max_size=16,
)
PLACES = st.sampled_from(["delete", "delete", "wal", "wal", "shared"])
LEVELS = st.lists(st.sampled_from([None, "", "IMMEDIATE"]), min_size=2, max_size=2)


def result_of(db, cursors, name, timeout):
    began = time.monotonic()
    try:
        return CALLS[name](db, cursors) if name in CALLS else db.execute(name).fetchall()
    except sqlite3.Error as error:
        has_waited = "locked" in str(error) and time.monotonic() - began > timeout * 0.9
        return error.sqlite_errorname, has_waited


def perform(folder, place, levels, steps, timeout):
    name = f"file:{folder}/a.db" + "?mode=memory&cache=shared" * (place == "shared")
    both = [
        sqlite3.connect(name, timeout=timeout, isolation_level=each, uri=True) for each in levels
    ]
    cursors, results = ([], []), []
    both[0].execute(f"pragma journal_mode = {'wal' if place == 'wal' else 'delete'}").fetchall()
    for db in both:
        db.execute("pragma synchronous = off")
    both[0].executescript(
        "create table t (id integer primary key, n); insert into t (n) values (1), (2), (3)"
    )
    for at, step in steps:
        results.append((step, result_of(both[at], cursors[at], step, timeout)))
        results.append(both[at].in_transaction)
    # In a shared cache, the writer keeps the other connection even from rolling back.
    for at in 0, 1, 0:
        cursors[at].clear()
        results.append(result_of(both[at], [], "rollback", timeout))
    results.append(both[1].execute("select * from t").fetchall())
    for db in both:
        db.close()
    return tuple(map(repr, results))


def on_both(place, levels, steps, timeout):
    with tempfile.TemporaryDirectory() as folder:
        found = outcomes_of(perform, folder, place, levels, steps, timeout)
        assert not os.listdir(folder)  # noqa: PTH208
        return found, {perform(folder, place, levels, steps, timeout)}


@pytest.mark.slow
@settings(
    max_examples=PROGRAMS,
    deadline=None,
    derandomize=True,
    database=None,
    phases=[Phase.explicit, Phase.generate],
    suppress_health_check=list(HealthCheck),
)
@example(
    "shared", [None, ""], [(1, "begin"), (0, "many"), (1, "select 1"), (0, "create table u (n)")]
)
@example("delete", ["", ""], [(0, "start reading"), (1, "start reading"), (0, "begin exclusive")])
@example("delete", [None, ""], [(1, "start reading"), (0, "many"), (0, COUNTERS)])
@given(PLACES, LEVELS, STEPS)
def test_statements_succeed_wait_and_fail_as_real_ones_do(place, levels, steps) -> None:
    # On a busy machine, an error that comes at once may look as if it had waited.
    for timeout in (0.008, 0.125, 2):
        found, stock = on_both(place, levels, steps, timeout)
        if found == stock:
            break
    assert found == stock
