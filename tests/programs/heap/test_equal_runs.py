"""The collector, the watchdog and the real clock do not make equal runs differ."""

import asyncio
import gc
import sqlite3
import sys
import weakref
from dataclasses import make_dataclass

import pytest

from happysim import World, program
from happysim.programs.shims.files.virtual_disk import VirtualDisk
from happysim.sandbox.current_handler import running_in
from tests.support.programs import verdict_on


class Ring:
    def __init__(self, held=None):
        self.itself, self.held = self, held


def locking():
    connection = sqlite3.connect("a.db")
    connection.executescript("create table t (x); begin; insert into t values (1)")
    return connection


async def is_locked():
    try:
        sqlite3.connect("a.db").execute("insert into t values (2)")
    except sqlite3.OperationalError:
        return True
    return False


async def leaks_a_transaction():
    Ring(locking())
    await asyncio.sleep(1)
    return await is_locked()


async def leaks_a_cursor():
    connection = locking()
    connection.executescript("insert into t values (3)")
    Ring(connection.execute("select * from t"))
    await asyncio.sleep(1)
    with pytest.raises(sqlite3.OperationalError, match="locked"):
        connection.execute("drop table t")
    return True


async def holds_weakly():
    reference = weakref.ref(Ring())
    await asyncio.sleep(1)
    return reference() is not None


def result_of(main, between=lambda: None):
    world = World.of(program("p", main, folder="a.db"))
    while world.choices():
        between()
        world = world.step(world.choices()[0])
    return world["p"].result


@pytest.mark.parametrize("main", [leaks_a_transaction, leaks_a_cursor, holds_weakly])
def test_garbage_that_a_program_can_notice_is_not_collected_between_its_steps(main):
    gc.disable()  # So that all stays young, and a short collection finds it.
    try:
        assert result_of(main, lambda: gc.collect(0)) is True
    finally:
        gc.enable()


async def drops_a_cursor():
    connection = locking()
    connection.executescript("insert into t values (3)")
    rows = connection.execute("select * from t")
    await asyncio.sleep(1)
    del rows
    connection.execute("drop table t")


def test_the_watchdog_keeps_nothing_alive_while_a_state_is_hashed(monkeypatch):
    home, seen = sys._getframe(), []

    class Name(str):
        """Its hash is requested by generated code, such as that of a named tuple."""

        def __hash__(self):
            seen.append(running_in(sys._getframe(1), home))
            return 0

    made = make_dataclass("Made", ["name"], frozen=True)(Name())
    monkeypatch.setattr(VirtualDisk, "descriptors", staticmethod(made.__hash__))
    world = World.of(program("p", drops_a_cursor, folder="a.db"))
    while world.choices():
        world = world.step(world.choices()[0])

    assert seen
    assert world["p"].is_done


async def asks_sqlite_for_the_time():
    connection = sqlite3.connect(":memory:")
    connection.execute("create table t (n, at default (datetime('now')))")
    connection.execute("create index days on t (date(at))")
    connection.execute("insert into t (n) values (1)")
    await asyncio.sleep(61.5)
    asked = "at, time(), strftime('%M:%f'), date('NOW', '+1 day'), date('2000-02-28', '+1 day')"
    return connection.execute(f"select {asked} from t").fetchone()


def test_sqlite_has_the_clock_of_the_program():
    times = "2024-01-01 00:00:00", "00:01:01", "01:01.500", "2024-01-02", "2000-02-29"
    assert result_of(asks_sqlite_for_the_time) == times


async def draws_in_sqlite():
    asked = "select randomblob(4), randomblob(4), random()"
    one, other, number = sqlite3.connect(":memory:").execute(asked).fetchone()
    await asyncio.sleep(1)
    assert one != other
    assert -(2**63) <= number < 2**63


def test_sqlite_has_the_randomness_of_the_program():
    assert verdict_on(program("p", draws_in_sqlite)).is_sampled


async def binds_bytes():
    blob = sqlite3.Binary(b"a")
    rows = sqlite3.connect(":memory:").execute("select ?", (blob,))
    await asyncio.sleep(1)
    return rows.fetchone()


def test_a_parameter_is_compared_by_value():
    assert result_of(binds_bytes) == (b"a",)
