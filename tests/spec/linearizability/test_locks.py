"""The lock patterns give no false alarm, and always find two simultaneous holders."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from happysim.histories.calls.operations import TimedCall
from happysim.spec.linearizability import linearize
from happysim.spec.queue_and_lock import Acquire, Lock, Release
from happysim.worlds.client_history.history import History
from tests.support.histories import evident_violation


class SearchedLock(Lock):
    """The patterns are not applied to a subclass."""


@pytest.mark.slow
def test_a_search_confirms_each_pattern_violation() -> None:
    draw, seen = random.Random(3), Counter[tuple[bool, bool]]()
    for _ in range(600):
        calls = []
        for at in range(draw.randint(2, 7)):
            begin = draw.randrange(14)
            returned = begin + draw.randrange(1, 5) if draw.random() < 0.9 else None
            operation = draw.choice([Acquire(), Release()])
            result = None if returned is None else draw.random() < 0.8
            calls.append(TimedCall(f"c{at}", operation, begin, returned, result))
        wrong = evident_violation(calls, Lock(owners=False))
        broken = linearize(History.timed(calls), SearchedLock(owners=False)).broken
        assert broken or wrong is None, calls
        seen[broken, wrong is not None] += 1
    assert min(seen[True, True], seen[False, False]) > 50


def test_two_simultaneous_holders_are_named() -> None:
    steps = [Acquire(), Release()] * 50 + [Acquire(), Acquire(), Release()]
    calls = [TimedCall("a", each, 2 * at, 2 * at + 1, True) for at, each in enumerate(steps)]
    assert evident_violation(calls, Lock()).calls == (100, 101)
    assert evident_violation(calls[:101], Lock()) is None


def test_linearize_needs_no_budget_for_a_lock_that_two_clients_held() -> None:
    calls = [("a", Acquire(), 0, 1, True), ("b", Acquire(), 2, 3, True)]
    found = linearize(History.timed(calls), Lock(), budget=0)
    assert found.broken
    assert "acquired twice" in found.explanation
