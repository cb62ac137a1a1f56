"""The local search removes needless elections, although that changes every later message."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    Broken,
    CasRegister,
    ClientRequest,
    Faults,
    Host,
    Node,
    Property,
    RaftNode,
    Script,
    World,
    Write,
    action,
    always,
    bounded,
    call,
    duplicating,
    durable,
    message,
    monitor,
    on,
    ordered,
    shrink,
    step_always,
    unordered,
)
from happysim.search.schedule import Run, follow, initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.local_search import LocalSearch
from happysim.search.shrinking.plans import PlanRun
from happysim.spec.property import no_handler_raises
from properties.raft.bugs.safety import CommitsByCountingAlone
from properties.raft.safety import leader_completeness
from tests.support.kernels import one_kernel

pytestmark = one_kernel


@message
class Ask:
    term: int


@message
class Grant:
    term: int


class Voter(Node):
    """Wins an election with one vote. A win takes three steps: campaign, `Ask` and `Grant`."""

    term: int = durable(0)
    wins: int = durable(0)
    is_candidate: bool = False

    @action
    def campaign(self, host: Host) -> None:
        self.term += 1
        self.is_candidate = True
        host.broadcast(Ask(self.term))

    @on(Ask)
    def ask(self, host: Host, sender: str, ask: Ask) -> None:
        if ask.term > self.term:
            self.term, self.is_candidate = ask.term, False
            host.reply(Grant(ask.term))

    @on(Grant)
    def grant(self, host: Host, sender: str, grant: Grant) -> None:
        if self.is_candidate and grant.term == self.term:
            self.wins += 1
            self.is_candidate = False


def voters(kind: type[Voter] = Voter, **options: Any) -> World:
    return World.of(*(kind(name) for name in "abc"), **options)


def a_wins_at_most_four(world: World) -> bool:
    return world["a"].wins < 5


# Five wins of three steps each.
SHORTEST = 15


def election(candidate: str, voter: str, term: int) -> list[str]:
    return [
        f"act {candidate} campaign",
        f"deliver {candidate} -> {voter} Ask(term={term})",
        f"deliver {voter} -> {candidate} Grant(term={term})",
    ]


def wins(first_term: int) -> list[str]:
    return [step for term in range(5) for step in election("a", "b", first_term + term)]


# An election by c raises the term in all later messages.
NEEDLESS = ["act c campaign", "deliver c -> a Ask(term=1)", *wins(2)]


def run_of(prop: Property, schedule: Any) -> Run:
    run = follow(initial_world(prop.scenario, ""), schedule, prop)
    assert run.wrong is not None
    assert len(run.schedule) == len(schedule)
    return run


def verdict_of(prop: Property, schedule: list[str]) -> Broken:
    run = run_of(prop, schedule)
    return Broken(prop, schedule=run.schedule, reason=run.wrong or "")


def searched(prop: Property, schedule: list[str], effort: int = 12_000) -> list[Run]:
    """Return the runs that the local search alone yields, each replayed from its text."""
    search = LocalSearch(run_of(prop, schedule), prop, lambda _: True, prop.scenario.bounds.within)
    return [run_of(prop, each) for each in search.improvements(effort, Deadline())]


@pytest.mark.slow
def test_shrinking_removes_an_election_that_deletion_by_text_cannot() -> None:
    broken = verdict_of(always(voters)(a_wins_at_most_four), NEEDLESS)
    assert len(shrink(broken, prove_worlds=0).schedule) == len(NEEDLESS)
    reported: list[Any] = []
    small = shrink(broken, progress=reported.append, prove_worlds=1, effort_max=12_000)
    assert (len(small.schedule), small.minimal, small.shortest) == (SHORTEST, True, False)
    assert reported[-1] == run_of(small.of, small.schedule).schedule


@pytest.mark.slow
def test_a_verdict_that_is_marked_shortest_is_not_searched() -> None:
    broken = replace(verdict_of(always(voters)(a_wins_at_most_four), NEEDLESS), shortest=True)
    assert len(shrink(broken).schedule) == len(NEEDLESS)


class Counter(Node):
    count: int = 0

    @action
    def add_one(self, host: Host) -> None:
        self.count += 1

    @action
    def add_two(self, host: Host) -> None:
        self.count += 2


def test_a_short_counterexample_is_searched_too() -> None:
    prop = always(World.of(Counter("a")))(lambda world: world["a"].count < 6)
    assert len(shrink(verdict_of(prop, ["act a add_one"] * 6), prove_worlds=1).schedule) == 3


@pytest.mark.slow
@pytest.mark.parametrize("network", [unordered, ordered, duplicating])
def test_an_election_is_removed_on_every_network(network: Any) -> None:
    prop = always(voters, network=network())(a_wins_at_most_four)
    assert len(searched(prop, NEEDLESS)[-1].schedule) == SHORTEST


@pytest.mark.slow
def test_faults_are_removed_with_the_election_that_they_spoil() -> None:
    prop = always(voters, faults=Faults(crashes=1, partitions=1, drops=1))(a_wins_at_most_four)
    spoiled = ["act a campaign", "drop a -> b Ask(term=1)", "partition b c | a", "crash a"]
    best = searched(prop, [*spoiled, "restart a", "heal", *wins(2)])[-1]
    assert [choice for choice in best.schedule if choice.is_fault] == []
    assert len(best.schedule) == SHORTEST


class RaisesAtFive(Voter):
    @on(Grant)
    def grant(self, host: Host, sender: str, grant: Grant) -> None:
        super().grant(host, sender, grant)
        assert self.wins < 5


@step_always(voters)
def no_fifth_win(before: World, after: World) -> bool:
    return (before["a"].wins, after["a"].wins) != (4, 5)


@monitor(voters)
class at_most_four_wins_are_seen:
    def __init__(self) -> None:
        self.seen: set[int] = set()

    def __call__(self, world: World, name: str) -> bool:
        self.seen.add(world["a"].wins)
        return len(self.seen - {0}) < 5


nothing_raises = no_handler_raises(always(voters, kind=RaisesAtFive)(bool).scenario)


@pytest.mark.slow
@pytest.mark.parametrize(
    "prop",
    [no_fifth_win, at_most_four_wins_are_seen, nothing_raises],
    ids=lambda prop: prop.name,
)
def test_an_election_is_removed_for_other_kinds_of_property(prop: Property) -> None:
    assert len(searched(prop, NEEDLESS)[-1].schedule) == SHORTEST


@pytest.mark.slow
def test_the_search_respects_the_state_constraint() -> None:
    @bounded(within=lambda world: world["c"].term > 0 or world["a"].term == 0)
    def c_goes_first() -> World:
        return voters()

    best = searched(always(c_goes_first)(a_wins_at_most_four), NEEDLESS)[-1]
    assert len(best.schedule) == 1 + SHORTEST


class Misbehaves(Voter):
    @action
    def misaddress(self, host: Host) -> None:
        host.send("nobody", Ask(0))

    @action
    def fail(self, host: Host) -> None:
        raise RuntimeError


def test_other_bugs_near_the_counterexample_are_ignored() -> None:
    prop = always(voters, kind=Misbehaves)(a_wins_at_most_four)
    assert len(searched(prop, NEEDLESS)[-1].schedule) == SHORTEST


@pytest.mark.slow
def test_the_result_does_not_depend_on_which_states_were_cached() -> None:
    cold, warm = (always(voters())(a_wins_at_most_four) for _ in range(2))
    run_of(warm, [*election("c", "b", 1), *election("b", "a", 2), *wins(3)])
    one, other = ([run.schedule for run in searched(prop, NEEDLESS)] for prop in (cold, warm))
    assert one == other != []


def test_the_search_stops_at_its_effort_and_at_its_deadline() -> None:
    prop = always(voters)(a_wins_at_most_four)
    search = LocalSearch(run_of(prop, wins(1)), prop, lambda _: True, None)
    assert (list(search.improvements(10**9, Deadline(0))), search.effort) == ([], 0)
    assert list(search.improvements(500, Deadline())) == []
    assert 500 <= search.effort < 1_000


# -- single mechanisms ---------------------------------------------------------------------------


def planned(prop: Property, schedule: list[str]) -> tuple[LocalSearch, PlanRun]:
    search = LocalSearch(run_of(prop, schedule), prop, lambda _: True, None)
    return search, search._current


def texts(run: PlanRun) -> list[str]:
    return [str(choice) for choice in run.as_run().schedule]


def test_a_message_is_matched_by_its_cause_although_a_later_one_is_in_flight() -> None:
    prop = always(voters)(lambda world: world["b"].term == 0)
    schedule = [*["act a campaign"] * 3, "deliver a -> b Ask(term=2)"]
    search, run = planned(prop, schedule)
    assert texts(search._replay(run.steps[1:], run, 9))[-1] == "deliver a -> b Ask(term=1)"


def test_a_plan_that_ends_early_is_continued() -> None:
    search, run = planned(always(voters)(a_wins_at_most_four), wins(1))
    assert texts(search._replay(run.steps[:-1], run, SHORTEST)) == wins(1)


def test_a_repair_repeats_the_campaign_that_got_no_vote() -> None:
    prop = always(voters)(lambda world: world["a"].wins == 0)
    schedule = ["act b campaign", "act c campaign", "deliver c -> a Ask(term=1)"]
    search, run = planned(prop, [*schedule, *election("a", "b", 2)])
    plan = [run.steps[0], *run.steps[3:]]
    failed = search._replay(plan, run, 9)
    assert failed.missed == run.steps[4:]
    repairs = filter(None, (search._editor.repaired(plan, failed) for _ in range(20)))
    repaired = [texts(search._replay(each, failed, 9)) for each in repairs]
    assert ["act b campaign", "act a campaign", *election("a", "b", 2)] in repaired


def test_a_delivery_that_only_clears_a_fifo_link_is_put_back() -> None:
    prop = always(voters, network=ordered())(lambda world: world["a"].wins == 0)
    schedule = ["act b campaign", *["act a campaign"] * 2, "deliver a -> b Ask(term=1)"]
    schedule += ["deliver a -> b Ask(term=2)", "deliver b -> a Ask(term=1)"]
    schedule += ["deliver b -> a Grant(term=2)"]
    search, run = planned(prop, schedule)
    assert search._matcher.fillers(run) == {3, 5}
    assert texts(search._replay([run.steps[at] for at in (0, 1, 2, 4, 6)], run, 9)) == schedule


# -- figure 8 of the Raft paper ------------------------------------------------------------------


def write(server: str, value: int) -> Any:
    yield call(server, ClientRequest(Write(value)))


def raft() -> World:
    options: dict[str, Any] = dict.fromkeys(
        ["pipeline", "pre_vote", "check_quorum", "no_op"], False
    )
    options |= {"snapshot_entries": None, "trailing_entries": 0, "heartbeat_seconds": None}
    servers = (CommitsByCountingAlone(f"n{n}", machine=CasRegister(), **options) for n in (1, 2, 3))
    return World.of(*servers, *(Script(f"c{n}", write, f"n{n}", n) for n in (1, 2)))


# Each line is the start of a step's text.
FIGURE_8 = """
fire n1 election
deliver n1 -> n2 RequestVote(term=1
invoke c1 -> n1 ClientRequest
deliver n2 -> n1 Vote(term=1)
deliver c1 -> n1 ClientRequest
fire n2 election
fire n2 election
deliver n2 -> n3 RequestVote(term=3
deliver n3 -> n2 Vote(term=3)
fire n3 election
invoke c2 -> n2 ClientRequest
deliver c2 -> n2 ClientRequest
deliver n3 -> n1 RequestVote(term=4
fire n1 election
fire n1 election
deliver n1 -> n3 RequestVote(term=6
deliver n2 -> n3 RequestVote(term=2
deliver n3 -> n1 Vote(term=6)
deliver n1 -> n3 AppendEntries(term=6, prev_index=1
deliver n3 -> n1 AppendEntriesRefusal(term=6, index=1
deliver n1 -> n3 AppendEntries(term=6, prev_index=0
deliver n3 -> n2 NewerTerm(term=6)
fire n2 election
deliver n3 -> n1 AppendEntriesReply(term=6, index=1)
deliver n2 -> n1 RequestVote(term=7
deliver n1 -> n2 Vote(term=7)
"""


@pytest.mark.slow
def test_figure_8_shrinks_to_its_four_terms() -> None:
    prop = leader_completeness.over(raft)
    world, schedule = initial_world(prop.scenario, ""), []
    for start in FIGURE_8.strip().splitlines():
        (text,) = (str(each) for each in world.choices() if str(each).startswith(start))
        world = world.step(text)
        schedule.append(text)
    best = searched(prop, schedule, 60_000)[-1]
    # Two leaders take a write each, the first returns to commit its own, and the second returns.
    assert max(server.current_term for server in best.world.nodes(RaftNode)) == 4
    assert len(best.schedule) <= 25 < len(schedule)
