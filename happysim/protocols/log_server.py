"""Code shared by the Raft and Multi-Paxos servers.

**Source**, **Assumes**, **Deviates**: see the `server.py` of each.
"""

from __future__ import annotations

from happysim.protocols.cluster import check_peers, check_timeouts
from happysim.protocols.machine import Machine, check_machine
from happysim.protocols.roll_call import CallsTheRoll, check_roll_call
from happysim.protocols.status import ServerStatus


class LogServer(CallsTheRoll):
    """A mixin that checks the common settings of Raft and Multi-Paxos, and reports their status.

    Each server class declares these fields itself, because their order is that of its arguments.
    """

    machine: Machine
    peers: tuple[str, ...] | None
    election_seconds: tuple[float, float]
    heartbeat_seconds: float | None
    leader: str | None

    def _check_common_settings(self) -> None:
        check_roll_call(self.name, self.roll_call)
        check_peers(self.name, self.peers)
        check_machine(self.name, self.machine)
        check_timeouts(self.name, self.heartbeat_seconds, self.election_seconds, "election_seconds")

    def status(self) -> ServerStatus:
        """Return the leader and the live servers, as far as this server knows."""
        return ServerStatus(self.leader, self.found_alive())
