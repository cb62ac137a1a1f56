"""Buggy variants of multi-leader replication that act on late messages or stale state."""

from __future__ import annotations

from typing import Any

from happysim import Host, MultiLeaderNode
from properties.multi_leader.regressions import no_step_ends_anti_entropy_early
from properties.support.variants import breaks


class TakesAnyEqual(MultiLeaderNode):
    """Trusts a peer's reply that their Merkle roots are equal, even after a newer write."""

    def rest(self, host: Host, sender: str, answer: Any) -> None:
        self.trust(host, sender)


anti_entropy_ends_early = breaks(no_step_ends_anti_entropy_early, kind=TakesAnyEqual)
