"""Each buggy leader election is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.election.bugs import safety as election
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, ANY_LENGTH, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample. Those of `eventually` properties are not shrunk.
STEPS = {
    election.a_dead_bully_is_never_missed: 2,  # the highest rank wins and announces it
    election.a_dead_leader_on_the_ring_is_never_missed: 4,  # a token skips two, and a victory
    election.a_passive_candidate_has_no_timer: 2,
    election.a_dead_bully_is_never_replaced: ANY_LENGTH,
    election.a_dead_leader_on_the_ring_is_never_replaced: ANY_LENGTH,
    election.no_leader_is_ever_elected: 1,  # two that voted for themselves remain
    election.no_leader_is_elected_simulated: ANY_LENGTH,
    election.an_old_victory_replaces_a_newer_leader: 7,
    election.a_victory_of_another_term: 1,
    election.elections_without_end: 0,
    election.a_term_is_forgotten: 1,
    election.a_vote_is_lost_in_a_crash: 6,  # two candidates get the same vote
    election.two_bullies_win_one_term: 3,
    election.a_senior_follows_a_junior: 3,
    election.two_halves_elect_two_leaders: 6,
    election.an_old_vote_elects_a_second_leader: 7,
    election.a_token_waits_at_a_dead_member: 2,
}


def test_every_bug_has_a_length() -> None:
    assert listed(election) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize(
    "bug",
    sized(
        [election.a_dead_bully_is_never_missed, election.an_old_victory_replaces_a_newer_leader],
        STEPS,
    ),
    ids=name_of,
)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
