"""Buggy variants of SWIM that act on late messages or stale state."""

from __future__ import annotations

from typing import Any

from happysim import MembershipProtocol
from properties.support.variants import breaks
from properties.swim import regressions as swim_regressions


class TakesAnyAckOfItsTarget(MembershipProtocol):
    """Accepts an ack from an earlier period too."""

    def is_answered(self, ack: Any) -> bool:
        return self.probe is not None and self.probe.target == ack.member


an_old_ack_answers_a_probe = breaks(
    swim_regressions.no_step_misleads_a_member, kind=TakesAnyAckOfItsTarget
)
