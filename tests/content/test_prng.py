"""The random numbers are those of the published generators, and depend on the seed alone."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from happysim import Random, ScenarioError
from happysim.content.prng import splitmix64


def test_splitmix64_gives_the_published_outputs() -> None:
    state, outputs = 1234567, []
    for _ in range(5):
        state, output = splitmix64(state)
        outputs.append(output)

    assert outputs == [
        6457827717110365317,
        3203168211198807973,
        9817491932198370423,
        4593380528125082431,
        16408922859458223821,
    ]


def test_xoshiro256_starstar_gives_the_published_outputs() -> None:
    random = Random.from_state((1, 2, 3, 4))

    assert [random.next64() for _ in range(5)] == [
        11520,
        0,
        1509978240,
        1215971899390074240,
        1216172134540287360,
    ]


def test_the_all_zero_state_is_rejected() -> None:
    with pytest.raises(ValueError, match="other words"):
        Random.from_state((0, 0, 0, 0))


@pytest.mark.parametrize("seed", [1.5, "1", None])
def test_a_seed_is_a_whole_number(seed: Any) -> None:
    with pytest.raises(ScenarioError, match=r"give a whole number"):
        Random(seed)


def test_the_stream_of_a_seed_never_changes() -> None:
    # Recorded once. A change here changes every seeded run.
    random = Random(7, "run 0")
    assert [random.below(100) for _ in range(8)] == [65, 51, 52, 94, 59, 48, 68, 76]


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (Random(1), Random(2)),
        (Random(1), Random(1 + 2**64)),
        (Random(1), Random(1, "a")),
        (Random(1, "a"), Random(1, "b")),
        (Random(1, "ab"), Random(1, "ba")),
        (Random(1), Random(-1)),
    ],
)
def test_different_seeds_and_streams_give_different_numbers(one: Random, other: Random) -> None:
    assert [one.next64() for _ in range(4)] != [other.next64() for _ in range(4)]


@pytest.mark.parametrize("bound", [1, 2, 3, 2**63 + 1, 2**64, 2**64 + 1, 10**30])
def test_below_stays_below_its_bound(bound: int) -> None:
    random = Random(3)
    draws = [random.below(bound) for _ in range(200)]

    assert min(draws) >= 0
    assert max(draws) < bound
    assert bound == 1 or len(set(draws)) > 1


def test_every_number_below_a_bound_is_equally_likely() -> None:
    random = Random(11)
    counts = Counter(random.below(6) for _ in range(6000))

    # 1000 of each are expected, with a standard deviation of 29.
    assert set(counts) == set(range(6))
    assert all(abs(count - 1000) < 5 * 29 for count in counts.values())


@pytest.mark.parametrize("bound", [0, -1])
def test_a_bound_of_zero_is_rejected(bound: int) -> None:
    with pytest.raises(ValueError, match="at least 1"):
        Random(1).below(bound)


def test_every_order_of_three_is_equally_likely() -> None:
    random, orders = Random(5), Counter[tuple[int, ...]]()
    for _ in range(3000):
        items = [0, 1, 2]
        random.shuffle(items)
        orders[tuple(items)] += 1

    # 500 of each of the 6 are expected, with a standard deviation of 20.
    assert len(orders) == 6
    assert all(abs(count - 500) < 5 * 20 for count in orders.values())


def test_unit_fills_the_interval_from_0_to_1() -> None:
    random = Random(9)
    draws = [random.unit() for _ in range(1000)]

    assert all(0 <= draw < 1 for draw in draws)
    assert min(draws) < 0.02
    assert max(draws) > 0.98
