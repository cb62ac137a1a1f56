"""A verdict says the same whether an engine or the watchdog notices a limit first."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import Node, World, action, always, bfs, check, eventually
from happysim.model.faults import Faults
from happysim.sandbox import watchdog
from happysim.spec.stop_reason import stop_in


class Dial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


def dials():
    return World.of(*map(Dial, "abc"), faults=Faults(crashes=1))


def strikes(cause):
    """Return a `progress` function that ends the search as the watchdog does."""
    return lambda _: watchdog.end_with(cause, "")


@pytest.mark.parametrize(
    ("by", "cause", "limits", "advice"),
    [
        (bfs(), "memory", {"memory_mib": 1e6}, ""),
        (None, "memory", {"memory_mib": 1e6}, ""),
        (bfs(), "memory", {"max_depth": 10**6}, "; if the state space is infinite"),
        (bfs(), "seconds", {"seconds": 600}, ""),
        (None, "seconds", {"seconds": 600}, "; allow more time"),
    ],
)
def test_the_advice_fits_the_limit_that_the_watchdog_has_enforced(by, cause, limits, advice):
    prop = always(dials)(lambda world: True)
    stop = stop_in(check(prop, by=by, progress=strikes(cause), **limits).reason)
    assert (stop.cause, stop.advice.partition(",")[0]) == (cause, advice)


def test_a_sample_that_the_watchdog_ends_is_still_called_vacuous():
    prop = eventually(dials)(lambda world: True)
    verdict = check(prop, by=bfs(), seconds=600, progress=strikes("seconds"))
    assert any("true from the start" in note for note in verdict.notes)


@pytest.mark.parametrize(
    ("polls", "wall", "cpu", "is_hang"),
    [(1, 60, 0, False), (1, 60, 60, True), (3, 0.2, 0, True)],
    ids=["suspended", "computing", "sleeping"],
)
def test_a_call_does_not_hang_while_its_process_is_suspended(
    monkeypatch, polls, wall, cpu, is_hang
):
    now = SimpleNamespace(wall=0.0, cpu=0.0)
    clocks = SimpleNamespace(perf_counter=lambda: now.wall, process_time=lambda: now.cpu)
    call = SimpleNamespace(frame=object(), text="Dial.up")
    monkeypatch.setattr(watchdog, "time", clocks)
    monkeypatch.setattr(watchdog, "running_in", lambda *_: call)
    watch = watchdog.Watchdog(0.1, None, call_seconds=30)
    watch.poll(None)
    for _ in range(polls):
        now.wall += wall
        now.cpu += cpu
        watch.poll(None)
    assert isinstance(watch.during, watchdog.Hang) == is_hang
