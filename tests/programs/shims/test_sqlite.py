"""SQLite in programs: waiting for locks, hidden state, and connections from before the run."""

from __future__ import annotations

import asyncio
import gc
import random
import sqlite3
import threading
import time
from contextlib import closing
from functools import partial

import pytest

from happysim import Faults, HappysimError, World, always, check, program, run_programs
from happysim.programs.errors import ProgramError
from tests.support.programs import assert_holds, outcomes_of, verdict_on
from tests.support.tables import slow_case


def made(path, **how):
    db = sqlite3.connect(path, **how)
    db.executescript("create table t (id integer primary key, n); insert into t values (1, 0)")
    return db


def adds_twice(path, journal, script):
    errors = []

    def add():
        with closing(sqlite3.connect(path, isolation_level=None)) as db:
            try:
                db.executescript(script)
            except sqlite3.OperationalError as error:
                errors.append(error.sqlite_errorname)

    with closing(made(path)) as db:
        db.execute(f"pragma journal_mode = {journal}")
        other = threading.Thread(target=add)
        other.start()
        add()
        other.join()
        return db.execute("select n from t").fetchone()[0], *errors


ADD = "update t set n = n + 1;"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("journal", "script", "outcomes"),
    [
        ("delete", f"{ADD} begin; {ADD} commit", {(4,)}),
        ("delete", f"begin; select * from t; {ADD} commit", {(2,), (1, "SQLITE_BUSY")}),
        ("delete", f"begin immediate; select * from t; {ADD} commit", {(2,)}),
        (
            "wal",
            f"begin; select * from t; {ADD} commit",
            {(2,), (1, "SQLITE_BUSY"), (1, "SQLITE_BUSY_SNAPSHOT")},
        ),
    ],
)
def test_a_writer_waits_unless_it_has_read(tmp_path, journal, script, outcomes) -> None:
    assert outcomes_of(adds_twice, tmp_path / "a.db", journal, script) == outcomes


def waits_for_a_reader(path, timeout_ms):
    def read():
        with closing(sqlite3.connect(path)) as reader:
            rows = reader.execute("select * from t")
            is_reading.set()
            time.sleep(1)
            rows.close()

    is_reading = threading.Event()
    with closing(made(path, isolation_level=None)) as db:
        db.execute(f"pragma busy_timeout = {timeout_ms}")
        threading.Thread(target=read).start()
        is_reading.wait()
        try:
            return db.executemany("insert into t (n) values (?)", [[1], [2]]).rowcount
        except sqlite3.OperationalError:
            return "locked"


@pytest.mark.slow
def test_a_commit_waits_for_an_unfinished_cursor_until_the_busy_timeout(tmp_path) -> None:
    assert outcomes_of(waits_for_a_reader, tmp_path / "a.db", 2000) == {2}
    assert outcomes_of(waits_for_a_reader, tmp_path / "a.db", 500) == {"locked"}


async def inserts_in_either_order():
    db = made(":memory:", isolation_level=None)
    for key in random.sample([5, 6], 2):
        db.execute("insert into t values (?, 0)", [key])
    db.execute("vacuum")
    del key
    await asyncio.sleep(1)
    return db.execute("select last_insert_rowid()").fetchone()[0]


def test_the_last_rowid_is_part_of_the_state() -> None:
    assert outcomes_of(inserts_in_either_order) == {5, 6}


class Counting(sqlite3.Connection):
    commits = 0

    def commit(self):
        self.commits += 1
        super().commit()


class Shouting(sqlite3.Cursor):
    def execute(self, sql, parameters=()):
        return super().execute(sql.upper(), parameters)


async def uses_factories_and_other_files(folder):
    db = made(folder / "a.db", factory=Counting)
    db.execute("attach ? as more", [str(folder / "b.db")])
    db.execute("create table more.u as select * from t")
    db.commit()
    db.execute(f"vacuum into '{folder}/c.db'")
    await asyncio.sleep(1)
    reader = sqlite3.connect(f"file:{folder}/b.db?mode=ro", uri=True)
    return (
        db.commits,
        db.cursor(Shouting).execute("select 'a'").fetchone(),
        reader.execute("select * from u").fetchone(),
        reader.execute("pragma database_list").fetchone()[2] == str(folder / "b.db"),
        (folder / "c.db").exists(),
    )


def test_factories_uris_and_attached_files_stay_on_the_virtual_disk(tmp_path) -> None:
    assert_holds(verdict_on(program("main", uses_factories_and_other_files, tmp_path)))
    found = outcomes_of(uses_factories_and_other_files, tmp_path)
    assert not list(tmp_path.iterdir())
    assert found == {(1, ("A",), (1, 0), True, True)}


class Longest:
    text = ""

    def step(self, text):
        self.text = max(self.text, text, key=len)

    def finalize(self):
        return self.text


async def uses_what_was_open(kept):
    db, cursor = kept
    cursor.execute("update t set n = n + 1")
    await asyncio.sleep(random.randrange(1, 3))
    await asyncio.to_thread(db.commit)
    asked = """select twice(n), longest('ab'), 'a' < 'b' collate back, 'x' as "x [loud]" from t"""
    return tuple(db.execute(asked).fetchone())


@pytest.mark.parametrize("journal", ["memory", slow_case("delete"), "wal"])
def test_each_run_gets_a_copy_of_a_connection_that_was_open(tmp_path, monkeypatch, journal) -> None:
    monkeypatch.setitem(sqlite3.converters, "LOUD", bytes.upper)
    path = ":memory:" if journal == "memory" else tmp_path / "a.db"
    with closing(made(path, check_same_thread=False, detect_types=sqlite3.PARSE_COLNAMES)) as db:
        db.executescript(f"pragma journal_mode = {journal}; update t set n = 10")
        db.create_function("twice", 1, lambda n: 2 * n)
        db.create_aggregate("longest", 1, Longest)
        db.create_collation("back", lambda a, b: (a < b) - (a > b))
        assert outcomes_of(uses_what_was_open, [db, db.cursor()]) == {(22, "ab", 0, b"X")}
        assert db.execute("select n from t").fetchall() == [(10,)]


@pytest.mark.slow
def test_a_copy_keeps_the_check_of_its_thread(tmp_path) -> None:
    with closing(made(tmp_path / "a.db")) as db:
        assert "same thread" in str(
            verdict_on(program("main", uses_what_was_open, [db, db.cursor()]))
        )
        db.execute("delete from t")
        with pytest.raises(ProgramError, match="commit it"):
            verdict_on(program("main", uses_what_was_open, [db, db.cursor()]))


def test_a_connection_that_is_not_replaced_never_writes_the_real_file(tmp_path) -> None:
    with closing(made(tmp_path / "a.db", check_same_thread=False)) as db:
        with pytest.raises(HappysimError, match="would reach a real file"):
            verdict_on(program("main", partial(lambda db: db.execute("delete from t"), db)))
        assert db.execute("update t set n = 1").rowcount == 1


def drops_a_connection_that_holds_a_lock(path):
    made(path).execute("begin immediate")
    gc.collect()
    with closing(sqlite3.connect(path, timeout=0)) as other:
        other.execute("begin immediate")


def test_a_collected_connection_is_closed(tmp_path):
    target = drops_a_connection_that_holds_a_lock
    run_programs(program("app", target, tmp_path / "db", folder=tmp_path))


def commits(path, pragmas):
    with closing(sqlite3.connect(path)) as db:
        db.executescript(f"{pragmas}; create table if not exists t (n)")


@pytest.mark.parametrize(
    ("pragmas", "unsynced_loss", "setting"),
    [
        ("pragma synchronous = 0", True, "synchronous=OFF"),
        ("pragma journal_mode = wal; pragma synchronous = normal", True, "synchronous=NORMAL"),
        ("pragma journal_mode = memory", False, "journal_mode=MEMORY"),
        ("pragma synchronous = off", False, None),
        ("pragma journal_mode = wal", True, None),
    ],
)
def test_a_commit_that_a_crash_could_harm_is_doubted(tmp_path, pragmas, unsynced_loss, setting):
    def crashing():
        writer = program("main", commits, tmp_path / "a.db", pragmas, folder=str(tmp_path))
        return World.of(writer, faults=Faults(crashes=1, unsynced_loss=unsynced_loss))

    verdict = check(always(crashing)(lambda world: world["main"].result is None), workers=1)
    assert verdict.holds == (setting is None), verdict
    assert setting is None or setting in str(verdict)
