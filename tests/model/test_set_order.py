"""A verdict says that the sets of connected and adopted objects were tried in one order."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, adopt, always, bfs, check, simulated, uniform
from happysim.sans_io import connect

USES = {
    "pop": lambda pool: pool.idle.pop(),
    "loop": lambda pool: [worker for worker in pool.idle][0],  # noqa: C416, RUF015
    "frozen": lambda pool: next(iter(pool.known)),
    "difference": lambda pool: next(iter(pool.idle - {3})),
    "membership": lambda pool: 1 in pool.idle and len(pool.known),
    "one element": lambda pool: (pool.idle & {1}).pop(),
}


class Pool:
    def __init__(self, use):
        self.idle, self.known, self.use, self.chosen = {1, 2, 3}, frozenset({1, 2}), use, None

    def choose(self):
        if self.chosen is None:
            self.chosen = USES[self.use](self)


class Owner(Node):
    impl: object = None

    @action
    def choose(self, host):
        self.impl.choose()


def connected(use):
    return connect(lambda name: Pool(use), timeouts=["choose"])("a")


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, bfs(), uniform(1, runs=2)], ids=str)
@pytest.mark.parametrize("make", [connected, lambda use: Owner("a", impl=adopt(Pool, use))])
@pytest.mark.parametrize("use", USES)
def test_the_order_is_assumed_if_the_object_can_see_it(use, make, by):
    prop = always(lambda: World.of(make(use)))(lambda world: world["a"].impl.chosen != 9)
    briefs = {note.brief for note in check(prop, by=by, max_depth=5).notes}
    assert ("one order of sets" in briefs) is (use not in ("membership", "one element"))


LOOPS = {
    "discard": (lambda peers: [peers.discard(peer) for peer in peers], True),
    "add": (lambda peers: [peers.add(peer + "'") for peer in peers], True),
    "a copy": (lambda peers: [peers.discard(peer) for peer in list(peers)], False),
    "left at once": (lambda peers: peers.discard(next(iter(peers), None)), False),
}


class Hub:
    def __init__(self, loop, peers):
        self.loop, self.peers = loop, set(peers)

    def close(self):
        LOOPS[self.loop][0](self.peers)


@pytest.mark.parametrize("peers", ["a", "abc"])
@pytest.mark.parametrize("loop", LOOPS)
def test_a_set_that_changes_size_in_a_loop_raises_as_in_python(loop, peers):
    server = connect(lambda name: Hub(loop, peers), timeouts=["close"])
    verdict = check(always(lambda: World.of(server("a")))(lambda world: True), max_depth=3)
    assert ("Set changed size" in getattr(verdict, "reason", "")) is LOOPS[loop][1]


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1)], ids=["search", "simulation"])
@pytest.mark.parametrize("loop", LOOPS)
def test_so_does_a_set_in_a_field(loop, by):
    class Detector(Node):
        peers: set = {"a", "b", "c"}
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def sweep(self, host):
            self.is_done = True
            LOOPS[loop][0](self.peers)

    verdict = check(always(lambda: World.of(Detector("n")))(lambda world: True), by=by)
    assert ("Set changed size" in getattr(verdict, "reason", "")) is LOOPS[loop][1]
