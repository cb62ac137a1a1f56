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
from happysim.content.prng import Random
from happysim.trace.divergence import plan_search
from happysim.trace.divergence.plan_edits import PLAIN, PlanEditor
from happysim.trace.divergence.plan_follower import PlanFollower
from happysim.trace.divergence.plan_search import PlanSearch
from happysim.trace.divergence.plan_sweeps import PlanSweeper, Sweep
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
    monkeypatch.setattr(PlanEditor, "counterparts", lambda *_: ([], []))
    assert search.follow() is None
    assert search.run(10_000)


@pytest.mark.parametrize(
    ("sweep", "voter", "sizes"),
    [
        (Sweep.WARM_UPS, VotesAgain, (("a", 1), ("b", 1), ("a", 2), ("b", 2))),
        (Sweep.CRASHES, CountsItsStarts, (("a", 1), ("b", 2))),
        (Sweep.SEQUELS, VotesAgain, (("a", 1), ("b", 1), ("b", 2))),
        (Sweep.EVENTS, Voter, (("a", 1), ("b", 2))),
    ],
)
def test_a_sweep_has_the_edit_that_a_half_fix_needs(
    sweep: Sweep, voter: type, sizes: tuple
) -> None:
    verdict = check(_differ, by=replay(SCHEDULE))
    assert isinstance(verdict, Broken)
    world = cluster(voter)
    follower = PlanFollower(trace_of(verdict), world, None)
    sweeper = PlanSweeper(follower, PlanEditor(follower, Random(0, "edits")))
    points = follower.follow(follower.first, follower.saved.steps, PLAIN).since()
    edits = sweeper.sweep(sweep, points, len(points))
    ends = (follower.follow(e.at, e.plan, e.style, e.needed) for e in edits)
    assert sizes in (each.world["c"].sizes for each in ends)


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
    sweeper = PlanSweeper(follower, PlanEditor(follower, Random(0, "edits")))
    points = follower.follow(follower.first, follower.saved.steps, PLAIN).since()
    edits = sweeper.sweep(Sweep.CRASHES, points, len(points))
    ends = (follower.follow(e.at, e.plan, PLAIN) for e in edits)
    assert (("a", 1), ("a", 2)) in (each.world["c"].sizes for each in ends)


class Candidate(Node):
    """Wins by the first answer of the referee, who wrongly grants every claim."""

    leads: bool = False

    @action
    def time_out(self, host):
        host.send("referee", ("claim",))

    @on.foreign
    def receive(self, host, sender, answer):
        self.leads |= answer == ("granted",)
        if answer == ("vacant",):
            host.send("referee", ("claim",))


class PollsFirst(Candidate):
    @action
    def time_out(self, host):
        host.send("referee", ("poll",))


class Referee(Node):
    is_taken: bool = False

    @on.foreign
    def receive(self, host, sender, request):
        if request == ("claim",):
            self.is_taken = True
            host.send(sender, ("granted",))
        elif not self.is_taken:
            host.send(sender, ("vacant",))


def election(candidate=Candidate):
    return World.of(candidate("a"), candidate("b"), Referee("referee"))


@always(election)
def _one_leader(world):
    return not (world["a"].leads and world["b"].leads)


def test_an_added_round_is_moved_before_the_event_that_spoils_it() -> None:
    rounds = (
        (
            f"act {name} time_out",
            f"deliver {name} -> referee Foreign(('claim',))",
            f"deliver referee -> {name} Foreign(('granted',))",
        )
        for name in "ab"
    )
    verdict = check(_one_leader, by=replay([step for each in rounds for step in each]))
    assert isinstance(verdict, Broken)
    follower = PlanFollower(trace_of(verdict), election(PollsFirst), None)
    sweeper = PlanSweeper(follower, PlanEditor(follower, Random(0, "edits")))
    points = follower.follow(follower.first, follower.saved.steps, plan_search.Style(4)).since()
    assert not points[-1].world["b"].leads
    edit = next(sweeper.sweep(Sweep.RACES, points, len(points)))
    end = follower.follow(edit.at, edit.plan, edit.style, edit.needed).world
    assert (end["a"].leads, end["b"].leads) == (True, True)
