"""The suites of Paxos and leader election catch bugs, pass correct code and check arguments."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import pytest

from happysim import (
    BullyStrategy,
    CasRegister,
    Faults,
    Host,
    LeaderElection,
    MultiPaxosNode,
    Node,
    PaxosNode,
    ProtocolError,
    RandomizedStrategy,
    Read,
    RingStrategy,
    RollCall,
    ScenarioError,
    Write,
    check,
    suites,
)
from happysim.protocols.ballot import Ballot
from happysim.protocols.flexible_paxos import grid, majority, sizes
from happysim.suites import Suite
from happysim.suites.protocols.paxos_rules import Phases, Vote, not_chosen, unsafe_proposal
from properties.election.bugs import regressions as election_regressions
from properties.election.bugs import safety as election
from properties.flexible_paxos import bugs as flexible
from properties.multi_paxos.bugs import regressions as multi_regressions
from properties.multi_paxos.bugs import safety as multi
from properties.paxos.bugs import regressions as paxos_regressions
from properties.paxos.bugs import safety as paxos
from tests.quality.bugs import variants
from tests.support.suites import catches, check_sample

ABC = Phases(("a", "b", "c"), majority(*"abc"), majority(*"abc"))
ONE, TWO, THREE = Ballot(1, "a"), Ballot(2, "b"), Ballot(3, "c")


class PostponesItsResignation(MultiPaxosNode):
    def propose(self, host: Host, slot: int, entry: Any) -> None:
        super().propose(host, slot, entry)
        self.set_progress_timer(host)


class SendsNoHeartbeats(LeaderElection):
    def beat(self, host: Host) -> None:
        self.set_heartbeat_timer(host)


@dataclass(frozen=True)
class Impatient(BullyStrategy):
    """Challengers time out before the member that answered them has won."""

    def await_victory(self, member: LeaderElection, host: Host) -> None:
        member.await_leader(host)


def cases_of(suite: Suite) -> set[str]:
    return {each.name.partition("[")[2][:-1] for each in suite}


def test_an_unlearned_value_still_binds_higher_ballots() -> None:
    promised = {"a": ONE, "b": TWO, "c": TWO}
    votes = [("a", ONE, "x"), ("c", TWO, "y")]
    assert unsafe_proposal(ABC, promised, votes) == ""
    assert "a, b have chosen 'x'" in unsafe_proposal(ABC, promised, [*votes, ("b", ONE, "x")])
    assert "only c promised" in unsafe_proposal(ABC, {**promised, "b": ONE}, votes)
    assert "c accepted 'y' and b 'z'" in unsafe_proposal(ABC, promised, [*votes, ("b", TWO, "z")])


def test_a_majority_of_votes_in_different_ballots_chooses_nothing() -> None:
    accepted = {"a": Vote(ONE, "x"), "b": Vote(TWO, "y"), "c": Vote(THREE, "x")}
    assert "a, b would report 'y'" in not_chosen(ABC, accepted, "x")
    assert not_chosen(ABC, accepted, "y") == "no quorum still holds it: it is the last vote of b"
    assert not_chosen(ABC, {**accepted, "a": Vote(THREE, "x")}, "x") == ""


@pytest.mark.parametrize(
    ("make", "kind", "member"),
    [
        (suites.paxos, paxos.TriesOnce, "retry_is_scheduled[3_nodes]"),
        (suites.paxos, paxos.HalfIsEnough, "safe_proposals[4_nodes_duel]"),
        (suites.paxos, paxos.KeepsItToItself, "learners_respond[3_nodes_clients_guided]"),
        (suites.multi_paxos, multi.SaysNothing, "requests_are_answered[fault_free]"),
        (suites.multi_paxos, PostponesItsResignation, "progress[deaf_leader]"),
        (suites.multi_paxos, multi.AppliesAgain, "linearizable[1_nodes_guided]"),
        (suites.multi_paxos, multi.AcceptsAnything, "promises_are_kept[3_nodes]"),
        (
            suites.multi_paxos,
            multi.LeadsOnAfterBeingOvertaken,
            "votes_are_promised[3_nodes_handover]",
        ),
        (suites.flexible_paxos, flexible.CountsServers, "chosen_in_one_ballot[grid_duel]"),
        (suites.flexible_paxos, flexible.TakesAnyQuorums, "safe_proposals[disjoint_halves_duel]"),
        (suites.election, election.ForgetsItsTerm, "term_monotonic[ring_3_nodes]"),
        (suites.election, SendsNoHeartbeats, "leader_stability[bully_3_nodes_failover]"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
@pytest.mark.slow
def test_a_member_catches_its_bug(make: Callable[..., Suite], kind: type, member: str) -> None:
    assert check(make(kind)[member]).broken


@pytest.mark.slow
def test_a_bully_that_waits_long_for_answers_still_replaces_a_dead_leader() -> None:
    member = "highest_rank_leads[bully_5_nodes_failover]"
    assert check(suites.election(strategy=Impatient(0.5))[member]).broken
    assert not check(suites.election(strategy=BullyStrategy(0.5))[member]).broken


@pytest.mark.slow
def test_the_callers_size_faults_and_options_are_used() -> None:
    crashless = suites.paxos(paxos.ForgetsInACrash, nodes=2, faults=Faults(drops=1))
    assert check(crashless["promises_are_kept[2_nodes]"]).holds
    for suite in (crashless, suites.multi_paxos(nodes=2, patient=True, progress_seconds=7.0)):
        for prop in {each.scenario.name: each for each in suite}.values():
            world, *_ = prop.scenario.worlds.values()
            assert [each.name for each in world.nodes()] == ["n1", "n2"]
            assert all(each.patient for each in world.nodes(MultiPaxosNode))
            if world.nodes(PaxosNode):
                assert world.faults_left.get("crashes", 0) == 0


def test_quorums_determine_the_cluster() -> None:
    assert not any("disjoint" in each for each in cases_of(suites.flexible_paxos()))
    assert "5_nodes" in cases_of(suites.flexible_paxos(phase_1=4, phase_2=2))
    rows, columns = grid([["a", "b"], ["c", "d"]])
    suite = suites.flexible_paxos(phase_1=rows, phase_2=columns)
    (world,) = suite["safe_proposals[4_nodes]"].scenario.given_worlds.values()
    assert [each.name for each in world.nodes()] == ["a", "b", "c", "d"]


def test_a_given_strategy_is_the_only_one() -> None:
    class Votes(LeaderElection):
        strategy: Any = RandomizedStrategy()

    def strategies(suite: Suite) -> set[str]:
        return {each.partition("_")[0] for each in cases_of(suite)}

    assert strategies(suites.election()) == {"bully", "ring", "randomized"}
    assert strategies(suites.election(Votes)) == {"randomized"}
    assert strategies(suites.election(strategy=RingStrategy())) == {"ring"}
    assert "eventual_leadership" not in suites.election(heartbeat_seconds=None).invariants


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (partial(suites.paxos, MultiPaxosNode), "is not a subclass of PaxosNode"),
        (partial(suites.election, RingStrategy()), "its options as keywords"),
        (partial(suites.paxos, proposal="x"), "sets proposal= itself"),
        (partial(suites.paxos, retry=1), "retry_seconds"),
        (partial(suites.election, nodes=0), "at least 1"),
        (partial(suites.multi_paxos, machine=CasRegister()), "commands="),
        (partial(suites.multi_paxos, commands="ab"), "give a list"),
        (partial(suites.multi_paxos, phase_1=3), "give nodes="),
        (partial(suites.multi_paxos, nodes=2, phase_1=sizes([*"abc"], 3)), "name a, b, c"),
        (partial(suites.flexible_paxos, nodes=4, phase_1=2, phase_2=2), "could miss"),
    ],
)
def test_bad_arguments_are_explained(make: Callable[[], Suite], message: str) -> None:
    with pytest.raises((ScenarioError, ProtocolError), match=message):
        make()


@pytest.mark.slow
@pytest.mark.parametrize(
    "suite",
    [
        suites.paxos(catch_up_seconds=None, retry_seconds=(3, 3)),
        suites.paxos(nodes=5, faults=Faults(crashes=1, partitions=1)),
        suites.multi_paxos(heartbeat_seconds=None, roll_call=RollCall()),
        suites.multi_paxos(progress_seconds=None, election_seconds=(2, 2), heartbeat_seconds=1.9),
        suites.flexible_paxos(
            phase_1=1, phase_2=2, machine=CasRegister(), commands=[Write(1), "invalid", Read()]
        ),
        suites.election(heartbeat_seconds=None),
        suites.election(strategy=BullyStrategy(2.0)),
    ],
    ids=lambda suite: suite.name,
)
def test_valid_options_raise_no_alarm(suite: Suite) -> None:
    verdict = check_sample(suite)
    assert not verdict.broken, verdict


def suite_of(make: Callable[..., Suite], variant: type) -> Suite:
    return make(variant) if issubclass(variant, Node) else make(strategy=variant())


# For bugs that the suite reaches late, the member that catches each.
LIKELY = {
    "election.CountsOldVotes": "single_leader_per_term[randomized_3_nodes]",
    "election.IsContentWithHalf": "elected_by_majority[randomized_4_nodes_guided]",
    "election.KeepsItsVote": "single_vote_per_term[randomized_3_nodes]",
    "election.WaitsForTheDead": "never_stuck[ring_leader_changes]",
    "flexible_paxos.TakesAnyQuorums": "safe_proposals[disjoint_halves_duel]",
    "multi_paxos.AppliesAgain": "state_matches_log[1_nodes_guided]",
    "multi_paxos.ComparesRounds": "safe_proposals[3_nodes_duel]",
    "multi_paxos.CountsAnswersOfAnyBallot": "chosen_in_one_ballot[4_nodes_reelection]",
    "multi_paxos.KeepsItsCounts": "chosen_in_one_ballot[4_nodes_reelection]",
    "multi_paxos.KeepsPromises": "safe_proposals[4_nodes_duel]",
    "multi_paxos.KnowsBallotsByName": "chosen_in_one_ballot[4_nodes_reelection]",
    "multi_paxos.LeadsOnAfterBeingOvertaken": "votes_are_promised[3_nodes_handover]",
    "multi_paxos.LeavesGaps": "leaders_fill_gaps[3_nodes_divergent_logs]",
    "multi_paxos.SaysNothing": "requests_are_answered[fault_free]",
    "multi_paxos.TakesOverAnything": "chosen_in_one_ballot[3_nodes_handover]",
    "multi_paxos.TrustsTheFirstReport": "safe_proposals[3_nodes_duel]",
    "multi_paxos.TrustsWhatItHolds": "chosen_in_one_ballot[3_nodes_duel]",
    "paxos.CountsItsFirstAttempt": "learned_is_chosen[3_nodes_duel]",
    "paxos.CountsLateAnswers": "learned_is_chosen[3_nodes_duel]",
    "paxos.HalfIsEnough": "safe_proposals[4_nodes_duel]",
    "paxos.KeepsItToItself": "learners_respond[3_nodes_clients_guided]",
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "variant"),
    [
        (make, variant)
        for make, *modules in (
            (suites.paxos, paxos, paxos_regressions),
            (suites.multi_paxos, multi, multi_regressions),
            (suites.flexible_paxos, flexible),
            (suites.election, election, election_regressions),
        )
        for variant in variants(*modules).values()
    ],
    ids=lambda value: value.__name__,
)
def test_the_quick_suite_catches_every_variant(make: Callable[..., Suite], variant: type) -> None:
    assert catches(suite_of(make, variant), LIKELY.get(f"{make.__name__}.{variant.__name__}"))


class AlignsLogsAtTheirEnds(MultiPaxosNode):
    def take_promise(self, host, sender, promise):
        if promise.entries and self.reported:
            shift = max(0, max(self.reported) - promise.entries[-1][0])
            entries = tuple((slot + shift, entry) for slot, entry in promise.entries)
            promise = replace(promise, entries=entries)
        super().take_promise(host, sender, promise)


@pytest.mark.slow
def test_rivals_get_logs_of_different_length():
    suite = suites.multi_paxos(AlignsLogsAtTheirEnds)
    assert check(suite["safe_proposals[3_nodes_divergent_logs]"]).broken
