"""The master of a chain: it takes failed servers out, and appends those that come back.

**Source**: van Renesse and Schneider, OSDI 2004, sections 3 and 3.2.

**Assumes**, **Deviates**: see `server.py`. How a failure is found is not the paper's matter:
anyone may say `Failed(server)`, and vouches for it. With `check_seconds` the master finds out by
itself: who has answered none of several pings for a whole round is taken out.

It may be up all the same. So with each answer a server gets a lease, which ends before the master
can have taken it out, and without one it answers no query (Gray and Cheriton, *Leases*, SOSP 1989).
The lease counts from when the server answered, by its own clock. It is safe where no clock runs
faster than another by a tenth, or is set back.

In a search, which has no clock, there are neither leases nor several pings: there the servers have
to be fail-stop.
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
from happysim.protocols.cluster import no_answer_in
from happysim.protocols.links import Reached, TryLink, Unreachable, are_apart, clock_of, to_blame
from happysim.protocols.status import ServerStatus, TellsStatus

# In a round, and the part of a round that a lease lasts.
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
    heard: set[str] = set()  # who has answered in this round
    apart: list[tuple[str, str]] = []  # who has complained of whom, and not reached it since
    refused: set[str] = set()  # who gets no lease any more, and is taken out when it has none

    def __post_init__(self) -> None:
        if not isinstance(self.servers, tuple):
            raise ProtocolError(f"{self.name}: servers={self.servers!r}; give a tuple of names")
        first = first_chain(*self.servers)
        if set(self.servers) & set(self.spares):
            raise ProtocolError(f"{self.name}: spares={self.spares!r} are also in servers")
        self.chain = self.chain or first

    def on_start(self, host: Host) -> None:
        """Nobody is suspected before a ping has gone unanswered."""
        self.heard = set(self.chain.servers)
        if self.check_seconds is not None:
            # At once: who never had a lease does not know that it needs one.
            host.set_timer("check", seconds=0.0)

    @on.timer("ping")
    def ping(self, host: Host) -> None:
        """One lost message, or two, are no reason to take anyone out."""
        assert self.check_seconds is not None
        host.broadcast(Ping(), to=self.everyone())
        host.set_timer("ping", seconds=self.check_seconds / PINGS)

    @on(Alive)
    def grant(self, host: Host, server: str, answer: Alive) -> None:
        """The server is not taken out for a round from now, and it answered before that."""
        if server not in self.refused and self.check_seconds is not None:
            self.heard.add(server)
            if server in self.chain.servers:
                until = answer.at + int(self.check_seconds * LEASE * 10**9)
                host.reply(Lease(self.chain.epoch, until))

    @on.timer("check")
    def check(self, host: Host) -> None:
        """Act on the answers in the last round, and begin the next."""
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
        """All servers that are, or may be, in the chain."""
        return (*self.servers, *self.spares)

    def is_back(self, server: str) -> bool:
        """Whether a server has been heard of that is not in the chain. One at a time joins."""
        is_out = server not in self.chain.servers
        is_heard = server in self.heard and not are_apart(self.apart, self.chain.tail, server)
        return is_out and is_heard and not self.chain.joining

    def tell(self, host: Host) -> None:
        """Ping everyone, with the newest chain."""
        host.sync()
        host.broadcast(CurrentChain(self.chain), to=self.everyone())

    @on(Here)
    def hear(self, host: Host, server: str, answer: Here) -> None:
        """The server is up, or was a while ago."""
        if server not in self.refused:
            self.heard.add(server)

    @on(Hello)
    def greet(self, host: Host, server: str, hello: Hello) -> None:
        """Tell a server that has restarted what it may have missed."""
        if server not in self.refused:
            self.heard.add(server)
        host.reply(CurrentChain(self.chain, hello.life))
        if self.check_seconds is not None and clock_of(host) is not None:
            host.reply(Ping())

    def status(self) -> ServerStatus:
        """Who takes updates, and who is in the chain."""
        return ServerStatus(self.chain.head, self.chain.servers)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """A lease that is over when it comes serves nobody."""
        if self.check_seconds is None:
            return ""
        seconds = self.check_seconds * LEASE
        return no_answer_in(self.name, "check_seconds", seconds, map(round_trip, self.servers))

    # -- links between servers -------------------------------------------------------------------

    @on(Unreachable)
    def hear_complaint(self, host: Host, sender: str, complaint: Unreachable) -> None:
        """One of the two has to go, though both are up. It is refused a lease, and so taken out."""
        server = complaint.server
        if self.chain.after(sender) == server and self.check_seconds is not None:
            self.refused.add(to_blame(self.apart, sender, server))
            self.apart = sorted({*self.apart, (sender, server)})

    @on(Reached)
    def hear_of_link(self, host: Host, sender: str, news: Reached) -> None:
        """The two can be neighbours again."""
        self.apart = [each for each in self.apart if each != (sender, news.server)]

    # -- the chain -------------------------------------------------------------------------------

    @on(Failed)
    def take_report(self, host: Host, sender: str, report: Failed) -> None:
        """A server has stopped. It may come back, and join, without what it had.

        Said again, it is news no more; but some server may not have heard of the chain without it.
        """
        self.heard.discard(report.server)
        if report.server in self.chain.servers:
            self.take_out(host, report.server)
        self.tell(host)

    def take_out(self, host: Host, *failed: str) -> None:
        """Section 3.2: the neighbours of a failed server become neighbours.

        The chain is kept where no server would be left that has all of the state.
        """
        left = tuple(each for each in self.chain.servers if each not in failed)
        if any(self.is_safe(each) for each in left):
            joining = tuple(entry for entry in self.chain.joining if entry[0] in left)
            self.chain = Chain(self.chain.epoch + 1, left, joining)

    def is_safe(self, server: str) -> bool:
        """Whether a server of the chain is known to have all of the state."""
        return not self.chain.since(server)

    def append(self, host: Host, server: str) -> None:
        """Section 3.2: a new server becomes the tail."""
        epoch = self.chain.epoch + 1
        self.chain = Chain(epoch, (*self.chain.servers, server), ((server, epoch),))

    @on(Joined)
    def take_joined(self, host: Host, server: str, news: Joined) -> None:
        """The state is on one server more. That is no new epoch: nobody's place changes."""
        if (server, news.since) in self.chain.joining:
            self.chain = Chain(self.chain.epoch, self.chain.servers)
            host.sync()
