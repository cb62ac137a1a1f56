"""Untimed monitors: a monitor's state is part of the state of a search."""

from __future__ import annotations

from collections import OrderedDict
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, ClassVar
from uuid import UUID

import pytest

from happysim import (
    Faults,
    History,
    PropertyError,
    World,
    bfs,
    check,
    duplicating,
    monitor,
    pct,
    shrink,
    simulated,
    uniform,
    unordered,
)
from happysim.content.names import Name
from happysim.search.run_checker import KEPT_EVERY, ResumableMonitor
from tests.models.livelocks import workers
from tests.search.liveness.test_fairness import Hearer, Pinger
from tests.support.tables import slow_case


class Turns:
    def __init__(self) -> None:
        self.last: list[str] = []


class TakeTurns:
    """A monitor that breaks on some runs to a state, and holds on other runs to it."""

    def __init__(self) -> None:
        self.turns = Turns()

    def __call__(self, world: World, name: str) -> bool | str:
        if name != "lock" and world[name].holds:
            self.turns.last = [*self.turns.last[-2:], name]
        return self.turns.last != [name] * 3 or f"{name} has it for the third time"


class Waits:
    waits = False

    def __call__(self, world: World, name: str) -> bool:
        self.waits = not world["w1"].holds
        return True

    def is_hot(self) -> bool | str:
        return self.waits and "w1 waits"


@pytest.mark.parametrize("by", [None, slow_case(bfs()), slow_case(uniform(1)), slow_case(pct(1))])
def test_a_monitor_can_be_broken_by_its_own_state(by: Any) -> None:
    verdict = shrink(check(monitor(workers, queues=False)(TakeTurns), by=by))
    assert "for the third time" in verdict.reason
    # Twice Acquire, Granted, done, Release; then Acquire and Granted.
    assert len(verdict.schedule) == 2 * 4 + 2


@pytest.mark.parametrize("by", [None, slow_case(uniform(1, runs=16, steps=30))])
def test_no_fair_run_may_stay_hot(by: Any) -> None:
    verdict = shrink(check(monitor(workers, queues=False)(Waits), by=by))
    assert (verdict.cycle, verdict.reason[:8]) == (7, "w1 waits")
    sound = check(monitor(workers)(Waits), by=by)
    assert sound.unknown if by else sound.holds


class Moves:
    def __init__(self) -> None:
        self.moves = {"a": -1, "b": -1}

    def __call__(self, world: World, name: str) -> bool:
        self.moves[name] += 1
        return self.moves["b"] < 2


def test_a_monitor_is_not_called_for_network_faults() -> None:
    faults = Faults(drops=1, partitions=1)
    world = World.of(Pinger("a"), Hearer("b"), faults=faults, allows=["unused:Hearer.wake"])
    assert str(check(monitor(world)(Moves))) == "Holds (exhaustive)"


@pytest.mark.parametrize(("network", "steps"), [(unordered(), 3), (duplicating(), 2)])
def test_a_monitor_is_called_for_ignored_messages_in_a_replay_too(network: Any, steps: int) -> None:
    world = World.of(Pinger("a", repeats=True), Hearer("b", wants=0), network=network)
    assert len(shrink(check(monitor(world)(Moves))).schedule) == steps


class Slotted:
    __slots__ = ("value",)

    def __init__(self, value: int) -> None:
        self.value = value


# For each kind of value: how a small number is stored in it, and how it is read back.
HOLDERS = {
    "Decimal": (Decimal, int),
    "datetime": (lambda n: datetime(2024, 1, 1 + n, tzinfo=UTC), lambda held: held.day - 1),
    "UUID": (lambda n: UUID(int=n), lambda held: held.int),
    "Path": (lambda n: Path(str(n)), lambda held: int(held.name)),
    "slots": (Slotted, lambda held: held.value),
    "closure": (lambda n: lambda: n, lambda held: held()),
    "dict subclass": (lambda n: OrderedDict(n=n), lambda held: held["n"]),
    "symmetric name": (lambda n: Name(str(n)), int),
    "history": (lambda n: History().invoke("c", n), lambda held: held.calls[0].operation),
}


@pytest.mark.parametrize("by", [bfs(), slow_case(uniform(1))], ids=lambda by: type(by).__name__)
@pytest.mark.parametrize("holder", HOLDERS)
def test_a_monitor_holds_whatever_an_adopted_object_can(holder: str, by: Any) -> None:
    store, load = HOLDERS[holder]

    class Streak:
        def __init__(self) -> None:
            self.name, self.count = "", store(0)

        def __call__(self, world: World, name: str) -> bool:
            if name != "lock" and world[name].holds:
                count = load(self.count) if name == self.name else 0
                self.name, self.count = name, store(count + 1)
            return load(self.count) < 3

    assert len(shrink(check(monitor(workers, queues=False)(Streak), by=by)).schedule) == 10


@pytest.mark.parametrize("holder", HOLDERS)
def test_monitors_that_hold_equal_values_are_one_state(holder: str) -> None:
    store, load = HOLDERS[holder]

    class Parity:
        def __init__(self) -> None:
            self.parity = store(0)

        def __call__(self, world: World, name: str) -> bool:
            self.parity = store(1 - load(self.parity))
            return True

    assert check(monitor(workers)(Parity), by=bfs(), max_worlds=5_000).holds


def test_a_monitor_may_keep_the_previous_view_of_a_node() -> None:
    class Releases:
        before = None

        def __call__(self, world: World, name: str) -> bool:
            before, self.before = self.before, world["w1"]
            return before is None or not before.holds or self.before.holds

    assert len(shrink(check(monitor(workers)(Releases), by=bfs())).schedule) == 3


def test_shrinking_resumes_a_monitor_from_a_copy_that_shares_nothing_mutable() -> None:
    class Log:
        def __init__(self) -> None:
            self.names, self.total = [], Decimal(0)

        def __call__(self, world: World, name: str) -> bool:
            self.names.append(name)
            self.total += 1
            return True

    prop, world = monitor(workers)(Log), workers()
    checker = ResumableMonitor(prop)
    for _ in range(KEPT_EVERY + 3):
        choice = world.choices()[0]
        checker.step(world, choice, world := world.step(choice))
    for _ in range(2):
        resumed = ResumableMonitor(prop, KEPT_EVERY, checker.snapshots[KEPT_EVERY]).checker.monitor
        assert (len(resumed.names), resumed.total) == (KEPT_EVERY, KEPT_EVERY)
        resumed.names.clear()


@pytest.mark.parametrize("by", [bfs(), uniform(1)], ids=["bfs", "uniform"])
def test_a_monitor_that_cannot_be_copied_is_rejected(by: Any) -> None:
    class Odd(TakeTurns):
        def __init__(self) -> None:
            super().__init__()
            self.numbers = (number for number in range(3))

    with pytest.raises(PropertyError, match="Odd holds a generator, which cannot be copied"):
        check(monitor(workers)(Odd), by=by)


def test_monitor_state_in_a_class_attribute_is_rejected() -> None:
    class Shared:
        seen: ClassVar[list[str]] = []

        def __call__(self, world: World, name: str) -> bool:
            self.seen.append(name)
            return True

    with pytest.raises(PropertyError, match=r"set self\.seen in __init__"):
        check(monitor(workers)(Shared))


def test_a_simulation_says_that_it_does_not_check_hot_states() -> None:
    class Hot(Moves):
        def is_hot(self) -> bool:
            return True

    def verdict_with(*allows: str):
        start = World.of(Pinger("a"), Hearer("b"), allows=allows)
        return check(monitor(start)(Hot), by=simulated(until=1.0))

    (doubt,) = verdict_with().doubts
    assert doubt == "only a search can check whether Hot stays hot"
    assert not verdict_with(doubt.waiver).doubts
