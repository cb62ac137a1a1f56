"""Each buggy replicated type and store is caught, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.crdt.bugs import safety as crdt
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample. An update takes one step, and gossiping it two.
STEPS = {
    crdt.a_removed_element_would_come_back: 4,  # an add, its gossip, and a remove
    crdt.a_number_comes_back_as_text: 1,
    crdt.a_replica_writes_under_the_id_of_another: 3,  # an increment and its gossip
    crdt.three_increments_count_as_two: 6,
    crdt.three_increments_converge_to_two: 11,
    crdt.merging_is_not_commutative: 2,  # two writes
    crdt.registers_never_converge: 7,
    crdt.a_restarted_store_loses_increments: 1,
    crdt.a_copied_increment_counts_twice: 2,
    crdt.a_lost_message_is_never_made_up_for: 3,
    crdt.gossip_stops_while_a_peer_is_behind: 2,
    crdt.an_element_added_again_is_lost: 9,
    crdt.a_store_forgets_its_removals: 5,
    crdt.equal_counts_are_taken_for_the_same: 5,  # two increments, an offer and its answer
    crdt.two_increments_count_as_one: 9,
    crdt.a_concurrent_value_is_dropped: 2,
}


def test_every_bug_has_a_length() -> None:
    assert listed(crdt) == list(STEPS), ADD_LENGTH


@pytest.mark.slow
@pytest.mark.parametrize(
    "bug",
    sized([crdt.a_removed_element_would_come_back, crdt.registers_never_converge], STEPS),
    ids=name_of,
)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
