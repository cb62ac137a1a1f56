"""The search for an interleaving and the session checks, called directly, against brute force.

`consistency` first tries linearizability, so few small histories get as far as these.
"""

from __future__ import annotations

from collections import Counter
from itertools import combinations

import pytest

from benchmarks.models.histories import Timed, lagging_reads
from happysim import Get, History, KeyValue, Put
from happysim.content.prng import Random
from happysim.spec.consistency.interleaving import Entries, Interleaving
from happysim.spec.consistency.models import GUARANTEES
from happysim.spec.consistency.read_sources import ReadSources
from happysim.spec.consistency.sequential import SubsetChecker
from happysim.spec.consistency.sessions import check_sessions, refute_by_sessions
from happysim.spec.linearizability.limits import Limits
from tests.spec.consistency.brute_force import has_order, keeps, lagging, relayed, shuffled, skewed
from tests.support.histories import KINDS, same

DRAWS = {
    "cas": lambda random: skewed(random, KINDS["cas"]),
    "queue": lambda random: skewed(random, KINDS["queue"]),
    "map": lambda random: skewed(random, KINDS["map"]),
    "lagging": lambda random: lagging(random, "xy"),
    "shuffled": shuffled,
}
# Recorded, so that a rule of pruning cannot be lost unnoticed: the configurations of each sample
# with and without giving up at foreseeable dead ends, and those that shrinking has counted.
WORK = {
    "cas": (176, 194, 2151),
    "queue": (836, 836, 9276),
    "map": (180, 193, 2466),
    "lagging": (253, 357, 4190),
    "shuffled": (263, 668, 3717),
}


def check_order(events, order: list[int], kind) -> None:
    """Check that `order` explains each result, and keeps each client's own order."""
    state = kind.initial
    for at, row in enumerate(order):
        state, result = kind.step(state, events.operations[row])
        assert events.returned[row] is None or same(result, events.results[row])
        earlier = [other for other in range(row) if events.clients[other] == events.clients[row]]
        assert {*earlier} <= {*order[:at]}


@pytest.mark.parametrize("name", DRAWS)
def test_the_search_finds_an_interleaving_if_there_is_one(name: str) -> None:
    random, kind = Random(1, name), KINDS.get(name, KINDS["map"])
    pruning, plain, shrinking = Limits(), Limits(), Limits()
    verdicts = Counter[bool]()
    for _ in range(70):
        calls = DRAWS[name](random)
        events = History.timed(calls).events
        entries = Entries(events, kind.object)
        expected = has_order(calls, lambda *asked: [kind.step(*asked)], kind.initial, False)
        verdicts[expected] += 1
        completed = {row for row, end in enumerate(events.returned) if end is not None}
        for limits in pruning, plain:
            search = Interleaving(entries, entries.by_row, gives_up=limits is pruning)
            assert search.advance(10_000, limits) is expected, calls
            check_order(events, search.longest, kind)
            assert (completed <= {*search.longest}) is expected
        subsets = SubsetChecker(entries, shrinking)
        if expected:
            assert not any(map(subsets.are_refuted, subsets.around(search.longest[:2]))), calls
            assert not subsets.are_refuted({row for row in completed if random.below(2)}), calls
            continue
        finding = subsets.refutation(entries.by_row)
        assert finding.holds is False
        assert subsets.are_refuted({*finding.calls})
        assert finding.wrong
        assert {*finding.wrong} <= {*finding.calls} - {*finding.order}
        assert {*finding.order} < {*finding.calls}
    assert min(verdicts[True], verdicts[False]) > 5
    assert (pruning.entered, plain.entered, shrinking.entered) == WORK[name]


@pytest.mark.parametrize(
    ("clients", "keys", "values", "work"), [(6, 3, 1_000, 48), (12, 6, 1_000, 42), (3, 2, 9, 76)]
)
def test_a_lagging_replica_takes_the_recorded_work(clients, keys, values, work) -> None:
    calls = list[Timed]()
    for client, operation, begin, end, result in lagging_reads(clients, keys, count=150):
        if isinstance(operation, Put):
            calls.append((client, Put(operation.key, operation.value % values), begin, end, None))
        else:
            calls.append((client, operation, begin, end, result % values))
    entries, limits = Entries(History.timed(calls).events, KeyValue(0)), Limits()
    assert Interleaving(entries, entries.by_row).advance(20_000, limits) is True
    assert limits.entered == work


def test_a_search_that_is_resumed_ends_as_one_that_is_not() -> None:
    entries = Entries(History.timed(lagging_reads(4, 2, count=40)).events, KeyValue(0))
    whole, resumed = Interleaving(entries, entries.by_row), Interleaving(entries, entries.by_row)
    at_once, turns = Limits(), 1
    assert whole.advance(10_000, at_once)
    assert resumed.advance(10_000, Limits(seconds=0)) is None
    while resumed.advance(10_000, Limits(1)) is None:
        turns += 1
    assert (turns, resumed.longest) == (at_once.entered, whole.longest)


def test_the_sets_around_the_deepest_point_grow_and_have_the_writers_of_their_values() -> None:
    writes = [("a", Put("x", at + 1), 2 * at, 2 * at + 1, None) for at in range(10)]
    reads = [("b", Get("x"), 20 + 2 * at, 21 + 2 * at, 10 - at // 2) for at in range(6)]
    entries = Entries(History.timed([*writes, *reads]).events, KeyValue(0))
    first, second, third, *_ = SubsetChecker(entries, Limits()).around([0, 1, 2, 3])
    assert first == {3, 4, 9, 10, 11}
    assert second == {1, 2, 3, 4, 5, 6, 8, 9, 10, 11, 12, 13}
    assert third == {*range(16)}


def few_values(random: Random) -> list[Timed]:
    """Return four writes of two values, and three reads, so that a read has several sources."""
    calls = list[Timed]()
    for at in range(7):
        client, value = random.choice("aab"), random.choice("ab")
        if at in (0, 1, 2, 4):
            calls.append((client, Put("x", value), 2 * at, 2 * at + 1, None))
        else:
            calls.append((random.choice("abb"), Get("x"), 2 * at, 2 * at + 1, value))
    return calls


@pytest.mark.parametrize(
    "draw", [few_values, relayed, DRAWS["lagging"]], ids=["few", "relayed", "lagging"]
)
def test_session_guarantees_hold_if_some_order_of_the_writes_keeps_them(draw) -> None:
    random, verdicts = Random(2, "sessions"), Counter[bool]()
    for _ in range(40):
        calls = draw(random)
        guarantees = random.choice([*combinations(GUARANTEES, random.choice((1, 2, 3, 4, 4)))])
        sources = ReadSources(History.timed(calls).events, KeyValue(""), Limits(100_000))
        finding = check_sessions(sources, guarantees)
        assert finding.holds is keeps(calls, guarantees), (guarantees, calls)
        verdicts[finding.holds] += 1
        if finding.holds:
            assert sorted(finding.order) == sources.writes
        else:
            assert {*finding.wrong} <= {*finding.calls} & {*sources.reads}
        if not refute_by_sessions(sources).holds:
            assert not keeps(calls, GUARANTEES), calls
    assert min(verdicts[True], verdicts[False]) > 1
