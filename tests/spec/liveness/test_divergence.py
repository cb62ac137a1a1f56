"""Replicas differ for good exactly if no fault is in force, and no run changes a value."""

from __future__ import annotations

from collections import Counter
from itertools import product

import pytest

from happysim import Faults, Node, World, action, on
from happysim.errors import ScenarioError
from happysim.spec.liveness import dead_states, futures
from happysim.spec.liveness.counting import Forecast, Outlook
from happysim.spec.liveness.divergence import Divergence
from happysim.spec.liveness.updates import Updates
from tests.support.liveness import Note, Sink


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 32)
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.STUCK, 0))
    monkeypatch.setattr(futures, "_PROOF_STEPS", 60)


class Replica(Node):
    """Sends its value once in `period` rounds, and takes a larger one if it `listens`.

    With a period of 0 it counts its rounds forever, and sends nothing.
    """

    value: int = 0
    listens: bool = False
    period: int = 1
    rounds: int = 0

    def on_start(self, host):
        host.set_timer("gossip", seconds=1)

    @on.timer("gossip")
    def gossip(self, host):
        self.rounds += 1
        if self.rounds == self.period:
            self.rounds = 0
            host.broadcast(Note(self.value))
        host.set_timer("gossip", seconds=1)

    @on(Note)
    def merge(self, host, sender, note):
        if self.listens:
            self.value = max(self.value, note.number)


def value_of(node):
    return (node.value,) if hasattr(node, "value") else ()


def differs(world):
    return world["a"].value != world["b"].value


def is_permanent(world, updates=None):
    return Divergence(differs, value_of, updates and Updates.of(updates)).is_permanent(world)


def test_a_difference_stays_unless_the_larger_value_is_sent_to_a_replica_that_listens():
    results = Counter()
    for value, listens, period in product((0, 1, 2), (False, True), (0, 1, 4, 25)):
        world = World.of(Replica("a", value, period=period), Replica("b", 1, listens), Sink("c"))
        expected = value != 1 and not (value > 1 and listens and period)
        assert is_permanent(world) == expected, (value, listens, period)
        results[expected] += 1
    assert results == {True: 13, False: 11}


class Once(Replica):
    def on_start(self, host):
        host.broadcast(Note(self.value))
        super().on_start(host)


def test_a_message_in_flight_may_end_a_difference_until_it_is_lost():
    world = World.of(Once("a", 2, period=0), Replica("b", 1, True), faults=Faults(drops=1))
    assert not is_permanent(world)
    assert is_permanent(world.step("drop a -> b Note(number=2)"))


@pytest.mark.parametrize("fault", ["crash c", "partition b c | a", "cut a -> b", "fill a"])
def test_no_state_with_a_fault_in_force_is_settled(fault):
    faults = Faults(crashes=1, partitions=1, cuts=1, fills=1)
    world = World.of(Replica("a", 2), Replica("b", 1), Replica("c", 1), faults=faults)
    assert is_permanent(world)
    assert not is_permanent(world.follow(fault))


class Fragile(Replica):
    def gossip(self, host):
        assert self.rounds < 2
        super().gossip(host)


class Stopping(Replica):
    def gossip(self, host):
        self.rounds = 1


@pytest.mark.parametrize(("kind", "rounds"), [(Fragile, 0), (Fragile, 2), (Stopping, 0)])
def test_a_state_whose_runs_raise_or_stop_is_left_to_other_checks(kind, rounds):
    assert not is_permanent(World.of(*(kind(name, ord(name), False, 9, rounds) for name in "ab")))


class Writing(Replica):
    @action
    def write(self, host):
        self.value += 1

    @on.timer("bump")
    def on_bump(self, host):
        self.value += 1

    def on_start(self, host):
        super().on_start(host)
        host.set_timer("bump", seconds=5)


@pytest.mark.parametrize(
    ("updates", "is_settled"),
    [
        (None, False),
        ("write", False),
        ("bump", False),
        (["write", "bump"], True),
        (("write", "on_bump"), True),
        ({Writing.write, Writing.on_bump}, True),
    ],
)
def test_only_the_named_updates_stop(updates, is_settled):
    assert is_permanent(World.of(Writing("a", 2), Writing("b", 1)), updates) == is_settled


def test_an_unknown_update_is_an_error_that_lists_the_choices():
    with pytest.raises(ScenarioError) as raised:
        is_permanent(World.of(Writing("a"), Writing("b")), "wirte")
    assert str(raised.value) == (
        "converges: updates= names 'wirte', which is not an action, a timer, a client or a "
        "client's request; choose from actions: write; timers: gossip, bump"
    )


@pytest.mark.parametrize("updates", [[], 3, ["write", 3]])
def test_updates_of_another_form_are_invalid(updates):
    assert Updates.of(updates) is None


def test_one_divergence_serves_several_scenarios_but_none_without_busy_replicas():
    divergence = Divergence(differs, value_of)
    worlds = (World.of(Replica("a", 2), Replica("b", 1, listens)) for listens in (False, True))
    assert [*map(divergence.is_permanent, worlds)] == [True, False]
    assert not divergence.covers(World.of(Replica("a")).tables)
    assert not divergence.is_permanent(World.of(Sink("a"), Sink("b")))


@pytest.mark.parametrize(("value", "is_settled"), [(1, True), (2, False)])
def test_equal_values_count_as_settled_for_the_test_of_vacuity(value, is_settled):
    world = World.of(Replica("a", value, period=4), Replica("b", 1, listens=True))
    assert Divergence(differs, value_of).of_any_values.is_permanent(world) == is_settled
