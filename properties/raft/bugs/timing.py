"""The buggy leases of Raft, found under a `Timing` from the initial state."""

from __future__ import annotations

from functools import wraps
from typing import Any

from happysim import RaftNode, World, bounded
from properties.raft.bugs.leases import ForgetsThatClocksDrift
from properties.raft.bugs.simulation import HoldsItsLeaseTooLong
from properties.raft.timing import lease_reads_are_linearizable, leases
from properties.support.sizes import slow
from properties.support.variants import breaks

pytestmark = slow


class HasNoMargin(RaftNode):
    """Holds its lease for the whole shortest election timeout, by its clock."""

    def lease_seconds(self) -> float:
        return self.election_seconds[0]


@bounded(max_worlds=200_000, unknown_passes=True)
@wraps(leases)
def _longer(**arguments: Any) -> World:
    return leases(**arguments)


_linearizable = lease_reads_are_linearizable.over(_longer)

a_lease_is_too_long = breaks(_linearizable, kind=HoldsItsLeaseTooLong)

a_timer_has_no_margin = breaks(_linearizable, kind=ForgetsThatClocksDrift, lease_reads=False)
a_clock_has_no_margin = breaks(_linearizable, kind=HasNoMargin)
