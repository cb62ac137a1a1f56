"""Simulations under load catch a buggy protocol within a few runs.

This shows that the soak tests are not vacuous.
"""

from __future__ import annotations

from dataclasses import replace
from importlib import import_module
from typing import Any

from happysim import explore
from happysim.errors import ScenarioError
from happysim.front.discovery.property_files import properties_in
from happysim.protocols.phi_accrual import PhiAccrualDetector
from happysim.search.check import group_by_scenario
from happysim.sim.swarm import Swarm
from happysim.spec.property import Sort
from properties.phi_accrual import simulation as phi_accrual_simulation
from properties.phi_accrual.bugs import safety as phi_accrual

NS = phi_accrual_simulation.NS


class WatcherThatGoesBack(phi_accrual_simulation.Watcher):
    """Its detectors set `last_heard` from a reordered heartbeat."""

    def detector(self) -> PhiAccrualDetector:
        return phi_accrual.GoesBack(first_interval=NS // 5, min_deviation=NS // 20, window=10)


# The number of runs within which a property must catch a bug. The first violation ends them.
RUNS = 1000


def is_caught(load: str, bug: Any) -> bool:
    """Return whether a swarm scenario of the module `load` catches the variant `bug`."""
    properties = list(properties_in(import_module(f"properties.{load}")))
    for scenario, group in group_by_scenario(properties):
        policy = scenario.bounds.by
        if scenario.arguments or not isinstance(policy, Swarm):
            continue
        wrong = replace(scenario, arguments=(("kind", bug),))
        try:
            wrong.check_arguments()
        except ScenarioError:
            continue  # it takes no buggy variant
        judged = [
            replace(each, scenario=wrong) for each in group if each.sort is not Sort.REACHABLE
        ]
        report = explore(wrong, *judged, by=replace(policy, runs=RUNS))
        if any(verdict.broken for verdict in report.verdicts.values()):
            return True
    return False


def test_a_detector_that_goes_back_is_caught() -> None:
    assert is_caught("phi_accrual.simulation", WatcherThatGoesBack)
