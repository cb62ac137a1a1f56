"""`suites.raft` obeys its arguments, catches unscripted bugs, and passes correct subclasses."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    Broken,
    Faults,
    Kind,
    ProtocolError,
    RaftNode,
    ScenarioError,
    Simulation,
    check,
    replay,
    suites,
)
from happysim.protocols.raft import Role
from happysim.search.schedule import initial_world
from happysim.sim.scripted import replay_in_time
from happysim.suites.protocols.raft import cluster, elect, max_term
from properties.raft.bugs import reads
from tests.support import raft_variants as variants
from tests.support.suites import catches, check_sample
from tests.support.tables import slow_case


def runs_of(suite: suites.Suite, count: int) -> list[tuple[Any, Any]]:
    """Return the settings and the world of the first runs of `random_faults`."""
    scenario = suite["log_matching[random_faults]"].scenario
    drawn = map(scenario.bounds.by.drawer(scenario), range(count))
    return [(knobs, scenario.function(**dict(knobs.arguments))) for knobs in drawn]


class WithoutPipeline(RaftNode):
    pipeline: bool = False


def test_options_are_drawn_unless_the_caller_or_the_class_has_set_them() -> None:
    runs = runs_of(suites.raft(WithoutPipeline, pre_vote=False, nodes=4), 12)
    servers = [server for _, world in runs for server in world.nodes()]
    assert len(servers) == 4 * 12
    assert {(type(each).__name__, each.pipeline, each.pre_vote) for each in servers} == {
        ("WithoutPipeline", False, False)
    }
    assert {each.check_quorum for each in servers} == {True, False}


@pytest.mark.slow
def test_a_simulated_run_stays_within_the_budgets() -> None:
    faults = Faults(crashes=1, partitions=1, crashable=("n2",))
    for knobs, world in runs_of(suites.raft(faults=faults), 3):
        run = Simulation(world, seed=knobs.seed, faults=knobs.faults, link=knobs.link, trace=True)
        steps = run.run(knobs.until).schedule
        assert [each.node for each in steps if each.is_crash] == ["n2"]
        assert sum(each.kind is Kind.CUT for each in steps) == 1
        traffic = run.summary().traffic
        assert (traffic.lost, traffic.duplicated) == (0, 0)


@pytest.mark.parametrize(
    ("arguments", "error", "said"),
    [
        ({"kind": int}, ScenarioError, "not a subclass of RaftNode.* use suites.replicated_log"),
        ({"nodes": 0}, ScenarioError, "nodes=0"),
        ({"faults": 1}, ScenarioError, "faults=1"),
        ({"effort": "hard"}, ScenarioError, "effort='hard'"),
        ({"prevote": False}, ScenarioError, "not an option of RaftNode; .*pre_vote"),
        ({"peers": ()}, ScenarioError, "the suite sets peers= itself"),
        ({"lease_reads": True, "check_quorum": False}, ProtocolError, "needs check_quorum"),
    ],
)
def test_a_bad_argument_is_an_error(arguments: dict[str, Any], error: type, said: str) -> None:
    with pytest.raises(error, match=said):
        suites.raft(**arguments)


class ReadsClock(RaftNode):
    heard_at: int = 0

    def follow(self, host: Any, leader: str) -> None:
        super().follow(host, leader)
        self.heard_at = host.now


def test_a_class_that_reads_a_clock_is_only_simulated() -> None:
    suite = suites.raft(ReadsClock, reads_clock=True)
    assert all(each.scenario.bounds.by.is_simulated for each in suite)
    prop = suite["log_matching[random_faults]"]
    assert not check(prop, by=replace(prop.scenario.bounds.by, runs=1)).broken


class ErasesVote(RaftNode):
    def count_heard(self, host: Any) -> None:
        super().count_heard(host)
        if not self.is_leader:
            self.voted_for = None
            self.persist(host)


@pytest.mark.parametrize(
    ("kind", "case", "invariant"),
    [
        (ErasesVote, "first_term", "single_leader_per_term"),
        slow_case(variants.VoteNotSynced, "crashes", "elected_by_quorum"),
        slow_case(variants.DeduplicatesOnlyOnArrival, "random_faults", "linearizable"),
        slow_case(variants.PreVoteRaisesTerm, "one_faulty_server", "stable_leader"),
        slow_case(variants.TransferUsesPreVote, "one_faulty_server", "progress"),
        slow_case(reads.TrustsItself, "random_faults", "confirmed_by_quorum"),
    ],
)
def test_a_bug_breaks_its_invariant(kind: type[RaftNode], case: str, invariant: str) -> None:
    assert check(suites.raft(kind)[f"{invariant}[{case}]"]).broken


class NeedsTwoVotes(RaftNode):
    def is_quorum(self, names: Any) -> bool:
        return len(names) >= 2


@pytest.mark.slow
def test_z3_decides_the_first_term_of_five_servers() -> None:
    name = "single_leader_per_term[5_nodes_proof]"
    assert check(suites.raft()[name]).proved
    assert check(suites.raft(NeedsTwoVotes)[name]).broken


class VotesAtOnceAfterRestart(RaftNode):
    def on_start(self, host: Any) -> None:
        super().on_start(host)
        self.hears_leader = False


class ResumesLeaseAfterTransfer(RaftNode):
    def keep_leading(self, host: Any) -> None:
        super().keep_leading(host)
        self.leases = self.lease_reads


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "case"),
    [(VotesAtOnceAfterRestart, "random_faults"), (ResumesLeaseAfterTransfer, "one_faulty_server")],
)
def test_a_lease_must_survive_restarts_and_transfers(kind: type[RaftNode], case: str) -> None:
    assert check(suites.raft(kind, lease_reads=True)[f"lease_safety[{case}]"]).broken


class KeepsItsTermToItself(RaftNode):
    def obeys(self, host: Any, sender: str, term: int) -> bool:
        return term >= self.current_term and super().obeys(host, sender, term)


@pytest.mark.slow
def test_a_server_that_is_a_term_ahead_must_rejoin() -> None:
    name = "followers_catch_up[lost_election]"
    assert check(suites.raft(KeepsItsTermToItself)[name]).broken
    assert check(suites.raft()[name]).unknown


@pytest.mark.slow
def test_a_simulated_violation_replays_with_and_without_time() -> None:
    found = check(
        suites.raft(variants.NewMemberStartsMatched)["acknowledgements_are_true[random_faults]"]
    )
    assert isinstance(found, Broken)
    world = initial_world(found.of.scenario, found.start)
    assert replay_in_time(world, found.schedule, found.of).broken == (found.of, found.reason)
    assert check(found.of, by=replay(found.schedule)).reason == found.reason


@pytest.mark.slow
def test_elect_goes_through_the_pre_vote_and_max_term_bounds_candidates() -> None:
    world = elect(cluster(3, joining=1), "n2", "n3")
    assert [each.role is Role.LEADER for each in world.nodes()] == [False, True, False, False]
    assert world["n2"].configuration.voters == {"n1", "n2", "n3"}
    assert (max_term(1)(world), max_term(0)(world)) == (True, False)
    rival = world.follow("fire n1 election")
    assert (max_term(1, "n1")(rival), max_term(1, "n2")(rival)) == (True, False)


# For bugs that the suite reaches late, the member that catches each.
LIKELY = {
    "AllowsTwoPendingChanges": "safe_reconfiguration[random_faults]",
    "AnswersNotLeaderForLoggedEntries": "rejection_has_no_effect[crashes]",
    "CandidacyNotSynced": "leader_completeness[crashes]",
    "ChangesBeforeFirstCommit": "safe_reconfiguration[crashes]",
    "ComparesOnlyLogLengths": "election_restriction[crashes]",
    "CountsDuplicateVotes": "elected_by_quorum[random_faults]",
    "CountsPreVotesAsVotes": "elected_by_quorum[crashes]",
    "CountsStaleVotes": "elected_by_quorum[crashes]",
    "DeduplicatesOnlyOnArrival": "linearizable[crashes]",
    "DropsStalePreVotes": "progress[lasting_partition]",
    "EntriesNotSynced": "acknowledgements_are_true[crashes]",
    "HeartbeatSkipsLogCheck": "state_machine_safety[crashes]",
    "IgnoresLogBehindSnapshot": "election_restriction[divergent_logs]",
    "IgnoresRefusalAfterProbe": "progress[lasting_partition]",
    "KeepsConflictingSuffix": "snapshot_matches_log[crashes]",
    "KeepsTruncatedConfiguration": "uses_latest_configuration[crashes]",
    "LeaderCountsUnsyncedEntry": "leader_completeness[crashes]",
    "LeaderGrantsPreVotes": "lease_safety[crashes]",
    "LearnersCountForCommit": "committed_on_quorum[crashes]",
    "LeaseIgnoresDrift": "lease_safety[crashes]",
    "LeaseStartsAtResponse": "lease_safety[crashes]",
    "MatchesWhatWasSent": "acknowledgements_are_true[crashes]",
    "NewMemberStartsMatched": "acknowledgements_are_true[crashes]",
    "OverwriteNotSynced": "acknowledgements_are_true[crashes]",
    "PreVoteRaisesTerm": "stable_leader[one_faulty_server]",
    "QuorumCheckCountsLearners": "leader_steps_down_without_quorum[one_faulty_server]",
    "ReadJoinsRoundInFlight": "confirmed_by_quorum[crashes]",
    "ReadsBeforeFirstCommit": "safe_reconfiguration[crashes]",
    "RemovedLeaderCountsItself": "committed_on_quorum[crashes]",
    "RestartsWithCommittedConfiguration": "uses_latest_configuration[crashes]",
    "SkipsSnapshotWithinLog": "acknowledgements_are_true[crashes]",
    "SnapshotCountsAsDelivered": "acknowledgements_are_true[crashes]",
    "SnapshotHasCurrentTerm": "snapshot_matches_log[crashes]",
    "SnapshotKeepsOldSessions": "state_machine_safety[crashes]",
    "SnapshotNotSynced": "acknowledgements_are_true[crashes]",
    "TermNotSynced": "acknowledgements_are_true[crashes]",
    "TransferNeverTimesOut": "progress[lasting_partition]",
    "TransferUsesPreVote": "progress[one_faulty_server]",
    "TransfersBeforeCatchUp": "transfer_target_is_up_to_date[crashes]",
    "TruncatesOnStaleRequest": "acknowledgements_are_true[crashes]",
    "VoteNotSynced": "elected_by_quorum[crashes]",
    "VotesBeforeSync": "elected_by_quorum[crashes]",
    "VotesRightAfterRestart": "lease_safety[one_faulty_server]",
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", variants.BUGGY)
def test_the_quick_suite_catches(kind: type[RaftNode]) -> None:
    assert catches(suites.raft(kind), LIKELY.get(kind.__name__))


@pytest.mark.slow
@pytest.mark.parametrize("kind", variants.CORRECT)
def test_the_quick_suite_spares(kind: type[RaftNode]) -> None:
    assert not check_sample(suites.raft(kind)).broken
