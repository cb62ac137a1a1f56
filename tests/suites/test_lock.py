"""`suites.lock` assigns each given class to its role, and catches the buggy locks."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import Faults, LockServer, MultiPaxosNode, ScenarioError, check, explore, suites
from properties.lock.bugs import safety as replicated
from properties.lock.bugs import single_server as single
from properties.lock.bugs.regressions import OnlySaysRenewed
from tests.support.suites import catches
from tests.support.tables import slow_case


def test_classes_sizes_and_faults_are_those_given() -> None:
    faults = Faults(crashes=1, partitions=1)
    kinds = replicated.TrustsStaleWriters, MultiPaxosNode, replicated.AgesAtOnce
    suite = suites.lock(*kinds, servers=5, clients=2, faults=faults)
    (world,) = suite["fencing_monotonic[guided]"].scenario.given_worlds.values()
    assert world.tables.names == ("n1", "n2", "n3", "n4", "n5", "store", "c1", "c2")
    assert isinstance(world["n5"], MultiPaxosNode)
    assert isinstance(world["n5"].machine, replicated.AgesAtOnce)
    assert isinstance(world["store"], replicated.TrustsStaleWriters)
    assert (world.faults_left["crashes"], world.faults_left["partitions"]) == (1, 1)


@pytest.mark.parametrize(
    ("kinds", "arguments", "said"),
    [
        ((int,), {}, "pass a subclass of one of DistributedLock"),
        ((LockServer, MultiPaxosNode), {}, "are both the server"),
        ((LockServer,), {"servers": 3}, "runs alone"),
        ((), {"clients": 0}, "clients=0"),
        ((), {"faults": 1}, "faults=1"),
        ((), {"patient": False}, "the suite sets patient= itself"),
        ((), {"prevote": False}, "not an option of RaftNode"),
        ((), {"nodes": 3, "servers": 5}, "mean the same"),
    ],
)
def test_a_bad_argument_is_an_error(kinds: Any, arguments: dict[str, Any], said: str) -> None:
    with pytest.raises(ScenarioError, match=said):
        suites.lock(*kinds, **arguments)


@pytest.mark.parametrize("kinds", [slow_case(()), (LockServer,)])
def test_the_shipped_locks_pass_a_few_runs(kinds: tuple[type, ...]) -> None:
    members = [each for each in suites.lock(*kinds) if each.name.endswith("[random_faults]")]
    scenario = members[0].scenario
    report = explore(scenario, *members, by=replace(scenario.bounds.by, runs=2))
    assert not [each for each in report.verdicts.values() if each.broken]


@pytest.mark.parametrize(
    ("kind", "member"),
    [
        (single.RepeatsTokens, "fencing_monotonic[guided]"),
        slow_case(OnlySaysRenewed, "mutual_exclusion[random_faults]"),
        (replicated.LastComeFirstServed, "first_come_first_served[queue]"),
        slow_case(replicated.TrustsStaleWriters, "store_token_monotonic[two_holders]"),
    ],
)
def test_a_bug_breaks_its_invariant(kind: type, member: str) -> None:
    assert check(suites.lock(kind)[member]).broken


def broken_classes(module: Any) -> list[type]:
    classes = [each for each in vars(module).values() if isinstance(each, type)]
    return [each for each in classes if each.__module__ == module.__name__]


# For bugs that the suite reaches late, the member that catches each.
LIKELY = {
    "CountsTokensAlone": "mutual_exclusion[random_faults]",
    "ForgetsTheNewestToken": "store_is_fenced[random_faults]",
    "LastComeFirstServed": "first_come_first_served[queue]",
    "LeavesWaitersInTheQueue": "progress[random_faults]",
    "RenewsInWordsAlone": "mutual_exclusion[random_faults]",
    "TrustsItsOwnClock": "tables_agree[random_faults]",
    "WaitsForEver": "waiters_are_blocked[withdrawal]",
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [*broken_classes(replicated), *broken_classes(single)])
def test_the_quick_suite_catches(kind: type) -> None:
    assert catches(suites.lock(kind), LIKELY.get(kind.__name__))
