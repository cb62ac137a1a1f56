"""Budgets stop code that never returns, and the verdict names that code."""

from __future__ import annotations

import logging
import sys
import threading
import time
from itertools import product
from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    Property,
    SequentialObject,
    World,
    Write,
    always,
    check,
    linearizable,
    linearize,
    on,
    simulated,
    smt,
    uniform,
)
from happysim.sandbox import watchdog as watch
from happysim.spec.policy import Policy
from happysim.spec.verdict import Verdict
from happysim.worlds.client_history.history import History
from properties.support.sizes import sized
from tests.support.kernels import kernel_fixture, one_kernel
from tests.support.tables import slow_case

kernel = kernel_fixture("reference")

# Far longer than any of these tests takes, but finite.
ENOUGH_SECONDS = 60.0


@pytest.fixture(autouse=True)
def _impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the watchdog's intervals, because a spinning handler uses a CPU until then."""
    monkeypatch.setattr(watch, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(watch, "_HANG_SECONDS", 0.03)


class Stubborn(Node):
    """Its timer fires once or repeatedly, and the handler misbehaves as `habit` selects."""

    habit: str = ""
    kept: list[int] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=0.1)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        while self.habit == "spin":
            pass
        if self.habit == "sleep":
            time.sleep(10 * ENOUGH_SECONDS)
        if self.habit == "hoard":
            self.kept += range(len(self.kept), len(self.kept) + 50_000)
            host.set_timer("tick", seconds=0.1)
        if self.habit == "hurry":
            self.kept = [self.kept[0] + 1 if self.kept else 0]
            host.set_timer("tick", seconds=0)


def lone(habit: str) -> World:
    return World.of(Stubborn("n1", habit=habit), allows=["time"])


def fine(habit: str) -> Property:
    return always(lone, habit=habit)(lambda world: True)


def undecided_text(prop: Property, **options: Any) -> str:
    """Check `prop`, assert that it ends undecided within the limit, and return its text."""
    began = time.perf_counter()
    verdict: Verdict = check(prop, **options)
    assert time.perf_counter() - began < ENOUGH_SECONDS
    assert verdict.unknown
    return str(verdict)


def ended_in(what: str, prop: Property, **options: Any) -> str:
    """Like `undecided_text`, but on a busy machine retry until the text names `what`."""
    for seconds in (0.05, 0.5, 3, 15):
        if what in (said := undecided_text(prop, seconds=seconds, **options)):
            return said
    pytest.fail(f"{what!r} is not named: {said}")


POLICIES: list[Policy | None] = [
    None,
    uniform(seed=1),
    smt(),
    simulated(until=1),
    simulated(until=1, runs=6, workers=2),
]


@pytest.mark.slow
@pytest.mark.parametrize(("habit", "by"), [*product(["spin", "sleep"], POLICIES)][:: sized(2, 1)])
def test_a_handler_that_never_returns_is_ended_and_named(habit: str, by: Policy | None) -> None:
    said = ended_in("Stubborn", fine(habit), by=by)
    assert "the time ran out" in said
    assert "Stubborn.tick of n1 (test_limits.py, line " in said


@pytest.mark.parametrize("by", [*POLICIES][:: sized(2, 1)])
def test_a_property_that_never_returns_is_ended_and_named(by: Policy | None) -> None:
    @always(lone, habit="")
    def undecided(world: World) -> bool:
        while world["n1"].is_up:
            pass
        return True

    ended_in("while property undecided (test_limits.py", undecided, by=by)


class Buried:
    """Loops forever in its finalizer, from which no exception can escape."""

    def __del__(self) -> None:
        while True:
            pass


@pytest.mark.slow
def test_an_interrupt_that_python_swallows_is_raised_again(monkeypatch: pytest.MonkeyPatch) -> None:
    heard: list[Any] = []
    monkeypatch.setattr(sys, "unraisablehook", heard.append)

    @always(lone, habit="")
    def burying(world: World) -> bool:
        for _ in range(2):
            Buried()
        while True:
            pass

    said: list[str] = [ended_in("property", burying)]
    thread = threading.Thread(target=lambda: said.append(ended_in("property", burying)))
    thread.start()
    thread.join(ENOUGH_SECONDS)
    assert ["property burying" in each for each in said] == [True, True]
    assert not heard
    assert sys.unraisablehook == heard.append


def test_a_timer_without_delay_is_ended_and_named() -> None:
    said = ended_in("n1 has taken ", fine("hurry"), by=simulated(until=1))
    assert "n1 has taken " in said
    assert "no time passes" in said


@one_kernel
@pytest.mark.parametrize("by", [slow_case(None), simulated(until=1e6)])
def test_unbounded_growth_is_ended_by_a_memory_budget(by: Policy | None) -> None:
    budget = watch.used_mib() + 10
    assert "the memory budget ran out" in undecided_text(fine("hoard"), by=by, memory_mib=budget)


def test_checking_a_history_is_ended_too() -> None:
    class Slow(SequentialObject):
        initial: Any = 0

        def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
            time.sleep(10 * ENOUGH_SECONDS)
            return state, None

    @always(lone, habit="")
    def judged(world: World) -> bool:
        return linearize(History.timed([("a", Write(1), 0, 1, None)]), Slow()).holds

    assert "property judged (test_limits.py" in ended_in("property", judged)
    assert linearizable(lone, Slow(), habit="").name == "linearizable_Slow"


def test_a_thread_that_is_not_the_main_one_is_ended_as_well() -> None:
    said: list[str] = []
    thread = threading.Thread(target=lambda: said.append(ended_in("Stubborn", fine("spin"))))
    thread.start()
    thread.join(ENOUGH_SECONDS)
    assert "Stubborn.tick of n1" in said[0]


@pytest.mark.slow
def test_without_a_limit_long_running_code_is_named_and_continues(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(watch, "_WARNING_SECONDS", 0.05)
    until, logged = time.perf_counter() + ENOUGH_SECONDS, caplog.records

    @always(lone, habit="")
    def thorough(world: World) -> bool:
        while not logged and time.perf_counter() < until:
            pass
        return True

    with caplog.at_level(logging.WARNING, "happysim"):
        world = World.of(Stubborn("n1"))
        assert check(thorough.over(lambda: world), max_depth=1).holds
    assert "property thorough (test_limits.py" in caplog.text
    assert "press Ctrl-C to stop" in caplog.text
