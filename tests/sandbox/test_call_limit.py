"""Under the default budget, one call that never returns ends its search."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from happysim import Host, Node, World, always, explore, on, program
from happysim.cluster.forked_workers import results
from happysim.sandbox import watchdog
from happysim.sandbox.watchdog import Hang, OutOfBudget, Watchdog, interruptible
from happysim.spec.budget import Budget
from properties.support.sizes import sized
from tests.support.tables import slow_case


@pytest.fixture(autouse=True)
def _impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchdog, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(watchdog, "_HANG_SECONDS", 0.03)


def spin(*_: object) -> Any:
    while True:
        pass


class Spinner(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        spin()


async def spinning_main() -> None:
    await asyncio.sleep(1)
    spin()


def in_handler() -> World:
    return World.of(Spinner("n"))


def in_program() -> World:
    return World.of(program("p", spinning_main))


def in_scenario() -> World:
    return spin()


@pytest.mark.parametrize(
    ("asked", "call"),
    [
        slow_case((in_handler,), "Spinner.tick of n"),
        slow_case((in_program,), "a program"),
        slow_case((in_scenario,), "in_scenario"),
        ((in_handler, always(in_handler)(spin)), "property spin"),
    ],
    ids=["handler", "program", "scenario", "property"],
)
def test_a_call_that_never_returns_ends_the_search(asked: Any, call: str) -> None:
    # The first worlds of a process import modules, which on a busy machine outlasts the limit.
    in_handler()
    in_program()
    budget = Budget()
    budget.cap_seconds = sized(0.3, 1.5)
    report = explore(*asked, budget=budget)
    (hang,) = (each.detail for each in report.warnings if isinstance(each.detail, Hang))
    assert report.stopped == "seconds"
    assert hang.startswith(f"{call} (test_call_limit.py, line ")
    assert all(verdict.unknown for verdict in report.verdicts.values())


@pytest.mark.slow
def test_the_limit_on_calls_holds_on_workers() -> None:
    def limits_on_worker(number: int) -> watchdog.Limits:
        return watchdog.budget_left()

    with Watchdog(None, None, 600.0), results(limits_on_worker, 4, 2) as made:
        assert {each.call_seconds for each in made} == {600.0}


@pytest.mark.slow
def test_a_worker_reports_the_call_that_never_returns() -> None:
    watch = Watchdog(None, None, 0.1)
    with pytest.raises(OutOfBudget), watch, interruptible(), results(spin, 4, 2) as made:
        next(made)
    assert watch.ended == "seconds"
    assert isinstance(watch.during, Hang)
    assert watch.during.startswith("spin (")


def test_only_a_limit_counts_as_one() -> None:
    assert watchdog.limit_reached() is None
    with Watchdog(0.01, None):
        assert watchdog.limit_reached() is None
        with pytest.raises(OutOfBudget), interruptible():
            spin()
        assert watchdog.limit_reached() == "seconds"
