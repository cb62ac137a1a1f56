"""The answer for one state: the replicas agree, they differ for good, or neither is known."""

from __future__ import annotations

from collections import Counter
from itertools import product

import pytest

from happysim import Faults, Node, World, action, on
from happysim.errors import ScenarioError
from happysim.spec.convergence import closure
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.divergence import Divergence
from happysim.spec.convergence.replicas import Subject
from happysim.spec.convergence.updates import Updates
from happysim.spec.liveness import dead_states
from happysim.spec.liveness.counting import Forecast, Outlook
from tests.support.liveness import Note, Sink


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 32)
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.STUCK, 0))
    monkeypatch.setattr(closure, "_STEPS_MAX", 60)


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
    return (node.value,) if node.is_up and hasattr(node, "value") else ()


SUBJECT = Subject(value_of, lambda kind: "value" in kind.happysim_fields)


def answer_for(world, updates=None):
    divergence = Divergence(SUBJECT, updates and Updates.of(updates))
    return divergence.continuations(world).outcome(world).answer


def is_permanent(world, updates=None):
    return answer_for(world, updates) is Answer.FAILS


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
@pytest.mark.parametrize(("listens", "answer"), [(True, Answer.AGREES), (False, Answer.FAILS)])
def test_a_fault_ends_first(fault, listens, answer):
    faults = Faults(crashes=1, partitions=1, cuts=1, fills=1)
    nodes = Replica("a", 2), Replica("b", 1, True), Replica("c", 1, listens)
    assert answer_for(World.of(*nodes, faults=faults).follow(fault)) is answer


@pytest.mark.parametrize(
    ("fault", "answer"),
    [("crash c", Answer.AGREES), ("crash b", Answer.FAILS), ("cut a -> b", Answer.SKIPPED)],
)
def test_survivors_must_agree_but_not_across_a_lasting_cut(fault, answer):
    faults = Faults(crashes=1, restarts=0, cuts=1, mends=0)
    world = World.of(Replica("a", 2), Replica("b", 1, True), Replica("c", 1), faults=faults)
    assert answer_for(world.follow(fault)) is answer


class Fragile(Replica):
    def gossip(self, host):
        assert self.rounds < 2
        super().gossip(host)


class Stopping(Replica):
    def gossip(self, host):
        self.rounds = 1


@pytest.mark.parametrize(("kind", "answer"), [(Fragile, Answer.RAISES), (Stopping, Answer.FAILS)])
def test_a_run_that_raises_decides_nothing_and_one_that_stops_does(kind, answer):
    assert answer_for(World.of(*(kind(name, ord(name), False, 9) for name in "ab"))) is answer


class Requesting(Replica):
    """On each timer, asks its peer for a new value, which that sends back."""

    def gossip(self, host):
        host.broadcast(Note(-1))
        host.set_timer("gossip", seconds=1)

    def merge(self, host, sender, note):
        self.value = max(self.value + (note.number < 0), note.number)
        if note.number < 0:
            host.reply(Note(self.value))


class Concatenating(Replica):
    def merge(self, host, sender, note):
        self.value += note.number


def test_a_timer_that_writes_through_a_peer_is_not_accused():
    assert answer_for(World.of(Requesting("a"), Requesting("b"))) is Answer.UNDONE
    assert answer_for(World.of(Requesting("a", 1), Requesting("b"))) is Answer.NEEDS_WRITE


@pytest.mark.parametrize("value", ["x", (1,)])
def test_values_that_grow_exponentially_end_the_run(value):
    world = World.of(Concatenating("a", value), Concatenating("b", 2 * value))
    assert answer_for(world) is Answer.KEEPS_CHANGING


class Writing(Replica):
    @action
    def write(self, host):
        self.value += 1

    @on.timer("bump")
    def on_bump(self, host):
        self.value += 1
        host.set_timer("bump", seconds=5)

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
        "converges: updates= names 'wirte', which is not an action, a timer, a method that waits, "
        "a client or a request; choose from actions: write; timers: gossip, bump; requests: Note"
    )


@pytest.mark.parametrize("updates", [3, ["write", 3]])
def test_updates_of_another_form_are_invalid(updates):
    assert Updates.of(updates) is None


def test_one_divergence_serves_several_scenarios_but_none_with_a_single_node():
    divergence = Divergence(SUBJECT)
    worlds = (World.of(Replica("a", 2), Replica("b", 1, listens)) for listens in (False, True))
    answers = [divergence.continuations(world).outcome(world).answer for world in worlds]
    assert answers == [Answer.FAILS, Answer.AGREES]
    assert divergence.continuations(World.of(Replica("a"))) is None


@pytest.mark.parametrize(("period", "answer"), [(4, Answer.AGREES), (0, Answer.HELD)])
def test_an_agreement_is_exact_only_if_a_state_repeats(period, answer):
    assert answer_for(World.of(Replica("a", period=period), Replica("b"))) is answer
