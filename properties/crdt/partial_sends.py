"""The invariants of the CRDT store, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.crdt import safety as crdt
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

store_restart = slow(with_partial_sends(crdt.a_call_times_out, __name__, "store_restart"))
stores_agree = crdt.converges_after_a_restart.over(store_restart)
