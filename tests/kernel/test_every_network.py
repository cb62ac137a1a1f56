"""On every network, each kernel's verdicts are those of stepping by hand.

Equal counts do not show that, because a kernel may visit a state and take its verdict from a cache.
So each combination of field values that is reached by hand gets a property that forbids it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bfs,
    dfs,
    explore,
    message,
    networks,
    on,
    quiescent,
    step_always,
)
from happysim.networks import Disconnected
from properties.support.sizes import sized
from tests.support.networks import DELIVERY_MODELS

# For each network: a fault that only some networks have, if there is one.
OWN_FAULTS = {
    "causal": Faults(partitions=1),
    "duplicating": Faults(drops=1),
    "ordered": Faults(duplicates=1),
    "tcp": Faults(resets=1),
    "unordered": Faults(drops=1),
}

CONSTRAINTS: dict[str, Callable[[World], bool] | None] = {
    "none": None,
    "fields": lambda world: sum(node.level for node in world.nodes()) != 3,
    "messages": lambda world: len(world.in_flight) != 1,
}


@message
class Hello:
    level: int


@message
class Welcome:
    pass


class Peer(Node):
    may_work: bool = True
    level: int = 0
    level_when_greeted: int | None = None

    def on_start(self, host: Host) -> None:
        host.broadcast(Hello(0))

    @action(when=lambda self: self.may_work)
    def work(self, host: Host) -> None:
        self.may_work = False
        self.rise()

    @on(Hello)
    def greet(self, host: Host, sender: str, hello: Hello) -> None:
        self.level_when_greeted = self.level
        self.level = hello.level
        host.reply(Welcome())

    @on(Welcome)
    def settle(self, host: Host, sender: str, welcome: Welcome) -> None:
        self.rise()

    def rise(self) -> None:
        self.level = min(self.level + 1, 2)


class TcpPeer(Peer):
    @on(Disconnected)
    def notice(self, host: Host, sender: str, notice: Disconnected) -> None:
        self.rise()


def pair(network: str, faults: Faults, is_symmetric: bool = False) -> World:
    kind = TcpPeer if network == "tcp" else Peer
    may_work = network != "duplicating"  # Its copies alone give enough values.
    return World.of(
        kind("a", may_work=may_work),
        kind("b", may_work=may_work and is_symmetric),
        network=getattr(networks, network)(),
        faults=faults,
        symmetric=[["a", "b"]] if is_symmetric else (),
    )


def values(world: World) -> Any:
    return tuple((node.level, node.level_when_greeted, node.may_work) for node in world.nodes())


def values_in_any_order(world: World) -> Any:
    return frozenset(values(world))


class Reached(NamedTuple):
    """The values in all states, in quiescent states, and around each step that changes them."""

    states: set[Any]
    ends: set[Any]
    steps: set[tuple[Any, Any]]


def by_hand(first: World, read: Callable[[World], Any], within: Any) -> Reached:
    reached = Reached(set(), set(), set())
    visited = {first.numbers}
    waiting = [first]
    while waiting:
        world = waiting.pop()
        before = read(world)
        reached.states.add(before)
        if world.is_quiescent:
            reached.ends.add(before)
        for _, after in world.steps():
            if within is not None and not within(after):
                continue
            if read(after) != before:
                reached.steps.add((before, read(after)))
            if after.numbers not in visited:
                visited.add(after.numbers)
                waiting.append(after)
    return reached


def assert_verdicts_agree(first: World, read: Any, within: Any, by: Any) -> None:
    """Forbid each value that `read` gives without the constraint `within`, and search with it."""
    possible = by_hand(first, read, None)
    allowed = by_hand(first, read, within)

    def never(sort: Any, forbidden: Any) -> Any:
        return sort(first)(lambda world: read(world) != forbidden)

    expected = {never(always, value): value in allowed.states for value in possible.states}
    expected |= {never(quiescent, value): value in allowed.ends for value in possible.ends}
    report = explore(first, *expected, by=by, within=within, beyond_bound=False)
    assert {prop: report.verdicts[prop].broken for prop in expected} == expected


def test_every_network_is_compared() -> None:
    assert set(OWN_FAULTS) == set(DELIVERY_MODELS)


@pytest.mark.parametrize("constraint", sized(["fields"], [*CONSTRAINTS]))
@pytest.mark.parametrize("network", DELIVERY_MODELS)
def test_exactly_the_false_invariants_are_broken(network: str, constraint: str) -> None:
    first = pair(network, OWN_FAULTS[network])
    assert_verdicts_agree(first, values, CONSTRAINTS[constraint], bfs())


@pytest.mark.slow
@pytest.mark.parametrize("constraint", CONSTRAINTS)
@pytest.mark.parametrize("network", DELIVERY_MODELS)
def test_also_with_a_crash_and_depth_first(network: str, constraint: str) -> None:
    first = pair(network, Faults(crashes=1))
    assert_verdicts_agree(first, values, CONSTRAINTS[constraint], dfs())


@pytest.mark.slow
@pytest.mark.parametrize("constraint", ["none", "fields"])
@pytest.mark.parametrize("network", sorted({*DELIVERY_MODELS} - {"causal"}))  # It rejects symmetry.
def test_also_with_symmetry_reduction(network: str, constraint: str) -> None:
    first = pair(network, OWN_FAULTS[network], is_symmetric=True)
    assert_verdicts_agree(first, values_in_any_order, CONSTRAINTS[constraint], bfs())


@pytest.mark.slow
@pytest.mark.parametrize("network", DELIVERY_MODELS)
def test_every_false_step_property_is_broken(network: str) -> None:
    first = pair(network, OWN_FAULTS[network])

    def never(step: Any) -> Any:
        return step_always(first)(lambda before, after: (values(before), values(after)) != step)

    properties = [never(step) for step in by_hand(first, values, None).steps]
    report = explore(first, *properties, by=bfs())
    assert all(report.verdicts[prop].broken for prop in properties)
