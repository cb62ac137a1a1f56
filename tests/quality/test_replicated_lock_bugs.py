"""Each buggy replicated lock is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.lock.bugs import safety as broken
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, cases, counterexample, listed, name_of, steps

# The most deliveries and timers that each counterexample may have.
STEPS = {
    broken.a_lease_never_expires: 1,
    broken.an_inner_release_frees_the_outer_hold: 5,  # two requests, two grants, a release
    # Each client gets a grant, with two rounds in between, and the writes arrive out of order.
    broken.a_stale_write_is_accepted: 8,
    broken.a_client_that_overslept_writes: 33,  # with the election, on three servers
    broken.a_new_leader_repeats_a_token: 15,  # an election and three commits on two servers
    broken.tokens_restart_after_a_failover: 16,
    broken.a_lost_release_keeps_the_lock: 1,
    broken.a_renewal_keeps_a_released_hold: 1,
    broken.servers_differ_by_their_clocks: 7,
    broken.a_lease_ends_before_its_time: 2,
    broken.a_lease_ends_with_an_old_round: 50,  # three leaders, and a dozen slots
    broken.a_waiter_is_granted_twice: 4,
    broken.a_late_comer_overtakes: 5,
    broken.an_old_release_frees_the_next_holders_lock: 8,
    broken.a_client_waits_that_has_gone: 5,
    broken.a_renewed_lock_is_taken: 40,
}
# The counterexample to an `eventually` property cannot be shortened.
ENDLESS = [broken.a_dead_holder_keeps_its_lock]


def test_every_bug_has_a_length() -> None:
    assert set(listed(broken)) == {*STEPS, *ENDLESS}, ADD_LENGTH


@pytest.mark.parametrize("bug", cases(STEPS)[:: sized(6, 1)], ids=name_of)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
