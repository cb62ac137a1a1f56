"""Primary-backup: the invariants of `safety.py`, proved from the initial state by `state_sets()`.

The view service may suspect any server, and a crash may hit any node and lose its unsynced writes.
docs/verification.md has the sizes.
"""

from __future__ import annotations

from typing import Any

from happysim import Faults, World, bounded
from happysim.proofs import state_sets
from properties.primary_backup import safety as primary_backup
from properties.primary_backup.safety import READ, X1, client, servers_and_service
from properties.support.sizes import slow

CRASH = Faults(crashes=1, unsynced_loss=True)


@slow
@bounded(by=state_sets(), within=lambda world: world["views"].epoch <= 2)
def one_view_change(**options: Any) -> World:
    """Three servers. A client writes at the first primary, and another reads at n2."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", READ))]
    return servers_and_service(3, *clients, faults=CRASH, **options)


safety = primary_backup.safety.over(one_view_change)
safety_of_semi_sync = primary_backup.safety.over(one_view_change, mode="semi-sync")

a_write_survives_its_primary = primary_backup.a_write_survives_its_primary.over(one_view_change)
a_semi_sync_write_survives = a_write_survives_its_primary.over(one_view_change, mode="semi-sync")
