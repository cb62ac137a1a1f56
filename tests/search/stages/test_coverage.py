"""Coverage reports the events that never occurred in a search."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    byzantine,
    explore,
    message,
    on,
    program,
    simulated,
    smt,
)
from happysim.front.reporting.coverage_text import coverage_text, never_ran
from tests.support.tables import slow_case


@message
class Knock:
    times: int


@message
class Wave: ...


@message
class Kick: ...


class Door(Node):
    heard: int = 0

    @on(Knock)
    def hear(self, host: Host, sender: str, knock: Knock) -> None:
        self.heard = knock.times
        if self.is_loud(knock.times):
            host.set_timer("close", knock.times, seconds=1)

    def is_loud(self, times: int) -> bool:
        if times > 1:
            for _ in range(times - 2):
                return False
        return times > 1

    @on(Wave, Kick)
    def overlook(self, host: Host, sender: str, what: object) -> None: ...

    @on.timer("close")
    def close(self, host: Host, times: int) -> None:
        self.heard = 0

    @action(when=lambda self: self.heard == 2)
    def creak(self, host: Host) -> None: ...


class Guest(Node):
    times: int = 1

    def on_start(self, host: Host) -> None:
        host.send("door", Knock(self.times))
        host.send("door", Wave())


def visit(times: int, door: type[Door] = Door) -> World:
    return World.of(door("door"), Guest("guest", times))


def covered(*arguments: Any, **options: Any) -> Any:
    return explore(*arguments, coverage=True, **options).coverage


def never(coverage: Any) -> list[str]:
    return [line.partition(": ")[2] for line in coverage.never]


def test_each_thing_that_never_happened_is_listed_by_its_first_cause() -> None:
    coverage = covered(visit(1))
    assert never(coverage) == [
        "`if self.is_loud(knock.times)` is never true",
        "`if times > 1` is never true",
        "Door.overlook: Kick is never sent to it",
        "Door.overlook: Wave never changes or sends anything",
        "Door.close: the timer close never fires",
        "Door.creak: the action is never enabled",
    ]
    head = "coverage: messages 1 of 3, timers 0 of 1, actions 0 of 1, branches 2 of 5"
    assert str(coverage).splitlines()[0] == head


def test_the_coverage_of_two_searches_is_their_union() -> None:
    assert never(covered(visit(1)) | covered(visit(2))) == [
        "`for ... in range(times - 2)` is always empty",
        "Door.overlook: Kick is never sent to it",
        "Door.overlook: Wave never changes or sends anything",
    ]


def test_calls_made_by_a_property_do_not_count() -> None:
    prop = always(visit, times=1)(lambda world: world["door"].is_loud(2))
    assert covered(prop.scenario, prop) == covered(visit(1))


def test_a_node_that_deviates_covers_the_class_that_it_wraps() -> None:
    assert covered(visit(1, byzantine(Door, equivocates=1))) == covered(visit(1))


def test_a_fault_that_cannot_happen_is_listed() -> None:
    coverage = covered(World.of(Door("door"), faults=Faults(drops=1, crashes=1)))
    assert "faults 2 of 3" in str(coverage)
    assert "drops never happen" in coverage.never


async def wait() -> None:
    if await asyncio.sleep(1, result=True):
        await asyncio.sleep(1)


def test_the_branches_of_a_program_are_counted() -> None:
    coverage = covered(World.of(program("p", wait)))
    assert never(coverage) == ["`if await asyncio.sleep(1, result=True)` is never false"]


def test_a_handler_that_no_complete_search_ran_is_named() -> None:
    quiet, loud = explore(visit(1)), explore(visit(2))
    assert never_ran([quiet]).startswith(
        "never ran as a handler in a search: Door.close, Door.creak;"
    )
    assert never_ran([quiet, loud]) == never_ran([explore(visit(2), max_worlds=1)]) == ""


def test_coverage_names_what_it_does_not_measure() -> None:
    short = explore(visit(2), max_worlds=1, coverage=True)
    proved = explore(visit(2), by=smt(), coverage=True)
    assert coverage_text([short, proved]).splitlines()[-2:] == [
        "these searches stopped early, so more may be reachable: world()",
        "coverage is measured only in searches and runs, so it leaves out world()",
    ]


@pytest.mark.parametrize("workers", [1, slow_case(2)])
def test_a_simulation_has_coverage(workers) -> None:
    by = simulated(runs=4, until=5, workers=workers)
    prop = always(visit, times=1)(lambda world: world["door"].is_loud(2))
    assert never(covered(prop.scenario, prop, by=by)) == [
        "`if self.is_loud(knock.times)` is never true",
        "`if times > 1` is never true",
        "Door.overlook: Kick never arrives",
        "Door.close: the timer close never fires",
        "Door.creak: the action is never taken",
    ]
    assert never(covered(visit(2), by=by)) == [
        "`if self.is_loud(knock.times)` is never false",
        "`if times > 1` is never false",
        "`for ... in range(times - 2)` is always empty",
        "Door.overlook: Kick never arrives",
    ]


def test_the_branches_of_a_simulated_program_are_counted() -> None:
    coverage = covered(World.of(program("p", wait)), by=simulated(until=5))
    assert never(coverage) == ["`if await asyncio.sleep(1, result=True)` is never false"]
