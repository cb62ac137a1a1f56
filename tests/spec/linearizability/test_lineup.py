"""The indexes of the search agree with their definitions, in each configuration of a walk."""

from __future__ import annotations

from collections import Counter

import pytest

from benchmarks.models.histories import Timed
from happysim import Cas, CasRegister, History, Read, Write
from happysim.content.prng import Random
from happysim.spec.linearizability.calls import AHEAD, READ
from happysim.spec.linearizability.lineup import Configuration, Lineup
from happysim.spec.linearizability.numbering import numbered
from happysim.spec.linearizability.search import OrderSearch
from tests.support.histories import KINDS, some_calls
from tests.support.kernels import needs_native


def encoded(calls: list[Timed]):
    events = History.timed(calls).events
    return numbered(events, CasRegister(0), None, range(len(calls)))


def check_configuration(lineup: Lineup, here: Configuration, placed: set[int]) -> Counter[bool]:
    """Check the answers of `lineup` for `here`, and count those of `is_left`."""
    calls, answers = lineup.calls, Counter[bool]()
    remaining = [call for call in range(lineup.count) if call not in placed]
    assert here.first == remaining[0]
    assert {call for call in range(lineup.count) if lineup.is_placed(here, call)} == placed
    for call in remaining:
        end = calls.returned[call]
        others = [other for other in remaining if other != call and calls.invoked[other] < end]
        operations = [calls.operations[other] for other in others]
        for other, invoked in enumerate(calls.open_invoked):
            if invoked < end and not here.used >> other & 1:
                operations.append(calls.open_operations[other])
        assert sorted(lineup.left(here, call)) == sorted(operations)
        written = {lineup.given(operation) for operation in operations}
        for value in range(7):
            assert lineup.is_left(here, call, value) is (value in written)
            answers[value in written] += 1
    return answers


def test_the_calls_that_are_left_are_those_not_placed_that_began_early_enough() -> None:
    random, answers = Random(1, "lineup"), Counter[bool]()
    for _ in range(80):
        lineup = Lineup(encoded(some_calls(random, KINDS["cas"], 10)).calls)
        here, placed = Configuration(0, 0, 0, 0), set[int]()
        while len(placed) < lineup.count:
            here = here._replace(used=random.below(1 << len(lineup.calls.open_invoked)))
            answers += check_configuration(lineup, here, placed)
            call = random.choice([call for call in lineup.ready[here.first] if call not in placed])
            here = lineup.placed(here, call)
            placed.add(call)
        assert (here.first, here.slots) == (lineup.count, 0)
    assert min(answers[True], answers[False]) > 500


def test_the_next_read_is_the_first_to_return_of_those_that_begin_later() -> None:
    random = Random(2, "lineup")
    for _ in range(60):
        calls = encoded(some_calls(random, KINDS["cas"], 10)).calls
        steps = [calls.steps[operation][0] for operation in calls.operations]
        reads = [call for call, step in enumerate(steps) if step == READ]
        expected = [
            next((read for read in reads if calls.invoked[read] > end), -1)
            for end in calls.returned
        ]
        assert Lineup(calls).next_read == expected


def test_a_read_that_is_too_far_ahead_is_not_looked_at() -> None:
    writes = [("a", Write(1), 2 * at, 2 * at + 1, None) for at in range(AHEAD)]
    calls = encoded([*writes, ("a", Read(), 2 * AHEAD, 2 * AHEAD + 1, 1)]).calls
    assert Lineup(calls).next_read[:3] == [-1, AHEAD, AHEAD]


def crowded(random: Random) -> list[Timed]:
    """Return overlapping calls on few values with random results. A third of them stay open."""
    calls = list[Timed]()
    for at in range(4 + random.below(9)):
        old, new, begin = random.below(4), random.below(4), random.below(20)
        swap = Cas(old, new), bool(random.below(2))
        operation, result = random.choice([(Read(), old), (Write(new), None), swap])
        if random.below(3):
            calls.append((f"c{at}", operation, begin, begin + random.below(8), result))
        else:
            calls.append((f"c{at}", operation, begin // 2, None, None))
    return calls


@needs_native
@pytest.mark.parametrize(("helps_after", "looks_ahead_after"), [(0, 0), (6, 3), (2_000, 100)])
def test_both_searches_prune_alike_among_many_open_calls(helps_after, looks_ahead_after) -> None:
    from happysim.kernel._native import OrderSearch as NativeSearch  # noqa: PLC0415

    random, verdicts = Random(3, "lineup"), Counter[bool]()
    for _ in range(250):
        timed = crowded(random)
        _, _, calls, evaluator = encoded(timed)
        calls = calls._replace(helps_after=helps_after, looks_ahead_after=looks_ahead_after)
        results = []
        for search in OrderSearch(calls, evaluator), NativeSearch(calls, evaluator):
            entered = search.advance(2) + search.advance(10_000)
            trail, state, ruled_out = search.dead_end()
            witness = [*search.trail] if search.done else None
            results.append((entered, search.refuted, witness, [*trail], state, ruled_out))
        assert results[0] == results[1], timed
        verdicts[search.done] += 1
    assert min(verdicts[True], verdicts[False]) > 30
