"""The archive keeps a cheap state for each key, and lends the least worn one first."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim.search.guided.archive import Archive, Share, cost_of
from happysim.search.guided.batches import Batch
from tests.support.kernels import one_kernel

pytestmark = one_kernel
SHARE = Share(1.0, frozenset({0}))


def position(length, faults=0, idle_calls=0):
    return SimpleNamespace(length=length, faults=faults, idle_calls=idle_calls)


def offer(archive, key, length, snapshot=None, index=0, share=SHARE):
    archive.offer(index, share, key, position(length), lambda: snapshot or key)


def use(archive, was_fruitful=False):
    lease, snapshot = archive.borrow()
    archive.release(lease, was_fruitful)
    return snapshot


def test_faults_and_wasted_calls_cost_more_than_steps():
    assert cost_of(position(5, faults=2, idle_calls=0.5)) == 5 + 6 + 50


def test_only_a_cheaper_state_replaces_an_unused_one():
    archive = Archive(lambda: 0.0)
    for length, snapshot in (5, "first"), (4, "cheaper"), (4, "as cheap"), (6, "costlier"):
        offer(archive, "key", length, snapshot)
    assert (archive.size, archive.borrow()[1], archive.borrow()) == (1, "cheaper", None)


@pytest.mark.parametrize(
    ("length", "was_fruitful", "kept"), [(20, False, "new"), (21, False, "old"), (20, True, "old")]
)
def test_a_used_state_gives_way_once_to_one_that_costs_little_more(length, was_fruitful, kept):
    archive = Archive(lambda: 0.0)
    offer(archive, "key", 5, "old")
    use(archive, was_fruitful)
    offer(archive, "key", length, "new")
    if kept == "new":
        offer(archive, "key", length, "newer")
    assert use(archive) == kept


def test_uses_and_cost_decide_which_state_is_lent():
    archive = Archive(lambda: 0.0)
    offer(archive, "far", 20)
    offer(archive, "near", 0)
    # The priorities are (6 + uses) * 1.4 and 6 + uses.
    assert [use(archive) for _ in range(6)] == ["near"] * 3 + ["far", "near", "far"]


@pytest.mark.parametrize(("hits", "lent"), [(7, "common"), (8, "rare")])
def test_a_state_that_has_become_common_waits(hits, lent):
    archive = Archive(lambda: 0.0)
    offer(archive, "rare", 2)
    for _ in range(hits):
        offer(archive, "common", 0)
    # 1 + 5 * sqrt(hits) passes 2.3 * 6 * 1.04 between 7 and 8.
    assert use(archive) == lent


def test_an_outdated_lease_returns_nothing_to_the_queue():
    for length, share in (4, SHARE), (9, Share(1.0, frozenset({1}))):
        archive = Archive(lambda: 0.0)
        offer(archive, "key", 5, "old")
        lease, _ = archive.borrow()
        offer(archive, "key", length, "new", share=share)
        archive.release(lease, was_fruitful=False)
        assert (archive.borrow()[1], archive.borrow()) == ("new", None)


@pytest.mark.parametrize(("drawn", "lent"), [(0.19, "light"), (0.21, "heavy")])
def test_a_family_is_drawn_by_its_weight_and_its_size(drawn, lent):
    archive = Archive(lambda: drawn)
    offer(archive, "light", 1)
    for key in 1, 2:
        offer(archive, key, 1, "heavy", index=2, share=Share(2.0, frozenset({0})))
    assert use(archive) == lent


@pytest.mark.parametrize(
    ("one", "other", "agree"),
    [("abc", "abxy", True), ("abc", "axc", False), ("ab", "xb", False), ("", "abc", True)],
)
def test_batches_agree_up_to_the_run_that_a_limit_may_have_cut(one, other, agree):
    assert Batch([*one], None).agrees_with(Batch([*other], None)) == agree
