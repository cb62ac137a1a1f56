"""The invariants of primary-backup, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.primary_backup import safety as primary_backup
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

failover = slow(with_partial_sends(primary_backup.failover_and_a_crash, __name__, "failover"))
primary_backup_is_safe = primary_backup.through_a_crash.over(failover)
