"""The invariants of the lock services, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.lock import safety as replicated_lock
from properties.lock import single_server as lock
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

lock_server = slow(with_partial_sends(lock.anyone_crashes_once, __name__, "lock_server"))
a_token_has_one_holder = lock.no_two_clients_hold_under_one_token.over(lock_server)
fencing_monotonic = lock.fencing_monotonic.over(lock_server)

lock_at_random = slow(
    with_partial_sends(replicated_lock.random_faults, __name__, "lock_at_random", runs=2)
)
a_replicated_lock_has_one_holder = replicated_lock.mutual_exclusion_under_random_faults.over(
    lock_at_random
)
