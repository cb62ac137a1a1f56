"""benchmarks/bugs/find.py counts a bug only if the correct class passes the same check."""

from __future__ import annotations

import pytest

from benchmarks.bugs.find import measure, search
from benchmarks.planted.prefixed_bugs import control, from_the_start
from happysim import MultiPaxosNode, Node, RaftNode, World, action, always, bfs, check
from properties.flexible_paxos import bugs as flexible_paxos
from properties.lock.bugs import safety as lock
from properties.raft.bugs import elections, leases, membership


def test_a_property_that_needs_its_prefix_fails_on_the_correct_class() -> None:
    # It forbids any term above that of n1, and without the prefix n2 may campaign first.
    correct = control(elections.a_leader_that_works_is_deposed)
    assert check(correct, by=bfs(), max_worlds=1000).broken


def test_a_control_has_the_correct_class_wherever_the_scenario_gets_the_buggy_one() -> None:
    for bug, kind in [
        (membership.two_clusters_decide, RaftNode),
        (leases.a_lease_without_margin_is_trusted, leases.LeaseByTimer),
        (flexible_paxos.two_disjoint_quorums, MultiPaxosNode),
    ]:
        for prop, is_correct in [(control(bug), True), (from_the_start(bug), False)]:
            (world,) = prop.scenario.given_worlds.values()
            assert (world["n1"].__class__ is kind) == is_correct
    (world,) = control(lock.a_lease_never_expires).scenario.given_worlds.values()
    assert not isinstance(world["n1"].machine, lock.NeverExpires)


class Counter(Node):
    limit: int
    count: int = 0

    @action(when=lambda self: self.count < self.limit)
    def add(self, host) -> None:
        self.count += 1


def counter(limit: int) -> World:
    return World.of(Counter("n", limit))


@always(counter, limit=3)
def stays_small(world: World) -> bool:
    return world["n"].count < 3


@pytest.mark.slow
def test_a_control_that_cannot_follow_the_counterexample_passes() -> None:
    found, wrong = measure(stays_small, stays_small.over(counter, limit=2), bfs(), 60)
    assert found is not None
    assert wrong is None


def test_a_control_is_searched_if_the_counterexample_does_not_break_it() -> None:
    found = search(stays_small, bfs(), ("act n add",))
    assert found is not None
    assert found.schedule == ("act n add",) * 3


class Dial(Node):
    position: int = 0

    @action(when=lambda self: self.position == 0)
    def turn(self, host) -> None:
        self.position = host.choose([1, 2, 3])

    @action(when=lambda self: self.position == 3)
    def press(self, host) -> None:
        self.position = 4


@always(lambda: World.of(Dial("n")))
def is_never_pressed(world: World) -> bool:
    return world["n"].position < 4


def test_the_steps_are_those_of_the_search_and_not_of_the_counterexample() -> None:
    found = search(is_never_pressed, bfs())
    assert found is not None
    assert (found.steps, len(found.schedule)) == (3 + 1, 2)
