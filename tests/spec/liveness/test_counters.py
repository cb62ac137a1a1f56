"""Which values of a run count as counters, and where a jump puts them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import Any

import pytest

from happysim import Faults, Node, World, adopt, on
from happysim.spec.liveness.counters import ROUNDS_MAX, blind_jumps, counters_of, moved_on
from tests.support.liveness import Sink, Ticker, continued, never, prefix_of

NOON = datetime(2024, 5, 1, 12, tzinfo=UTC)


def run_of(*nodes, rounds=12):
    return continued(prefix_of(never(World.of(*nodes))), rounds)


def jumped(run, rounds):
    return moved_on(run, counters_of(run, 0), rounds)


class Series(Node):
    """Its `value` goes through `values`, one in each round. The position is not a number."""

    values: tuple = ()
    value: Any = None
    position: str = ""

    def on_start(self, host):
        host.set_timer("next", seconds=1)

    @on.timer("next")
    def advance(self, host):
        self.value = self.values[len(self.position)]
        self.position += "."
        host.set_timer("next", seconds=1)


GROWTH = {
    "int": lambda at: 3 * at,
    "falling": lambda at: 50 - 2 * at,
    "float": lambda at: at / 4,
    "Decimal": lambda at: Decimal(at) / 2,
    "Fraction": lambda at: Fraction(at, 8),
    "duration": lambda at: timedelta(seconds=at),
    "date": lambda at: NOON + timedelta(minutes=at),
    "nested": lambda at: ("x", (5, at), 7 * at, True),
}


@pytest.mark.parametrize("kind", GROWTH)
def test_a_jump_puts_a_steady_counter_where_the_run_would(kind):
    value_at = GROWTH[kind]
    run = run_of(Series("n", tuple(map(value_at, range(8)))), rounds=8)
    assert jumped(run, 1000).world["n"].value == value_at(1007)


@pytest.mark.parametrize(
    ("values", "trend"),
    [
        ([5, 5, 5, 5], None),
        ([0, 1, 1, 1], None),
        ([0, 1, 2], (1, 1)),
        ([0, 4, 10, 16], (6, 6)),
        ([0, 1, 5, 11], (5, 2)),
        ([0, 0, 6, 6, 12, 12, 18], (3, 6)),
        ([0.0, 0.5, 1.0, 1.5], (0.5, 0)),
        ([0, 1, 2, 0, 1, 2, 0, 1, 2, 0, 1, 2, 0, 1, 2], None),
        ([0, 1, 2, 3, 2, 5], None),
        ([False, True, False, True], None),
        ([None, 1, 2, None, 4], (1, 1)),
        ([(), (0,), (0, 1), (0, 2), (0, 3)], (1, 1)),
        # It has stopped once it has not changed for more than 1 + 4 of its usual intervals.
        ([0, 1, 2, 3, 3, 3, 3, 3], (1, 1)),
        ([0, 1, 2, 3, 3, 3, 3, 3, 3], None),
        # A zigzag needs twelve changes, more than three turns, and a last third beyond the first.
        ([9, 0, 3, 2, 5, 4, 7, 6, 9, 8, 11, 10, 22], (2, 1)),
        ([9, 0, -3, -2, -5, -4, -7, -6, -9, -8, -11, -10, -22], (-2, 1)),
        ([9, 0, 3, 2, 5, 4, 7, 6, 9, 8, 11, 10], None),
        ([9, 0, 3, 2, 8, 4, 7, 6, 9, 8, 11, 10, 22], None),
        ([9, 0, -3, -2, -8, -4, -7, -6, -9, -8, -11, -10, -22], None),
        ([9, 0, 3, 2, 5, 4, 7, 8, 9, 10, 11, 12, 22], (2, 1)),
        ([9, 1, 0, 3, 2, 5, 7, 8, 9, 10, 11, 12, 22], None),
    ],
)
def test_only_a_lasting_trend_is_a_counter(values, trend):
    run = run_of(Series("n", tuple(values)), rounds=len(values))
    found = [(counter.slope, counter.stride) for counter in counters_of(run, 0)]
    assert found == ([trend] if trend else [])


def test_rounds_before_the_given_one_do_not_count():
    run = run_of(Series("n", (0, 9, 0, 1, 2, 3)), rounds=6)
    assert [len(counters_of(run, since)) for since in range(5)] == [0, 1, 1, 1, 0]


def test_a_jump_keeps_the_stride():
    run = run_of(Series("n", (0, 0, 6, 6, 12, 12, 18)), rounds=7)
    assert jumped(run, 7).world["n"].value in (36, 42)


@pytest.mark.parametrize(("slope", "after"), [(17, 17 * 3 + 16 * 17), (18, 18 * 3 + 18 * 17)])
def test_counters_with_nearly_one_pace_do_not_drift_apart(slope, after):
    run = run_of(Series("n", tuple((16 * at, slope * at) for at in range(4))), rounds=4)
    assert jumped(run, 17).world["n"].value == (16 * 20, after)


def test_a_jump_moves_the_messages_in_flight_too_and_keeps_the_delays():
    run = run_of(Ticker("a", 2, ("sink",)), Sink("sink"))
    start = jumped(run, 100)
    assert start.world["sink"].notes == (108, 109, 110, 111)
    assert "deliver a -> sink Note(number=112)" in map(str, start.world.choices())
    assert start.delays == {(0, "tick"): (2, 2)}


class Timers(Node):
    def on_start(self, host):
        host.set_timer("count", 0, seconds=1)
        host.set_timer("other", 5, seconds=0.75)

    @on.timer("count")
    def count(self, host, number):
        host.set_timer("count", number + 1, seconds=1)

    @on.timer("other")
    def other(self, host, number):
        host.set_timer("other", number, seconds=0.75)


def test_a_jump_moves_the_data_of_a_timer():
    start = jumped(run_of(Timers("n"), rounds=10), 100)
    assert sorted(choice.what for choice in start.world.choices()) == ["count 110", "other 5"]
    delays = {str(timer): low for (_, timer), (low, _) in start.delays.items()}
    assert (delays["count 110"], delays["other 5"]) == (1, 0.5)


class Tally:
    def __init__(self):
        self.count, self.weight, self.at, self.is_on = 0, 0.0, NOON, False
        self.shared = self.same = [0]
        self.left = timedelta(hours=1)

    def add(self):
        self.count += 1
        self.weight += 0.5
        self.at += timedelta(seconds=1)
        self.left -= timedelta(seconds=2)
        self.is_on = self.count > 3
        self.shared[0] += 3


class Adopter(Ticker):
    tally: Tally = adopt(Tally)

    def tick(self, host):
        self.tally.add()
        super().tick(host)


def test_a_jump_moves_the_counters_of_an_adopted_object():
    tally = jumped(run_of(Adopter("n"), rounds=6), 94).world["n"].tally
    assert (tally.count, tally.weight, tally.is_on, tally.same) == (100, 50.0, True, [300])
    assert (tally.at - NOON, tally.left) == (timedelta(seconds=100), timedelta(seconds=3400))


TOKENS = [object(), (1, 2)]


class TokenTally:
    def __init__(self):
        self.token = TOKENS[0]
        self.pair = TOKENS[1]
        self.count = 0

    def add(self):
        self.count += 1

    def has_originals(self):
        return self.token is TOKENS[0] and self.pair is TOKENS[1]


def test_a_jump_keeps_the_identity_of_the_parts_of_an_adopted_object():
    class TokenAdopter(Adopter):
        tally: TokenTally = adopt(TokenTally)

    tally = jumped(run_of(TokenAdopter("n"), rounds=6), 94).world["n"].tally
    assert (tally.count, tally.has_originals()) == (100, True)


def test_a_jump_keeps_the_faults_that_remain():
    world = World.of(Ticker("a"), Ticker("b"), faults=Faults(crashes=2))
    start = jumped(continued(prefix_of(never(world), "crash b"), 6), 10)
    assert (start.world["a"].ticks, start.world.faults_left["crashes"]) == (16, 1)


def test_blind_jumps_go_by_powers_of_ten_and_of_two_if_anything_counts():
    ticks = [start.world["a"].ticks - 12 for start in blind_jumps(run_of(Ticker("a")))]
    assert ticks == [1000, 10_000, 100_000, ROUNDS_MAX, *(512 << shift for shift in range(13))]
    assert [*blind_jumps(run_of(Series("n", (1,) * 12)))] == []


def test_a_blind_jump_beyond_the_calendar_is_left_out():
    run = run_of(Series("n", tuple(NOON + timedelta(days=at) for at in range(8))), rounds=8)
    days = [(start.world["n"].value - NOON).days - 7 for start in blind_jumps(run)]
    assert (len(days), max(days)) == (16, 2**21)
