"""The servers of one opening: their roles, what can be seen of them, and calls to them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from enum import Enum
from typing import Any

from happysim.content.prng import Random
from happysim.sim.adversary.steered_run import SteeredRun
from happysim.sim.faults import Fault
from happysim.sim.runtime.event_queue import NS
from happysim.suites.implementations.clients import Client
from happysim.suites.implementations.subject import Subject
from happysim.suites.names import server_names

# The timeouts of a few round trips.
MOMENT = 0.1
# The timeouts that an election or a write may take, beyond the start and two leases.
_PATIENCE = 2
# Quiet servers get the time of so many steps instead, because `timeout=` may be too short for them.
_PATIENCE_STEPS = 300
# The most timeouts for that.
_PATIENCE_MAX = 12
# The timeouts between two rounds of attempts to write, and the factor by which they grow.
_FIRST_RETRY = 0.25
_BACK_OFF = 1.3


class Role(Enum):
    """Some of the servers, by their part in an opening.

    `OLD` is the leader before the faults. `NEW` is a random follower, until one campaigns or is
    elected. `REST` is the third server, with any further ones.
    """

    OLD = 0, 1
    NEW = 1, 2
    REST = 2, None
    FOLLOWERS = 1, None
    ALL = 0, None

    def among(self, servers: Sequence[str]) -> list[str]:
        """Return those that have this role, of `servers` in the order of the roles."""
        return list(servers[slice(*self.value)])


class Cluster:
    """The servers and the clients of `subject` in `run`. All times are in timeouts.

    Attributes:
        servers: Their names, in the order of the roles.
        start_time: How long the cluster took to come up.
        election_time: How long the last election took, from the loss of the leader.
        outages: The faults of links that are in force.
    """

    def __init__(self, subject: Subject, run: SteeredRun) -> None:
        self.run = run
        self.spec = subject.spec
        self.service = subject.spec.service
        self.timeout = subject.timeout
        self.random = Random(run.seed, "opening")
        self.servers = list(server_names(subject.size))
        self.random.shuffle(self.servers)
        self.start_time = 0.0
        self.election_time = 1.0
        self.outages: list[Fault] = []

    def __getitem__(self, role: Role) -> list[str]:
        return role.among(self.servers)

    def assign(self, role: Role, server: str) -> None:
        """Give `server` the first place of `role`, in exchange for its own."""
        place = role.value[0]
        self.servers[self.servers.index(server)] = self.servers[place]
        self.servers[place] = server

    @property
    def now(self) -> float:
        """The time since the start."""
        return self.run.now / NS / self.timeout

    @property
    def patience(self) -> float:
        """How long a step waits for a condition."""
        affordable = min(_PATIENCE_MAX, _PATIENCE_STEPS * max(1, self.now) / (1 + self.run.handled))
        return max(_PATIENCE, affordable) + self.start_time + 2 * self.spec.lease / self.timeout

    def wait(self, timeouts: float, until: Callable[[], object] = bool) -> bool:
        """See `SteeredRun.wait`."""
        return self.run.wait(timeouts * self.timeout, until)

    def begin(self, faults: Sequence[Fault]) -> None:
        """Inject `faults`, which last until `end` is called for them."""
        for fault in faults:
            self.run.nemesis.hold(fault, None)

    def end(self, faults: Sequence[Fault]) -> None:
        """End `faults`."""
        self.run.nemesis.end_where(faults.__contains__)

    # -- what can be seen ------------------------------------------------------------------------

    def leaders(self, among: Sequence[str]) -> list[str]:
        """Return those of the servers `among` that say that they lead."""
        return [name for name in self.spec.leaders(self.run.world) if name in among]  # type: ignore[arg-type]

    def term(self, server: str) -> Any:
        """Return the term of `server`, or None if that is not known."""
        return self.spec.term(self.run.world[server]) if self.spec.term else None

    def traffic(self, count: str = "sent") -> Counter[tuple[str, str]]:
        """Return how many messages were "sent" or "delivered", by the link between two servers."""
        counts = Counter[tuple[str, str]]()
        for route in self.run.routes():
            link = route.source, route.target.name
            if link[0] != link[1] and link[0] in self.servers and link[1] in self.servers:
                counts[link] = getattr(route, count)
        return +counts

    # -- calls -----------------------------------------------------------------------------------

    def is_idle(self, client: Client) -> bool:
        """Return whether `client` is ready for another call."""
        live: Any = self.run.processes[client.name]
        return bool(live.may_wake)

    def call(self, clients: Sequence[Client], server: str) -> Client:
        """Let the first of `clients` that is idle send its next request to `server`. Return it."""
        self.wait(self.patience, lambda: any(map(self.is_idle, clients)))
        client = next(filter(self.is_idle, clients), clients[0])
        live: Any = self.run.processes[client.name]
        self.run.wake(client.name, server_names(len(self.servers)).index(server))
        self.wait(MOMENT, lambda: live.waiting)
        return client

    def holders(self) -> list[Client]:
        """Return the clients whose next call releases a lock."""
        holds = self.service.holds
        return [
            client for client in self.service.clients if holds and holds(self.run.world, client)
        ]

    def write(self, among: Sequence[str], patience: float, releases: bool = True) -> str | None:
        """Try the servers `among` until a write succeeds, and return the one that seems to lead.

        Return None if none has within `patience`. If it `releases`, a lock is freed first.
        """
        deadline = self.now + patience
        pause = _FIRST_RETRY
        while self.now < deadline:
            for server in self.leaders(among) or among:
                before = self.traffic()
                if self._try_write(server, releases):
                    return (self.leaders(among) or [self._busiest([server, *among], before)])[0]
            self.wait(pause)
            pause *= _BACK_OFF
        return None

    def _busiest(self, servers: Sequence[str], before: Counter[tuple[str, str]]) -> str:
        """Return the first of the `servers` that has sent the most since the traffic `before`."""
        sent = Counter(source for source, _ in (self.traffic() - before).elements())
        return max(servers, key=sent.__getitem__)

    def _try_write(self, server: str, releases: bool) -> bool:
        if releases:
            for holder in self.holders():
                self._await_response(self.call([holder], server))
        holders = self.holders()
        writers = [client for client in self.service.writers if client not in holders]
        if not writers:
            return False
        writer = self.call(writers, server)
        if not self.service.readers:  # The servers show a success, and responses do not matter.
            return self.wait(1, lambda: self.service.has_written(self.run.world, writer, server))
        self._await_response(writer)
        return self.service.has_written(self.run.world, writer, server)

    def _await_response(self, client: Client) -> None:
        self.wait(self.patience, lambda: self.is_idle(client))
