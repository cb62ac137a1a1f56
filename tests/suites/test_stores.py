"""The suites of `CRDTStore` and `MultiLeaderNode` pass the shipped classes, and catch bugs."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from happysim import Faults, MultiLeaderNode, ScenarioError, check, suites
from happysim.protocols.crdt import CRDTStore, ORSet
from happysim.protocols.crdt.codec import encode
from happysim.protocols.multi_leader import Compare, Merged
from happysim.protocols.roll_call import RollCall
from properties.crdt.bugs import regressions as stale_stores
from properties.crdt.bugs import safety as wrong_stores
from properties.multi_leader.bugs import regressions as stale_leaders
from properties.multi_leader.bugs import safety as wrong_leaders
from tests.support.suites import catches, check_sample

SUITES = {CRDTStore: suites.crdt_store, MultiLeaderNode: suites.multi_leader}


class AddsOnce(ORSet):
    """An add of a present element gets no new dot, so a concurrent remove wins."""

    def add(self, element):
        if encode(element) not in self._dots.values():
            super().add(element)


class StoreOfLazySets(CRDTStore):
    KINDS = wrong_stores.with_type("set", AddsOnce)


class ForgetsItsClients(CRDTStore):
    served: dict[str, int] = {}


class ReadsNothing(CRDTStore):
    def _read(self, request):
        return 0


class IgnoresRetries(CRDTStore):
    def _answer_again(self, host, asked):
        pass


class ComparesLeftSubtrees(MultiLeaderNode):
    def descend(self, host, sender, request):
        left = tuple(each for each in request.digests if not each[0].endswith("1"))
        super().descend(host, sender, Compare(left))


class ForgetsItsClock(MultiLeaderNode):
    clock: int = 0


def suite_of(kind, **arguments):
    return next(make for base, make in SUITES.items() if issubclass(kind, base))(kind, **arguments)


@pytest.mark.slow
def test_two_stores_converge_in_an_exhaustive_search():
    suite = suites.crdt_store(stores=2, faults=Faults(crashes=1))
    verdict = check(suite["converges[2_stores]"])
    assert verdict.holds
    assert verdict.bounds == "the state constraint"


@pytest.mark.slow
def test_two_leaders_converge_in_an_exhaustive_search():
    assert check(suites.multi_leader(nodes=2, faults=Faults())["converges[2_nodes]"]).holds


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "member"),
    [
        (wrong_stores.GossipsOnce, "converges[3_stores_counters]"),
        (wrong_stores.StoreOfTiedRegisters, "commutative[register_type]"),
        (StoreOfLazySets, "updates_take_effect[3_stores_sets]"),
        (ReadsNothing, "read_your_writes[3_stores_simulated]"),
        (ComparesLeftSubtrees, "converges[3_nodes_repair]"),
        (wrong_leaders.ComparesOnce, "converges[3_nodes]"),
        (wrong_leaders.OverwritesWhatItHasNotRead, "no_lost_updates[3_nodes_siblings]"),
        (wrong_leaders.ShowsTheWriteAlone, "reads_show_siblings[3_nodes_siblings]"),
    ],
)
def test_a_member_catches_its_bug(kind, member):
    assert check(suite_of(kind)[member]).broken


def first_node(suite, member):
    return suite[member].scenario.worlds[""]["a"]


def test_the_options_and_faults_of_the_caller_are_used():
    stores = suites.crdt_store(stores=5, digests=True, faults=Faults(partitions=2))
    assert first_node(stores, "converges[5_stores_registers]").digests
    world = stores["converges[5_stores_sets]"].scenario.worlds[""]
    assert len(world.nodes()) == 5
    assert (world.faults_left["partitions"], world.faults_left["crashes"]) == (2, 0)
    leaders = suites.multi_leader(resolver=Merged(), hybrid=True)
    assert first_node(leaders, "converges[3_nodes_guided]").resolver == Merged()
    assert first_node(leaders, "converges[3_nodes_simulated]").hybrid


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (lambda: suites.crdt_store(MultiLeaderNode), "not a subclass of CRDTStore"),
        (lambda: suites.crdt_store(stores=1), "stores=1; give a number"),
        (lambda: suites.crdt_store(node_id="x"), "sets node_id= itself"),
        (lambda: suites.multi_leader(depth=2), "depth= is not an option"),
        (lambda: suites.crdt_store(nodes=3, stores=2), "mean the same"),
        (lambda: suites.multi_leader(faults=1), "faults=1"),
    ],
)
def test_a_wrong_argument_is_rejected(make, error):
    with pytest.raises(ScenarioError, match=error):
        make()


VARIANTS = {
    each.__name__: each
    for namespace in (
        *map(vars, (wrong_stores, stale_stores, wrong_leaders, stale_leaders)),
        vars(),
    )
    for each in list(namespace.values())
    if isinstance(each, type) and issubclass(each, tuple(SUITES)) and each not in SUITES
}
# For bugs that the suite reaches late, the member that catches each.
LIKELY = {
    "AnswersFromThePast": "session_guarantees[3_nodes_siblings]",
    "ComparesKeysOnly": "anti_entropy_continues[3_nodes_siblings]",
    "ComparesLeftSubtrees": "converges[3_nodes_repair]",
    "ComparesOnce": "anti_entropy_continues[3_nodes_siblings]",
    "ComparesValues": "gossip_continues[3_stores_counters]",
    "CopiesReplicaIds": "unique_replica_ids[3_stores_counters]",
    "CountsEveryCopy": "exactly_once[3_stores_counters]",
    "ForgetsItsClients": "exactly_once[3_stores_counters]",
    "ForgetsItsClock": "exactly_once[3_nodes_siblings]",
    "ForgetsItsCounts": "exactly_once[3_stores]",
    "ForgetsWhatItDeleted": "converges[3_nodes_siblings]",
    "ForgetsWhenItsWriterRead": "no_lost_updates[3_nodes_siblings]",
    "ForgetsWhoLacksWhat": "converges[3_nodes_siblings]",
    "IgnoresRetries": "progress[3_stores_simulated]",
    "KeepsItsOwnOfEqualTimestamps": "no_lost_updates[3_nodes_last_writer_wins]",
    "OverwritesWhatItHasNotRead": "no_lost_updates[3_nodes_siblings]",
    "ReadsBeforeADelay": "anti_entropy_continues[3_nodes_siblings]",
    "ReadsNothing": "read_your_writes[3_stores_simulated]",
    "ShowsTheWriteAlone": "reads_show_siblings[3_nodes_siblings]",
    "StoreOfClosedSets": "commutative[set_type]",
    "StoreOfForgetfulSets": "inflationary[set_type]",
    "StoreOfLatestValues": "observed_remove[3_stores_registers]",
    "StoreOfLazySets": "updates_take_effect[3_stores_sets]",
    "StoreOfRisingCounters": "commutative[counter_type]",
    "StoreOfStrings": "json_round_trip[3_stores_sets]",
    "StoreOfTiedRegisters": "commutative[register_type]",
    "TakesAnyAck": "gossip_continues[3_stores_counters]",
    "TakesAnyEqual": "anti_entropy_continues[3_nodes_siblings]",
    "ThrowsEmptySetsAway": "monotonic[3_stores_sets]",
    "WritesInMemory": "monotonic[3_nodes]",
}


@pytest.mark.slow
@pytest.mark.parametrize("name", VARIANTS)
def test_the_quick_suite_catches_each_variant(name):
    assert catches(suite_of(VARIANTS[name]), LIKELY.get(name))


@dataclass(frozen=True)
class Largest(Merged):
    def merge(self, one, other):
        return max(one, other, key=sorted)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        (CRDTStore, {"stores": 2, "digests": True, "faults": Faults(crashes=1, partial_sends=1)}),
        (CRDTStore, {"stores": 5, "gossip_seconds": 0.05, "roll_call": RollCall()}),
        (MultiLeaderNode, {"nodes": 2, "resolver": Largest(), "hybrid": True}),
        (MultiLeaderNode, {"nodes": 5, "faults": Faults(crashes=1, partitions=1)}),
    ],
)
def test_other_sizes_and_options_raise_no_false_alarm(kind, arguments):
    suite = suite_of(kind, **arguments)
    # The laws of the data types depend on none of these arguments.
    members = [member for member in suite if not member.name.endswith("_type]")]
    assert check_sample(suites.Suite(suite.name, members)).unknown
