"""A write that may be torn must change its fields in the order of their declaration."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, World, action, always, bfs, check, durable, guided, simulated
from happysim.faults import Crash, TearWrites, at


class Journal(Node):
    log: list[str] = durable([])
    committed: int = durable(0)
    keys: set[str] = durable(set())

    @action(when=lambda self: not self.log)
    def write(self, host):
        self.commit(host)
        host.sync()

    def commit(self, host):
        self.log.append("entry")
        self.committed = len(self.log)
        assert type(self) in (Journal, Waits)


class MarksFirst(Journal):
    def commit(self, host):
        self.committed = 1
        self.log.append("entry")


class IndexesFirst(Journal):
    def commit(self, host):
        self.keys.add("key")
        self.log.append("entry")


class UsesVariables(Journal):
    def commit(self, host):
        log, keys = self.log, self.keys
        keys.add("key")
        log.append("entry")


class MarksInOneStatement(Journal):
    def commit(self, host):
        self.committed, self.log = 1, ["entry"]


class Waits(Journal):
    @action(when=lambda self: not self.log)
    async def write(self, host):
        await host.sleep(0.1)
        self.committed = 1
        self.log = ["entry"]


class SyncsBetween(Journal):
    def commit(self, host):
        self.keys.add("key")
        host.sync()
        self.log.append("entry")


class KeepsItsMark(Journal):
    def commit(self, host):
        self.committed = 0
        self.log.append("entry")


def verdict_on(kind, by=None, tears=1, allows=()):
    world = World.of(kind("n"), faults=Faults(crashes=1, tears=tears), allows=allows)
    prop = always(world)(lambda now: now["n"].committed <= len(now["n"].log))
    return check(prop, by=by)


@pytest.mark.parametrize(
    "kind", [MarksFirst, IndexesFirst, UsesVariables, MarksInOneStatement, Waits]
)
def test_a_write_in_another_order_is_a_doubt(kind):
    (doubt,) = verdict_on(kind).doubts
    assert "before `log`" in doubt.answer
    assert verdict_on(kind, allows=[f"tear-order:{kind.__name__}"]).holds
    assert verdict_on(kind, tears=0).holds


@pytest.mark.parametrize("kind", [Journal, SyncsBetween, KeepsItsMark])
def test_a_write_in_the_declared_order_is_proved(kind):
    assert verdict_on(kind).holds


def test_the_order_that_the_doubt_asks_for_shows_the_bug():
    class Declared(Node):
        committed: int = durable(0)
        log: list[str] = durable([])

        @action(when=lambda self: not self.log)
        def write(self, host):
            self.committed = 2
            self.log += ["first", "second"]

    assert verdict_on(Declared).broken


PLANS = [at(0, TearWrites("n"), lasting=4), at(3, Crash("n"), lasting=1)]


@pytest.mark.parametrize("by", [bfs(), guided(runs=3), simulated(until=5, faults=PLANS)])
def test_each_strategy_sees_the_order(by):
    assert verdict_on(MarksFirst, by).doubts
    assert not getattr(verdict_on(SyncsBetween, by), "doubts", ())


class KeepsVariableOverSync(Journal):
    def commit(self, host):
        keys = self.keys
        host.sync()
        keys.add("key")
        self.log.append("entry")


class SyncsBeforeVariable(Journal):
    def commit(self, host):
        log = self.log
        self.keys.add("key")
        host.sync()
        log.append("entry")


def test_a_change_through_a_variable_belongs_to_the_write_that_makes_it():
    assert not verdict_on(KeepsVariableOverSync).holds
    assert verdict_on(SyncsBeforeVariable).holds
