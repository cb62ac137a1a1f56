"""The members `never_stuck` catch liveness bugs, under the faults that each protocol tolerates."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import islice

import pytest

from happysim import (
    Faults,
    MembershipProtocol,
    PaxosNode,
    Propose,
    World,
    check,
    eventual_synchrony,
    eventually_always,
    portfolio,
    replay,
    suites,
    unlimited,
)
from happysim.front.reporting.results import is_clean_sample, result_of
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.suites import Suite
from happysim.suites.protocols.swim.invariants import converges
from properties.chain.bugs.craq import AsksOnce
from properties.crdt.bugs.safety import GossipsOnce
from properties.election.bugs import safety as election
from properties.lock.bugs.safety import NeverExpires
from properties.multi_leader.bugs.safety import ComparesOnce
from properties.multi_paxos.bugs import safety as multi_paxos
from properties.paxos.bugs.safety import TriesOnce
from properties.primary_backup.bugs.regressions import SendsNoSnapshot
from properties.raft.bugs.safety import WaitsAfterARestart
from properties.support.samples import divide_runs, fewer_runs
from properties.swim.bugs.safety import SuspectsForEver


def cases_of(suite: Suite) -> list[str]:
    """Return the scenarios that search for dead states, without those of the general suites."""
    found = (case for each in suite for case in re.findall(r"^never_stuck\[(.*)]", each.name))
    return [each for each in found if each not in ("leader_changes", "long_run")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "kind", "case"),
    [
        (suites.raft, WaitsAfterARestart, "permanent_crashes"),
        (suites.multi_paxos, multi_paxos.TrustsItsLeader, "permanent_crashes"),
        (suites.paxos, TriesOnce, "transient_faults"),
        (suites.lock, NeverExpires, "transient_faults"),
        (suites.chain, AsksOnce, "transient_faults"),
        (suites.primary_backup, SendsNoSnapshot, "transient_faults"),
        (suites.election, election.TrustsItsLeader, "ring_permanent_crashes"),
        (suites.swim, SuspectsForEver, "permanent_crashes"),
        (suites.crdt_store, GossipsOnce, "transient_faults"),
        (suites.multi_leader, ComparesOnce, "transient_faults"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_a_quick_member_catches_its_bug_with_at_least_two_of_four_seeds(make, kind, case) -> None:
    member = make(kind)[f"never_stuck[{case}]"]
    catching = (seed for seed in range(1, 5) if check(member, by=portfolio(seed=seed)).broken)
    assert len([*islice(catching, 2)]) == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "nodes", "is_tolerated"),
    [
        (Faults(crashes=unlimited, partitions=2, drops=unlimited), 3, True),
        (Faults(crashes=3, restarts=2), 3, True),
        (Faults(crashes=2, restarts=0), 3, False),
        (Faults(crashes=2, restarts=0), 5, True),
        (Faults(partitions=1, heals=0), 3, False),
        (Faults(cuts=2, mends=0), 3, True),
        (Faults(cuts=3, mends=0), 3, False),
        (Faults(cuts=1, mends=0, crashes=1, restarts=0), 3, False),
    ],
)
def test_given_faults_are_searched_if_a_connected_majority_remains(
    faults: Faults, nodes: int, is_tolerated: bool
) -> None:
    suite = suites.paxos(nodes=nodes, faults=faults)
    assert cases_of(suite) == ["given_faults"] * is_tolerated
    if is_tolerated:
        assert suite["never_stuck[given_faults]"].scenario.worlds[""].tables.faults == faults


def test_options_that_promise_less_progress_have_fewer_cases() -> None:
    assert cases_of(suites.raft(pre_vote=False)) == ["transient_faults", "permanent_crashes"]
    assert cases_of(suites.raft(heartbeat_seconds=None)) == []
    assert cases_of(suites.flexible_paxos(phase_1=3, phase_2=1)) == ["transient_faults"]
    assert cases_of(suites.chain(check_seconds=None)) == ["transient_faults"]


@pytest.mark.slow
def test_swim_revives_a_member_across_a_link_that_stays_cut() -> None:
    class KnocksOnlyDirectly(MembershipProtocol):
        def knock_indirectly(self, host, target): ...

    def group(kind=MembershipProtocol) -> World:
        members = (kind(name, gossip_factor=1) for name in ("m1", "m2", "m3"))
        return World.of(*members, faults=Faults(cuts=1, mends=0, drops=unlimited))

    prop = eventually_always(group, fair=eventual_synchrony())(converges)
    verdict = check(prop.over(group, kind=KnocksOnlyDirectly), max_worlds=200_000)
    assert "to be DEAD" in verdict.stall.unmet
    assert check(prop, by=replay(verdict.schedule)).unknown


@pytest.mark.slow
def test_a_member_is_one_uninterrupted_sample() -> None:
    (member,) = fewer_runs(suites.multi_leader(), 10).never_stuck
    member = replace(member, is_in_suite=True)
    report = take_turn(Search(member.scenario, [member], None, {}), TurnLimits(1e-9))
    assert report.stopped == "worlds"
    assert is_clean_sample(result_of(member, report), report)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["never_stuck[transient_faults]", "never_stuck[leader_changes]"])
def test_it_is_one_with_another_seed_too(name: str) -> None:
    suite = suites.consensus(PaxosNode, request=Propose, decided="chosen")
    member = replace(divide_runs(suite, 20)[name], is_in_suite=True)
    own = member.scenario.bounds.by or portfolio()

    def stopped(**changes: int) -> str | None:
        by = replace(own, **changes)
        return take_turn(Search(member.scenario, [member], by, {}), TurnLimits(1e-9)).stopped

    assert stopped(seed=2, workers=1) in ("worlds", "runs")
    if hasattr(own, "runs"):
        assert stopped(runs=10**9) == "turn"
