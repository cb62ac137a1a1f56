"""What counts a first attempt in the next is caught, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.broken import second_attempts
from tests.quality.bugs import ADD_LENGTH, cases, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample.
STEPS = {
    second_attempts.the_lower_ballot_of_a_round_wins: 2,
    second_attempts.two_ballots_elect_together: 2,
    second_attempts.a_greeting_of_an_earlier_life_is_trusted: 3,
    second_attempts.a_lease_outlasts_its_chain: 400,
}


def test_every_mistake_has_a_length() -> None:
    assert listed(second_attempts) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize("bug", cases(STEPS), ids=name_of)
def test_the_mistake_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
