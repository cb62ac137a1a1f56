"""Each buggy Multi-Paxos is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.multi_paxos import safety as right
from properties.multi_paxos.bugs import safety as multi_paxos
from properties.support.sizes import sized
from tests.quality.bugs import (
    ADD_LENGTH,
    assert_keeps,
    counterexample,
    listed,
    name_of,
    steps,
)

# Deliveries and timers of the counterexample, from where its scenario starts. Messages between a
# client and a server count too.
STEPS = {
    multi_paxos.one_answer_counted_twice: 3,
    multi_paxos.reports_ignored: 5,
    multi_paxos.reports_ignored_and_overwritten: 9,
    multi_paxos.lower_report_adopted: 6,
    multi_paxos.anothers_ballot: 7,
    multi_paxos.stored_in_the_wrong_slot: 5,
    multi_paxos.answer_counted_for_another_slot: 4,
    multi_paxos.stale_entry_committed: 4,
    multi_paxos.leader_deposes_itself: 3,
    multi_paxos.command_never_replicated: 0,
    multi_paxos.no_follower_campaigns_again: 1,
    multi_paxos.command_dropped: 1,
    multi_paxos.one_server_never_chooses: 2,
    multi_paxos.gap_never_filled: 3,
    multi_paxos.promise_broken: 4,
    multi_paxos.lower_ballot_accepted: 9,
    multi_paxos.promise_lost_in_a_crash: 1,
    multi_paxos.entry_lost_in_a_crash: 2,
    multi_paxos.promise_forgotten: 9,
    multi_paxos.news_of_another_slot: 12,
    multi_paxos.overtaken_entry_committed: 4,
    multi_paxos.command_applied_twice: 4,
    multi_paxos.chosen_not_applied_again: 6,
    multi_paxos.accepted_entry_forgotten: 2,
    multi_paxos.an_answer_of_the_first_time_in_office_counts: 3,
    multi_paxos.two_rounds_choose_together: 2,
}
# Invariants that a variant must not violate, so that it is caught for its own bug.
KEPT = {
    multi_paxos.reports_ignored: (right.single_leader_per_ballot, right.promises_are_kept),
    multi_paxos.stale_entry_committed: (right.single_leader_per_ballot, right.promises_are_kept),
    multi_paxos.answer_counted_for_another_slot: (right.safe_proposals,),
    multi_paxos.leader_deposes_itself: (right.single_leader_per_ballot, right.state_machine_safety),
    multi_paxos.gap_never_filled: (right.state_machine_safety, right.leader_completeness),
    multi_paxos.overtaken_entry_committed: (
        right.single_leader_per_ballot,
        right.promises_are_kept,
    ),
    multi_paxos.command_applied_twice: (right.state_machine_safety,),
}


def test_every_bug_has_a_length() -> None:
    assert listed(multi_paxos) == list(STEPS), ADD_LENGTH


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*STEPS][:: sized(3, 1)], ids=name_of)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*KEPT][:: sized(3, 1)], ids=name_of)
def test_the_variant_has_no_other_bug(bug: Property) -> None:
    assert_keeps(bug, KEPT[bug])
