"""Buggy variants of the CRDT store that act on late messages or stale state."""

from __future__ import annotations

from typing import Any

from happysim import CRDTStore, Host
from properties.crdt.regressions import no_step_ends_gossip_early
from properties.support.variants import breaks


class TakesAnyAck(CRDTStore):
    """Treats the ack of an older state as one of the latest."""

    def hear_ack(self, host: Host, sender: str, ack: Any) -> None:
        super().hear_ack(host, sender, ack)
        self.lacking = set()


gossip_ends_early = breaks(no_step_ends_gossip_early, kind=TakesAnyAck)
