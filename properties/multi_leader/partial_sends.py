"""The invariants of multi-leader replication, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.multi_leader import safety as multi_leader
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

leader_restart = with_partial_sends(multi_leader.a_call_times_out, __name__, "leader_restart")
leaders_agree = slow(multi_leader.converges_after_a_restart.over(leader_restart))
