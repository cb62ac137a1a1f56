"""A minimized violation is non-linearizable by itself, and has no needless call."""

from __future__ import annotations

import random
from collections.abc import Sequence
from itertools import permutations, product
from typing import Any

import pytest

from happysim.histories.calls.operations import TimedCall
from happysim.histories.check.free_calls import FreeCalls
from happysim.histories.check.minimize import _galloping_search, minimize_violation
from happysim.spec.linearizability import linearize
from happysim.spec.objects import (
    Append,
    Cas,
    CasRegister,
    Get,
    KeyValue,
    Put,
    Read,
    Register,
    Write,
)
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Lock, Queue, Release
from happysim.worlds.client_history.history import History


def one_after_another(*calls: tuple[Any, Any]) -> list[TimedCall]:
    """Return `calls` as sequential calls of two alternating clients."""
    return [
        TimedCall(f"c{at % 2}", operation, 2 * at, 2 * at + 1, result)
        for at, (operation, result) in enumerate(calls)
    ]


def part_of(calls: Sequence[TimedCall], object: Any) -> list[int]:
    """Return the calls of the minimized violation."""
    found = linearize(History.timed(calls), object)
    part = minimize_violation(calls, object, found)
    assert part.is_smallest
    assert part.last in part.calls
    assert set(part.calls) - set(part.order)
    return sorted(part.calls)


WRITES = [(Write(value), None) for value in range(1, 40)]
KNOWN = {
    "never written": (Register(), [*WRITES, (Read(), 50)], [39]),
    "long overwritten": (Register(), [*WRITES, (Read(), 7)], [6, 38, 39]),
    "lost update": (
        CasRegister(0),
        [(Cas(0, 1), True), *[(Read(), 1)] * 9, (Cas(0, 2), True)],
        [9, 10],  # the value was 1, and no call wrote 0 again
    ),
    "another key": (
        KeyValue(),
        [(Put("a", 1), None), (Put("b", 1), None), (Get("a"), 1), (Get("b"), None)],
        [1, 3],
    ),
    "out of order": (
        Queue(),
        [(Enqueue(1), None), (Enqueue(2), None), (Enqueue(3), None), (Dequeue(), 2)],
        [0, 1, 3],
    ),
    "taken twice": (
        Lock(owners=False),
        [(Acquire(), True), (Release(), True), *[(Acquire(), True)] * 2],
        [1, 2, 3],
    ),
}


@pytest.mark.parametrize("name", KNOWN)
def test_the_minimized_violation_has_the_expected_calls(name: str) -> None:
    object, calls, expected = KNOWN[name]
    assert part_of(one_after_another(*calls), object) == expected


def test_the_first_wrong_return_is_found_from_any_guess() -> None:
    for last, first, guess in product(range(9), repeat=3):
        if first <= last:
            assert (
                _galloping_search(lambda number, first=first: number >= first, guess, last) == first
            )


def has_order(calls: Sequence[TimedCall], held: Sequence[int]) -> bool:
    """Return by brute force whether the `held` calls are linearizable, with the others free."""
    for count in range(len(held), len(calls) + 1):
        for order in permutations(range(len(calls)), count):
            if not set(held) <= set(order):
                continue
            places = [order.index(at) for at in held]
            ends = {at: calls[at].returned for at in held}
            if any(
                ends[one] < calls[other].invoked and place > later
                for one, place in zip(held, places, strict=True)
                for other, later in zip(held, places, strict=True)
            ):
                continue
            state = None
            for at in order:
                operation, result = calls[at].operation, calls[at].result
                if isinstance(operation, Write):
                    state = operation.value
                elif state != result:
                    break
            else:
                return True
    return False


def test_parts_are_wrong_and_minimal_by_brute_force() -> None:
    draw, broken = random.Random(5), 0
    for _ in range(60):
        calls = []
        for at in range(5):
            begin = draw.randrange(10)
            value = draw.randrange(1, 4)
            writes = draw.random() < 0.5
            operation, result = (Write(value), None) if writes else (Read(), value)
            end = begin + draw.randrange(1, 5)
            calls.append(TimedCall(f"c{at}", operation, begin, end, result))
        found = linearize(History.timed(calls), Register())
        if not found.broken:
            continue
        broken += 1
        part = minimize_violation(calls, Register(), found)
        end = calls[part.last].returned
        until = [call for call in calls if end is not None and call.invoked <= end]
        kept = [until.index(calls[at]) for at in part.calls]
        assert not has_order(until, kept)
        for at in kept:
            if until[at] != calls[part.last]:
                assert has_order(until, [each for each in kept if each != at])
    assert broken > 20


def test_a_violation_that_is_too_costly_to_minimize_is_a_prefix(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("happysim.histories.check.free_calls._BUDGET", 0)
    calls = one_after_another(*WRITES[:3], (Read(), 1), *WRITES[3:9])
    part = minimize_violation(calls, Register(), linearize(History.timed(calls), Register()))
    assert not part.is_smallest
    assert part.calls == (0, 1, 2, 3)
    assert part.last == 3


def test_a_free_call_takes_effect_only_as_it_did() -> None:
    """A free compare-and-set from 1 to 3 cannot explain a read of 3 if no call wrote 1."""
    calls = one_after_another((Cas(1, 3), True), (Read(), 3))
    assert not FreeCalls(calls, CasRegister()).order([1])[0]
    assert FreeCalls(calls, CasRegister(1)).order([1]) == (True, (0, 1))


def test_a_stale_read_of_many_appends_needs_two_calls() -> None:
    parts = [f"<{number}>" for number in range(20)]
    appends = [(Append("k", part), None) for part in parts]
    calls = one_after_another(*appends, (Get("k"), "".join(parts[:12])))
    assert len(part_of(calls, KeyValue(""))) == 2


def test_ignoring_appends_that_nobody_reads_changes_no_verdict() -> None:
    class Unpruned(KeyValue):
        """Only `KeyValue` itself is pruned."""

    draw, verdicts = random.Random(1), set()
    for _ in range(100):
        writes = [(draw.choice([Append, Append, Put])("k", letter), None) for letter in "abc"]
        reads = [(Get("k"), "".join(draw.sample("abc", draw.randrange(4)))) for _ in range(2)]
        calls = one_after_another(*draw.sample(writes + reads, 5))
        held = draw.sample(range(5), draw.randrange(1, 4))
        holds, _ = FreeCalls(calls, KeyValue("")).order(held)
        assert holds == FreeCalls(calls, Unpruned("")).order(held)[0]
        verdicts.add(holds)
    assert verdicts == {True, False}


def test_an_indeterminate_call_is_never_marked_as_wrong() -> None:
    """The cas is part of the proof, because it begins too late to supply a second 3."""
    calls = [
        TimedCall("a", Write(3), 0, None, None),
        TimedCall("b", Write(2), 1, 2, None),
        TimedCall("b", Cas(3, 0), 3, 4, True),
        TimedCall("c", Cas(2, 3), 5, None, None),
        TimedCall("d", Cas(3, 4), 6, None, None),
        TimedCall("b", Read(), 7, 8, 4),
    ]
    part = minimize_violation(calls, CasRegister(), linearize(History.timed(calls), CasRegister()))
    assert 3 in set(part.calls) - set(part.order)
    assert part.marked == (5,)
