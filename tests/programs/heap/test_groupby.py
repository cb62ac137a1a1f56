"""The state of a `groupby` is compared by value, also on a Python that cannot pickle it."""

from itertools import groupby

from happysim.programs.heap.fingerprint import digest


def digest_after(groups, items):
    grouped = groupby("aabbc")
    for _ in range(groups):
        _, group = next(grouped)
    for _ in range(items):
        next(group)
    return digest((grouped, group))[0]


def test_equal_positions_have_one_digest_and_others_differ():
    positions = [(1, 0), (1, 1), (1, 2), (2, 0), (2, 1), (3, 0)]
    digests = [digest_after(*position) for position in positions]
    assert digests == [digest_after(*position) for position in positions]
    assert len(set(digests)) == len(positions)
