"""Each buggy lock service is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.lock.bugs import single_server as lock
from tests.quality.bugs import ADD_LENGTH, counterexample, listed, name_of, steps

# The most deliveries and timers that each counterexample may have.
STEPS = {
    lock.a_lock_is_held_without_a_timer: 1,
    lock.a_waiter_starves: 2,  # both requests arrive, and the holder dies
    lock.an_inner_release_frees_the_outer_hold: 4,  # two requests, a grant, a release
    lock.an_old_release_frees_the_next_holders_lock: 8,
    lock.a_released_hold_is_renewed_forever: 4,  # two requests, a round, and one again
    lock.a_waiter_gets_a_partial_lease: 1,
    # Each worker gets a grant, with two rounds in between, and the writes arrive out of order.
    lock.a_stale_write_is_accepted: 8,
    lock.the_newest_token_is_forgotten: 3,
    lock.two_clients_hold_under_one_token: 4,  # two requests, two grants, a restart between
    lock.tokens_are_repeated_after_a_restart: 1,
    lock.an_unsynced_token_is_lost: 1,
}


def test_every_bug_has_a_length() -> None:
    assert listed(lock) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize("bug", STEPS, ids=name_of)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
