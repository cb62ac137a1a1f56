"""Databases and stores that were open before a check keep their data and their hooks."""

from __future__ import annotations

import dbm.dumb
import gzip
import os
import shelve
import sqlite3
from contextlib import closing
from operator import methodcaller

import pytest

from happysim import (
    HappysimError,
    Node,
    Timing,
    World,
    action,
    adopt,
    always,
    bfs,
    check,
    on,
    program,
    simulated,
)
from happysim.sandbox.sqlite_guard import SQLITE_GUARD
from tests.support.programs import outcomes_of, verdict_on
from tests.support.tables import combinations

INSERT = "insert into t values ('new')"
ROWS = [(b"old",)]


def filled(path, **options):
    db = sqlite3.connect(path, **options)
    db.executescript(
        "pragma synchronous = off; create table t (n); insert into t values (x'6f6c64')"
    )
    return db


@pytest.fixture
def db(tmp_path):
    with closing(filled(tmp_path / "data")) as connection:
        yield connection


def rows(db):
    return db.execute("select n from t").fetchall()


def check_of(make_node, by=None, **options):
    prop = always(lambda: World.of(make_node(), **options))(lambda world: world["n"].is_up)
    return check(prop, by=by or bfs(), workers=1)


def in_handler(function, by=None, **options):
    class Caller(Node):
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def call(self, host):
            self.is_done = True
            function()

    return check_of(lambda: Caller("n"), by, **options)


def in_simulation(function):
    class Starter(Node):
        def on_start(self, host):
            host.set_timer("call", 1)

        @on.timer("call")
        def call(self, host):
            function()

    return check_of(lambda: Starter("n"), simulated(runs=1, until=5), timing=Timing())


def in_adopted_object(function):
    class Store:
        count = 0

        def call(self):
            self.count = 1
            function()

    class Adopter(Node):
        store: Store

        @action(when=lambda self: not self.store.count)
        def call(self, host):
            self.store.call()

    return check_of(lambda: Adopter("n", adopt(Store())))


def restore(db):
    with closing(sqlite3.connect(":memory:")) as empty:
        empty.execute("create table t (n)")
        empty.backup(db)


WRITES = {
    "cached": lambda db: db.execute(INSERT),
    "cursor": lambda db: db.cursor().execute(INSERT),
    "many": lambda db: db.executemany("insert into t values (?)", [(1,)]),
    "script": lambda db: db.executescript("begin; select 1; delete from t; commit"),
    "backup": restore,
    "blob": lambda db: db.blobopen("t", "n", 1).write(b"new"),
    "deserialize": lambda db: db.deserialize(b""),
    "pragma": lambda db: db.execute("pragma user_version = 3"),
    "vacuum": lambda db: db.execute("vacuum"),
    "close": lambda db: db.close(),
}


@pytest.mark.parametrize(("way", "is_in_memory"), combinations(WRITES, [False, True]))
def test_a_handler_cannot_change_an_older_database(tmp_path, way, is_in_memory) -> None:
    with closing(filled(":memory:" if is_in_memory else tmp_path / "data")) as db:
        assert in_handler(lambda: rows(db)).holds
        db.execute(INSERT)
        db.rollback()
        before = db.serialize()
        with pytest.raises(HappysimError, match="state" if is_in_memory else "files"):
            in_handler(lambda: WRITES[way](db))
        assert (db.serialize(), db.in_transaction) == (before, False)


@pytest.mark.parametrize("run", [in_simulation, in_adopted_object])
def test_nor_can_a_simulated_node_or_an_adopted_object(db, run) -> None:
    with pytest.raises(HappysimError, match=r"Connection\.execute"):
        run(lambda: db.execute(INSERT))
    with closing(filled(":memory:")) as in_memory:
        with pytest.raises(HappysimError, match=r"Connection\.execute"):
            run(lambda: in_memory.execute(INSERT))
        assert rows(db) == rows(in_memory) == ROWS


def test_a_handler_may_read_and_may_write_if_that_is_allowed(db) -> None:
    def read():
        with db, db.blobopen("t", "n", 1, readonly=True) as blob:
            db.execute("begin")
            assert db.execute("pragma table_info(t)").fetchall()
            assert [(blob.read(),)] == rows(db)

    assert in_handler(read).holds
    assert in_handler(lambda: db.execute(INSERT), allows=["files"]).holds
    assert ("new",) in rows(db)


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_handler_cannot_end_the_transaction_of_its_caller(db, end) -> None:
    db.execute(INSERT)
    with pytest.raises(HappysimError, match=end):
        in_handler(lambda: methodcaller(end)(db))
    assert (db.in_transaction, len(rows(db))) == (True, 2)


def test_a_method_that_was_bound_before_the_check_is_rejected(db) -> None:
    SQLITE_GUARD.undo()  # An earlier check of a program may have left it for finalizers.
    execute = db.execute
    with pytest.raises(HappysimError, match="bound method `execute`"):
        in_handler(lambda: execute(INSERT))
    assert rows(db) == ROWS


@pytest.mark.parametrize("sql", ["attach '{}' as real", "attach ? as real", "vacuum into '{}'"])
def test_a_handlers_own_database_in_memory_reaches_no_file(tmp_path, sql) -> None:
    def use(sql, *parameters):
        with closing(filled(":memory:")) as own:
            own.execute(sql, parameters)

    path = str(tmp_path / "new")
    assert in_handler(lambda: use(INSERT)).holds
    with pytest.raises(HappysimError, match="files"):
        in_handler(lambda: use(sql.format(path), *[path] * sql.count("?")))
    assert not [*tmp_path.iterdir()]


def no_deletes(action, *details):
    return sqlite3.SQLITE_DENY if action == sqlite3.SQLITE_DELETE else sqlite3.SQLITE_OK


def can_delete(db):
    try:
        db.execute("delete from t")
    except sqlite3.DatabaseError:
        return False
    return True


def test_the_hooks_of_an_unrelated_connection_see_nothing(db) -> None:
    calls = []
    db.set_trace_callback(calls.append)
    db.set_progress_handler(lambda: calls.append("progress"), 1)
    db.set_authorizer(lambda *details: calls.append(details) or no_deletes(*details))
    assert in_handler(lambda: None).holds
    assert verdict_on(program("p", lambda: None)).holds
    assert not calls
    assert not can_delete(db)


def test_the_users_hooks_apply_during_and_after_a_check(db) -> None:
    statements = []
    db.set_trace_callback(statements.append)
    db.set_authorizer(no_deletes)
    assert in_handler(lambda: rows(db) and can_delete(db)).holds
    assert outcomes_of(lambda: (len(rows(db)), can_delete(db))) == {(1, False)}
    assert set(statements) == {"select n from t"}
    assert not can_delete(db)
    db.execute(INSERT)
    assert statements[-1] == INSERT


@pytest.mark.slow
def test_a_handler_cannot_delete_from_an_older_shelf(tmp_path) -> None:
    with shelve.Shelf(dbm.dumb.open(str(tmp_path / "shelf"))) as shelf:
        shelf["key"] = 1
        with pytest.raises(HappysimError, match="files"):
            in_handler(lambda: shelf.pop("key"))
        assert outcomes_of(lambda: shelf.pop("key")) == {1}
        assert dict(shelf) == {"key": 1}


def test_stores_that_write_when_they_are_closed_are_rejected(tmp_path) -> None:
    with shelve.open(str(tmp_path / "shelf"), writeback=True) as shelf:
        shelf["key"] = []
        with pytest.raises(HappysimError, match="writeback"):
            in_handler(lambda: shelf["key"].append(1))
        assert shelf["key"] == []
    with gzip.open(tmp_path / "log.gz", "wb") as log:
        with pytest.raises(HappysimError, match="GzipFile"):
            in_handler(lambda: log.write(b"new"))
        with pytest.raises(HappysimError, match="GzipFile"):
            verdict_on(program("p", lambda: log.write(b"new")))
    assert not gzip.decompress((tmp_path / "log.gz").read_bytes())


@pytest.mark.slow
@pytest.mark.skipif(not os.path.isdir("/proc/self/fdinfo"), reason="needs Linux")  # noqa: PTH112
@pytest.mark.parametrize(
    ("name", "data", "is_locked", "is_harmless"),
    [
        ("blocks", b"rows", False, False),
        ("a.lock", b"rows", True, False),
        ("a.sqlite", b"rows", False, False),
        ("a-wal", b"rows", False, False),
        ("mutex", b"", True, True),
        ("mutex", b"4711\n", True, True),
    ],
)
def test_a_file_is_taken_for_a_lock_by_its_content(tmp_path, name, data, is_locked, is_harmless):
    fcntl = pytest.importorskip("fcntl", reason="file locks need Unix")
    table = pytest.importorskip("multidict._multidict").MultiDict()
    (tmp_path / name).write_bytes(data)
    descriptor = os.open(tmp_path / name, os.O_RDWR)
    try:
        if is_locked:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        if is_harmless:
            assert in_handler(lambda: len(table)).holds
        else:
            with pytest.raises(HappysimError, match=f"may have opened .*{name}"):
                in_handler(lambda: len(table))
    finally:
        os.close(descriptor)


def test_the_files_of_a_connection_are_not_taken_for_another_librarys(tmp_path, db) -> None:
    table = pytest.importorskip("multidict._multidict").MultiDict()
    db.executescript(f"pragma journal_mode = wal; {INSERT}")
    with closing(sqlite3.connect(tmp_path / "empty")):
        assert in_handler(lambda: len(table)).holds


@pytest.fixture
def virtual_tables(tmp_path):
    """Return a connection that has not used its virtual tables yet."""
    with closing(filled(tmp_path / "data")) as first:
        for module in ("fts4", "fts5", "rtree"):
            first.execute(f"create virtual table {module} using {module}(a, b, c)")
    with closing(sqlite3.connect(tmp_path / "data")) as connection:
        yield connection


@pytest.mark.slow
@pytest.mark.parametrize(
    "sql",
    [
        "select * from json_each('[1]')",
        "/* why */ SELECT * from fts5 where fts5 match 'a'",
        "with found as (select * from rtree) select * from found",
        "select * from fts4, pragma_table_info('t')",
        "pragma table_info(rtree)",
        f"explain {INSERT}",
    ],
)
def test_the_first_query_of_a_virtual_table_is_a_read(virtual_tables, sql):
    assert in_handler(lambda: virtual_tables.execute(sql).fetchall()).holds


@pytest.mark.parametrize(
    "sql",
    [
        "insert into fts5 select 1, 2, 3",
        "with one as (select 1, 2, 3) replace into rtree select * from one",
        "-- select\ndelete from t",
        "select optimize(fts4) from fts4",
    ],
)
def test_a_write_that_resembles_a_query_is_rejected(virtual_tables, sql):
    with pytest.raises(HappysimError, match="not allowed"):
        in_handler(lambda: virtual_tables.execute(sql))
