"""Soak tests: many simulated runs of each protocol, with crashes, partitions, loss and bad clocks.

Some protocols have scenarios under load in `properties/<protocol>/`, whose own tests make few runs.
`make soak` makes 12 of each, or as many as the environment variable SOAK_RUNS says.
`pytest -m slow -s tests/quality/test_soak.py` prints the counts.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from importlib import import_module
from inspect import signature
from typing import Any

import pytest

from happysim import Node, Property, Report, Scenario, explore, suites
from happysim.front.discovery.property_files import properties_in
from happysim.search.check import group_by_scenario
from happysim.sim.simulated_strategy import Simulated
from happysim.sim.swarm import Swarm
from happysim.smt.prove import Smt
from happysim.spec.property import Sort
from properties.support.blackout import Blackout
from properties.support.sizes import sized

RUNS = int(os.environ.get("SOAK_RUNS", "12"))

# The module with each protocol's scenario under load.
LOADS = {
    "raft": "raft.under_load",
    "raft in full": "raft.changes_under_load",
    "lock": "lock.simulation",
    "replicated lock": "lock.safety",
    "phi accrual": "phi_accrual.simulation",
    "clients": "clients.retries",
    "status": "clients.status",
}


SHIPPED = [e for e in suites.__all__ if ".suites.protocols." in getattr(suites, e).__module__]
SIZES = tuple(range(2, 8))
# Values for each argument that sets the number of servers. `members` is (initial, joining).
SIZED: dict[str, tuple[Any, ...]] = {
    "size": SIZES,
    "stores": SIZES,
    "members": ((1, 1), (2, 1), (3, 1), (3, 2), (4, 2), (5, 2)),
}


def loads(protocol: str) -> Iterator[tuple[Scenario, Sequence[Property], Swarm]]:
    """Yield each swarm scenario of `protocol`, with 2 to 7 servers that may all crash at once."""
    properties = list(properties_in(import_module(f"properties.{LOADS[protocol]}")))
    for scenario, group in group_by_scenario(properties):
        policy = scenario.bounds.by
        if isinstance(policy, Swarm) and any(each.sort is not Sort.REACHABLE for each in group):
            arguments = dict(policy.arguments)
            taken = {*arguments, *signature(scenario.function).parameters}
            arguments |= {name: sizes for name, sizes in SIZED.items() if name in taken}
            menu = dict(policy.menu) | {"blackouts": Blackout()}
            by = replace(policy, menu=tuple(menu.items()), arguments=tuple(arguments.items()))
            yield scenario, group, by


def soak(protocol: str, runs: int) -> list[Report]:
    """Return the reports of `runs` runs of each load of `protocol`."""
    return [
        explore(scenario, *group, by=replace(by, runs=runs, keep_going=True))
        for scenario, group, by in loads(protocol)
    ]


def broken(reports: list[Report]) -> list[str]:
    """Return a description of each violation: the property, its reason, and the run."""
    return [
        f"{prop.name}: {verdict.reason} ({' '.join(verdict.notes)})"
        for report in reports
        for prop, verdict in report.verdicts.items()
        if verdict.broken
    ]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", LOADS)
def test_many_runs_break_nothing(protocol: str) -> None:
    reports = soak(protocol, RUNS)
    for report in reports:
        sys.stdout.write(
            f"{protocol}, {report.scenario}: {report.depth:,} runs, "
            f"{report.handler_calls:,} handler calls, {report.seconds:,.0f} s\n"
        )
    assert broken(reports) == []
    assert all(report.handler_calls > 0 for report in reports)
    assert {(report.warnings, report.depth) for report in reports} == {((), RUNS)}


@pytest.mark.slow
@pytest.mark.parametrize("name", SHIPPED)
def test_the_start_of_the_thorough_suite_finds_nothing(name: str) -> None:
    """`python -m benchmarks.speed.suites --effort thorough` runs all of it."""
    quick, thorough = (getattr(suites, name)(effort=each) for each in ("quick", "thorough"))
    assert {each.name for each in quick} <= {each.name for each in thorough}
    for scenario, group in group_by_scenario([*thorough]):
        by = scenario.bounds.by
        if isinstance(by, Smt):
            continue  # No budget of states bounds a proof.
        if isinstance(by, Simulated | Swarm):
            report = explore(scenario, *group, by=replace(by, runs=1))
        else:
            report = explore(scenario, *group, max_worlds=200)
        assert broken([report]) == []


@pytest.mark.parametrize("protocol", [each for each in LOADS if each != "lock"][:: sized(3, 1)])
def test_a_load_has_as_many_servers_as_are_drawn(protocol: str) -> None:
    """The lock server is exempt, because it is always alone. Masters and clients are extra."""
    counts = [
        [
            len(scenario.function(**dict(scenario.arguments), **{name: each}).nodes(Node))
            for each in options
        ]
        for scenario, _, by in loads(protocol)
        for name, options in by.arguments
        if name in SIZED
    ]
    assert counts
    for found in counts:
        assert [each - found[0] + 2 for each in found] == list(SIZES)
