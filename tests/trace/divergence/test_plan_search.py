"""A plan follows a changed protocol, and a small edit of it finds what a half fix leaves."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from happysim import Broken, Node, World, action, always, check, message, on, replay
from happysim.trace.divergence import plan_search
from happysim.trace.divergence.plan_edits import PlanEditor
from happysim.trace.divergence.plan_search import PlanSearch
from happysim.trace.file.record import trace_of


@dataclass(frozen=True)
class Vote:
    round: int
    size: int


@dataclass(frozen=True)
class ShortVote:
    round: int


@dataclass(frozen=True)
class Gossip:
    round: int
    size: int


@message
class Batch:
    items: tuple


class Voter(Node):
    log: int = 0
    round: int = 0

    def on_start(self, host):
        host.set_timer("retry")

    @action
    def write(self, host):
        self.log += 1

    @on.timer("retry")
    def retry(self, host):
        self.round += 1
        self.vote(host)

    def vote(self, host):
        host.send("c", Vote(self.round, self.log))


class Counter(Node):
    sizes: tuple = ()

    @on.foreign
    def receive(self, host, sender, vote):
        if not isinstance(vote, Gossip):
            self.sizes += ((sender, getattr(vote, "size", 1)),)

    @on(Batch)
    def batch(self, host, sender, batch):
        self.receive(host, sender, *batch.items)


class SplitsItsVotes(Voter):
    def vote(self, host):
        host.send("c", ShortVote(self.round))
        host.send("c", Gossip(self.round + 1, 1))


class BatchesItsVotes(Voter):
    def vote(self, host):
        host.set_timer("flush")

    @on.timer("flush")
    def flush(self, host):
        host.send("c", Batch((Vote(self.round, self.log),)))


class RenamesItsTimer(Node):
    log: int = 0
    round: int = 0

    def on_start(self, host):
        host.set_timer("report")
        host.set_timer("backoff")

    @action
    def write(self, host):
        self.log += 1

    @on.timer("report")
    def report(self, host):
        host.send("c", Gossip(0, 0))

    @on.timer("backoff")
    def backoff(self, host):
        self.round += 1
        host.send("c", Vote(self.round, self.log))


def cluster(voter=Voter):
    return World.of(voter("a"), voter("b"), Counter("c"))


@always(cluster)
def _differ(world):
    return world["c"].sizes != (("a", 1), ("b", 1))


SCHEDULE = [
    *("act a write", "act b write", "fire a retry", "fire b retry"),
    *(f"deliver {name} -> c Foreign(Vote(round=1, size=1))" for name in "ab"),
]


def search_for(monkeypatch: pytest.MonkeyPatch, sizes: tuple, voter: type = Voter) -> PlanSearch:
    """Return a search for a run that counts `sizes`, which no random step can help."""
    verdict = check(_differ, by=replay(SCHEDULE))
    assert isinstance(verdict, Broken)
    monkeypatch.setattr(plan_search, "_TAIL_STEPS", 0)
    monkeypatch.setattr(PlanSearch, "_style", lambda _: plan_search.Style(misses=0))
    monkeypatch.setattr(plan_search, "_WIDE", ())
    monkeypatch.setattr(PlanEditor, "_burst", lambda _, at: at)
    monkeypatch.setattr(PlanEditor, "_extra_rounds", lambda _, at, __: at)
    monkeypatch.setattr(PlanEditor, "_rearranged", lambda _, plan: plan)

    def changed():
        return cluster(voter)

    @always(changed)
    def differ(world):
        return world["c"].sizes != sizes

    (world,) = differ.scenario.worlds.values()
    return PlanSearch(trace_of(verdict), differ, world, any_failure=True, speed=1.0)


@pytest.mark.parametrize("voter", [SplitsItsVotes, BatchesItsVotes, RenamesItsTimer])
def test_a_changed_protocol_is_followed_without_edits(
    monkeypatch: pytest.MonkeyPatch, voter: type
) -> None:
    found = search_for(monkeypatch, (("a", 1), ("b", 1)), voter).follow()
    assert found is not None
    assert "report" not in str(found[1].schedule)


@pytest.mark.parametrize(
    "sizes",
    [
        pytest.param((("b", 1), ("a", 1)), id="another order"),
        pytest.param((("a", 2), ("b", 2)), id="every write twice"),
        pytest.param((("a", 0), ("b", 1)), id="a write less"),
    ],
)
def test_a_sweep_finds_a_bug_one_edit_away(monkeypatch: pytest.MonkeyPatch, sizes: tuple) -> None:
    search = search_for(monkeypatch, sizes)
    monkeypatch.setattr(PlanEditor, "_counterparts", lambda *_: ([], []))
    assert search.follow() is None
    assert search.run(10_000)
