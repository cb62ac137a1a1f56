"""Each client that unlocks too early is caught, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property, check
from tests.models.broken import two_phase_locking
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of, steps

# The deliveries of the counterexample, and the anomaly that the verdict names.
BUGS = {
    # Each client reads, unlocks, and locks the key that the other has read.
    two_phase_locking.two_transactions_skew_their_writes: (10, "write skew (G2)"),
    # One key is read before the other client appends to it, one after.
    two_phase_locking.half_of_a_transaction_is_read: (7, "read skew (G-single)"),
}


def test_every_bug_has_a_length() -> None:
    assert listed(two_phase_locking) == list(BUGS), ADD_LENGTH


@pytest.mark.parametrize("bug", BUGS, ids=name_of)
def test_the_bug_is_caught_shrinks_and_has_its_name(bug: Property) -> None:
    length, name = BUGS[bug]
    assert len(steps(counterexample(bug))) == length
    assert f"not strict serializable: {name}" in str(check(bug).reason)
