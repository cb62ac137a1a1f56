"""Each buggy Paxos is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.paxos.bugs import safety as paxos
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample, from where its scenario starts. Messages between a
# client and its node count too.
STEPS = {
    paxos.two_values_in_a_ballot: 6,
    paxos.two_values_of_a_ballot_chosen: 7,
    paxos.nothing_is_decided: 9,  # seven steps of nodes, a request and a response
    paxos.client_never_answered: 7,
    paxos.one_node_never_decides: 1,
    paxos.attempt_never_repeated: 0,
    paxos.one_answer_counted_twice: 7,
    paxos.promise_forgotten: 1,
    paxos.accepted_value_forgotten: 8,  # two attempts of four steps
    paxos.accepted_value_lost_in_a_crash: 8,
    paxos.decision_forgotten: 9,
    paxos.equal_ballot_promised: 8,
    paxos.promise_broken: 3,
    paxos.lower_ballot_accepted: 8,
    paxos.accepted_value_overwritten: 12,  # three attempts
    paxos.reports_ignored: 8,
    paxos.lower_report_adopted: 11,
    paxos.two_halves_decide: 8,
    paxos.old_configuration_decides: 12,
    paxos.two_attempts_decide_together: 2,
}


def test_every_bug_has_a_length() -> None:
    assert listed(paxos) == list(STEPS), ADD_LENGTH


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*STEPS][:: sized(12, 1)], ids=name_of)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
