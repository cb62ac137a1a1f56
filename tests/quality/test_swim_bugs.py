"""Each buggy member of a SWIM group is caught within seconds, by a short counterexample."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.support.sizes import sized
from properties.swim.bugs import safety as swim
from tests.quality.bugs import ADD_LENGTH, ANY_LENGTH, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample. It is 0 if the property itself runs synchronous
# rounds. Counterexamples to `eventually` properties are not shrunk.
STEPS = {
    swim.suspects_are_never_declared_dead: 3,  # a ping, no ack, no indirect ack
    swim.a_member_never_heard_of_stays_alive: 0,
    swim.an_indirect_probe_is_a_plain_ping: 2,
    swim.a_cut_link_condemns_two: 1,
    swim.a_refutation_does_not_override: 0,
    swim.healthy_members_stay_dead: 0,
    swim.all_are_suspected_without_faults: 0,
    swim.an_update_is_gossiped_once: 3,
    swim.an_update_is_not_passed_on: 4,  # a suspicion, and a message that carries it
    swim.a_member_dies_unsuspected: 3,
    swim.a_member_is_suspected_unprobed: 2,
    swim.a_delegate_vouches_for_the_dead: 3,
    swim.an_incarnation_is_made_up: 5,
    swim.an_old_claim_comes_back: 5,
    swim.an_incarnation_is_forgotten: 0,  # a crash
    swim.two_sides_never_meet_again: 0,
    swim.one_member_misses_the_answer: 0,
    swim.a_departed_member_is_declared_dead: 0,
    swim.a_returning_member_stays_isolated: 0,
    swim.the_first_member_is_alone: 0,
    swim.two_groups_start_apart_and_stay_so: 0,
    swim.two_members_never_meet_again: 0,
    swim.a_watched_node_stays_dead: 0,
    swim.healthy_members_stay_dead_simulated: ANY_LENGTH,
    swim.two_sides_never_meet_again_simulated: ANY_LENGTH,
}


def test_every_bug_has_a_length() -> None:
    assert listed(swim) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize(
    "bug",
    sized([swim.suspects_are_never_declared_dead, swim.a_delegate_vouches_for_the_dead], STEPS),
    ids=name_of,
)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
