"""The check of a register with unique writes, in Python, against trying every order."""

from __future__ import annotations

from collections import Counter

from benchmarks.models.histories import Timed
from happysim import History, Read, Register, Write
from happysim.content.prng import Random
from happysim.spec.linearizability.numbering import numbered
from happysim.spec.linearizability.unique_values import unique_values
from tests.support.histories import placed_most, returned, step_register


def nearly_right(random: Random) -> list[Timed]:
    """Return unique writes, and reads of the last value, the one before it or the next."""
    calls, value = list[Timed](), 0
    for at in range(3 + random.below(6)):
        begin, end = 4 * at - random.below(9), 4 * at + random.below(9)
        if random.below(5) < 2:
            value += 1
            calls.append((f"c{at}", Write(value), begin, end if random.below(6) else None, None))
        else:
            seen = max(0, value + random.choice((0, 0, 0, 0, 0, -1, -1, 1)))
            calls.append((f"c{at}", Read(), begin, end, seen))
    return calls


def is_linearizable(calls: list[Timed]) -> bool:
    return placed_most(calls, step_register, 0) == returned(calls)


def test_it_gives_a_valid_order_or_a_few_calls_that_have_none() -> None:
    random, sizes = Random(1, "zones"), Counter[int]()
    for _ in range(600):
        timed = nearly_right(random)
        events = History.timed(timed).events
        completed, opened, calls, _ = numbered(events, Register(0), None, range(len(timed)))
        by_client = {call[0]: call for call in timed}
        # The open call i is ~i, so it is counted from the end.
        by_number = [by_client[events.clients[row]] for row in (*completed, *reversed(opened))]
        wrong, order = ([by_number[call] for call in part] for part in unique_values(calls))
        sizes[len(wrong)] += 1
        if wrong:
            assert not order
            assert not is_linearizable(timed), timed
            assert not is_linearizable(wrong), timed
            written = {call[1].value for call in timed if call[1] != Read()}
            assert all(
                (call[4] not in written) or Write(call[4]) in {other[1] for other in wrong}
                for call in wrong
            )
            continue
        assert len({*order}) == len(order)
        assert returned(order) == returned(timed)
        value = 0
        for at, (_, operation, begin, _, result) in enumerate(order):
            value, expected = step_register(value, operation)
            assert result == expected, timed
            assert all(later[3] is None or later[3] >= begin for later in order[at:]), timed
    assert min(sizes[size] for size in range(5)) > 3, sizes


def test_a_slow_read_of_a_value_does_not_hide_a_stale_one() -> None:
    timed = [
        ("a", Write(1), 0, 1, None),
        ("a", Write(2), 3, 4, None),
        ("a", Read(), 6, 7, 1),
        ("slow", Read(), 2, 20, 1),
    ]
    calls = numbered(History.timed(timed).events, Register(0), None, range(4)).calls
    assert unique_values(calls) == ([0, 2, 1], [])
