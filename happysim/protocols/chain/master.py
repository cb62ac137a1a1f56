"""The master of a chain, which removes failed servers and appends recovered ones.

**Source**: van Renesse and Schneider, OSDI 2004, sections 3 and 3.2.

**Assumes**, **Deviates**: see `server.py`. The paper leaves failure detection open. Here any node
may send `Failed(server)`, and the master trusts it. With `check_seconds` the master also detects
failures itself: it removes a server that answers no ping for a whole round.

A removed server may still be up. So the master grants a lease for each ping response, which expires
before the server can be removed, and a server without a lease answers no queries (Gray and
Cheriton, *Leases*, SOSP 1989). The lease starts when the server responded, by the server's clock.
This is safe if clock rates differ by at most 10% and no clock goes back.

A search has no clock, and therefore no leases or repeated pings. It needs fail-stop servers.
"""

from __future__ import annotations

from collections.abc import Callable

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.protocols.chain.messages import (
    Alive,
    Chain,
    CurrentChain,
    Failed,
    Hello,
    Here,
    Joined,
    Lease,
    Ping,
    first_chain,
)
from happysim.protocols.cluster import timeout_problem
from happysim.protocols.links import (
    Reached,
    TryLink,
    Unreachable,
    clock_of,
    is_link_cut,
    server_to_remove,
)
from happysim.protocols.status import ServerStatus, TellsStatus

# The number of pings per round, and the length of a lease as a fraction of a round.
PINGS = 4
LEASE = 0.8


class ChainMaster(Node, TellsStatus):
    """The master of a chain, which removes failed servers and appends recovered ones.

    It trusts any `Failed(server)` message. With `check_seconds` it also detects failures itself,
    and grants leases for reads. These are safe if clock rates differ by at most 10% and clocks
    never go back. A search has no clock, and therefore no leases.

    Args:
        servers: The initial chain, head first.
        spares: Further servers that may join.
        check_seconds: The length of a round of four pings. After each round the master removes the
            servers that did not respond, or appends one that did and is outside the chain. None
            turns this off.

    Raises:
        ProtocolError: If `servers` is empty, or a server is named twice.
    """

    servers: tuple[str, ...]
    spares: tuple[str, ...] = ()
    check_seconds: float | None = None

    chain: Chain = durable(default=None)  # type: ignore[assignment]  # the newest
    heard: set[str] = set()  # the servers that have responded in this round
    apart: list[tuple[str, str]] = []  # unresolved (reporter, unreachable server) pairs
    refused: set[str] = set()  # denied new leases, and removed once the last one expires

    def __post_init__(self) -> None:
        if not isinstance(self.servers, tuple):
            raise ProtocolError(f"{self.name}: servers={self.servers!r}; give a tuple of names")
        first = first_chain(*self.servers)
        if set(self.servers) & set(self.spares):
            raise ProtocolError(f"{self.name}: spares={self.spares!r} are also in servers")
        self.chain = self.chain or first

    def on_start(self, host: Host) -> None:
        """Start the failure detector. No server is suspected until it has missed a ping."""
        self.heard = set(self.chain.servers)
        if self.check_seconds is not None:
            # Start immediately, because a server only learns from a ping that it needs a lease.
            host.set_timer("check", seconds=0.0)

    @on.timer("ping")
    def ping(self, host: Host) -> None:
        """Ping all servers, several times per round so that a lost message removes none."""
        assert self.check_seconds is not None
        host.broadcast(Ping(), to=self.everyone())
        host.set_timer("ping", seconds=self.check_seconds / PINGS)

    @on(Alive)
    def grant(self, host: Host, server: str, answer: Alive) -> None:
        """Grant a read lease to `server`, which has answered a ping.

        The lease is shorter than a round of pings, during which `server` is not removed for
        silence.
        """
        if server not in self.refused and self.check_seconds is not None:
            self.heard.add(server)
            if server in self.chain.servers:
                until = answer.at + int(self.check_seconds * LEASE * 10**9)
                host.reply(Lease(self.chain.epoch, until))

    @on.timer("check")
    def check(self, host: Host) -> None:
        """End a round of pings: remove the silent servers, or else append a recovered one."""
        failed = tuple(each for each in self.chain.servers if each not in self.heard)
        back = [each for each in self.everyone() if self.is_back(each)]
        self.heard = set()
        if failed:
            self.take_out(host, *failed)
        elif back:
            self.append(host, back[0])
        self.refused -= set(failed)
        for sender, server in self.apart:
            host.send(sender, TryLink(server))
        self.tell(host)
        if self.check_seconds is not None:
            host.set_timer("check", seconds=self.check_seconds)
            if clock_of(host) is not None:
                self.ping(host)

    def everyone(self) -> tuple[str, ...]:
        """Return all servers that are in the chain or may join it."""
        return (*self.servers, *self.spares)

    def is_back(self, server: str) -> bool:
        """Return whether `server` has recovered and can join now. Only one joins at a time."""
        is_out = server not in self.chain.servers
        is_heard = server in self.heard and not is_link_cut(self.apart, self.chain.tail, server)
        return is_out and is_heard and not self.chain.joining

    def tell(self, host: Host) -> None:
        """Broadcast the current chain, which also serves as a ping."""
        host.sync()
        host.broadcast(CurrentChain(self.chain), to=self.everyone())

    @on(Here)
    def hear(self, host: Host, server: str, answer: Here) -> None:
        """Record that `server` was recently up."""
        if server not in self.refused:
            self.heard.add(server)

    @on(Hello)
    def greet(self, host: Host, server: str, hello: Hello) -> None:
        """Send the current chain to `server`, which has restarted."""
        if server not in self.refused:
            self.heard.add(server)
        host.reply(CurrentChain(self.chain, hello.life))
        if self.check_seconds is not None and clock_of(host) is not None:
            host.reply(Ping())

    def status(self) -> ServerStatus:
        """Return the head and the servers of the chain."""
        return ServerStatus(self.chain.head, self.chain.servers)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if read leases would expire before they arrive, or else ""."""
        if self.check_seconds is None:
            return ""
        seconds = self.check_seconds * LEASE
        return timeout_problem(self.name, "check_seconds", seconds, map(round_trip, self.servers))

    # -- links between servers -------------------------------------------------------------------

    @on(Unreachable)
    def hear_complaint(self, host: Host, sender: str, complaint: Unreachable) -> None:
        """Handle a cut link: deny leases to one of its two ends, so that it gets removed."""
        server = complaint.server
        if self.chain.after(sender) == server and self.check_seconds is not None:
            self.refused.add(server_to_remove(self.apart, sender, server))
            self.apart = sorted({*self.apart, (sender, server)})

    @on(Reached)
    def hear_of_link(self, host: Host, sender: str, news: Reached) -> None:
        """Record that a link has healed, so that its two ends can be neighbours again."""
        self.apart = [each for each in self.apart if each != (sender, news.server)]

    # -- the chain -------------------------------------------------------------------------------

    @on(Failed)
    def take_report(self, host: Host, sender: str, report: Failed) -> None:
        """Remove a server that is reported as failed. It may rejoin later without its state.

        A repeated report only rebroadcasts the chain, which some server may have missed.
        """
        self.heard.discard(report.server)
        if report.server in self.chain.servers:
            self.take_out(host, report.server)
        self.tell(host)

    def take_out(self, host: Host, *failed: str) -> None:
        """Remove the `failed` servers, and link their neighbours (section 3.2).

        The chain stays unchanged if no remaining server would have the full state.
        """
        left = tuple(each for each in self.chain.servers if each not in failed)
        if any(self.is_safe(each) for each in left):
            joining = tuple(entry for entry in self.chain.joining if entry[0] in left)
            self.chain = Chain(self.chain.epoch + 1, left, joining)

    def is_safe(self, server: str) -> bool:
        """Return whether `server`, a member of the chain, is known to have the full state."""
        return not self.chain.since(server)

    def append(self, host: Host, server: str) -> None:
        """Append `server` as the new tail (section 3.2)."""
        epoch = self.chain.epoch + 1
        self.chain = Chain(epoch, (*self.chain.servers, server), ((server, epoch),))

    @on(Joined)
    def take_joined(self, host: Host, server: str, news: Joined) -> None:
        """Record that `server` has the full state. The order is unchanged, and so is the epoch."""
        if (server, news.since) in self.chain.joining:
            self.chain = Chain(self.chain.epoch, self.chain.servers)
            host.sync()
