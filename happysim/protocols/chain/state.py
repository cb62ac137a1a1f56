"""What a server of a chain is made with, what it keeps, and what can be read off that.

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
from happysim.protocols.session_table import with_session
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

    # `last`: the newest update here, `stable`: the newest that the tail is known to have; with the
    # states after each. `sent`: the updates between.
    last: int = durable(default=0)
    state: Any = durable(default=None)
    stable: int = durable(default=0)
    stable_state: Any = durable(default=None)
    sent: list[Entry] = durable(default=[])
    sessions: dict[str, Session] = durable(factory=dict)
    joined: int = durable(default=0)  # as one that was added in this epoch it has got the state
    life: int = durable(default=0)  # one more with each restart

    is_sure: bool = True  # whether the chain is not one from before a crash
    acked: int = UNKNOWN  # what the successor has
    asking: dict[Operation, Any] = {}  # queries that wait for the tail
    is_resending: bool = False  # whether the resend timer is set

    has_leases: bool = durable(default=False)  # the master pings, so queries need a lease
    lease_until: int | None = None  # by the clock of this server
    silent_since: int | None = None  # the successor, though it is asked to answer

    def __post_init__(self) -> None:
        self.reads = option(self.name, "reads", Reads, self.reads)
        if self.state is None:
            self.state = self.stable_state = self.machine.initial

    @property
    def is_head(self) -> bool:
        """Whether updates enter here."""
        return self.chain.head == self.name

    @property
    def is_tail(self) -> bool:
        """Whether updates are answered here."""
        return self.chain.tail == self.name

    @property
    def may_answer(self) -> bool:
        """Whether queries may be answered from here."""
        return self.is_full and self.is_sure

    @property
    def is_full(self) -> bool:
        """Whether this server is in the chain, and has got the state if it was added to it."""
        is_joined = self.chain.since(self.name) in (0, self.joined)
        return self.name in self.chain.servers and is_joined

    def status(self) -> ServerStatus:
        """Who takes updates, and who is in the chain, as far as this server knows."""
        return ServerStatus(self.chain.head, self.chain.servers)

    def has_lease(self, host: Host) -> bool:
        """Whether the master cannot have taken this server out of the chain."""
        if not self.has_leases:
            return True
        return self.lease_until is not None and host.now < self.lease_until

    def apply(self, entry: Entry) -> None:
        """Take the next update on."""
        self.state, result = apply_command(self.machine, self.state, entry.command)
        session = sessions.session_of(entry.operation, entry.number, result)
        self.sessions = with_session(self.sessions, entry.operation.client, session)
        self.last = entry.number
        self.sent.append(entry)

    def next_of(self, request: Forward) -> tuple[Entry, ...]:
        """Those that come right behind the last one here: none where there is a gap."""
        if request.previous > self.last:
            return ()
        return tuple(entry for entry in request.entries if entry.number > self.last)

    def is_from(self, sender: str, neighbour: str | None, epoch: int) -> bool:
        """Whether a message is from that neighbour, and of this epoch."""
        return sender == neighbour and epoch == self.chain.epoch

    def is_dirty(self, command: Any) -> bool:
        """CRAQ: whether there is a version here that the tail is not known to have."""
        key = self._key(command)
        changed = (self._key(each.command) for each in self.sent)
        return any(other == key or None in (other, key) for other in changed)

    def _key(self, command: Any) -> Any:
        key = attempt(self.machine.key, command)
        return None if isinstance(key, Rejected) else key

    def state_at(self, number: int) -> Any:
        """The state after an update; after the last stable one, where that is newer."""
        state = self.stable_state
        for entry in self.sent:
            if entry.number <= number:
                state, _ = apply_command(self.machine, state, entry.command)
        return state
