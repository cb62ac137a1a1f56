"""Each scenario of a `proofs.py` catches buggy variants, at the size of its proof."""

from __future__ import annotations

from typing import ClassVar, Self

import pytest

from happysim import Property, check, portfolio
from happysim.front.discovery.property_files import properties_in
from happysim.protocols.crdt import CRDTStore, GCounter
from properties.chain import proofs as chain
from properties.chain.bugs import safety as chain_bugs
from properties.crdt import proofs as crdt
from properties.crdt.bugs import safety as crdt_bugs
from properties.election import proofs as election
from properties.election.bugs import safety as election_bugs
from properties.lock import proofs as lock
from properties.lock.bugs import safety as lock_bugs
from properties.multi_leader import proofs as multi_leader
from properties.multi_leader.bugs import safety as multi_leader_bugs
from properties.multi_paxos import proofs as multi_paxos
from properties.multi_paxos.bugs import safety as multi_paxos_bugs
from properties.paxos import proofs as paxos
from properties.paxos.bugs import safety as paxos_bugs
from properties.primary_backup import proofs as primary_backup
from properties.primary_backup.bugs import safety as primary_backup_bugs
from properties.raft import proofs as raft
from properties.raft.bugs import safety as raft_bugs
from properties.support.sizes import sized
from tests.support.kernels import needs_native

# A property, and a class of nodes that violates it.
KINDS = [
    (raft.safety, raft_bugs.ForgetsItsVote),
    (raft.safety, raft_bugs.AnswersBeforeItIsOnDisk),
    (raft.safety, raft_bugs.StepsDownForGood),
    (raft.safety, raft_bugs.WaitsAfterARestart),
    (raft.safety_of_three_writes, raft_bugs.ConfirmsItsWholeLog),
    (raft.linearizable, raft_bugs.AnswersByIndex),
    (raft.safety_of_five_servers, raft_bugs.AnswersBeforeItIsOnDisk),
    (raft.single_leader_per_term_of_five, raft_bugs.ForgetsItsVote),
    (paxos.agreement, paxos_bugs.AcceptsAnything),
    (paxos.safety, paxos_bugs.AnswersBeforeItIsOnDisk),
    (paxos.agreement, paxos_bugs.ForgetsWhatWasDecided),
    (paxos.agreement, paxos_bugs.InsistsOnItsValue),
    (paxos.agreement, paxos_bugs.SharesBallots),
    (paxos.safety, paxos_bugs.AcceptsWithoutPromising),
    *sized([], [(paxos.safety, paxos_bugs.TrustsTheLastReport)]),  # It needs the second round.
    (paxos.promises_are_kept, paxos_bugs.ForgetsInACrash),
    (paxos.agreement_of_four, paxos_bugs.HalfIsEnough),
    (paxos.safety_of_four, paxos_bugs.CountsAnswers),
    (paxos.agreement_of_five, paxos_bugs.InsistsOnItsValue),
    (multi_paxos.safety, multi_paxos_bugs.AnswersBeforeItIsOnDisk),
    (multi_paxos.safety, multi_paxos_bugs.IgnoresReports),
    (multi_paxos.safety, multi_paxos_bugs.TrustsWhatItHolds),
    (multi_paxos.promises_are_kept, multi_paxos_bugs.AcceptsAnything),
    (multi_paxos.safety_of_two_rounds, multi_paxos_bugs.CountsLatePromises),
    (multi_paxos.safety_of_two_rounds, multi_paxos_bugs.TrustsTheFirstReport),
    (multi_paxos.linearizable, multi_paxos_bugs.IgnoresReports),
    (multi_paxos.safety_of_five_servers, multi_paxos_bugs.CountsAnswers),
    (election.safety, election_bugs.TrustsItsLeader),
    (election.term_is_durable, election_bugs.ForgetsItsTerm),
    (election.leader_changes_with_term_on_the_ring, election_bugs.TakesAnyVictory),
    (election.safety_of_three_voters, election_bugs.VotesBeforeItIsOnDisk),
    (election.safety_of_five_voters, election_bugs.VotesBeforeItIsOnDisk),
    (raft.single_leader_per_term_by_default, raft_bugs.ForgetsItsVote),
    (lock.no_stale_write_is_stored, lock_bugs.TrustsStaleWriters),
    (lock.tokens_increase_across_a_failover, lock_bugs.CountsTokensAlone),
    (lock.tokens_increase_across_a_failover, raft_bugs.AnswersBeforeItIsOnDisk),
    (primary_backup.safety, primary_backup_bugs.AnswersBeforeItIsOnDisk),
    (chain.safety, chain_bugs.PassesOnWhatACrashCanTake),
    (chain.safety_of_one_removal, chain_bugs.TakesItsSuccessorToHaveAll),
    (multi_leader.monotonic, multi_leader_bugs.ReadsBeforeADelay),
]
# A property, and an election strategy that violates it.
STRATEGIES = [
    (election.safety, election_bugs.CountsTermsUp),
    (election.leader_outranks_followers, election_bugs.NeverTakesOver),
    (election.elected_by_majority, election_bugs.CountsOldVotes),
]
BUGS = [
    *(prop.over(prop.scenario, kind=kind) for prop, kind in KINDS),
    *(prop.over(prop.scenario, strategy=strategy) for prop, strategy in STRATEGIES),
    primary_backup.safety.over(
        primary_backup.one_view_change,
        mode="semi-sync",
        service=primary_backup_bugs.TakesTheFirstToAnswer,
    ),
]


class IgnoresNewReplicas(GCounter):
    """Merges only the counts of the replicas that it already knows."""

    def _join(self, other: Self) -> None:
        for replica, count in self._counts.items():
            self._counts[replica] = max(count, other._counts.get(replica, 0))


class StoreOfClosedCounters(CRDTStore):
    KINDS: ClassVar[crdt_bugs.Types] = crdt_bugs.with_type("counter", IgnoresNewReplicas)


DIVERGING = [
    crdt.g_counters_converge.over(crdt.g_counter, kind=StoreOfClosedCounters),
    crdt.pn_counters_converge.over(crdt.pn_counter, kind=crdt_bugs.StoreOfRisingCounters),
    crdt.lww_registers_converge.over(crdt.lww_register, kind=crdt_bugs.StoreOfTiedRegisters),
    crdt.or_sets_converge.over(crdt.or_set, kind=crdt_bugs.StoreOfClosedSets),
    multi_leader.converges.over(
        multi_leader.concurrent_writes, kind=multi_leader_bugs.ComparesOnce
    ),
]
QUICK = [
    raft.safety.over(raft.safety.scenario, kind=raft_bugs.StepsDownForGood),
    election.safety.over(election.safety.scenario, strategy=election_bugs.CountsTermsUp),
]
FIGURE_8 = raft.safety_of_four_terms.over(raft.four_terms, kind=raft_bugs.CommitsByCountingAlone)


def test_every_scenario_has_a_bug() -> None:
    modules = raft, paxos, multi_paxos, election, lock, primary_backup, chain, crdt, multi_leader
    properties = [prop for module in modules for prop in properties_in(module)]
    scenarios = {prop.scenario.name for prop in properties if not prop.sort.is_of_goal}
    assert scenarios == {bug.scenario.name for bug in (*BUGS, *DIVERGING, FIGURE_8)}


@pytest.mark.parametrize("bug", sized(QUICK, BUGS), ids=lambda bug: str(bug.scenario))
def test_the_bug_is_caught(bug: Property) -> None:
    verdict = check(bug, max_worlds=200_000)
    bug.scenario.renew()  # or this module would keep every step of the search
    assert verdict.broken, verdict


@pytest.mark.slow
@pytest.mark.parametrize("bug", DIVERGING, ids=lambda bug: str(bug.scenario))
def test_a_divergence_is_found_and_not_proved(bug: Property) -> None:
    assert not check(bug).holds
    verdict = check(bug, by=portfolio(workers=1), max_worlds=200_000)
    bug.scenario.renew()
    assert verdict.broken, verdict
    assert verdict.of.sort is bug.sort


@pytest.mark.slow
@needs_native
def test_the_default_strategy_finds_figure_8_within_four_terms() -> None:
    verdict = check(FIGURE_8, by=portfolio(workers=1))
    FIGURE_8.scenario.renew()
    assert verdict.broken, verdict
    assert "leads term 4" in verdict.reason
