"""`converges` is proved although gossip never ends."""

from __future__ import annotations

import pytest

from happysim import Faults, check, duplicating, explore, ordered, unordered
from happysim.invariants import converges
from happysim.networks import tcp
from happysim.proofs import state_sets
from tests.oracles.models.phased import Protocol

WRITES = "; act a: keep 1"


def replica(gossip: str = "tell x", merge: str = "merge") -> str:
    return f"start a: set; restart a: set; timer a: {gossip}, set; x a: {merge}; y a: answer x"


def convergence(*rules: str, value="kept", updates=None, **options):
    return converges(Protocol(rules, **options).scenario(), value=value, updates=updates)


@pytest.mark.slow
@pytest.mark.parametrize("network", [unordered, duplicating, ordered])
@pytest.mark.parametrize("gossip", ["tell x", "push {} x", "send {} y"])
def test_it_is_proved_by_push_or_pull_and_through_a_third_node(gossip, network) -> None:
    first, *others = (replica(gossip.format(name)) for name in ("n1", "n2", "n0"))
    faults = Faults(crashes=1, partitions=1)
    prop = convergence(first + WRITES, *others, network=network, faults=faults)
    report = explore(prop.scenario, prop, by=state_sets())
    assert report[prop].holds
    assert not report.warnings


def test_the_default_proves_it_after_a_complete_search_without_a_quiescent_state() -> None:
    assert check(convergence(replica() + WRITES, replica(), network=duplicating)).holds


def test_a_replica_that_does_not_merge_is_found() -> None:
    prop = convergence(replica() + WRITES, replica(), replica(merge="sync"))
    assert check(prop, by=state_sets()).broken


def test_a_write_does_not_count_as_a_repair() -> None:
    rules = replica() + WRITES, replica(merge="sync") + WRITES
    assert check(convergence(*rules), by=state_sets()).unknown
    assert check(convergence(*rules, updates="act"), by=state_sets()).broken


def test_a_write_outside_the_bound_does_not_count_as_a_repair() -> None:
    prop = convergence(replica() + WRITES, replica(merge="sync") + WRITES)
    assert check(prop, by=state_sets(), within=lambda world: world["n1"].kept == 0).unknown


def test_a_difference_counts_if_the_only_node_that_gossips_stays_down() -> None:
    rules = (
        "x a: merge",
        "y a: answer x; act a: keep 1, go b; y b: answer x",
        replica("tell x, tell y"),
    )
    assert check(convergence(*rules), by=state_sets()).holds
    faults = Faults(crashes=1, crashable=("n2",))
    assert check(convergence(*rules, faults=faults), by=state_sets()).holds
    faults = Faults(crashes=1, restarts=0, crashable=("n2",))
    assert check(convergence(*rules, faults=faults), by=state_sets()).broken


def test_an_update_that_is_only_in_flight_is_no_violation() -> None:
    verdict = check(convergence("act a: keep 1, tell x, go b", "x a: merge"), by=state_sets())
    assert "may need a message in flight" in verdict.reason


def test_values_that_keep_changing_are_not_proved() -> None:
    prop = convergence("act a: keep 1, go b; act b: keep 0, go a", replica())
    assert "never stop changing" in check(prop, by=state_sets()).reason


def test_messages_that_cause_each_other_forever_prevent_a_proof() -> None:
    prop = convergence("start a: tell y; y a: answer y", "y a: answer y")
    assert "cause each other forever" in check(prop, by=state_sets()).reason


def test_it_is_declined_on_tcp() -> None:
    prop = convergence(replica() + WRITES, replica(), network=tcp)
    assert "on tcp()" in check(prop, by=state_sets()).reason


def test_an_accessor_that_raises_prevents_a_proof() -> None:
    rules = replica() + WRITES, replica(merge="keep 7")
    prop = convergence(*rules, value=lambda node: node.kept + 1 // (7 - node.kept))
    verdict = check(prop, by=state_sets(), within=lambda world: world["n1"].kept < 7)
    assert "ZeroDivisionError" in verdict.reason
