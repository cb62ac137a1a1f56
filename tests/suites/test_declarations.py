"""Every member of every suite stays within the `faults=` and the `network=` that it is given."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from happysim import Faults, Node, check, durable, message, on, ordered, suites, unlimited
from happysim.faults import Crash, Degrade, Echo, LoseUnsynced, Partition
from happysim.model.choice import BUDGETS, REPAIRS
from happysim.networks import causal, duplicating, local_network
from happysim.sim.declared_faults import OneOfSplits
from happysim.sim.faults.network import Cut
from happysim.spec.policy import capabilities
from happysim.spec.scenario import Scenario
from happysim.spec.suite import UNINJECTED
from happysim.suites.protocols.raft import leader_faults, nemesis
from properties.support.sizes import sized

SHIPPED = [e for e in suites.__all__ if ".suites.protocols." in getattr(suites, e).__module__]
GIVEN = {
    "nothing": Faults(),
    "a crash": Faults(crashes=1),
    "any partitions": Faults(partitions=unlimited),
    "duplicates": Faults(duplicates=unlimited),
    "a crash for good": Faults(crashes=1, restarts=0),
    "any crashes": Faults(crashes=unlimited, down_max=1, duplicates=1),
    "a drop": Faults(drops=1),
}


def kinds_of_fault(fault) -> set[str]:
    """Return the budgets that a search would need for a simulation's `fault`."""
    if isinstance(fault, leader_faults.DeposeLeaders):
        needs = {"cut": "partitions", "one-way cut": "cuts", "crash": "crashes"}
        return {needs[e] for e in fault.means if e in needs} | {"duplicates" * fault.replays}
    if isinstance(fault, leader_faults.LastingPartition):
        return {"cuts" if fault.may_be_one_way else "partitions"}
    if isinstance(fault, Partition):
        return {"cuts" if fault.one_way else "partitions"}
    if isinstance(fault, OneOfSplits):
        return {"partitions"}
    if isinstance(fault, Degrade):
        return kinds_of_link(fault.link)
    classes = {
        Crash | nemesis.CrashOneOf: "crashes",
        Cut: "cuts",
        leader_faults.IsolateLeader: "partitions",
        Echo: "duplicates",
        LoseUnsynced: "unsynced_loss",
    }
    return {name for kind, name in classes.items() if isinstance(fault, kind)}


def kinds_of_link(link) -> set[str]:
    return {"drops" * bool(link.loss or link.corrupt), "duplicates" * bool(link.duplicate)}


def undeclared(scenario: Scenario, given: Faults, network) -> Iterator[str]:
    by = scenario.bounds.by
    if capabilities(by).is_simulated:
        draw, used = by.drawer(scenario), set()
        for knobs in map(draw, range(min(by.runs, 30))):
            used.update(*(kinds_of_fault(plan.fault) for plan in knobs.faults))
            used |= kinds_of_link(knobs.link(local_network())) if knobs.link else set()
            used.add("unsynced_loss" * bool(knobs.disks and knobs.disks.loses_unsynced))
        tables = replace(scenario, arguments=knobs.arguments).tables
        used |= kinds_of_link(tables.topology.default)
        used -= {"", "duplicates" * (network is duplicating())}
        yield from (name for name in sorted(used) if not getattr(given, name))
    else:
        tables = scenario.tables
        names = [name for name, kind in BUDGETS.items() if kind not in REPAIRS]
        for name in (*names, "restarts", "unsynced_loss"):
            if getattr(tables.faults, name) > getattr(given, name):
                yield name
    if network is not None and tables.network is not network:
        yield f"the {tables.network.kind} network"
    elif network is None and tables.network is duplicating() and given.duplicates < unlimited:
        yield "the duplicating network"


def excesses(suite: suites.Suite, given: Faults, network=None) -> dict[str, list[str]]:
    scenarios = {each.scenario.function.__name__: each.scenario for each in suite}
    # The laws of a CRDT, such as an idempotent merge, hold whatever the network does.
    scenarios = {name: each for name, each in scenarios.items() if not name.endswith("_type")}
    found = {name: [*undeclared(each, given, network)] for name, each in scenarios.items()}
    return {name: each for name, each in found.items() if each}


@pytest.mark.parametrize("faults", [*GIVEN][: sized(1, None)])
@pytest.mark.parametrize("name", sized(["chain", "multi_leader", "phi_accrual"], SHIPPED))
def test_a_shipped_suite_injects_only_the_given_faults(name: str, faults: str) -> None:
    assert not excesses(getattr(suites, name)(faults=GIVEN[faults]), GIVEN[faults])


@message
class Request:
    body: object


class Server(Node):
    log: tuple = ()
    term: int = durable(0)
    leads: bool = False

    @on(Request)
    def ignore(self, host, sender, request): ...


def general(name: str, **options) -> suites.Suite:
    accessors = {
        "replicated_log": {"request": Request, "committed": "log"},
        "leader_election": {"leads": "leads", "term": "term"},
        "linearizable_store": {"request": Request},
        "fenced_lock": {"request": Request, "token": "token"},
    }
    return getattr(suites, name)(Server, **accessors[name], **options)


@pytest.mark.slow
@pytest.mark.parametrize(
    "network",
    [None, ordered(), duplicating()],
    ids=["none", "FIFO", "copies"],
)
@pytest.mark.parametrize("timed", [False, True])
def test_a_general_suite_keeps_the_given_faults_and_network(network, timed: bool) -> None:
    for given in GIVEN.values():
        suite = general("leader_election", faults=given, network=network, timed=timed)
        assert not excesses(suite, given, network)


def test_a_general_suite_searches_a_causal_network_and_does_not_simulate_it() -> None:
    suite = general("leader_election", network=causal())
    assert not excesses(suite, Faults(crashes=2, unsynced_loss=True), causal())


ALL_BUT_DUPLICATES = Faults(crashes=9, partitions=9, cuts=9, drops=unlimited, unsynced_loss=True)


@pytest.mark.parametrize(
    ("name", "network"),
    [("replicated_log", ordered()), ("linearizable_store", None), ("fenced_lock", None)],
    ids=["ordered links", "a store", "a lock"],
)
def test_no_member_duplicates_by_default_if_that_may_do_harm(name: str, network) -> None:
    assert not excesses(general(name, network=network), ALL_BUT_DUPLICATES, network)


def test_a_simulated_member_partitions_only_along_the_given_splits() -> None:
    suite = general("leader_election", faults=Faults(partitions=1, splits=(("n2",),)))
    plans = suite["single_leader_per_term[random_faults]"].scenario.bounds.by.faults
    cuts = [each.fault for each in plans if kinds_of_fault(each.fault) - {""}]
    assert cuts == [OneOfSplits((("n2",),))]


def waivers_in(suite: suites.Suite, scenario: str) -> set[str]:
    verdict = check(suite[f"single_leader_per_term[{scenario}]"])
    return {doubt.waiver for doubt in getattr(verdict, "doubts", ())}


def test_a_given_fault_that_no_scenario_injects_is_a_doubt() -> None:
    options = {"faults": Faults(crashes=1, wipes=1, drops=1), "nodes": 1}
    timed = general("leader_election", timed=True, **options)
    assert waivers_in(timed, "random_faults") == {"unused:wipes"}
    accepted = general("leader_election", timed=True, allows=["unused:wipes"], **options)
    assert not waivers_in(accepted, "random_faults")
    assert not waivers_in(general("leader_election", **options), "random_faults")


@pytest.mark.parametrize("faults", GIVEN)
def test_a_timed_suite_injects_each_usual_fault(faults: str) -> None:
    suite = general("leader_election", timed=True, faults=GIVEN[faults])
    assert not any(UNINJECTED.of(member.scenario.function) for member in suite)


@pytest.mark.parametrize(
    ("faults", "waiver"),
    [
        (Faults(unsynced_loss=True), "unused:unsynced_loss"),
        (Faults(crashes=1, wipes=2), "unused:wipes"),
    ],
)
def test_a_given_option_without_its_budget_is_a_doubt(faults: Faults, waiver: str) -> None:
    suite = general("leader_election", faults=faults, nodes=1)
    assert waiver in waivers_in(suite, "1_nodes_given_faults")
