"""A check repeats its steps on real coroutines, and gives no verdict if they differ."""

import asyncio
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    dfs,
    durable,
    eventually,
    explore,
    guided,
    remote,
    simulated,
    smt,
    uniform,
)
from happysim.cluster.forked_workers import can_fork, results
from happysim.cluster.runs import results_on
from happysim.errors import HandlerDiffers
from happysim.networks import causal, tcp
from happysim.worlds.real_steps import step_log
from tests.support.compiler_faults import copy_in_loops, lose_identity
from tests.support.tables import slow_case
from tests.support.waiting import LockServer, LockUser, is_exclusive, verdict

NAMES = ("west", "north", "east", "south", "up", "down")
WAIVED = ["unconfirmed-handlers"]


@dataclass(frozen=True)
class Lease:
    holder: str


class Store(Node):
    @remote
    def get(self, host):
        return host.choose([1, 2])


class Client(Node):
    has_clock: bool = False
    lease: Lease = Lease("c")
    is_kept: bool | None = None

    @action(when=lambda self: self.is_kept is None)
    async def work(self, host):
        lease = self.lease
        began = self.has_clock and host.now_seconds
        await host.call_all(["a", "b"], Store.get())
        await host.sleep(host.choose([1, 2]))
        assert not self.has_clock or host.now_seconds > began
        self.is_kept = self.lease is lease


class Starter(Node):
    lease: Lease = Lease("c")
    is_kept: bool | None = None

    async def on_start(self, host):
        lease = self.lease
        await host.sleep(1)
        self.is_kept = self.lease is lease


class Idle(Node):
    is_kept: bool | None = None


def cluster(kind=Client, **options):
    client = Client("c", has_clock=True) if "timing" in options else kind("c")
    return lambda: World.of(Store("a"), Store("b"), client, **options)


def anything(world):
    return True


def is_waiting(world):
    return world["c"].is_kept is None


CRASHES = Faults(crashes=1, crashable=["c"])
UPGRADES = Faults(crashes=1, restarts=1, upgrades=[("c", Client)])
SEARCHES = [
    pytest.param(None, {}, id="default"),
    pytest.param(bfs(), {}, id="bfs"),
    pytest.param(dfs(), {}, id="dfs"),
    pytest.param(guided(runs=20), {}, id="guided"),
    pytest.param(uniform(runs=20), {}, id="uniform"),
    slow_case(smt(), {}, id="smt"),
    pytest.param(guided(runs=20), {"timing": Timing(latency=(0, 1))}, id="timing"),
    pytest.param(bfs(), {"symmetric": ("a", "b")}, id="symmetry"),
    pytest.param(bfs(), {"network": tcp(), "faults": CRASHES}, id="tcp"),
    pytest.param(bfs(), {"network": causal()}, id="causal"),
    pytest.param(bfs(), {"kind": Idle, "faults": UPGRADES}, id="upgrade"),
]


@pytest.mark.parametrize(("by", "options"), SEARCHES)
def test_each_search_notices_a_difference(by, options, monkeypatch):
    lose_identity(monkeypatch)
    with pytest.raises(HandlerDiffers, match="`is_kept` becomes False in the model, but True in"):
        check(always(cluster(**options))(anything), by=by)


def test_each_history_on_real_coroutines_has_a_step_that_no_earlier_one_had(monkeypatch):
    histories = []
    confirm = step_log.confirm

    def noting(steps):
        histories.append(steps)
        confirm(steps)

    monkeypatch.setattr(step_log, "confirm", noting)
    assert check(always(cluster())(anything), by=bfs()).holds
    assert len(histories) > 1
    seen = set()
    for steps in histories:
        assert not seen.issuperset(steps)
        seen.update(steps)


def test_a_search_for_liveness_notices_a_difference(monkeypatch):
    lose_identity(monkeypatch)
    with pytest.raises(HandlerDiffers):
        check(eventually(cluster())(lambda world: world["c"].is_kept is not None))


def test_the_error_names_the_line_the_steps_and_the_waiver(monkeypatch):
    lose_identity(monkeypatch)
    with pytest.raises(HandlerDiffers) as raised:
        check(always(cluster())(anything), by=bfs())
    text = str(raised.value)
    assert "This is a bug in happysim, not in your design" in text
    assert re.search(r"\n  1\. act c work\n  2\. deliver [ab] -> c get\.returns\(", text)
    assert "\n  4. fire c sleep-in 'work'\n" in text
    assert 'allows=["unconfirmed-handlers"]' in text
    assert "await host.sleep(host.choose([1, 2]))" in raised.value.__notes__[0]


@pytest.fixture
def no_selection(monkeypatch):
    """Leave only the steps of counterexamples to be confirmed."""
    monkeypatch.setattr(step_log.StepLog, "confirm_batch", lambda log: None)


@pytest.mark.usefixtures("no_selection")
@pytest.mark.parametrize("by", [bfs(), simulated(runs=5, until=10)], ids=["search", "simulation"])
def test_each_step_of_a_counterexample_is_confirmed(by, monkeypatch):
    lose_identity(monkeypatch)
    assert check(always(cluster(Starter, allows=WAIVED))(is_waiting), by=by).broken
    with pytest.raises(HandlerDiffers):
        check(always(cluster(Starter))(is_waiting), by=by)


def test_a_history_may_begin_before_the_initial_state(monkeypatch):
    lose_identity(monkeypatch)
    world = World.of(Starter("c"))
    for _ in range(2):  # The second search has other tables than `world`.
        with pytest.raises(HandlerDiffers, match=r"1\. start c\n  2\. fire"):
            explore(world, by=bfs())


class Counter(Node):
    """Has endless steps, of which those after the first thousand differ."""

    lease: Lease = Lease("c")
    count: int = 0

    @action
    async def count_on(self, host):
        lease = self.lease
        await host.sleep(1)
        self.count += 1 if self.count < 1000 or self.lease is lease else 2


def walk(number):
    world = World.of(Counter("c"))
    for _ in range(10_000 if number else 1):
        world = world.step(world.choices()[0])
    return number


def test_a_worker_confirms_the_steps_that_it_computes(monkeypatch):
    if not can_fork():  # An earlier test may have left a thread.
        pytest.skip("the fault is put only into this process")
    lose_identity(monkeypatch)
    here = os.getpid()

    def job(number):
        return number if os.getpid() == here else walk(number)

    with pytest.raises(HandlerDiffers), results(job, 4, workers=2) as made:
        list(made)


def test_so_does_a_worker_of_an_executor(monkeypatch):
    lose_identity(monkeypatch)
    with ThreadPoolExecutor(1) as executor, results_on(executor, walk, 2, int.__eq__) as made:
        assert next(made) == 0
        with pytest.raises(HandlerDiffers):
            next(made)


class Meddled(Node):
    """The base of nodes whose method `run` waits while an action changes them."""

    log: list = []
    names: set = {"m", "n"}
    table: dict = {"a": 1, "b": 2}
    count: int = durable(0)

    @action(when=lambda self: self.count < 2)
    def meddle(self, host):
        self.count += 1
        self.change()

    def change(self):
        pass

    def on_start(self, host):
        host.start(self.run(host))


class SecondChangeDuringALoop(Meddled):
    def change(self):
        if self.count == 2:
            self.table["b"] = 9

    async def run(self, host):
        for value in self.table.values():
            await host.sleep(1)
            self.log.append(value)


class SetGrowsDuringALoop(Meddled):
    def change(self):
        self.names.add(f"x{self.count}")

    async def run(self, host):
        for _ in self.names:
            await host.sleep(1)


@pytest.mark.parametrize("kind", [SecondChangeDuringALoop, SetGrowsDuringALoop])
def test_a_change_during_a_loop_is_noticed(kind, monkeypatch):
    copy_in_loops(monkeypatch)
    with pytest.raises(HandlerDiffers):
        verdict(anything, kind("n"), faults=Faults(crashes=1))


class SetInALocal(Meddled):
    async def run(self, host):
        names = set(NAMES)
        await host.sleep(1)
        self.log = list(names)


class SetInAFieldAndALocal(Meddled):
    async def run(self, host):
        self.table["s"] = names = set(NAMES)
        await host.sleep(1)
        names.add("x")
        self.log = list(self.table["s"])


class SetInAnOperand(Meddled):
    async def run(self, host):
        self.log = list(set(NAMES) | {await host.sleep(1) or "x"})


class LoopOverANewSet(Meddled):
    async def run(self, host):
        for name in set(NAMES[:3]):
            self.log.append(name)
            await host.sleep(1)


class PlainLoopChangesItsSet(Meddled):
    def change(self):
        for name in self.names:
            self.names.remove(name)

    async def run(self, host):
        await host.sleep(1)


def test_both_sides_raise_if_a_plain_loop_changes_its_set():
    found = verdict(anything, PlainLoopChangesItsSet("n"))
    assert "Set changed size during iteration" in found.reason


class FinallyWaits(Meddled):
    async def run(self, host):
        try:
            await host.until(lambda: self.count > 5)
        finally:
            await host.sleep(1)
            self.log.append("end")


class BareExceptInALoop(Meddled):
    async def run(self, host):
        while True:
            try:
                await host.sleep(1)
            except:  # noqa: E722
                self.log = ["caught"]


class BareExceptLeadsToErrors(Meddled):
    async def run(self, host):
        delay = 1
        while True:
            try:
                await host.sleep(delay)
            except:  # noqa: E722
                delay = "no number"


class ChoicesLocksAndCancels(Meddled):
    async def run(self, host):
        await host.gather(self.part(host, 1), self.part(host, 2), return_exceptions=True)

    async def part(self, host, number):
        try:
            async with host.lock():
                await host.gather(host.sleep(1), host.until(lambda: self.count >= number))
                self.log.append(host.choose([number, -number]))
                host.sync()
                host.cancel(self.part)
        except asyncio.CancelledError:
            self.log.append("cancelled")
            raise


@pytest.mark.parametrize(
    "kind",
    [
        SetInALocal,
        SetInAFieldAndALocal,
        SetInAnOperand,
        LoopOverANewSet,
        FinallyWaits,
        BareExceptInALoop,
        BareExceptLeadsToErrors,
        ChoicesLocksAndCancels,
    ],
)
def test_correct_steps_raise_no_alarm(kind, monkeypatch):
    monkeypatch.setattr(step_log, "_REAL_STEPS_AT_FIRST", sys.maxsize)
    assert verdict(anything, kind("n"), faults=Faults(crashes=1)).holds


class Exits(Node):
    async def on_start(self, host):
        await host.sleep(1)
        try:
            sys.exit(1)
        finally:
            await host.sleep(1)


def test_an_exit_stays_a_violation():
    assert verdict(anything, Exits("n")).broken


class Voter(Node):
    def on_start(self, host):
        host.send("c", Tally.vote())


class Tally(Node):
    votes: dict = {}
    voters: tuple = ()

    @remote
    def vote(self, host):
        self.votes[host.sender] = 1

    async def on_start(self, host):
        await host.until(lambda: len(self.votes) == 2)
        await host.sleep(1)
        self.voters = tuple(self.votes)


def test_the_order_of_symmetric_names_raises_no_alarm(monkeypatch):
    monkeypatch.setattr(step_log, "_REAL_STEPS_AT_FIRST", sys.maxsize)
    world = World.of(Voter("b"), Voter("a"), Tally("c"), symmetric=("a", "b"))
    assert explore(world, by=bfs(), symmetry=False).complete


@pytest.mark.parametrize("by", [bfs(), guided(runs=20)], ids=["bfs", "guided"])
def test_the_witness_changes_nothing_in_a_report(by):
    def facts(**options):
        nodes = LockServer("lock", is_exclusive=False), LockUser("a"), LockUser("b")
        prop = always(lambda: World.of(*nodes, **options))(is_exclusive)
        report = explore(prop.scenario, prop, by=by, coverage=True)
        counts = report.worlds, report.steps, report.handler_calls
        return counts, str(report.coverage), str(report[prop]), report[prop].schedule

    assert facts() == facts(allows=WAIVED)


def test_a_model_without_handlers_that_wait_imports_none_of_it():
    program = """
import sys
from happysim import Node, World, always, check
assert check(always(lambda: World.of(Node("n"), allows=["no-steps"]))(lambda world: True)).holds
assert not [name for name in sys.modules if "real_steps" in name or "real_scheduler" in name]
"""
    subprocess.run([sys.executable, "-c", program], check=True)
