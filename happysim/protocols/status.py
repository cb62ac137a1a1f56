"""Asking a server for the current leader and the live servers.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.2 (any server can
name the leader that it knows).

**Assumes**: nothing. A response may be stale when it arrives, and servers may disagree.

**Deviates**: servers that do not monitor their peers report the live ones only with a `RollCall`.
"""

from __future__ import annotations

from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.node import on


@message
class AskStatus:
    """A script's or node's request for a `ServerStatus`. Tests can call `status()` instead."""


@message
class ServerStatus:
    """The leader and the live servers as one server sees them. A field is None if unknown.

    - `RaftNode`, `MultiPaxosNode` and `LeaderElection` report their leader. `alive` needs a
      `roll_call`.
    - `PaxosNode`, `CRDTStore` and `MultiLeaderNode` have no leader. `alive` needs a `roll_call`.
    - `LockServer` reports itself as both.
    - `PrimaryBackupServer` and `ViewService` report the primary and the members of the view.
    - `ChainServer` and `ChainMaster` report the head and the servers of the chain.
    - `MembershipProtocol` has no leader, and reports the members and monitored nodes that it
      believes to be alive.
    """

    leader: str | None
    alive: tuple[str, ...] | None = None


class TellsStatus:
    """A mixin for nodes that respond to `AskStatus` with the result of `status()`."""

    def status(self) -> ServerStatus:
        """Return the leader and the live servers, as far as this server knows."""
        raise NotImplementedError

    @on(AskStatus)
    def tell_status(self, host: Host, sender: str, question: AskStatus) -> None:
        """Respond to `AskStatus`."""
        host.reply(self.status())
