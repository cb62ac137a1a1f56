"""The settings and state of a chain server, and queries on that state.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.commands import Rejected, attempt
from happysim.model.host import Host
from happysim.model.node import Node, durable
from happysim.model.script import Operation
from happysim.protocols import sessions
from happysim.protocols.chain.messages import (
    Chain,
    Entry,
    Forward,
    Reads,
    Session,
)
from happysim.protocols.cluster import option
from happysim.protocols.machine import Journal, KeyedMachine, apply_command
from happysim.protocols.session_expiry import with_session
from happysim.protocols.status import ServerStatus, TellsStatus

UNKNOWN = -1


class ChainState(Node, TellsStatus):
    """The settings and the fields of a `ChainServer`."""

    happysim_fields_of = "ChainServer"

    chain: Chain = durable()
    reads: Reads = Reads.TAIL
    machine: KeyedMachine = Journal()
    master: str = "master"
    resend_seconds: float = 0.5

    # `last` is the latest update on this server, and `stable` the latest that the tail is known to
    # have. Each comes with the state after it. `sent` has the updates in between.
    last: int = durable(default=0)
    state: Any = durable(default=None)
    stable: int = durable(default=0)
    stable_state: Any = durable(default=None)
    sent: list[Entry] = durable(default=[])
    sessions: dict[str, Session] = durable(factory=dict)
    joined: int = durable(default=0)  # the epoch of the last join that it completed
    life: int = durable(default=0)  # incremented on each start

    is_sure: bool = True  # false after a restart, until the master confirms the chain
    acked: int = UNKNOWN  # the successor's latest update
    asking: dict[Operation, Any] = {}  # queries that wait for the tail
    is_resending: bool = False  # whether the resend timer is set

    has_leases: bool = durable(default=False)  # whether queries need a lease
    lease_until: int | None = None  # by this server's clock
    silent_since: int | None = None  # when the successor stopped responding

    def __post_init__(self) -> None:
        self.reads = option(self.name, "reads", Reads, self.reads)
        if self.state is None:
            self.state = self.stable_state = self.machine.initial

    @property
    def is_head(self) -> bool:
        """Whether this server is the head."""
        return self.chain.head == self.name

    @property
    def is_tail(self) -> bool:
        """Whether this server is the tail."""
        return self.chain.tail == self.name

    @property
    def may_answer(self) -> bool:
        """Whether this server may serve reads, leases aside.

        It needs the full state and, after a restart, the master's confirmation of the chain.
        """
        return self.is_full and self.is_sure

    @property
    def is_full(self) -> bool:
        """Whether this server is in the chain and has the full state."""
        is_joined = self.chain.since(self.name) in (0, self.joined)
        return self.name in self.chain.servers and is_joined

    def status(self) -> ServerStatus:
        """Return the head and the servers of the chain, as far as this server knows."""
        return ServerStatus(self.chain.head, self.chain.servers)

    def has_lease(self, host: Host) -> bool:
        """Return whether this server has a valid lease, or needs none."""
        if not self.has_leases:
            return True
        return self.lease_until is not None and host.now < self.lease_until

    def apply(self, entry: Entry) -> None:
        """Apply `entry`, the next update."""
        self.state, result = apply_command(self.machine, self.state, entry.command)
        session = sessions.session_of(entry.operation, entry.number, result)
        self.sessions = with_session(self.sessions, entry.operation.client, session)
        self.last = entry.number
        self.sent.append(entry)

    def next_of(self, request: Forward) -> tuple[Entry, ...]:
        """Return the updates of `request` that this server lacks, or () if there is a gap."""
        if request.previous > self.last:
            return ()
        return tuple(entry for entry in request.entries if entry.number > self.last)

    def is_from(self, sender: str, neighbour: str | None, epoch: int) -> bool:
        """Return whether `sender` is `neighbour`, and `epoch` is the current epoch."""
        return sender == neighbour and epoch == self.chain.epoch

    def is_dirty(self, command: Any) -> bool:
        """Return whether the key of `command` has an uncommitted version here (CRAQ)."""
        key = self._key(command)
        changed = (self._key(each.command) for each in self.sent)
        return any(other == key or None in (other, key) for other in changed)

    def _key(self, command: Any) -> Any:
        key = attempt(self.machine.key, command)
        return None if isinstance(key, Rejected) else key

    def state_at(self, number: int) -> Any:
        """Return the state after update `number`, or the committed state if that is newer."""
        state = self.stable_state
        for entry in self.sent:
            if entry.number <= number:
                state, _ = apply_command(self.machine, state, entry.command)
        return state
