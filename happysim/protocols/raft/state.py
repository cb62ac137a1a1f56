"""The settings and state of a Raft server, and queries on that state.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import InitVar
from types import MappingProxyType
from typing import Any, Self

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, optional
from happysim.model.script import Operation
from happysim.model.topology import Network
from happysim.protocols.cluster import (
    nearest_quorum,
    timeout_problem,
)
from happysim.protocols.log_server import LogServer
from happysim.protocols.machine import Journal, Machine, check_same_cluster
from happysim.protocols.raft.configuration import Configuration, is_quorum
from happysim.protocols.raft.elections import Role
from happysim.protocols.raft.log import Log
from happysim.protocols.raft.messages import (
    Snapshot,
)
from happysim.protocols.raft.reads import PendingRead
from happysim.protocols.raft.transfer import Transfer
from happysim.protocols.requests import Forwarded
from happysim.protocols.roll_call import RollCall

# Cached, because looking up an enum member is slow in Python 3.11.
_LEADER = Role.LEADER

# The options that turn off the extensions of the paper's figure 2. See `RaftState.basic`.
BASIC_OPTIONS: MappingProxyType[str, Any] = MappingProxyType(
    {
        "pipeline": False,
        "pre_vote": False,
        "check_quorum": False,
        "snapshot_entries": None,
        "trailing_entries": 0,
    }
)


class RaftState(Node, LogServer):
    """The settings and the fields of a `RaftNode`, which documents them."""

    happysim_fields_of = "RaftNode"

    machine: Machine = Journal()
    peers: tuple[str, ...] | None = None
    joins: bool = False
    no_op: bool = True
    election_seconds: tuple[float, float] = (0.15, 0.3)
    heartbeat_seconds: float | None = 0.05
    pre_vote: bool = True
    check_quorum: bool = True
    max_entries: int = 64
    pipeline: bool = True
    snapshot_entries: int | None = 1_000
    trailing_entries: int = 100
    learners_first: bool = True
    joint_consensus: bool = True
    lease_reads: bool = False
    clock_drift: float = 0.01
    forward: bool = False
    patient: bool = False
    network: InitVar[Network | None] = None

    # Persistent state (figure 2).
    current_term: int = durable(default=0)
    voted_for: str | None = durable(default=None)
    log: Log = durable(factory=Log)
    snapshot: Snapshot = durable(default=Snapshot())

    # Volatile state (figure 2). `sessions` has the serial and result of each client's last command.
    # `pending` has the log index of each uncommitted operation. `hears_leader` is true if a leader
    # was heard since the election timer last fired (with `check_quorum`). `configuration` is the
    # latest in the log, at `configuration_index`, or else the initial one. `kept` has the unapplied
    # requests of a server with `patient=True`.
    role: Role = Role.FOLLOWER
    leader: str | None = None
    hears_leader: bool = False
    configuration: Configuration = Configuration()
    configuration_index: int = 0
    commit_index: int = 0
    state: Any = None
    sessions: dict[str, tuple[int, Any]] = {}
    pending: dict[Operation, int] = {}
    kept: list[Forwarded] = []

    # The state of a candidate or a leader (figure 2), and otherwise empty. `probing` has the
    # followers that rejected entries, whose logs are not known to match at next_index. `heard` has
    # those that responded in this term since the last quorum check. `round` numbers the latest
    # `Probe`, and `rounds` has the latest that each server confirmed. `leases` is true if
    # confirmations extend a lease. Times are nanoseconds on this server's clock.
    votes: set[str] = set()
    next_index: dict[str, int] = {}
    match_index: dict[str, int] = {}
    probing: set[str] = set()
    heard: set[str] = set()
    transfer: Transfer | None = None
    reads: list[PendingRead] = []
    round: int = 0
    rounds: dict[str, int] = {}
    leases: bool = False
    asked_at: dict[int, int] = {}
    lease_until: int | None = None

    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        self._check_common_settings()
        beat = self.heartbeat_seconds
        if self.lease_reads and not (self.check_quorum and beat and 0 <= self.clock_drift < 1):
            raise ProtocolError(
                f"{self.name}: lease_reads needs check_quorum and heartbeats, "
                f"and a clock_drift from 0 to 1 (it is {self.clock_drift})"
            )
        for setting, least in (
            ("max_entries", 1),
            ("snapshot_entries", 1),
            ("trailing_entries", 0),
        ):
            value = getattr(self, setting)
            if value is not None and value < least:
                raise ProtocolError(f"{self.name}: {setting}={value} must be at least {least}")
        if network is not None:
            network.join(self)

    @classmethod
    def basic(cls, name: str, **options: Any) -> Self:
        """Return a server as in figure 2 of the paper, which has far fewer states to search.

        Pre-vote, the quorum check, pipelining and snapshots are off, unless `options` turn them on.
        On a network that is not `duplicating()`, a search also needs `heartbeat_seconds=None`.
        """
        return cls(name, **(BASIC_OPTIONS | options))

    @property
    def is_leader(self) -> bool:
        """Whether this server is the leader of its term."""
        return self.role is _LEADER

    def electorates(self) -> tuple[frozenset[str], ...]:
        """Return the sets of voters, two in joint consensus. A quorum needs a majority of each."""
        return self.configuration.electorates

    def is_quorum(self, servers: Collection[str]) -> bool:
        """Return whether `servers` form a quorum."""
        return is_quorum(self.electorates(), servers)

    def rivals(self) -> list[str]:
        """Return the names of the other voters."""
        voters = frozenset[str]().union(*self.electorates())
        return sorted(voters - {self.name})

    def persist(self, host: Host) -> None:
        """Sync the persistent state before anything relies on it (figure 2)."""
        host.sync()

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return sorted(self.configuration.members - {self.name})

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Raise `ScenarioError` if the servers of one cluster have different state machines.

        A server with `joins=True` is skipped, because its cluster is not known yet.
        """
        if not self.joins:
            check_same_cluster(self, peers)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if votes cannot arrive within the election timeout, or ""."""
        needed = nearest_quorum(self.name, peers if self.peers is None else self.peers, round_trip)
        return timeout_problem(self.name, "election_seconds", self.election_seconds[1], needed)
