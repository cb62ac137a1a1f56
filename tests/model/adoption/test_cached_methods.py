"""Each step copies an adopted object, so the cache of its method would never be stale."""

from __future__ import annotations

import functools

import pytest

from happysim import Node, World, action, adopt, always, check
from happysim.sans_io import Timeout, connect


class Cluster:
    def __init__(self, name="a"):
        self.size, self.is_stale, self.outbox = 1, False, []

    @functools.cache  # noqa: B019 - the bug
    def quorum(self):
        return self.size // 2 + 1

    def grow(self):
        self.size += 2
        self.is_stale = self.quorum() <= self.size // 2

    def receive(self, message): ...


class Shared(Cluster):
    @staticmethod
    @functools.cache
    def quorum():
        return 9


def connected(kind):
    grow = Timeout("grow", when=lambda cluster: cluster.size < 5)
    return connect(kind, receive="receive", outbox="outbox", timeouts=[grow])("a")


class Adopter(Node):
    impl: Cluster

    @action(when=lambda self: self.impl.size < 5)
    def grow(self, host):
        self.impl.grow()


def adopted(kind):
    return Adopter("a", impl=adopt(kind()))


def verdict_on(make, kind, allows=()):
    def scenario():
        return World.of(make(kind), allows=allows)

    return check(always(scenario)(lambda world: not world["a"].impl.is_stale))


@pytest.mark.parametrize("make", [connected, adopted])
def test_a_cached_method_is_a_doubt_until_it_is_accepted(make):
    verdict = verdict_on(make, Cluster)
    assert verdict.unknown
    assert [note.waiver for note in verdict.doubts] == ["state:Cluster.quorum"]
    assert verdict_on(make, Cluster, ["state:Cluster.quorum"]).holds


def test_a_cache_that_is_not_keyed_by_the_object_is_no_doubt():
    assert verdict_on(connected, Shared).holds
