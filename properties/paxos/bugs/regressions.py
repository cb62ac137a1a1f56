"""Buggy variants of Paxos that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Host, PaxosNode
from properties.paxos.regressions import no_step_misleads_paxos
from properties.support.variants import breaks


class TakesAnyPromise(PaxosNode):
    """Counts a promise for an earlier attempt."""

    def take_promise(self, host: Host, sender: str, promise: Any) -> None:
        if self.promised_by:
            promise = replace(promise, ballot=self.ballot)
        super().take_promise(host, sender, promise)


an_old_promise_counts = breaks(no_step_misleads_paxos, kind=TakesAnyPromise)
