"""The suites of SWIM and of the phi accrual detector."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Faults, PhiAccrualDetector, ProtocolError, ScenarioError, check, suites
from properties.phi_accrual.bugs import safety as detector_bugs
from properties.swim.bugs import regressions as swim_regressions
from properties.swim.bugs import safety as swim_bugs
from tests.quality.bugs import variants
from tests.support.suites import catches, check_sample
from tests.support.tables import slow_case

MEMBERS = variants(swim_bugs, swim_regressions)
DETECTORS = variants(detector_bugs)
# For bugs that the suite reaches late, the member that catches each.
LIKELY = {
    "AsksWhileAlone": "converges[4_nodes_split_at_start]",
    "ForgetsWhomItMet": "converges[4_nodes_blackout]",
    "KnowsItsSeedsAlone": "converges[4_nodes_blackout]",
    "LeavesItToWhoLeft": "full_membership[4_nodes_leave]",
    "LeavesTheDeadAlone": "converges[4_nodes_outages]",
    "LeavesWhoLeftAlone": "converges[4_nodes_blackout]",
    "TakesAnyAckOfItsTarget": "justified_verdicts[random_faults]",
    "WaitsForARefutation": "converges[4_nodes_monitoring]",
}


class UsesNaturalLogarithms(PhiAccrualDetector):
    def phi(self, now: float) -> float:
        return super().phi(now) * 2.302585


@pytest.mark.parametrize(
    ("variant", "member"),
    [
        slow_case("TakesTheLastWord", "override_rules[any_gossip]"),
        slow_case("BuriesAtOnce", "justified_verdicts[5_nodes_crash]"),
        slow_case("ProbesWhomItHasHeard", "completeness[5_nodes_crash_at_start]"),
        ("PingsTheDelegate", "accuracy[5_nodes_one_link_cut]"),
        slow_case("AsksWhileAlone", "converges[4_nodes_split_at_start]"),
    ],
)
def test_a_broken_member_is_caught(variant: str, member: str) -> None:
    assert check(suites.swim(MEMBERS[variant])[member]).broken


@pytest.mark.parametrize(
    ("variant", "invariant"),
    [
        (DETECTORS["GoesBack"], "stale_heartbeats_are_ignored"),
        (DETECTORS["CountsFromNow"], "accruement"),
        (DETECTORS["RunsOutOfDigits"], "finite"),
        (DETECTORS["CountsOutages"], "sliding_window"),
        (UsesNaturalLogarithms, "calibration"),
    ],
)
def test_a_broken_detector_is_caught(variant: Any, invariant: str) -> None:
    assert check(suites.phi_accrual(variant)[f"{invariant}[any_arrivals]"]).broken


def test_options_that_are_given_replace_those_of_each_profile() -> None:
    suite = suites.swim(delegates=0, suspicion_factor=5)
    world = suite["round_robin[3_nodes_one_prober]"].scenario.worlds[""]
    assert {(e.delegates, e.suspicion_factor, e.updates_max) for e in world.nodes()} == {(0, 5, 2)}
    # Without delegates, a cut link does cause suspicions.
    assert not [each.name for each in suite if "one_link_cut" in each.name]


def test_a_wrong_argument_is_an_error_when_the_suite_is_built() -> None:
    with pytest.raises(ScenarioError, match="nodes=1; give a whole number of at least 2"):
        suites.swim(nodes=1)
    with pytest.raises(ScenarioError, match="the suite sets seeds= itself"):
        suites.swim(seeds=("m1",))
    with pytest.raises(ProtocolError, match="leaves no time for the delegates"):
        suites.swim(period_seconds=0.1)
    with pytest.raises(ProtocolError, match="give at least 2 intervals"):
        suites.phi_accrual(window=1)


@pytest.mark.slow
@pytest.mark.parametrize("variant", MEMBERS)
def test_the_quick_suite_catches_each_broken_member(variant: str) -> None:
    assert catches(suites.swim(MEMBERS[variant]), LIKELY.get(variant))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("suite", "arguments"),
    [
        (suites.swim, {"nodes": 2, "delegates": 0, "period_seconds": 0.01, "probe_seconds": 0.009}),
        (suites.swim, {"gossip_factor": 1, "updates_max": 1, "suspicion_factor": 1}),
        (suites.swim, {"nodes": 7, "faults": Faults(crashes=1, partitions=1), "health_max": 0}),
        (suites.phi_accrual, {"first_interval": 1, "window": 2, "threshold": 0.01}),
        (suites.phi_accrual, {"first_interval": 10**9, "acceptable_pause": 3 * 10**9}),
        (suites.phi_accrual, {"first_interval": 1e-4, "min_deviation": 1e-9, "threshold": 500}),
    ],
)
def test_the_shipped_classes_pass_with_other_options(suite: Any, arguments: dict[str, Any]) -> None:
    verdict = check_sample(suite(**arguments))
    assert not verdict.broken, verdict
