"""Eventually consistent stores send only necessary gossip, and do not postpone it."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import CRDTStore, MultiLeaderNode, MVRegister, Put
from happysim.protocols.crdt import dots
from happysim.protocols.crdt.store import Remove
from tests.support.handlers import host_of, sent


@pytest.mark.parametrize(
    ("kind", "handler"), [(CRDTStore, "write"), (MultiLeaderNode, "serve_without_context")]
)
def test_the_first_write_sets_the_timer_and_the_next_leaves_it(kind: Any, handler: str) -> None:
    store, host = kind("n1"), host_of()
    for key in "ab":
        getattr(store, handler)(host, "c", Put(key, 1))
        assert host.set_timer.call_count == 1


def test_an_update_that_changes_nothing_is_not_gossiped() -> None:
    store = CRDTStore("n1")
    store.remove(host_of(), "c", Remove("s", 1))
    assert not store.lacking


def test_equal_digests_end_the_gossip_on_both_sides() -> None:
    one, host = CRDTStore("n1", digests=True), host_of()
    one.write(host, "c", Put("k", 1))
    other = CRDTStore("n2", entries=dict(one.entries))
    other.on_start(host_of("n2"))
    one.gossip(host)
    other.compare(host, "n1", sent(host)[0][1])
    one.exchange(last := host_of(), "n2", sent(host)[-1][1])
    assert not sent(last)
    assert one.lacking == other.lacking == {("n3", ("register", "k"))}


def test_each_key_is_in_one_leaf() -> None:
    leader, host = MultiLeaderNode("n1", tree_depth=1), host_of()
    for key in "abcd":
        leader.serve_without_context(host, "c", Put(key, 1))
    assert sorted(key for path in "01" for key, _ in leader.leaf(path)) == list("abcd")


def test_a_delta_that_gives_a_known_dot_another_value_is_rejected() -> None:
    register = MVRegister("a")
    register.set(1)
    with pytest.raises(ValueError, match="its own id"):
        register.merge_delta(MVRegister("a").set_delta(2))


def test_a_value_that_cannot_be_read_is_rejected_when_it_arrives() -> None:
    with pytest.raises(ValueError, match="no such tag"):
        dots.unpack(((("a", 1), ("no such tag", 1)),), "values")


def test_a_write_is_later_than_all_that_its_leader_has_seen() -> None:
    one, other, host = MultiLeaderNode("n1", clock=7), MultiLeaderNode("n2"), host_of()
    one.serve_without_context(host, "c", Put("a", 1))
    other.take_push(host, "n1", sent(host)[0][1])
    other.serve_without_context(host, "c", Put("b", 1))
    assert other.clock > one.clock
