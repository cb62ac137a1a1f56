"""A violation at the end of every complete run is found, however long that run is."""

from __future__ import annotations

import sys
from typing import Any

import pytest

from happysim import (
    Node,
    Script,
    World,
    always,
    call,
    check,
    duplicating,
    explore,
    message,
    on,
    ordered,
    portfolio,
    quiescent,
    remote,
    shrink,
    tcp,
    unordered,
)
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.long_run import LongRun
from happysim.spec.budget import Budget
from happysim.spec.scenario import Bounds

CLIENTS = "abcd"


@message
class Hop:
    left: int


class Store(Node):
    @remote
    def get(self, host, key):
        return key

    @on(Hop)
    def hop(self, host, sender, hop):
        host.reply(hop)


class Client(Node):
    style: str = "sequence"
    count: int = 0
    is_done: bool = False

    async def on_start(self, host):
        if self.style == "chain":
            host.send("s", Hop(self.count))
            return
        if self.style == "gather":
            await host.gather(*[host.call("s", Store.get(key)) for key in range(self.count)])
        else:
            for key in range(self.count):
                await host.call("s", Store.get(key))
                if self.style == "sleeps":
                    await host.sleep(1)
        self.is_done = True

    @on(Hop)
    def hop(self, host, sender, hop):
        if hop.left:
            host.reply(Hop(hop.left - 1))
        else:
            self.is_done = True


def clients(style: str = "sequence", count: int = 10, network: Any = unordered) -> World:
    nodes = [Client(name, style=style, count=count) for name in CLIENTS]
    return World.of(Store("s"), *nodes, network=network())


def one_is_busy(world: World) -> bool:
    return not all(node.is_done for node in world.nodes(Client))


def whole_run(prop: Any, **bounds: Any) -> LongRun:
    run = LongRun(CheckedSearch(prop.scenario, [prop], Bounds(**bounds)), seed=0)
    list(run.advance(sys.maxsize))
    return run


@pytest.mark.parametrize("network", [unordered, ordered, duplicating, tcp])
@pytest.mark.parametrize("style", ["sequence", "gather", "chain", "sleeps"])
def test_it_runs_to_the_end(style: str, network: Any) -> None:
    prop = always(clients, style=style, network=network)(one_is_busy)
    assert whole_run(prop).found[prop].broken


def test_it_checks_the_quiescent_state() -> None:
    prop = quiescent(clients)(one_is_busy)
    assert whole_run(prop).found[prop].broken


def test_it_stays_inside_the_bound() -> None:
    prop = always(clients)(one_is_busy)
    assert not whole_run(prop, within=lambda world: not world["a"].is_done).found


class Counter(Node):
    count: int = 0

    @remote
    def add(self, host):
        self.count += 1
        assert self.count < 200


def adds() -> Any:
    for _ in range(50):
        yield call("s", Counter.add())


def test_it_reports_a_handler_that_raises_at_the_end_of_long_scripts() -> None:
    def scripts() -> World:
        return World.of(Counter("s"), *[Script(name, adds) for name in CLIENTS])

    (verdict,) = whole_run(always(scripts)(lambda world: True)).found.values()
    assert verdict.broken
    assert "AssertionError" in verdict.reason


class Blinker(Node):
    is_on: bool = False

    def on_start(self, host):
        host.set_timer("blink")

    @on.timer("blink")
    def blink(self, host):
        self.is_on = not self.is_on
        host.set_timer("blink")


def test_it_ends_if_its_states_repeat() -> None:
    prop = always(lambda: World.of(Blinker("b")))(lambda world: True)
    assert whole_run(prop).runs == 0


@pytest.mark.slow
def test_the_default_finds_the_end_of_a_thousand_calls() -> None:
    verdict = check(always(clients, count=250)(one_is_busy), workers=1)
    assert verdict.broken
    assert len(verdict.schedule) == 2000


def test_it_gets_a_turn_if_one_turn_of_guided_runs_would_take_the_whole_budget() -> None:
    def scan() -> World:
        return World.of(Store("s"), Client("a", style="gather", count=100))

    prop = always(scan)(one_is_busy)
    assert explore(scan, prop, by=portfolio(workers=1), budget=Budget(5))[prop].broken


@pytest.mark.slow
def test_quick_shrinking_of_such_a_run_gives_up_soon() -> None:
    prop = always(clients, style="chain", count=130)(one_is_busy)
    shrunk = shrink(whole_run(prop).found[prop], quick=True)
    assert any("no longer gained" in note for note in shrunk.notes)
