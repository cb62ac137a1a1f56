"""The suites of chain replication and primary-backup."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    ChainMaster,
    ChainServer,
    Faults,
    Kind,
    PrimaryBackupServer,
    ScenarioError,
    ViewService,
    World,
    check,
    suites,
)
from happysim.protocols.primary_backup import Mode, Sealed
from happysim.suites import Suite
from properties.chain.bugs import craq
from properties.chain.bugs import cut_links as chain_links
from properties.chain.bugs import regressions as chain_regressions
from properties.chain.bugs import safety as chain_bugs
from properties.primary_backup.bugs import regressions as backup_regressions
from properties.primary_backup.bugs import safety as backup_bugs
from tests.quality.bugs import variants
from tests.support.suites import catches, check_sample
from tests.support.tables import slow_case

CHAINS = variants(chain_bugs, chain_regressions, chain_links, craq)
BACKUPS = variants(backup_bugs, backup_regressions)
# Bugs that only `properties/` catches, and why.
BEYOND_THE_SUITE = {
    "TakesAnyLease": "a server must miss both its removal and its return, but not the next lease",
    "TellsOnlyNews": "no simulation of the suite reports failures to the master",
}
# For bugs that the suite reaches late, the member that catches each.
LIKELY_IN_CHAIN = {
    "AnswersByTheLeaseOfTheTail": "sound_beliefs[3_nodes_churn]",
    "AnswersWhenTakenOut": "removed_servers_redirect[3_nodes_churn]",
    "AnswersWithoutALease": "linearizable[3_nodes_churn]",
    "AppliesInOrderOfArrival": "update_propagation[2_nodes]",
    "DoesNotWaitForLeases": "sound_beliefs[3_nodes_churn]",
    "DropsUpdatesInSilence": "no_update_is_dropped[2_nodes_lossless]",
    "ForgetsLeases": "sound_beliefs[3_nodes_churn]",
    "GrantsByItsOwnClock": "sound_beliefs[3_nodes_churn]",
    "IgnoresEpochs": "sound_beliefs[3_nodes_churn]",
    "LeavesNobodyWithTheState": "durability[3_nodes_false_suspicion]",
    "NeverComplains": "progress[3_nodes_one_link_cut]",
    "PingsOnce": "progress[3_nodes_first_server_isolated]",
    "SaysWhatItHasHeard": "sound_beliefs[3_nodes_churn]",
    "TakesAnyJoining": "state_transfer[2_nodes_no_clients]",
    "TriesNoLink": "progress[3_nodes_first_server_isolated]",
}
LIKELY_IN_BACKUP = {
    "AnswersAtOnce": "state_transfer[3_nodes_failover_semi_sync]",
    "AnswersCopiesAtOnce": "replication_quorum[3_nodes_failover_semi_sync]",
    "CountsLogsThatHaveNotJoined": "sound_confirmations[3_nodes_failover_semi_sync]",
    "KeepsConfirmations": "sound_confirmations[3_nodes_failover_semi_sync]",
    "NeverComplains": "progress[3_nodes_one_link_cut]",
    "ObeysDeposedPrimaries": "prefix_consistency[3_nodes_failover_semi_sync]",
    "SendsNoSnapshot": "converges[3_nodes_churn]",
    "SendsOnce": "retransmission[3_nodes_failover_semi_sync]",
    "ServesBeforeItsViewIsSettled": "replication_quorum[3_nodes_failover_semi_sync]",
    "SettlesAnyView": "state_transfer[2_nodes_many_views]",
    "SettlesByOldNews": "state_transfer[2_nodes_many_views]",
    "TakesLateSnapshots": "sound_confirmations[3_nodes_churn]",
    "TakesTheFirstToAnswer": "newest_log_leads[3_nodes_failover_semi_sync]",
    "TakesTheNewestEntry": "newest_log_leads[3_nodes_failover_semi_sync]",
}


def first_world(suite: Suite, member: str) -> World:
    return suite[member].scenario.worlds[""]


@pytest.mark.parametrize(
    ("variant", "member"),
    [
        ("PassesOnWhatACrashCanTake", "update_propagation[2_nodes_crash]"),
        slow_case("TakesAnyGreeting", "removed_servers_are_silent[2_nodes_removal]"),
        slow_case("TakesAnyJoining", "state_transfer[2_nodes_no_clients]"),
        ("LooksForOneKey", "clean_keys_are_committed[2_nodes]"),
        slow_case("NeverComplains", "progress[3_nodes_one_link_cut]"),
    ],
)
def test_a_broken_chain_is_caught(variant: str, member: str) -> None:
    assert check(suites.chain(CHAINS[variant])[member]).broken


@pytest.mark.parametrize(
    ("variant", "member"),
    [
        ("AnswersAtOnce", "replication_quorum[2_nodes]"),
        slow_case("SettlesAnyView", "state_transfer[2_nodes_many_views]"),
        slow_case("KeepsConfirmations", "sound_confirmations[3_nodes_churn]"),
        slow_case("NeverComplains", "progress[3_nodes_one_link_cut]"),
    ],
)
def test_a_broken_primary_backup_is_caught(variant: str, member: str) -> None:
    assert check(suites.primary_backup(BACKUPS[variant])[member]).broken


def test_each_option_reaches_the_class_that_takes_it() -> None:
    class Server(ChainServer):
        batch: int = 1

    class Master(ChainMaster):
        pass

    suite = suites.chain(Server, Master, nodes=5, batch=7, reads="tail", check_seconds=3.0)
    world = first_world(suite, "linearizable[random_faults]")
    assert [(each.batch, each.reads) for each in world.nodes(Server)] == [(7, "tail")] * 5
    assert [each.check_seconds for each in world.nodes(Master)] == [3.0]
    assert "clean_keys_are_committed" not in suite.invariants


def test_a_default_that_a_subclass_changes_is_not_varied() -> None:
    class Async(PrimaryBackupServer):
        mode: Mode = Mode.ASYNC

    suite = suites.primary_backup(Async)
    assert [each.name for each in suite.log_matching if "failover" in each.name] == [
        "log_matching[3_nodes_failover_async]"
    ]
    assert not [each.name for each in suite.durability if "failover" in each.name]


@pytest.mark.slow
def test_the_drawn_options_are_text_that_a_trace_can_store() -> None:
    suite = suites.primary_backup(BACKUPS["KeepsConfirmations"], mode=Mode.SYNC)
    arguments = dict(check(suite["sound_beliefs[3_nodes_churn]"]).of.scenario.arguments)
    assert (type(arguments["mode"]), arguments["mode"]) == (str, "sync")


@pytest.mark.slow
def test_only_the_given_faults_are_injected() -> None:
    member, careless = "monotonic_history[3_nodes_churn]", BACKUPS["AnswersBeforeItIsOnDisk"]
    losing = Faults(crashes=1, crashable=("n2",), unsynced_loss=True)
    verdict = check(suites.primary_backup(careless, faults=losing)[member])
    assert {each.node for each in verdict.schedule if each.kind is Kind.CRASH} == {"n2"}
    keeping = suites.primary_backup(careless, faults=Faults(crashes=1))
    assert check(keeping["monotonic_history[3_nodes_first_steps]"]).holds


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"kind": ViewService}, "is not a subclass of ChainServer"),
        ({"master": "boss"}, "'boss' is not a subclass of ChainMaster"),
        ({"log_max": 2}, "log_max= is not an option of ChainServer or ChainMaster"),
        ({"machine": None}, "the suite sets machine= itself"),
        ({"nodes": 0}, "nodes=0; give a whole number of at least 1"),
        ({"faults": 1}, "faults=1; give a budget"),
        ({"has_leases": True, "check_seconds": None}, "no server ever gets a lease"),
    ],
)
def test_a_wrong_argument_is_an_error(arguments: dict[str, Any], error: str) -> None:
    with pytest.raises(ScenarioError, match=error):
        suites.chain(**arguments)


@pytest.mark.slow
@pytest.mark.parametrize("variant", [name for name in CHAINS if name not in BEYOND_THE_SUITE])
def test_the_quick_suite_catches_each_broken_chain(variant: str) -> None:
    assert catches(suites.chain(CHAINS[variant]), LIKELY_IN_CHAIN.get(variant))


@pytest.mark.slow
@pytest.mark.parametrize("variant", BACKUPS)
def test_the_quick_suite_catches_each_broken_primary_backup(variant: str) -> None:
    assert catches(suites.primary_backup(BACKUPS[variant]), LIKELY_IN_BACKUP.get(variant))


@pytest.mark.slow
@pytest.mark.parametrize("suite", [suites.chain, suites.primary_backup])
@pytest.mark.parametrize(
    "arguments",
    [
        {"nodes": 1, "check_seconds": None},
        {"nodes": 5, "faults": Faults(crashes=1, partitions=1), "check_seconds": 5.0},
        {"nodes": 2, "check_seconds": 0.02, "resend_seconds": 0.1},
    ],
)
def test_the_shipped_classes_pass_with_other_options(suite: Any, arguments: dict[str, Any]) -> None:
    verdict = check_sample(suite(**arguments))
    assert not verdict.broken, verdict


class SealsOnlyItsOffset(PrimaryBackupServer):
    def seal(self, host, service, request):
        self.observe(host, request.epoch)
        host.sync()
        host.send(service, Sealed(self.epoch, 0, (0, self.number), self.mode))


@pytest.mark.slow
def test_a_seal_must_describe_the_log() -> None:
    assert check(suites.primary_backup(SealsOnlyItsOffset).sound_seals).broken
