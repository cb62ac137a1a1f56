"""A buggy variant of Raft's leadership transfer."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode, TimeoutNow, elections
from properties.raft.safety import single_leader_per_term
from properties.raft.transfer import late_orders
from properties.support.sizes import slow


class LeadsByDecree(RaftNode):
    """Becomes the leader on `TimeoutNow` without collecting any votes."""

    def take_over(self, host: Host, sender: str, order: TimeoutNow) -> None:
        if order.term == self.current_term:
            elections.start_election(self, host)
            elections.become_leader(self, host)


two_successors_lead = slow(must_break(single_leader_per_term.over(late_orders, kind=LeadsByDecree)))
