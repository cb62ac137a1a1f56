"""The settings and state of a Multi-Paxos server, and its view of the cluster.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import InitVar
from typing import Any

from happysim.model.host import Host
from happysim.model.node import Node, durable, optional
from happysim.model.quorums import Quorums
from happysim.model.topology import Network
from happysim.protocols.ballot import NO_BALLOT, Ballot
from happysim.protocols.cluster import nearest_quorum, timeout_problem
from happysim.protocols.log_server import LogServer
from happysim.protocols.machine import Journal, Machine, check_same_cluster
from happysim.protocols.multi_paxos.elections import Role
from happysim.protocols.multi_paxos.messages import (
    Entry,
)
from happysim.protocols.multi_paxos.quorums import (
    Phase,
    check_intersection,
    check_names,
    quorums_of,
)
from happysim.protocols.requests import Forwarded
from happysim.protocols.roll_call import RollCall

# The election timeout stops growing after this many failed elections.
DOUBLINGS_MAX = 6


class MultiPaxosState(Node, LogServer):
    """The settings and the fields of a `MultiPaxosNode`."""

    happysim_fields_of = "MultiPaxosNode"

    machine: Machine = Journal()
    peers: tuple[str, ...] | None = None
    election_seconds: tuple[float, float] = (0.15, 0.3)
    heartbeat_seconds: float | None = 0.05
    progress_seconds: float | None = 1.0
    phase_1: Phase = None
    phase_2: Phase = None
    patient: bool = False
    network: InitVar[Network | None] = None

    # Acceptor: the promised ballot (a leader's or candidate's own), and the accepted entries by
    # slot.
    ballot: Ballot = durable(default=NO_BALLOT)
    log: list[Entry | None] = durable(default=[])

    # Learner: every slot up to `chosen` is chosen and applied. `sessions` has the serial and result
    # of each client's last command. `held` has the unapplied requests of a server with
    # `patient=True`.
    chosen: int = durable(default=0)
    state: Any = None
    sessions: dict[str, tuple[int, Any]] = {}
    held: list[Forwarded] = []

    role: Role = Role.FOLLOWER
    leader: str | None = None
    attempts: int = 0

    # Candidate: the servers that have promised, and the highest proposal reported for each slot.
    # Leader: the servers that have accepted each open slot.
    promised_by: set[str] = set()
    reported: dict[int, Entry] = {}
    accepted_by: dict[int, set[str]] = {}

    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        self._check_common_settings()
        if self.peers is not None:
            self.check_quorums((self.name, *self.peers))
        elif isinstance(self.phase_1, Quorums) and isinstance(self.phase_2, Quorums):
            self.check_meeting(self.phase_1, self.phase_2)
        if network is not None:
            network.join(self)

    @property
    def is_leader(self) -> bool:
        """Whether this server is the leader of its ballot."""
        return self.role is Role.LEADER

    # -- the cluster ---------------------------------------------------------------------------

    def others(self, host: Host) -> tuple[str, ...]:
        """Return the names of the other servers."""
        return host.peers if self.peers is None else self.peers

    def is_quorum(self, host: Host, phase: Phase, servers: Collection[str]) -> bool:
        """Return whether `servers` form a quorum under `phase`.

        `phase` is a quorum system, a quorum size, or None for majorities.
        """
        if isinstance(phase, Quorums):
            return phase.holds(servers)
        needed = (len(self.others(host)) + 1) // 2 + 1 if phase is None else phase
        return len(servers) >= needed

    def check_quorums(self, servers: tuple[str, ...]) -> None:
        """Raise `ProtocolError` unless the quorums are valid for a cluster of `servers`."""
        systems = quorums_of(self.phase_1, servers), quorums_of(self.phase_2, servers)
        check_names(self.name, systems, servers)
        self.check_meeting(*systems)

    def check_meeting(self, phase_1: Quorums, phase_2: Quorums) -> None:
        """Raise `ProtocolError` if a quorum of `phase_1` is disjoint from one of `phase_2`."""
        check_intersection(self.name, phase_1, phase_2)

    def at(self, slot: int) -> Entry | None:
        """Return the entry accepted for `slot`, or None."""
        return self.log[slot - 1] if slot <= len(self.log) else None

    def persist(self, host: Host) -> None:
        """Sync the promise and the accepted entries before any other node learns of them."""
        host.sync()

    def send(self, host: Host, to: str, sent: Any) -> None:
        """Sync, and then send the message `sent` to the server `to`."""
        self.persist(host)
        host.send(to, sent)

    def send_all(self, host: Host, sent: Any) -> None:
        """Sync, and then send the message `sent` to every other server."""
        for peer in self.others(host):
            self.send(host, peer, sent)

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return self.others(host)

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Raise `ScenarioError` if the servers of one cluster have different state machines."""
        check_same_cluster(self, peers)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if no quorum can respond within a timeout, or else ""."""
        others = peers if self.peers is None else self.peers
        for phase, setting, seconds in (
            (self.phase_2, "progress_seconds", self.progress_seconds),
            (self.phase_1, "election_seconds", self.election_seconds[1] * 2**DOUBLINGS_MAX),
        ):
            quorums = quorums_of(phase, (self.name, *others))
            needed = nearest_quorum(self.name, others, round_trip, quorums.holds)
            if seconds is not None and (
                why := timeout_problem(self.name, setting, seconds, needed)
            ):
                return why
        return ""
