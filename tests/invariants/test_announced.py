"""What a node has announced before a crash inside its handler belongs to its past."""

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    ghost,
    message,
    on,
    simulated,
    swarm,
)
from happysim.faults import Crash, LoseUnsynced, randomly
from happysim.invariants import agreement, single_leader_per_term
from happysim.spec.verdict import without_doubts


@message
class News:
    value: int | None = None


class Ear(Node):
    @on(News)
    def hear(self, host, sender, news):
        pass


class Judge(Node):
    order: str
    decided: int | None = durable(None)

    @action(over=[1, 2], when=lambda self: self.decided is None)
    def decide(self, host, value):
        for word in self.order.split():
            if word == "write":
                self.decided = value
            elif word == "send":
                host.send("ear", News())
            elif word == "send_value":
                host.send("ear", News(value))
            elif word == "send_other":
                host.send("ear", News(value + 10))
            elif word == "record":
                host.invoke(value)
            else:
                host.sync()


def court(order, **faults):
    declared = Faults(**(faults or {"crashes": 1, "unsynced_loss": True}))
    return World.of(Judge("j", order), Ear("ear"), faults=declared)


def verdict_on(order, by=None, **faults):
    return check(agreement(court, decided="decided", order=order, **faults), by=by or bfs())


@pytest.mark.parametrize("effect", ["send", "record"])
def test_a_decision_counts_once_it_is_announced(effect):
    assert verdict_on(f"write {effect} sync").reason == "j decided 1, and later 2"
    verdict = verdict_on(f"write sync {effect}")
    assert without_doubts(verdict).holds
    assert not any("assigned" in note for note in verdict.notes)


def test_a_decision_counts_if_the_disk_is_full_after_it_is_announced():
    assert verdict_on("write send sync", fills=1, crashes=1).broken
    assert verdict_on("write sync send", fills=1, crashes=1).holds


def test_a_message_that_contains_the_decision_announces_it_before_it_is_assigned():
    assert verdict_on("send_value write sync").reason == "j decided 1, and later 2"


@pytest.mark.parametrize("send", ["send", "send_other"])
def test_known_limit_any_other_message_before_the_assignment_only_gives_a_note(send):
    verdict = verdict_on(f"{send} write sync")
    assert verdict.holds
    assert any("a value that j assigned after a send" in note for note in verdict.notes)


@pytest.mark.slow
@pytest.mark.parametrize("strategy", [simulated, swarm])
def test_simulated_runs_count_it_too(strategy):
    faults = [
        randomly(Crash("j"), every=0.5, lasting=0.1),
        randomly(LoseUnsynced("j"), every=0.01, lasting=5),
    ]
    by = strategy(1, 5000, until=3, faults=faults, workers=1)
    assert verdict_on("write send sync", by).broken
    assert verdict_on("send_value write sync", by).broken


class SteppingDown(Node):
    term: int = durable(1)
    leads: bool = False

    @action(when=lambda self: self.term == 1 and self.leads)
    def step_down(self, host):
        self.term = 2
        host.send("ear", News())
        self.leads = False
        host.sync()


def test_a_half_updated_state_does_not_count():
    def cluster():
        nodes = SteppingDown("old", leads=True), SteppingDown("new", term=2, leads=True)
        faults = Faults(crashes=1, unsynced_loss=True, restarts=0)
        return World.of(*nodes, Ear("ear"), faults=faults)

    assert check(single_leader_per_term(cluster, term="term", leads="leads"), by=bfs()).holds


class Store(Node):
    stored: int = durable(0)
    acked: int = ghost(0)

    @action(when=lambda self: self.stored < 50)
    def write(self, host):
        self.stored += 1
        host.sync()
        self.acked += 1


@pytest.mark.parametrize(
    "by", [bfs(), simulated(1, 30, faults=[randomly(Crash(), every=1, lasting=0.2)], workers=1)]
)
def test_a_node_can_crash_between_its_only_sync_and_a_ghost_write(by):
    @always(lambda: World.of(Store("s"), faults=Faults(crashes=1)))
    def stored_is_acked(world):
        return world["s"].stored == world["s"].acked

    assert check(stored_is_acked, by=by).schedule[-1].crashing == "at sync 1"
