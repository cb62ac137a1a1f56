"""Buggy variants of the lock services that act on late messages or stale state."""

from __future__ import annotations

from typing import Any

from happysim import Host, LockServer
from happysim.protocols.lock import Renewed
from properties.lock import leases as lock_leases
from properties.support.variants import breaks


class OnlySaysRenewed(LockServer):
    """Confirms a renewal without renewing the lease."""

    def renew(self, host: Host, sender: str, request: Any) -> None:
        if self._lease(sender, request.lock, request.token):
            host.reply(Renewed(request.lock, request.token))
        else:
            super().renew(host, sender, request)


a_renewed_hold_ends = breaks(
    lock_leases.a_hold_lasts_just_while_it_is_renewed, kind=OnlySaysRenewed
)
