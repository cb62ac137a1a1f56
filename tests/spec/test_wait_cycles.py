"""`no_deadlock` finds a cycle of locks and calls although a heartbeat goes on."""

import json
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    bfs,
    check,
    dfs,
    guided,
    message,
    no_deadlock,
    on,
    pct,
    portfolio,
    remote,
    shrink,
    simulated,
    state_sets,
    swarm,
    uniform,
)
from happysim.model.waiting.interruptions import interruptions_in
from happysim.networks import duplicating, ordered, tcp
from happysim.spec.wait_cycles import note_on_cycles
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from tests.support.project import Project

ROOT = Path(__file__).parents[2]


class Account(Node):
    """Holds its lock while it calls its peer, whose method needs that peer's lock."""

    timeout: int | None = None
    counts: bool = False
    beats: int = 0

    def on_start(self, host):
        host.start(self.beat(host))
        host.start(self.transfer(host))

    async def beat(self, host):
        while True:
            await host.sleep(1)
            self.beats += self.counts

    async def transfer(self, host):
        await host.sleep((1, 1.001))
        async with host.lock():
            with suppress(TimeoutError, ConnectionError):
                await self.ask(host)

    async def ask(self, host):
        await host.call(host.peers[0], Account.credit(), timeout=self.timeout)

    @remote
    async def credit(self, host):
        async with host.lock():
            pass


def accounts(kind=Account, timeout=None, counts=False, timed=False, network=None):
    nodes = [kind(name, timeout=timeout, counts=counts) for name in "ab"]
    timing = Timing(latency=(0.01, 0.1)) if timed else None
    return World.of(*nodes, timing=timing, network=network and network())


def copies():
    return World.of(AnswersACopy("a"), AnswersACopy("b"), faults=Faults(duplicates=9))


untimed = no_deadlock(accounts, "untimed")
in_time = no_deadlock(accounts, "in_time", timed=True)
with_copies = no_deadlock(copies, "with_copies")
CYCLE = (
    "deadlock: a waits in ask for b to answer credit; a waits in credit for its lock; "
    "b waits in ask for a to answer credit; b waits in credit for its lock"
)
STRATEGIES = {
    "bfs": bfs(),
    "reduced": bfs(reduce=True),
    "dfs": dfs(),
    "uniform": uniform(runs=50),
    "pct": pct(runs=50),
    "guided": guided(runs=2000),
    "portfolio": portfolio(),
    "simulated": simulated(runs=20, until=5),
    "swarm": swarm(runs=20, until=5),
}


@pytest.mark.parametrize(
    ("name", "timed"),
    [(name, False) for name in STRATEGIES]
    + [(name, True) for name in STRATEGIES if name != "reduced"],
)
def test_each_strategy_finds_the_cycle_and_its_run_shrinks_and_replays(name, timed, tmp_path):
    found = check(in_time if timed else untimed, by=STRATEGIES[name], workers=1)
    assert found.broken
    assert found.reason == CYCLE
    short = shrink(found, quick=True)
    assert short.reason == CYCLE
    assert len(short.schedule) <= len(found.schedule)
    for verdict in found, short:
        replayed = replay(read(save(trace_of(verdict), tmp_path)), ROOT)
        assert (replayed.run.wrong, replayed.exact) == (CYCLE, True)


@pytest.mark.parametrize("run", ["searched", "simulated", "timed"])
def test_a_trace_of_0_10_0_that_goes_on_after_its_cycle_still_fails(
    run, tmp_path, capsys, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    saved = ROOT / "tests" / "trace" / "saved_waits"
    project = Project(tmp_path, capsys)
    shutil.copy(saved / "cycle_model.py", tmp_path)
    shutil.copy(saved / f"cycle_{run}.txt", tmp_path / "old.trace")
    [result] = json.loads(project.run("replay", "old.trace", "--json").out)["results"]
    assert (result["status"], result["details"].get("other_failure")) == ("failed", None)


@pytest.mark.parametrize("name", ["bfs", "uniform", "guided", "simulated"])
def test_a_cycle_that_a_timeout_ends_is_not_reported(name):
    by = guided(runs=100) if name == "guided" else STRATEGIES[name]
    assert not check(no_deadlock(accounts, timeout=1), by=by, workers=1).broken


@pytest.mark.parametrize("network", [ordered, tcp])
@pytest.mark.parametrize("name", ["bfs", "guided", "simulated"])
def test_it_needs_no_finite_space_and_no_particular_network(name, network):
    prop = no_deadlock(accounts, counts=True, network=network)
    assert check(prop, by=STRATEGIES[name], workers=1, max_worlds=5000).reason == CYCLE


def test_sets_of_states_do_not_prove_it():
    assert not check(no_deadlock(accounts), by=state_sets(), workers=1).holds


class TwoLocks(Node):
    second: str = "yx"

    async def on_start(self, host):
        host.start(self.take(host, *"xy"))
        host.start(self.take(host, *self.second))
        while True:
            await host.sleep(1)

    async def take(self, host, outer, inner):
        async with host.lock(outer):
            await host.sleep(1)
            async with host.lock(inner):
                pass


@pytest.mark.parametrize("by", [bfs(), portfolio()], ids=["bfs", "portfolio"])
@pytest.mark.parametrize(("second", "is_broken"), [("yx", True), ("zz", True), ("xy", False)])
def test_locks_of_one_node(second, is_broken, by):
    verdict = check(no_deadlock(lambda: World.of(TwoLocks("a", second=second))), by=by, workers=1)
    assert verdict.broken == is_broken
    assert verdict.holds != is_broken


class StopsItsHeartbeat(Account):
    @action(when=lambda self: False)
    def stop(self, host):
        host.cancel(self.beat)


class Cancels(Account):
    @action
    def give_up(self, host):
        host.cancel(self.transfer)


def cancel_all(host, methods):
    for method in methods:
        host.cancel(method)


class CancelsInAHelper(Account):
    @action
    def give_up(self, host):
        cancel_all(host, [self.ask])


class CancelsByName(Account):
    victim: str = "transfer"

    @action
    def give_up(self, host):
        host.cancel(getattr(self, self.victim))


@message
class Order:
    def apply(self, node, host):
        host.cancel(node.transfer)


class CancelsInAField(Account):
    order: object = Order()

    @action
    def give_up(self, host):
        self.order.apply(self, host)


def test_a_cancel_of_another_method_hides_no_cycle():
    assert interruptions_in(StopsItsHeartbeat).cancelled >= {"beat"}
    assert check(no_deadlock(accounts, kind=StopsItsHeartbeat), by=bfs()).reason == CYCLE


@pytest.mark.parametrize("kind", [Cancels, CancelsInAHelper, CancelsByName, CancelsInAField])
def test_a_cycle_that_a_cancel_may_end_is_not_reported(kind):
    verdict = check(no_deadlock(accounts, kind=kind), by=bfs())
    assert verdict.holds
    note = note_on_cycles("no_deadlock", verdict.of.scenario.tables)
    assert f"host.cancel({kind.__name__}." in note


class AnswersACopy(Account):
    """Only the first copy of a request needs the lock."""

    is_asked: bool = False

    @remote
    async def credit(self, host):
        if not self.is_asked:
            self.is_asked = True
            async with host.lock():
                pass


class Resends(AnswersACopy):
    async def ask(self, host):
        await host.call(host.peers[0], Account.credit(), resend=1)


class Disconnects(Account):
    @action(when=lambda self: not self.beats and self.waiting_calls())
    def hang_up(self, host):
        self.beats = 1
        host.disconnect(host.peers[0])

    def waiting_calls(self):
        return len(self.awaiting) == 3


@message
class Credit:
    pass


class AnswersElsewhere(Account):
    kept: object = None

    async def ask(self, host):
        await host.call(host.peers[0], Credit())

    @on(Credit)
    async def keep(self, host, sender, request):
        self.kept = host.operation
        async with host.lock():
            pass

    @action(when=lambda self: self.kept)
    def answer(self, host):
        host.respond(None, to=self.kept)
        self.kept = None


@pytest.mark.parametrize(
    ("kind", "network", "doubt"),
    [
        (Resends, None, "a resend"),
        (AnswersACopy, duplicating, "a copy of a request"),
        (Disconnects, tcp, "host.disconnect"),
        (AnswersElsewhere, None, "host.operation"),
    ],
)
def test_a_cycle_that_another_message_may_end_is_not_reported(kind, network, doubt):
    prop = no_deadlock(accounts, kind=kind, network=network)
    verdict = check(prop, by=bfs(), max_worlds=2000)
    assert not verdict.broken
    assert doubt in note_on_cycles(prop.name, prop.scenario.tables)


def test_a_simulated_copy_of_a_request_is_waited_for():
    found = [check(with_copies, by=swarm(runs=1, until=5, seed=n)) for n in range(20)]
    assert any(verdict.broken for verdict in found)
    for verdict in filter(lambda verdict: verdict.broken, found):
        assert replay(trace_of(verdict), ROOT).run.wrong == CYCLE


def test_the_race_behind_a_cycle_is_explained(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(ROOT)
    said = Project(tmp_path, capsys).run(
        "check", f"{__file__}::untimed", "--workers=1", "--save", str(tmp_path)
    )
    assert said.code == 1
    assert "this run needs" in said.out
