"""Soak tests: many simulated runs of each protocol, with crashes, partitions, loss and bad clocks.

Each protocol has a thorough suite. Some also have scenarios under load in `properties/<protocol>/`,
whose own tests make few runs. `make soak` makes a thousand of each, or as many as the environment
variable SOAK_RUNS says. `pytest -m slow -s tests/quality/test_soak.py` prints the counts. `-k
clients_see` checks only the clients' histories, which is much faster.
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

from happysim import Node, Property, Report, Scenario, check, explore, suites
from happysim.front.discovery.property_files import properties_in
from happysim.search.check import group_by_scenario
from happysim.sim.swarm import Swarm
from happysim.spec.property import Sort
from properties.support.blackout import Blackout
from properties.support.sizes import sized, thinned

RUNS = int(os.environ.get("SOAK_RUNS", "1000"))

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


NOT_PROTOCOLS = ("Case", "Suite", "op_crdt", "state_crdt")
SIZES = tuple(range(2, 8))
# Values for each argument that sets the number of servers. `members` is (initial, joining).
SIZED: dict[str, tuple[Any, ...]] = {
    "size": SIZES,
    "stores": SIZES,
    "members": ((1, 1), (2, 1), (3, 1), (3, 2), (4, 2), (5, 2)),
}


COUNTS = "counts_are_linearizable", "every_client_is_done"
# For each protocol, a load and those of its properties that read only the clients' histories.
SEEN_BY_CLIENTS = {
    "raft": ("raft in full", *COUNTS),
    "election": ("status", "members_report_correct_status"),
    "lock": ("lock", "no_two_clients_hold_under_one_token", "every_worker_gets_done"),
    "replicated lock": (
        "replicated lock",
        "the_store_keeps_order_simulated",
        "fencing_monotonic_simulated",
        "everyone_gets_the_lock",
    ),
    "swim": ("status", "a_group_reports_correct_status"),
    "phi accrual": ("status", "detectors_report_correct_status"),
    "roll call": ("status", "a_majority_reports_correct_status"),
    "crdt": ("clients", "a_client_reads_each_of_its_increments_once", "all_read_the_sum"),
    "client script": ("clients", "once_with_a_chain", "answered_by_a_chain"),
    "client node": ("clients", "once_for_a_node_by_a_primary", "answered_to_a_node_by_a_primary"),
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
@pytest.mark.parametrize("protocol", SEEN_BY_CLIENTS)
def test_in_a_thousand_runs_clients_see_nothing_wrong(protocol: str) -> None:
    load, *names = SEEN_BY_CLIENTS[protocol]
    ((scenario, judges, by),) = [
        (scenario, judges, by)
        for scenario, group, by in loads(load)
        if len(judges := [each for each in group if each.name in names]) == len(names)
    ]
    report = explore(scenario, *judges, by=replace(by, runs=RUNS, keep_going=True))
    sys.stdout.write(f"{protocol}: {report.depth:,} runs, {report.handler_calls:,} handler calls\n")
    assert (broken([report]), report.warnings, report.depth) == ([], (), RUNS)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", LOADS)
def test_a_thousand_runs_break_nothing(protocol: str) -> None:
    reports = soak(protocol, RUNS)
    for report in reports:
        sys.stdout.write(
            f"{protocol}, {report.scenario}: {report.depth:,} runs, "
            f"{report.handler_calls:,} handler calls, {report.seconds:,.0f} s\n"
        )
    assert broken(reports) == []
    assert all(report.warnings == () for report in reports)


@pytest.mark.slow
@pytest.mark.parametrize("name", [each for each in suites.__all__ if each not in NOT_PROTOCOLS])
def test_the_thorough_suite_finds_nothing(name: str) -> None:
    verdict = check(getattr(suites, name)(effort="thorough"))
    assert not verdict.broken, verdict
    assert verdict.of.scenario.bounds.unknown_passes, verdict


@pytest.mark.parametrize("protocol", thinned(LOADS, 3))
def test_a_few_runs_break_nothing_and_check_everything(protocol: str) -> None:
    reports = soak(protocol, sized(1, 2))
    assert reports
    assert broken(reports) == []
    assert all(report.handler_calls > 0 for report in reports)
    # This property is vacuous in a run that has drawn the plain Raft of the paper.
    warned = {note.subject or note for report in reports for note in report.warnings}
    assert warned <= {"every_client_is_served"}


@pytest.mark.parametrize("protocol", thinned((each for each in LOADS if each != "lock"), 3))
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
