"""A declared disk fault that no run can have is a doubt."""

import asyncio
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    DiskFull,
    Faults,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    explore,
    no_deadlock,
    program,
    suites,
)
from happysim.spec import gate


class Bank(Node):
    accounts: dict[str, int] = durable({"a": 1, "b": 0})

    @action(when=lambda self: self.accounts["a"] > 0)
    def move(self, host):
        self.accounts = {"a": 0, "b": 1}
        host.sync()


def bank(budget, allows=()):
    return World.of(Bank("s"), faults=Faults(crashes=1, **{budget: 1}), allows=list(allows))


def keeps_money(world):
    return sum(world["s"].accounts.values()) == 1


@pytest.mark.parametrize("by", [None, bfs()])
@pytest.mark.parametrize(
    ("budget", "allows", "passes"),
    [
        ("tears", (), False),
        ("tears", ("unused:tears",), True),
        ("misdirects", (), False),
        ("wipes", (), True),
        ("lies", (), True),
    ],
)
def test_a_disk_fault_must_be_possible(budget, allows, passes, by):
    prop = always(bank, budget=budget, allows=allows)(keeps_money)
    report = explore(prop.scenario, prop, by=by)
    assert gate.passes(report, prop) == passes


def waivers_of(prop, **options):
    report = explore(prop.scenario, prop, **options)
    return {doubt.waiver for doubt in getattr(report[prop], "doubts", ())}


class Journal(Node):
    entries: list[int] = durable([])

    @action()
    def append(self, host):
        self.entries.append(0)
        host.sync()


def journal(budget):
    return World.of(Journal("s"), faults=Faults(crashes=1, **{budget: 1}))


@pytest.mark.parametrize("by", [None, bfs()])
@pytest.mark.parametrize(("length", "waivers"), [(1, {"unused:misdirects"}), (2, set())])
def test_it_must_be_possible_within_the_bound(length, waivers, by):
    prop = always(journal, budget="misdirects")(lambda world: len(world["s"].entries) >= 0)
    assert waivers_of(prop, within=lambda w: len(w["s"].entries) <= length, by=by) == waivers


class Counter(Node):
    count: int | None = durable(None)

    @action()
    def add(self, host):
        self.count = (self.count or 0) + 1
        host.sync()


class LateList(Node):
    entries: list[int] | None = durable(None)

    @action()
    def append(self, host):
        self.entries = [*(self.entries or ()), 0]


def torn(kind):
    return World.of(kind("s"), faults=Faults(crashes=1, tears=1))


@pytest.mark.parametrize(("kind", "waivers"), [(Counter, {"unused:tears"}), (LateList, set())])
def test_the_types_of_the_durable_fields_decide_in_a_sample(kind, waivers):
    prop = always(torn, kind=kind)(lambda world: world["s"].name == "s")
    assert waivers_of(prop, max_worlds=3) == waivers


class Leader(Node):
    term: int = durable(0)
    leads: bool = False

    @action(when=lambda self: self.term < 2)
    def campaign(self, host):
        self.term += 1
        host.sync()
        self.leads = True


@pytest.mark.parametrize(
    ("budget", "allows", "waivers"),
    [("tears", [], {"unused:tears"}), ("tears", ["unused:tears"], set()), ("lies", [], set())],
)
def test_a_suite_must_be_able_to_inject_it(budget, allows, waivers):
    faults = Faults(crashes=1, **{budget: 1})
    suite = suites.leader_election(
        Leader, leads="leads", term="term", nodes=1, faults=faults, allows=allows
    )
    assert waivers_of(suite["single_leader_per_term[1_nodes_given_faults]"]) == waivers


async def saves(syncs):
    with Path("vault/note").open("w") as file:
        file.write("some text")
        file.flush()
        if syncs:
            os.fsync(file.fileno())
    await asyncio.sleep(1)


async def sleeps(syncs):
    await asyncio.sleep(1)


@pytest.mark.usefixtures("finer_steps")
@pytest.mark.parametrize(
    ("main", "folder", "syncs", "budget", "is_possible"),
    [
        (saves, "vault", True, "tears", True),
        (saves, "vault", True, "lies", True),
        (saves, "vault", True, "fills", True),
        (saves, "vault", False, "lies", False),
        (saves, "vault", True, "misdirects", False),
        (sleeps, "vault", False, "tears", False),
        (sleeps, "vault", False, "fills", False),
        (sleeps, None, False, "wipes", False),
    ],
)
def test_a_program_must_be_able_to_have_it(main, folder, syncs, budget, is_possible):
    def scenario():
        app = program("app", main, syncs, folder=folder)
        return World.of(app, faults=Faults(crashes=1, **{budget: 1}))

    prop = no_deadlock(scenario)
    if budget == "fills" and is_possible:
        assert "No space left" in check(prop).reason
    else:
        assert waivers_of(prop) == (set() if is_possible else {f"unused:{budget}"})


class Writer(Node):
    how: str
    count: int = durable(0)

    @action(when=lambda self: self.count < 2)
    def write(self, host):
        self.count += 1
        if self.how == "late" and self.count == 2:
            host.sync()
        elif self.how == "catches":
            with suppress(DiskFull):
                host.sync()


class Retrier(Node):
    count: int = durable(0)

    @action(when=lambda self: self.count < 2)
    async def write(self, host):
        self.count += 1
        await host.sleep(1)
        host.sync()


def filled(how, allows=()):
    writer = Retrier("s") if how == "waits" else Writer("s", how)
    return World.of(writer, Writer("t", "never"), faults=Faults(fills=1), allows=list(allows))


@pytest.mark.parametrize("by", [None, bfs()])
@pytest.mark.parametrize(
    ("how", "allows", "waivers"),
    [
        ("never", (), {"unused:fills"}),
        ("never", ("unused:fills",), set()),
        ("late", (), set()),
        ("catches", (), set()),
        ("waits", (), set()),
    ],
)
def test_a_full_disk_needs_a_sync(how, allows, waivers, by):
    prop = always(filled, how=how, allows=allows)(lambda world: world["s"].count <= 2)
    assert waivers_of(prop, by=by) == waivers


class Starter(Counter):
    def on_start(self, host):
        host.sync()

    @action(when=lambda self: not self.count)
    def add(self, host):
        self.count = 1


@pytest.mark.parametrize(("crashes", "waivers"), [(0, {"unused:fills"}), (1, set())])
def test_only_a_restart_can_sync_in_on_start_with_a_full_disk(crashes, waivers):
    def scenario():
        return World.of(Starter("s"), faults=Faults(crashes=crashes, fills=1))

    assert waivers_of(always(scenario)(lambda world: world["s"].count != 2)) == waivers


@dataclass(frozen=True)
class Flusher:
    def flush(self, host):
        host.sync()


class Delegator(Node):
    store: Any
    count: int = durable(0)

    @action()
    def add(self, host):
        self.count += 1
        if self.count == 50:
            self.store.flush(host)


@pytest.mark.parametrize(
    ("node", "waivers"),
    [
        (lambda: LateList("s"), {"unused:fills"}),
        (lambda: Counter("s"), set()),
        (lambda: Delegator("s", Flusher()), set()),
    ],
)
def test_the_code_of_a_node_decides_on_a_full_disk_in_a_sample(node, waivers):
    prop = always(lambda: World.of(node(), faults=Faults(fills=1)))(lambda w: w["s"].name == "s")
    assert waivers_of(prop, max_worlds=3) == waivers
