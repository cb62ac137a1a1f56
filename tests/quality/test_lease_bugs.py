"""Each client that trusts its clock is caught within seconds by a search, which has no clock."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.lock.bugs import leases as lease
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of

# Choices: both clients request and get the lock, with two rounds of the lease timer in between.
CHOICES = {
    lease.one_client_believes_to_have_the_lock: 8,
    lease.one_believes_counting_from_the_grant: 8,
}


def test_every_bug_has_a_length() -> None:
    assert listed(lease) == list(CHOICES), ADD_LENGTH


@pytest.mark.parametrize("bug", CHOICES, ids=name_of)
def test_the_bug_is_caught(bug: Property) -> None:
    assert len(counterexample(bug)) == CHOICES[bug]
