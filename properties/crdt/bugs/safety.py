"""Buggy CRDTs and stores, with one bug each, and the properties that catch them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Any, ClassVar, Self

from happysim import Faults, Host, World, must_break
from happysim.content.describe import digest
from happysim.invariants import converges
from happysim.protocols.crdt import (
    CRDTStore,
    LWWRegister,
    MVRegister,
    ORSet,
    PNCounter,
    dots,
    version_vector,
)
from happysim.protocols.crdt.codec import Tagged
from happysim.protocols.crdt.replica import Replica, State
from happysim.protocols.crdt.store import Digests, Key
from happysim.suites.protocols.crdt_store.invariants import states
from properties.crdt import safety as crdt
from properties.crdt.safety import ONE, store_world
from properties.support.sizes import slow

# -- buggy types ---------------------------------------------------------------------------------


class ForgetsRemoves(ORSet):
    """Ignores removals when it merges, so removed elements come back."""

    def _join(self, other: Self) -> None:
        self._dots |= other._dots
        version_vector.join(self._seen, other._seen)


class IgnoresDecrements(PNCounter):
    """Merges only the increments."""

    def _join(self, other: Self) -> None:
        version_vector.join(self._increments, other._increments)


class IgnoresAdds(ORSet):
    """Merges only its version vector, so it takes the adds of its peers for removed."""

    def _join(self, other: Self) -> None:
        version_vector.join(self._seen, other._seen)


class WritesStrings(ORSet):
    """Converts its elements to strings in the JSON round trip."""

    def to_dict(self) -> dict[str, Any]:
        as_text = type(self)(self.replica)
        for element in self:
            as_text.add(str(element))
        return ORSet.to_dict(as_text)


class KeepsItsOwnOfEqualTimestamps(LWWRegister):
    """Does not break ties, so each replica keeps the first write with a given timestamp."""

    def _keep_newest(self, timestamp: int, writer: str, tagged: Tagged) -> None:
        if self._timestamp < timestamp:
            self._timestamp, self._writer, self._tagged = timestamp, writer, tagged

    def _leq(self, other: Self) -> bool:
        return self._timestamp <= other._timestamp


class KeepsTheLatestWriter(MVRegister):
    """Keeps only one of several concurrent writes when it merges."""

    def _join(self, other: Self) -> None:
        newer = dots.join(self._dots, self._seen, other._dots, other._seen)
        self._dots = {dot: tagged for dot, tagged in newer.items() if dot == max(newer)}
        version_vector.join(self._seen, other._seen)


Types = Mapping[str, type[Replica]]


def with_type(kind: str, replica: type[Replica]) -> Types:
    """Return `CRDTStore.KINDS`, with the CRDT class `replica` for the type name `kind`."""
    return MappingProxyType({**CRDTStore.KINDS, kind: replica})


class StoreOfForgetfulSets(CRDTStore):
    KINDS: ClassVar[Types] = with_type("set", ForgetsRemoves)


class StoreOfRisingCounters(CRDTStore):
    KINDS: ClassVar[Types] = with_type("counter", IgnoresDecrements)


class StoreOfClosedSets(CRDTStore):
    KINDS: ClassVar[Types] = with_type("set", IgnoresAdds)


class StoreOfLatestValues(CRDTStore):
    KINDS: ClassVar[Types] = with_type("values", KeepsTheLatestWriter)


class StoreOfStrings(CRDTStore):
    KINDS: ClassVar[Types] = with_type("set", WritesStrings)


class StoreOfTiedRegisters(CRDTStore):
    KINDS: ClassVar[Types] = with_type("register", KeepsItsOwnOfEqualTimestamps)


# -- buggy stores --------------------------------------------------------------------------------


class CopiesReplicaIds(CRDTStore):
    """Keeps the sender's replica id for a key learnt by gossip, so two writers share an id."""

    def _first_heard(self, key: Key, state: State, sender: str) -> Replica:
        return self.KINDS[key[0]].from_state(sender, state)


class ForgetsItsCounts(CRDTStore):
    """Keeps replicas in memory only, so after a restart it counts from zero under its old id."""

    entries: dict[Key, Replica] = {}


class CountsEveryCopy(CRDTStore):
    """Does not deduplicate requests, so a duplicated increment counts twice."""

    def _is_served(self, asked: Any) -> bool:
        return False


class GossipsOnce(CRDTStore):
    """Gossips each update once, so a peer never gets it if that message is lost."""

    def gossip(self, host: Host) -> None:
        super().gossip(host)
        self.lacking.clear()
        host.cancel_timer("gossip")


class ThrowsEmptySetsAway(CRDTStore):
    """Treats an empty set as absent, and so forgets its removals."""

    def _entry(self, kind: str, key: str) -> Replica:
        return self.entries.get((kind, key)) or self.KINDS[kind](self.replica_id)


class ComparesValues(CRDTStore):
    """Hashes values instead of states, so two different increments look the same."""

    def _digests(self, keys: Iterable[Key]) -> Digests:
        return tuple((key, digest(repr(self.value(*key)))) for key in keys)


# -- their scenarios -----------------------------------------------------------------------------


def copies_count() -> World:
    return store_world({"a": (ONE,)}, kind=CountsEveryCopy, faults=Faults(duplicates=1))


def gossip_is_sent_once() -> World:
    return store_world({"a": (ONE,)}, kind=GossipsOnce, faults=Faults(drops=1))


a_removed_element_would_come_back = must_break(
    crdt.observed_remove.over(crdt.sets, kind=StoreOfForgetfulSets)
)
a_number_comes_back_as_text = must_break(crdt.json_round_trip.over(crdt.sets, kind=StoreOfStrings))
a_replica_writes_under_the_id_of_another = slow(
    must_break(crdt.unique_replica_ids.over(crdt.three_increments, kind=CopiesReplicaIds))
)
three_increments_count_as_two = slow(
    must_break(crdt.exactly_once.over(crdt.three_increments, kind=CopiesReplicaIds))
)
three_increments_converge_to_two = must_break(
    crdt.ends_at_three.over(crdt.three_increments, kind=CopiesReplicaIds)
)
merging_is_not_commutative = slow(
    must_break(crdt.commutative.over(crdt.two_writes_to_one_register, kind=StoreOfTiedRegisters))
)
registers_never_converge = must_break(
    converges(crdt.two_writes_to_one_register, value=states, kind=StoreOfTiedRegisters)
)
a_restarted_store_loses_increments = must_break(
    crdt.exactly_once.over(crdt.a_store_restarts, kind=ForgetsItsCounts)
)
a_copied_increment_counts_twice = must_break(crdt.exactly_once.over(copies_count))
a_lost_message_is_never_made_up_for = must_break(converges(gossip_is_sent_once, value=states))
gossip_stops_while_a_peer_is_behind = must_break(
    crdt.gossip_continues.over(crdt.a_message_is_lost, kind=GossipsOnce)
)
an_element_added_again_is_lost = must_break(
    crdt.an_element_can_be_added_again.over(crdt.an_element_returns, kind=ThrowsEmptySetsAway)
)
a_store_forgets_its_removals = must_break(
    crdt.monotonic.over(crdt.an_element_returns, kind=ThrowsEmptySetsAway)
)
equal_counts_are_taken_for_the_same = must_break(
    crdt.gossip_continues.over(crdt.by_digests, kind=ComparesValues)
)
two_increments_count_as_one = must_break(
    crdt.ends_at_two.over(crdt.by_digests, kind=ComparesValues)
)
a_concurrent_value_is_dropped = must_break(
    crdt.observed_remove.over(crdt.values, kind=StoreOfLatestValues)
)
