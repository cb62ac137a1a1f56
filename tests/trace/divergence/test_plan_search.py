"""A plan follows a changed protocol, and a small edit of it finds what a half fix leaves."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from happysim import (
    Broken,
    Faults,
    Node,
    World,
    action,
    always,
    check,
    durable,
    message,
    on,
    ordered,
    replay,
)
from happysim.trace.divergence import plan_search
from happysim.trace.divergence.plan_edits import PLAIN, PlanEditor
from happysim.trace.divergence.plan_follower import PlanFollower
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


class CountsItsStarts(Voter):
    starts: int = durable(0)

    def on_start(self, host):
        self.starts += 1
        super().on_start(host)

    def vote(self, host):
        host.send("c", Vote(self.round, self.starts))


class VotesAgain(Voter):
    def vote(self, host):
        host.set_timer("retry")
        super().vote(host)


def cluster(voter=Voter):
    faults = Faults(crashes=1, crashable=("a", "b"))
    return World.of(voter("a"), voter("b"), Counter("c"), faults=faults)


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

    def changed():
        return cluster(voter)

    @always(changed)
    def differ(world):
        return world["c"].sizes != sizes

    (world,) = differ.scenario.given_worlds.values()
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
        pytest.param((("b", 1), ("a", 1)), id="other roles"),
        pytest.param((("a", 2), ("b", 2)), id="every write twice"),
    ],
)
def test_a_bug_one_edit_away_is_found(monkeypatch: pytest.MonkeyPatch, sizes: tuple) -> None:
    search = search_for(monkeypatch, sizes)
    assert search.follow() is None
    assert search.run(10_000)


@pytest.mark.parametrize(
    ("kind", "voter", "sizes"),
    [
        ("warm_ups", VotesAgain, (("a", 1), ("b", 1), ("a", 2), ("b", 2))),
        ("crashes", CountsItsStarts, (("a", 1), ("b", 2))),
        ("repetitions", Voter, (("a", 3), ("b", 1))),
        ("other_roles", Voter, (("b", 1), ("a", 1))),
        ("added_events", Voter, (("a", 1), ("b", 2))),
    ],
)
def test_a_kind_has_the_edit_that_a_half_fix_needs(kind: str, voter: type, sizes: tuple) -> None:
    verdict = check(_differ, by=replay(SCHEDULE))
    assert isinstance(verdict, Broken)
    world = cluster(voter)
    follower = PlanFollower(trace_of(verdict), world, None)
    editor = PlanEditor(follower, follower.follow(follower.first, follower.saved.steps, PLAIN))
    assert sizes in (edit.end.world["c"].sizes for edit in getattr(editor, kind)())


def test_the_states_of_edited_runs_are_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    search = search_for(monkeypatch, sizes=(("nobody", 0),))
    assert (search.follow(), search.run(3_000)) == (None, None)
    first, *others = search.visited
    assert not first.schedule
    assert [str(each) for each in others[len(SCHEDULE) - 1].schedule] == SCHEDULE
    assert (("b", 1), ("a", 1)) in (each.world["c"].sizes for each in others)
    assert len({each.world.numbers for each in others}) == len(others)


class CountsItsStartsAndVotesAgain(CountsItsStarts):
    def vote(self, host):
        host.set_timer("retry")
        super().vote(host)


def linked():
    voter = CountsItsStartsAndVotesAgain("a")
    return World.of(voter, Counter("c"), network=ordered(), faults=Faults(crashes=1))


@always(linked)
def _one_vote(world):
    return len(world["c"].sizes) < 2


def test_an_inserted_crash_does_not_lose_a_message_that_the_trace_delivers() -> None:
    votes = (f"deliver a -> c Foreign(Vote(round={each}, size=1))" for each in (1, 2))
    verdict = check(_one_vote, by=replay(["fire a retry", "fire a retry", *votes]))
    assert isinstance(verdict, Broken)
    follower = PlanFollower(trace_of(verdict), linked(), None)
    editor = PlanEditor(follower, follower.follow(follower.first, follower.saved.steps, PLAIN))
    assert (("a", 1), ("a", 2)) in (edit.end.world["c"].sizes for edit in editor.crashes())
