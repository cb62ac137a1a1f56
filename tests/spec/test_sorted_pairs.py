"""The state of a map, below and above the size from which it is bisected."""

import pytest

from happysim.content.freeze import element_text
from happysim.spec.sorted_pairs import find, replaced


def in_order(pairs):
    return tuple(sorted(pairs, key=lambda pair: element_text(pair[0])))


@pytest.mark.parametrize("size", [1, 2, 63, 64, 65])
@pytest.mark.parametrize("is_sorted", [True, False])
def test_a_key_is_found_replaced_added_and_removed(size, is_sorted):
    pairs = in_order((key, "old") for key in range(0, 2 * size, 2))
    pairs = pairs if is_sorted else pairs[::-1]
    for at in {0, size // 2, size - 1}:
        key, others = pairs[at][0], pairs[:at] + pairs[at + 1 :]
        assert find(pairs, key, is_sorted) == at
        assert find(pairs, key + 1, is_sorted) is find(pairs, float(key), is_sorted) is None
        assert replaced(pairs, at, None, is_sorted) == in_order(others)
        assert replaced(pairs, at, (key, "new"), is_sorted) == in_order([*others, (key, "new")])
        assert replaced(pairs, None, (key + 1, "new"), is_sorted) == in_order(
            [*pairs, (key + 1, "new")]
        )


def test_a_small_state_may_have_been_renamed_out_of_order():
    pairs = in_order((key, "old") for key in range(63))[::-1]
    assert find(pairs, pairs[0][0], is_sorted=True) == 0
    assert replaced(pairs, None, None, is_sorted=True) == in_order(pairs)
