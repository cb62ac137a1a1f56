"""Each buggy Flexible Paxos is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.flexible_paxos import bugs as flexible_paxos
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample, from where its scenario starts. Messages between a
# client and a server count too.
STEPS = {
    flexible_paxos.chosen_is_not_found: 4,
    flexible_paxos.two_disjoint_quorums: 7,
    flexible_paxos.one_server_acts_as_a_quorum: 1,
    flexible_paxos.elected_by_too_few: 4,
    flexible_paxos.a_row_chooses: 2,
    flexible_paxos.a_row_chooses_and_another_elects: 7,
    flexible_paxos.votes_not_counted: 4,
    flexible_paxos.one_answer_counted_twice: 3,
    flexible_paxos.reports_ignored: 6,
    flexible_paxos.anothers_ballot: 9,
    flexible_paxos.stored_in_the_wrong_slot: 5,
    flexible_paxos.answer_counted_for_another_slot: 4,
    flexible_paxos.stale_entry_committed: 4,
    flexible_paxos.promise_broken: 5,
}


def test_every_bug_has_a_length() -> None:
    assert listed(flexible_paxos) == list(STEPS), ADD_LENGTH


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*STEPS][:: sized(10, 1)], ids=name_of)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
