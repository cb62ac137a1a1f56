"""The Python search, the native search and the check for unique values all agree."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any

import pytest

from happysim import (
    Append,
    Cas,
    CasRegister,
    Get,
    History,
    KeyValue,
    Put,
    Read,
    Register,
    Write,
    linearize,
)
from happysim.content.prng import Random
from happysim.kernel.switch import VARIABLE
from happysim.spec.linearizability import Linearization
from happysim.spec.linearizability.partition import parts_of
from properties.support.sizes import sized
from tests.support.histories import KINDS, as_if_long, check_witness, some_calls
from tests.support.kernels import needs_native
from tests.support.tables import slow_case

REGISTER = KINDS["register"]


@pytest.fixture(params=["reference", pytest.param("native", marks=needs_native)])
def kernel(request: Any, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv(VARIABLE, request.param)
    return str(request.param)


@pytest.fixture(params=["of short searches", "of long searches"])
def rules(request: Any) -> Iterator[None]:
    with as_if_long() if request.param == "of long searches" else nullcontext():
        yield


def everything(found: Linearization) -> Any:
    return found.outcome, found.configurations, found.order, found.explanation


@needs_native
def test_both_searches_find_the_same_order_and_the_same_dead_end(monkeypatch, rules) -> None:
    random = Random(3, "searches")
    for number in range(sized(150, 300)):
        kind = KINDS[[*KINDS][number % len(KINDS)]]
        calls = some_calls(random, kind, 30)
        options = {"budget": random.choice((None, None, 20)), "late_effects": random.below(3) > 0}
        found = []
        for kernel in ("reference", "native"):
            monkeypatch.setenv(VARIABLE, kernel)
            history = History.timed(calls)
            found.append((history.spans(), everything(linearize(history, kind.object, **options))))
        assert found[0] == found[1], (calls, options)


def unique(random: Random) -> list[Any]:
    """Return random reads and unique writes, some of them incorrect."""
    calls = []
    for at in range(1 + random.below(9)):
        begin = random.below(14)
        end = None if random.below(8) == 0 else begin + random.below(9)
        calls.append((f"c{at}", Write(at + 1) if random.below(2) else Read(), begin, end, None))
    values = [0, 99, *[call[1].value for call in calls if call[1] != Read()]]
    return [
        (*call[:4], random.choice(values)) if call[1] == Read() and call[3] is not None else call
        for call in calls
    ]


def test_the_check_for_unique_values_agrees_with_the_search(kernel: str) -> None:
    random, found = Random(5, "unique"), {True: 0, False: 0}
    for _ in range(sized(250, 800)):
        calls = unique(random)
        events = History.timed(calls).events
        (part,) = parts_of(events, Register(0))
        wrong, order = part.search.unique_values()
        part.search.advance(10_000)
        assert part.search.done is not bool(wrong), calls
        found[part.search.done] += 1
        if wrong:
            assert part.of(wrong).refuted, calls
            assert len(wrong) <= 6
        elif order:
            part.done, part._order = True, order
            rows = part.witness()()
            lanes = dict(History.timed(calls).lanes)
            made = [lanes[events.clients[row]][events.indexes[row]] for row in rows]
            check_witness(made, calls, REGISTER)
    assert min(found.values()) > sized(30, 100)


def crowd(clients: int, read: int) -> list[Any]:
    """All `clients` write a unique value at once. Then two of the values are read."""
    writes = [(f"c{at:03}", Write(at + 1), 0, 9, None) for at in range(clients)]
    return [*writes, ("r", Read(), 10, 11, 1), ("r", Read(), 12, 13, read)]


@pytest.mark.parametrize("clients", [30, slow_case(300)])
def test_many_overlapping_writes_are_cheap_if_their_values_are_unique(
    kernel: str, clients: int
) -> None:
    assert linearize(History.timed(crowd(clients, 1)), Register(0)).holds
    found = linearize(History.timed(crowd(clients, 2)), Register(0))

    assert found.broken
    assert found.explanation.startswith(
        f"not linearizable: no order of the {clients + 2} completed calls gives their results. "
        "The violation needs only 4 of them, whose longest order has 3:\n"
    )


def test_the_next_read_rules_out_orders_before_it_may_come(kernel: str) -> None:
    """Twelve appends at once have 479 million orders."""
    appends = [(f"c{each}", Append("x", each), 0, 9, None) for each in "abcdefghijkl"]

    def checked(read: str) -> Linearization:
        history = History.timed([*appends, ("r", Get("x"), 10, 11, read)])
        return linearize(history, KeyValue(""), budget=500)

    assert checked("lkjihgfedcba").holds
    assert checked("lkjihgfedcb").broken
    with as_if_long():
        assert checked("z").explanation.endswith(
            "One of them is r[0] Get(key='x') -> 'z', and no sequence of earlier calls gives that "
            "result."
        )


def test_more_calls_may_be_open_than_a_word_has_bits(kernel: str) -> None:
    opened = [(f"o{at:03}", Write(at), 0, None, None) for at in range(200)]
    reads = [
        (f"r{at}", Read(), 10 * at + 1, 10 * at + 2, value) for at, value in enumerate((150, 3))
    ]

    assert linearize(History.timed([*opened, *reads]), CasRegister(0)).holds
    again = ("r9", Read(), 90, 91, 999)
    assert linearize(History.timed([*opened, *reads, again]), CasRegister(0)).broken


def test_a_limit_of_time_or_memory_leaves_the_outcome_unknown_and_says_how_far_it_got() -> None:
    # Compare-and-sets are not plain writes, so only a search can check them.
    puts = [(f"c{at:02}", Put("x", at % 7), 0, 9, None) for at in range(40)]
    late = [("r", Put("x", 8), at, at + 1, None) for at in range(10, 2_000, 2)]
    history = History.timed([*puts, *late])

    for limit, why in (
        ({"seconds": 0}, "the time limit was reached; allow more seconds"),
        ({"memory_mib": 1}, "it needs more than 1 MiB of memory; allow more"),
        ({"budget": 50}, "the budget of 50 configurations ran out; give a larger one"),
    ):
        found = linearize(history, KeyValue(0), **limit)
        count = sum(call.done for call in found.order)
        assert found.unknown
        assert found.explanation == (
            f"unknown: {why}; the longest order found has {count} of 1035 completed calls on "
            "key 'x'"
        )
    with pytest.raises(ValueError, match="seconds must be at least 0, not -1"):
        linearize(history, KeyValue(0), seconds=-1)


@pytest.mark.parametrize("asked", [(Write(1), Write(1)), (Write(1), Write(0)), (Cas(0, 1),)])
def test_a_value_that_may_occur_twice_needs_a_search(kernel: str, asked: Any) -> None:
    """That includes the initial value, and a value that another operation produces."""
    calls = [(f"c{at}", operation, at, at + 5, None) for at, operation in enumerate(asked)]
    (part,) = parts_of(History.timed(calls).events, CasRegister(0))
    assert part.search.unique_values() is None
