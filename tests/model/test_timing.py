"""A `Timing` reads its bounds exactly, rejects invalid ones, and takes latencies from links."""

from __future__ import annotations

from fractions import Fraction

import pytest

from happysim import Timing
from happysim.errors import ScenarioError
from happysim.model.latency import constant, uniform_latency
from happysim.model.link import Link
from happysim.model.timing import _latencies, seconds_text

NOT_A_NUMBER = "expected a number of seconds, a Fraction, or a string such as '0.001' or '1/3'"
NOT_A_RANGE = "expected a minimum and a maximum, such as ('0.001', '0.05')"
BAD_MINIMUM = "the minimum is negative or greater than the maximum"
BAD_DRIFT = (
    "must be at least 0 and less than 1; a clock that gains or loses 1 second in 10,000 has "
    "drift='0.0001'"
)


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"loses": 0}, "Timing(loses=0): give True or False"),
        ({"links": []}, "Timing(links=[]): give a dict"),
        ({"drifts": 0.1}, "Timing(drifts=0.1): give a dict"),
        ({"timers": ()}, "Timing(timers=()): give a dict"),
        ({"latency": [0, 1]}, f"Timing(latency=[0, 1]): {NOT_A_RANGE}"),
        ({"offset": (0, 1, 2)}, f"Timing(offset=(0, 1, 2)): {NOT_A_RANGE}"),
        ({"latency": (-0.5, 1)}, f"Timing(latency=(-0.5, 1)): {BAD_MINIMUM}"),
        ({"offset": (2, 1)}, f"Timing(offset=(2, 1)): {BAD_MINIMUM}"),
        ({"timers": {"t": (2, 1)}}, f"Timing(timers={{'t': ...}}=(2, 1)): {BAD_MINIMUM}"),
        ({"links": {("a", "b"): 1}}, f"Timing(links={{('a', 'b'): ...}}=1): {NOT_A_RANGE}"),
        ({"latency": (0, True)}, f"Timing: latency has True; {NOT_A_NUMBER}"),
        ({"latency": (None, 1)}, f"Timing: latency has None; {NOT_A_NUMBER}"),
        ({"drift": "1/0"}, f"Timing: drift has '1/0'; {NOT_A_NUMBER}"),
        ({"drift": 1}, f"Timing: the drift 1 (drift) {BAD_DRIFT}"),
        ({"drifts": {"a": -0.1}}, f"Timing: the drift -0.1 (a) {BAD_DRIFT}"),
    ],
)
def test_an_invalid_bound_is_rejected(options, text):
    with pytest.raises(ScenarioError) as caught:
        Timing(**options)
    assert str(caught.value) == text


def test_bounds_are_exact_and_the_particular_one_wins():
    timing = Timing(
        latency=(0.1, 0.1),
        links={("a", "b"): ("1/3", None)},
        drift=0.999,
        drifts={"a": 0},
        offset=(-2, -1),
        timers={"t": (0, 0.3)},
    )
    assert timing.latency_of("a", "b") == (Fraction(1, 3), None)
    assert timing.latency_of("b", "a") == (Fraction(1, 10), Fraction(1, 10))
    assert (timing.drift_of("a"), timing.drift_of("b")) == (0, Fraction(999, 1000))
    assert timing.offsets == (-2, -1)
    assert timing.timer("t", (5, 6)) == (0, Fraction(3, 10))
    assert timing.timer("u", (5, 6)) == (5, 6)


def test_by_default_any_latency_is_allowed_and_clocks_are_exact():
    timing = Timing()
    assert (timing.latency_of("a", "b"), timing.offsets) == ((0, None), (0, 0))
    assert (timing.drift_of("a"), timing.loses, repr(timing)) == (0, True, "Timing()")
    assert len({timing, Timing(), Timing(drifts={"a": 0.1})}) == 2


@pytest.mark.parametrize(
    ("offset", "wanted", "nearest"),
    [
        ((1, 3), (2, "1/20"), (2, "1/20")),
        # A second of the clock lasts from 0.9 to 1.1 s, so its rate is from 10/11 to 10/9.
        ((1, 3), (0, -1), (1, "-1/11")),
        ((1, 3), (4, 1), (3, "1/9")),
        ((1, None), (40, 0), (40, 0)),
    ],
)
def test_the_nearest_clock_is_within_the_bounds(offset, wanted, nearest):
    found = Timing(offset=offset, drift=0.1).nearest_clock("a", *map(Fraction, wanted))
    assert found == tuple(map(Fraction, nearest))


@pytest.mark.parametrize(
    ("options", "latencies"),
    [
        ({}, (1, 2)),
        ({"jitter": uniform_latency(10, 20)}, (11, 22)),
        ({"reorder": 0.1}, (1, 4)),
        ({"reorder": 0.1, "reorder_by": constant(100)}, (1, 102)),
        ({"reorder_by": constant(100)}, (1, 2)),
        ({"bandwidth_bytes_per_s": 1}, (1, None)),
    ],
)
def test_the_latency_of_a_link_is_the_sum_of_its_delays(options, latencies):
    assert _latencies(Link(uniform_latency(1, 2), **options)) == latencies
    assert _latencies(None) == (0, None)


@pytest.mark.parametrize(
    "text", ["0", "10", "-0.5", "-2.25", "0.000000001", "1/3", "1/10000000000"]
)
def test_seconds_are_a_decimal_only_if_nine_places_are_exact(text):
    assert seconds_text(Fraction(text)) == text
