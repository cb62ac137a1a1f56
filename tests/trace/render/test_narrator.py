"""The steps of programs name their tasks, threads, libraries, variables and requests."""

from __future__ import annotations

import asyncio
import importlib
import json
import re
import sqlite3
import sys
import threading
import time
from types import SimpleNamespace

import pytest

from happysim import (
    Faults,
    World,
    always,
    check,
    postgres_server,
    program,
    quiescent,
    redis_server,
    show,
)
from happysim.programs.observing.observer import Observer
from happysim.programs.observing.values import _attributes, text_of
from happysim.trace.render.folding import repetitions
from tests.support.postgres import URL, needs_postgres
from tests.support.redis import connect, needs_redis

LIBRARY = """
import threading

class Ledger:
    def __init__(self):
        self.locks = threading.Lock(), threading.Lock()

    def transfer(self, first):
        self.take_both(first)

    def take_both(self, first):
        with self.locks[first], self.locks[1 - first]:
            pass

def restore(store):
    pipeline = store.pipeline()
    for number in range(12):
        pipeline.set(f"a key with a rather long name {number}", number)
    pipeline.delete("decisive").execute()
"""
shop = SimpleNamespace(sold=[])


@pytest.fixture(scope="module")
def ledger(tmp_path_factory):
    folder = tmp_path_factory.mktemp("narration") / "site-packages"
    folder.mkdir()
    (folder / "narrated_ledger.py").write_text(LIBRARY)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        yield importlib.import_module("narrated_ledger")
    del sys.modules["narrated_ledger"]


def verdict_of(*programs, is_fine=lambda world: True, faults=None):
    verdict = check(always(lambda: World.of(*programs, faults=faults or Faults()))(is_fine))
    assert verdict.broken, verdict
    return verdict


def steps_in(verdict, width=200, **look) -> str:
    return show(verdict, width=width, **look).partition("× broken")[0]  # noqa: RUF001


async def sell(sold):
    left = 1 - len(sold)
    await asyncio.sleep(0.01)
    if left:
        sold.append("pear")


async def sells_twice():
    sold = shop.sold
    await asyncio.gather(sell(sold), sell(sold))
    assert len(sold) == 1


@pytest.fixture(scope="module")
def oversold():
    return verdict_of(program("app", sells_twice))


def test_a_step_names_its_task_and_gives_each_changed_value_once(oversold):
    text = steps_in(oversold)
    assert "sell#2 wakes after 0.01 s" in text
    assert re.search(r"sell#1.* waits .*; so does sell#2.*\n.* left = 1", text)
    assert text.count("['pear'] → ['pear', 'pear']") == 1
    assert text.count("sold: [] → ['pear']") == 1


@pytest.mark.parametrize("width", [40, 80, 120])
def test_a_program_s_diagram_is_wrapped_and_loses_nothing(oversold, width):
    text = show(oversold, width=width)
    assert max(map(len, text.splitlines())) <= width
    assert re.sub(r"\W", "", text) == re.sub(r"\W", "", show(oversold, width=1000))


def test_a_failure_of_the_observer_is_reported_and_hides_no_step(oversold, monkeypatch):
    monkeypatch.setattr(Observer, "_call", lambda self, frame: 1 / 0)
    text = steps_in(oversold)
    assert "repeating this one failed" in text
    assert "ZeroDivisionError" in text
    assert "0.01 s are over, in sell" in text


class Proxy:
    @property
    def __dict__(self):
        raise RuntimeError("outside of a request")


def test_a_proxy_is_not_asked_and_a_crowded_step_keeps_its_end():
    async def count(number):
        shop.sold.append(number)

    async def main():
        request = Proxy()
        await asyncio.gather(*map(count, range(40)))
        raise ValueError(request)

    text = steps_in(verdict_of(program("app", main)))
    assert "switches between tasks are left out" in text
    assert "main raises ValueError" in text


def test_a_compiled_class_that_only_claims_a_base_with_slots_is_not_read():
    pgproto = pytest.importorskip("asyncpg.pgproto.pgproto")
    assert _attributes(pgproto.UUID("0" * 32)) == {}
    assert text_of(pgproto.UUID("0" * 32)) == "00000000-0000-0000-0000-000000000000"


def test_a_cancellation_names_the_one_of_several_like_tasks():
    async def main():
        names = "ann", "bob", "eve"
        tasks = [asyncio.create_task(asyncio.wait_for(sell([]), 5), name=each) for each in names]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        assert not tasks[1].cancelled()

    verdict = verdict_of(program("app", main, cancels=1, cancellable=["bob"]))
    assert re.search(r"bob( \(sell.*\))? is cancelled", steps_in(verdict))


@pytest.mark.slow
def test_threads_are_named_and_placed_in_the_library_and_their_stretches_are_folded(ledger):
    def main():
        books = ledger.Ledger()
        threads = [threading.Thread(target=books.transfer, args=(n,), name=f"t{n}") for n in (0, 1)]
        for each in threads:
            each.start()
        for each in threads:
            each.join()

    verdict = verdict_of(program("bank", main))
    text = steps_in(verdict)
    assert "thread t1 holds, in Ledger.transfer > take_both" in text
    quote = "with self.locks[first], self.locks[1 - first]"
    line = LIBRARY.partition(quote)[0].count("\n") + 1
    assert f"at `{quote}` (narrated_ledger.py:{line})" in text
    assert "Lock.acquire(), which thread 1 holds" in show(verdict, width=200)
    rows = [
        re.findall(r"^. +[\d-]+ ", each, re.M) for each in (text, steps_in(verdict, fold=False))
    ]
    assert len(rows[0]) < len(rows[1]) == len(verdict.schedule) + 1


def test_the_statements_of_sqlite_are_shown():
    def main():
        database = sqlite3.connect(":memory:")
        database.execute("create table stock (count)")
        database.execute("insert into stock values (?)", (3,))
        database.close()
        raise ValueError

    assert "SQL: insert into stock values (?) (3,)" in steps_in(verdict_of(program("app", main)))


@needs_redis
def test_a_transaction_is_shown_whole_with_the_library_s_function_and_its_reply_once(ledger):
    def main():
        store = connect()
        ledger.restore(store)
        store.set("done", "it is done")
        store.set("last", 1)

    @quiescent(
        lambda: World.of(
            redis_server("cache"), program("app", main), faults=Faults(crashes=1, restarts=0)
        )
    )
    def finishes(world):
        return not world["cache"].query("GET", "done") or bool(world["cache"].query("GET", "last"))

    verdict = check(finishes)
    assert "cache.query('GET', 'last') = None" in show(verdict)
    text = " ".join(re.sub(r"[│┊]", "", steps_in(verdict, width=80)).split())
    assert "11' 11; DEL decisive; EXEC" in text
    assert "by app in narrated_ledger.restore (test_narrator.py:" in text
    assert text.count("it is done'") == 1
    assert "crash app was " in text


def test_a_quoted_line_of_a_library_has_its_own_place_before_that_of_the_call(ledger):
    def main():
        books = ledger.Ledger()
        books.locks[0].acquire()
        books.transfer(0)

    text = steps_in(verdict_of(program("bank", main)), width=400)
    assert re.search(
        r"- first\]` \(narrated_ledger.py:\d+, from test_narrator.py:\d+: `books", text
    )


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_opening_a_connection_is_one_row():
    async def server():
        await (await asyncio.start_server(lambda *ends: None, "0.0.0.0", 7)).serve_forever()

    async def client():
        await asyncio.open_connection("server", 7)
        await asyncio.sleep(1)
        raise ValueError

    text = steps_in(verdict_of(program("server", server, daemon=True), program("client", client)))
    assert re.search(r"2-3 .* connects to port 7\n", text)
    assert "accepts" not in text


@pytest.mark.slow
@needs_redis
def test_a_server_s_data_is_compared_by_structure():
    def main():
        store = connect()
        for status in ("queued", "aborted"):
            store.set("job", json.dumps({"padding": "x" * 80, "status": status}))
        store.delete("job")
        time.sleep(1)
        raise ValueError

    text = steps_in(verdict_of(redis_server("cache"), program("app", main)))
    assert "job['status']: 'queued' → 'aborted'" in text
    assert "'aborted'} → unset" in text


@pytest.mark.slow
@needs_postgres
def test_long_sql_is_shown_whole_with_the_column_that_it_changes():
    psycopg = pytest.importorskip("psycopg")
    update = f"update jobs set state = 'running' where {'true and ' * 40}id = 7"

    def main():
        with psycopg.connect(URL, autocommit=True) as connection:
            connection.execute("create table jobs (id int primary key, state text)")
            connection.execute("insert into jobs values (7, 'pending')")
            connection.execute(update)
        time.sleep(1)
        raise ValueError

    text = steps_in(verdict_of(postgres_server("db"), program("app", main)), width=1000)
    assert update in text
    assert "jobs[7]['state']: 'pending' → 'running'" in text


@needs_redis
def test_a_long_command_that_recurs_shows_only_its_difference():
    def main():
        for last in ("first", "second"):
            connect().rpush("numbers", *range(100, 150), last)
        raise ValueError

    verdict = verdict_of(redis_server("cache"), program("app", main))
    assert re.search(r"\(as in step 2\)( 14\d)+ second", steps_in(verdict, width=1000))
    assert "as in step" not in steps_in(verdict, width=1000, fold=False)


def test_the_middle_of_a_long_cycle_is_left_out():
    keys = ["start", *["ping", "pong"] * 100, "end"]
    assert [*repetitions(keys)] == [range(6, 200)]
    assert [*repetitions(range(300))] == []


def test_a_thread_that_is_preempted_between_lines_says_where():
    counter = SimpleNamespace(total=0)

    def add():
        seen = counter.total
        counter.total = seen + 1

    def main():
        threads = [threading.Thread(target=add) for _ in "ab"]
        for each in threads:
            each.start()
        for each in threads:
            each.join()
        assert counter.total == 2

    text = steps_in(verdict_of(program("app", main, preemptions=1)))
    assert re.search(r"thread \d pauses in add at `counter.total = seen \+ 1`.*\n?.*seen = 0", text)
    assert "the main thread raises AssertionError" in text
