"""The buggy lock servers and stores of `single_server.py`, caught by simulation."""

from __future__ import annotations

from happysim import must_break
from properties.lock.bugs.single_server import (
    ForgetsOuterHolds,
    ForgetsTheNewestToken,
    GrantsBeforeSync,
    NeverExpires,
    RepeatsTokens,
    TakesAnyRelease,
    TrustsStaleWriters,
)
from properties.lock.simulation import (
    a_held_lock_has_its_timer_under_load,
    fencing_monotonic,
    lock_under_load,
    only_time_takes_a_lock_from_its_holder,
    the_store_is_written_in_order_of_tokens,
)
from properties.support.variants import until_caught

buggy_lock = until_caught(lock_under_load)

a_lease_has_no_end = must_break(
    a_held_lock_has_its_timer_under_load.over(buggy_lock, server=NeverExpires)
)
an_inner_release_frees_the_outer_hold = must_break(
    only_time_takes_a_lock_from_its_holder.over(buggy_lock, server=ForgetsOuterHolds)
)
a_late_release_frees_the_next_holders_lock = must_break(
    only_time_takes_a_lock_from_its_holder.over(buggy_lock, server=TakesAnyRelease)
)
a_restart_forgets_the_tokens = must_break(fencing_monotonic.over(buggy_lock, server=RepeatsTokens))
a_crash_takes_an_unsynced_token = must_break(
    fencing_monotonic.over(buggy_lock, server=GrantsBeforeSync)
)
a_stale_writer_is_trusted = must_break(
    the_store_is_written_in_order_of_tokens.over(buggy_lock, store=TrustsStaleWriters)
)
a_restarted_store_trusts_anyone = must_break(
    the_store_is_written_in_order_of_tokens.over(buggy_lock, store=ForgetsTheNewestToken)
)
