"""Shrinking drops a retry that changes nothing, and tries no order that is impossible."""

from contextlib import suppress

import pytest

from happysim import Node, World, always, bfs, check, message, on, remote, replay, shrink
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.search.shrinking.untimed import EFFORT_MAX


class Store(Node):
    opened: int = 0
    writes: int = 0

    @remote
    def open(self, host):
        self.opened += 1

    @remote
    def write(self, host):
        self.writes += 1


class Writer(Node):
    async def on_start(self, host):
        while True:
            try:
                await host.call("store", Store.open(), timeout=1)
                break
            except TimeoutError:
                await host.sleep(1)
        for _ in range(9):
            with suppress(TimeoutError):
                await host.call("store", Store.write(), timeout=1)
                await host.until(lambda: False)


def writer():
    return World.of(Store("store"), Writer("a"))


def steps_of(beginnings):
    """Return the steps that begin so, each time the one with the highest number of a call."""
    world = writer()
    steps = []
    for beginning in beginnings:
        steps.append(max(text for text in map(str, world.choices()) if text.startswith(beginning)))
        world = world.step(steps[-1])
    return steps


RETRY = ["fire a timeout", "fire a sleep"]
OPEN = ["deliver a -> store open", "deliver store -> a"]
WRITES = ["deliver a -> store write", "fire a timeout"] * 8 + ["deliver a -> store write"]


def test_a_retry_that_changes_nothing_is_dropped():
    prop = always(writer)(lambda world: world["store"].writes < 9)
    verdict = check(prop, by=replay(steps_of(RETRY * 2 + OPEN + WRITES)))
    assert len(shrink(verdict, prove_worlds=1, quick=True).schedule) == len(OPEN + WRITES)


def test_a_retry_that_matters_is_kept():
    prop = always(writer)(lambda world: world["store"].opened < 2)
    verdict = check(prop, by=replay(steps_of([OPEN[0], *RETRY, OPEN[0]])))
    assert len(shrink(verdict, prove_worlds=1).schedule) == 4


@message
class Ball:
    count: int


class Player(Node):
    last: int = 0

    def on_start(self, host):
        if host.name == "a":
            host.send("b", Ball(1))

    @on(Ball)
    def hit(self, host, sender, ball):
        self.last = ball.count
        host.send(sender, Ball(ball.count + 1))


@pytest.mark.parametrize("length", [21, 81])
def test_no_order_of_a_chain_of_messages_is_tried(length):
    prop = always(lambda: World.of(Player("a"), Player("b")))(lambda w: w["b"].last < length)
    debugger = DeltaDebugger(check(prop, by=bfs()), None, EFFORT_MAX, Deadline(None, False))
    assert len(debugger.shrunk().schedule) == length
    assert not debugger.tried
