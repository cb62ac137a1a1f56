"""Primary-backup replication, with a view service that appoints the next primary.

**Source**: Alsberg and Day, *A principle for resilient sharing of distributed resources*, ICSE
1976; Lamport, Malkhi and Zhou, *Vertical Paxos and primary-backup replication*, PODC 2009.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers and the view service
crash, and restart with what they have synced. Safety does not depend on clocks, so the service may
suspect a live server. With `Mode.ASYNC`, a failover can lose acknowledged commands.

**Deviates**:

- The view service is a single node, whereas Vertical Paxos replicates its master. The view cannot
  change while it is down.
- Backups apply an entry as soon as they receive it. A deposed primary that has extra entries is
  reset by a snapshot, and their clients are redirected.
- Reads go through the log, so a deposed primary cannot serve them.

The submodule `server` gives the safety argument.
"""

from happysim.protocols.machine import Journal, Machine
from happysim.protocols.primary_backup.messages import (
    ClientRequest,
    Confirm,
    CurrentView,
    Entry,
    Here,
    Mode,
    NotPrimary,
    Place,
    Replicate,
    Retired,
    Seal,
    Sealed,
    Session,
    Settled,
    Snapshot,
    View,
    first_view,
)
from happysim.protocols.primary_backup.server import PrimaryBackupServer
from happysim.protocols.primary_backup.service import ViewService

__all__ = [
    "ClientRequest",
    "Confirm",
    "CurrentView",
    "Entry",
    "Here",
    "Journal",
    "Machine",
    "Mode",
    "NotPrimary",
    "Place",
    "PrimaryBackupServer",
    "Replicate",
    "Retired",
    "Seal",
    "Sealed",
    "Session",
    "Settled",
    "Snapshot",
    "View",
    "ViewService",
    "first_view",
]
