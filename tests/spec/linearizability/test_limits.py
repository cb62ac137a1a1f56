"""The limits on checking a history, at their borders."""

from __future__ import annotations

from math import nan
from types import SimpleNamespace

import pytest

from happysim.spec.linearizability import limits as module
from happysim.spec.linearizability.limits import LimitReached, Limits


def test_a_budget_is_reached_by_its_last_configuration_and_stays_so() -> None:
    limits = Limits(10)
    limits.entered = 9
    assert (limits.room(5), limits.room(0), limits.over()) == (1, 0, "")
    limits.entered = 10
    assert limits.over() == "the budget of 10 configurations ran out; give a larger one"
    limits.entered = 0
    with pytest.raises(LimitReached):
        limits.check()


def test_the_time_counts_from_the_start(monkeypatch) -> None:
    clock = SimpleNamespace(perf_counter=lambda: 100.0)
    monkeypatch.setattr(module, "time", clock)
    limits = Limits(seconds=3)
    clock.perf_counter = lambda: 102.0
    assert (limits.seconds_left, limits.over(), Limits().seconds_left) == (1, "", None)
    clock.perf_counter = lambda: 104.0
    assert limits.seconds_left == 0
    assert limits.over() == "the time limit was reached; allow more seconds"


def test_memory_that_is_about_to_be_needed_counts(monkeypatch) -> None:
    monkeypatch.setattr(module, "used_mib", lambda: 7)
    Limits(memory_mib=10).check(3 * 2**20 - 1)
    with pytest.raises(LimitReached):
        Limits(memory_mib=10).check(3 * 2**20)
    assert not Limits(memory_mib=7 + 2**-20).over()
    Limits(memory_mib=7 + 2**-20).check()


def test_a_loop_over_items_ends_at_a_limit() -> None:
    assert [*Limits(1).each(range(5_000))] == [*range(5_000)]
    with pytest.raises(LimitReached):
        next(Limits(0).each([1]))


@pytest.mark.parametrize("name", ["seconds", "memory_mib"])
@pytest.mark.parametrize("limit", [-0.5, nan])
def test_a_limit_is_a_number_from_zero(name: str, limit: float) -> None:
    assert Limits(**{name: 0}).over()
    with pytest.raises(ValueError, match=f"{name} must be at least 0, not {limit}"):
        Limits(**{name: limit})
