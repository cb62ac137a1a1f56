"""Edge cases of the search by fields. `compared` checks each against the ordinary search.

Each model behaves unusually only late, after the search by fields has taken over.
"""

from __future__ import annotations

import functools
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bfs,
    explore,
    reachable,
    step_always,
)
from happysim.errors import DeterminismError, ProtocolError
from happysim.front.reporting.state_growth import growth_in
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.property import PropertyError
from happysim.spec.scenario import scenario_of
from happysim.step.field_steps import FieldSteps
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel
Compare = Callable[..., Any]


@dataclass(frozen=True)
class Token:
    number: int


class Counting(Node):
    count: int = 0
    left: list[int] = []
    right: Any = None
    token: Token = Token(0)

    @action(when=lambda self: self.count < 12)
    def advance(self, host: Host) -> None:
        self.count += 1

    @action(when=lambda self: self.count > 4)
    def late(self, host: Host) -> Any:
        # This is its sixth run. Only runs 1, 2, 4, 8 and so on are compared with the ordinary path.
        return self.unusual(host) if self.count == 10 else None

    def unusual(self, host: Host) -> Any:
        raise NotImplementedError


def world_with(unusual: Callable[[Any, Host], Any]) -> Callable[[], World]:
    kind = type("Unusual", (Counting,), {"unusual": unusual})
    return lambda: World.of(kind("node"))


def swallowing(effect: Callable[[Host], object]) -> Callable[[Any, Host], None]:
    def unusual(node: Any, host: Host) -> None:
        try:
            effect(host)
        except BaseException:
            node.right = "caught"

    return unusual


MISUSES = {
    "hold the same list": lambda node, host: setattr(node, "right", node.left),
    "hold the same list, dict": lambda node, host: setattr(node, "right", {(0,): [node.left]}),
    "is the same list object": lambda node, host: setattr(node, "right", [[]] * 2),
    "not a declared field": lambda node, host: setattr(node, "extra", 1),
    "was deleted": lambda node, host: delattr(node, "left"),
    "cannot be changed": lambda node, host: setattr(node, "name", "other"),
    "cannot be compared by value": lambda node, host: setattr(node, "right", print),
    "cannot hold another node": lambda node, host: host.choose([1, node]),
    "an option": lambda node, host: host.choose([print]),
    "must return None": lambda node, host: 1,
    "no handler for the timer": lambda node, host: host.set_timer("tick"),
    r"calls time\.time": swallowing(lambda host: time.time()),
}


@pytest.mark.parametrize("message", [*MISUSES])
def test_misuse_gets_the_ordinary_error(compared: Compare, message: str) -> None:
    error = compared(world_with(MISUSES[message]), by=bfs()).result
    with pytest.raises(ProtocolError, match=message):
        raise error


def test_a_swallowed_call_of_the_host_is_made_on_the_ordinary_path(compared: Compare) -> None:
    found = compared(world_with(swallowing(Host.sync)), by=bfs())
    assert (found.result.worlds, found.is_by_field) == (13, True)


def test_a_deleted_field_is_not_thawed_again(compared: Compare) -> None:
    def unusual(node: Any, host: Host) -> None:
        del node.left
        node.right, node.left = hasattr(node, "left"), []

    scenario = world_with(unusual)
    never = always(scenario)(lambda world: world["node"].right is not True)
    assert compared(scenario, never, by=bfs()).result[never].holds


def test_a_history_is_left_to_the_ordinary_search(compared: Compare) -> None:
    def unusual(node: Any, host: Host) -> None:
        if not node.right:
            node.right = True
            host.invoke("call")

    assert not compared(world_with(unusual), by=bfs(), history=True).is_by_field
    assert compared(world_with(unusual), by=bfs(), history=False).is_by_field


def test_a_changed_frozen_dataclass_does_not_spread_to_other_states(compared: Compare) -> None:
    scenario = world_with(lambda node, host: object.__setattr__(node.token, "number", 1))
    assert compared(scenario, by=bfs()).result.worlds == 13 + 3


def test_an_assignment_of_the_present_value_is_cached_as_a_write(compared: Compare) -> None:
    class Reset(Node):
        count: int = 0
        wraps: int = 0

        @action
        def reset(self, host: Host) -> None:
            self.count = 0

        @action(when=lambda self: self.wraps < 3 and self.count < 5)
        def advance(self, host: Host) -> None:
            self.count += 1
            self.wraps += self.count == 5

    assert compared(lambda: World.of(Reset("node")), by=bfs()).result.worlds == 19


def test_a_helper_is_reused_only_while_the_node_is_unchanged(compared: Compare) -> None:
    class Helped(Node):
        queue: list[int] = []
        total: int = 0

        def size(self) -> int:
            return len(self.queue)

        def itself(self) -> list[int]:
            return self.queue

        @functools.cache  # noqa: B019 - each run must have a node of its own
        def cached(self) -> int:
            return self.total

        @action(when=lambda self: self.size() < 4 and self.itself() is not None)
        def push(self, host: Host) -> None:
            self.itself().append(host.choose([0, 1]))
            self.total = self.cached() + self.size()

    scenario = lambda: World.of(Helped("node"))  # noqa: E731
    full = reachable(scenario)(lambda world: world["node"].total == 1 + 2 + 3 + 4)
    assert compared(scenario, full, by=bfs()).result[full].holds
    found = compared(scenario, by=bfs())
    assert (found.result.worlds, found.is_by_field) == (31, True)


class Grid(Node):
    x: int = 0
    y: int = 0
    z: int = 0

    @action(over=["x", "y", "z"], when=lambda self, axis: False)
    def never(self, host: Host, axis: str) -> None:
        raise NotImplementedError

    @action(when=lambda self: self.x < 11)
    def east(self, host: Host) -> None:
        self.x += 1

    @action(when=lambda self: self.y < 11)
    def north(self, host: Host) -> None:
        self.y += 1

    @action(when=lambda self: self.z < 11)
    def up(self, host: Host) -> None:
        self.z += 1


def grid() -> World:
    return World.of(Grid("grid"))


@pytest.mark.parametrize(
    "by", [bfs(), slow_case(Portfolio(head_start=1024))], ids=["bfs", "default"]
)
def test_actions_and_properties_run_once_for_each_value_that_they_read(by: Any) -> None:
    small = always(grid)(lambda world: world["grid"].x < 12)
    steady = step_always(grid)(lambda old, new: new["grid"].y - old["grid"].y in (0, 1))
    report = explore(grid, small, steady, by=by)
    assert (report.worlds, report.steps, report.depth) == (12**3, 3 * 11 * 12**2, 34)
    # The first 256 states take the ordinary path, and so do the portfolio's runs.
    assert report.handler_calls < report.steps / (2 if report.runs else 4)
    assert report.evaluations < 200
    assert [name for name, has_run in report.handlers.items() if not has_run] == ["Grid.never"]


def test_faults_are_left_to_the_ordinary_search(compared: Compare) -> None:
    crashing = lambda: World.of(Grid("grid"), faults=Faults(crashes=1))  # noqa: E731
    assert not compared(crashing, by=bfs(), max_worlds=20).is_by_field


def test_a_handler_that_depends_on_an_address_is_caught_late_in_a_search() -> None:
    class Addressed(Node):
        count: int = 0
        other: int = 0

        @action(when=lambda self: self.count < 600)
        def advance(self, host: Host) -> None:
            self.count += 1
            self.other = id(print) if self.count > 530 else 0

    with pytest.raises(DeterminismError, match="field `other` became"):
        explore(World.of(Addressed("node")), by=bfs())


def test_a_wrong_cache_is_noticed(compared: Compare, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FieldSteps, "attempt", lambda self, state, function, given: ({}, [[]]))
    assert not compared(grid, by=bfs(), max_worlds=30).is_by_field


def test_a_property_that_keeps_state_is_caught_late_in_a_search() -> None:
    calls = itertools.count()

    @always(grid)
    def moody(world: World) -> bool:
        node = world["grid"]
        return node.x + node.y + node.z < 20 or next(calls) > 0

    with pytest.raises(PropertyError, match="must not keep state"):
        explore(grid, moody, by=bfs())


def test_an_error_in_a_property_is_reported_as_usual(compared: Compare) -> None:
    broken = always(grid)(lambda world: 1 / (4 - world["grid"].x) > 0)
    assert "ZeroDivisionError" in str(compared(grid, broken, by=bfs()).result)


@pytest.mark.slow
def test_a_step_out_of_the_bound_is_checked_and_not_counted(compared: Compare) -> None:
    short = step_always(grid)(lambda old, new: new["grid"].x < 3)
    within = lambda world: max(world["grid"].x, world["grid"].y, world["grid"].z) < 3  # noqa: E731
    report = compared(grid, short, by=bfs(), within=within).result
    assert (report.worlds, report.steps) == (27, 54)
    assert [*map(str, report[short].schedule)] == ["act grid east"] * 3


def test_growth_is_seen_in_the_states_that_the_kernel_keeps() -> None:
    class Late(Node):
        warm: int = 0
        count: int = 0

        @action
        def advance(self, host: Host) -> None:
            self.warm, self.count = min(self.warm + 1, 300), self.count + (self.warm == 300)

    scenario = scenario_of(lambda: World.of(Late("node")))
    assert explore(scenario, by=bfs(), max_worlds=2000).stopped == "worlds"
    assert "Late.count has grown to 1699" in growth_in(scenario)


class Wheel(Node):
    at: int = 0

    @action
    def turn(self, host: Host) -> None:
        self.at = (self.at + 1) % 300


def test_a_world_can_be_pickled_after_a_search() -> None:
    scenario = scenario_of(lambda: World.of(Wheel("wheel")))
    explore(scenario, by=bfs())
    (world,) = scenario.given_worlds.values()
    assert world.tables.first_states is not None
    pickle = pytest.importorskip("cloudpickle")
    assert pickle.loads(pickle.dumps(world)) == world


@pytest.mark.slow
def test_ctrl_c_keeps_the_counts_so_far() -> None:
    def interrupt(counts: Any) -> None:
        raise KeyboardInterrupt

    report = explore(grid, by=bfs(), progress=interrupt)
    assert (report.stopped, report.complete) == ("interrupt", False)
    assert 512 < report.worlds < 12**3
    assert explore(grid, by=bfs(), memory_mib=1).stopped == "memory"
