"""The steps of which an opening consists. All times are in timeouts.

No step checks anything, because the suite's invariants do. So if a server never does what a step
waits for, or a guess at the leader is wrong, the run is still a valid one.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import product

from happysim.sim.faults import Fault
from happysim.sim.faults.node import Pause
from happysim.suites.implementations.openings.allowed_faults import AllowedFaults, Forbidden
from happysim.suites.implementations.openings.cluster import MOMENT, Cluster, Role
from happysim.suites.implementations.openings.service import WRITERS

# How long a cluster may take to come up.
_START_MAX = 70
# How long a server may take to start an election, unless it needs a request or a pre-vote for that.
_CAMPAIGN_MAX = 3
# Long enough for a heartbeat, and too short for an election.
HEARTBEAT = 0.4


class NoSuccessor(Exception):
    """No follower has taken over, so the rest of the opening has no point."""


class Step:
    """The base class of the steps."""

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        """Return its faults, for `servers` in the order of their roles. Raises `Forbidden`."""
        return []

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        """Take the step, which has these `faults`."""
        cluster.begin(faults)


# -- waiting -------------------------------------------------------------------------------------


class AwaitCluster(Step):
    """Wait until all servers have joined, and one leads and has written. It becomes `OLD`."""

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        servers = cluster[Role.ALL]
        leader = _elect(cluster, servers, _START_MAX)

        def have_joined() -> bool:
            return len({source for source, _ in cluster.traffic("delivered")}) == len(servers)

        cluster.start_time = cluster.now
        if cluster.spec.has_leads and len(servers) > 1:
            cluster.wait(cluster.patience, have_joined)
            cluster.wait(HEARTBEAT)
            if cluster.service.writers:
                cluster.write(servers, cluster.patience)
            leader = _elect(cluster, servers, cluster.patience)
        cluster.assign(Role.OLD, leader or servers[0])
        cluster.wait(MOMENT * (1 + cluster.random.unit()))


@dataclass(frozen=True)
class AwaitLeader(Step):
    """Wait until one of the servers `among` leads.

    One of the `FOLLOWERS` becomes `NEW`, and one of `ALL` becomes `OLD`.
    """

    among: Role
    patience: float | None = None

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        began = cluster.now
        leader = _elect(cluster, cluster[self.among], self.patience or cluster.patience)
        if leader and self.among in (Role.FOLLOWERS, Role.ALL):
            cluster.assign(self.among, leader)
            cluster.election_time = cluster.now - began
        elif self.among is Role.FOLLOWERS and cluster.spec.has_leads:
            raise NoSuccessor


def _elect(cluster: Cluster, among: list[str], patience: float) -> str | None:
    """Return the first of `among` to lead within `patience`, or else to succeed with a write."""
    has_writers = bool(cluster.service.writers)
    if cluster.spec.has_leads:
        unasked = min(patience, _CAMPAIGN_MAX) if has_writers else patience
        if cluster.wait(unasked, lambda: cluster.leaders(among)):
            return cluster.leaders(among)[0]
        patience -= unasked
    return cluster.write(among, patience) if has_writers else None


class AwaitVotes(Step):
    """Wait for the step in which one of the `FOLLOWERS` wins an election. It becomes `NEW`.

    Without `leads=`, that is a guess: the end of their first or second round trip.
    """

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        if cluster.spec.has_leads:
            AwaitLeader(Role.FOLLOWERS).take(cluster, faults)
            return
        AwaitCampaign(Role.FOLLOWERS).take(cluster, faults)
        link = cluster[Role.REST][0], cluster[Role.NEW][0]
        replies = cluster.traffic("delivered")[link] + cluster.random.choice((1, 1, 2))
        cluster.wait(1, lambda: cluster.traffic("delivered")[link] >= replies)


@dataclass(frozen=True)
class AwaitCampaign(Step):
    """Wait until one of the servers `among` starts an election. One of `FOLLOWERS` becomes `NEW`.

    Its term shows that. Without `term=`, or in a pre-vote, it sends a message to every peer.
    """

    among: Role

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        terms = {server: cluster.term(server) for server in cluster[self.among]}

        def in_new_term() -> list[str]:
            return [server for server, term in terms.items() if cluster.term(server) != term]

        cluster.wait(_CAMPAIGN_MAX if cluster.spec.term else MOMENT, in_new_term)
        before = cluster.traffic()

        def candidates() -> list[str]:
            senders = [source for source, _ in cluster.traffic() - before]
            peers = len(cluster.servers) - 1
            return in_new_term() or [name for name in terms if senders.count(name) == peers]

        if (
            cluster.wait(_CAMPAIGN_MAX + cluster.start_time, candidates)
            and self.among is Role.FOLLOWERS
        ):
            cluster.assign(Role.NEW, candidates()[0])


class AwaitStepDown(Step):
    """Wait until `OLD` leads no more, and has heard what has happened."""

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.wait(_CAMPAIGN_MAX, lambda: not cluster.leaders(cluster[Role.OLD]))
        cluster.wait(HEARTBEAT)


class AwaitSuspicion(Step):
    """Wait for nearly as long as the last election took, so that no follower trusts its leader."""

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.wait(0.85 * cluster.election_time if cluster.spec.has_leads else HEARTBEAT)


@dataclass(frozen=True)
class Wait(Step):
    """Let so many `timeouts` pass, for messages that no accessor shows."""

    timeouts: float = MOMENT

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.wait(self.timeouts)


# -- faults --------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Links(Step):
    """Replace the faults of all links between servers. Clients still reach every server.

    Attributes:
        cut_off: The server that a partition separates from the others.
        apart: Two roles whose messages to each other are held back.
        late: Pairs of a sender and a receiver whose messages are held back.
    """

    cut_off: Role | None = None
    apart: tuple[Role, Role] | None = None
    late: Sequence[tuple[Role, Role]] = ()

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        faults = allowed.isolation(self.cut_off.among(servers)[0]) if self.cut_off else []
        both_ways = [self.apart, self.apart[::-1]] if self.apart else []
        for senders, receivers in (*both_ways, *self.late):
            links = product(senders.among(servers), receivers.among(servers))
            faults += [
                allowed.delay(source, target) for source, target in links if source != target
            ]
        return list(dict.fromkeys(faults))

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        # In this order, so that no message slips through a link that stays blocked.
        cluster.begin([fault for fault in faults if fault not in cluster.outages])
        cluster.end([fault for fault in cluster.outages if fault not in faults])
        cluster.outages = faults


class LinksIfAllowed(Links):
    """Likewise, for an opening that is also worth a run without these faults."""

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        try:
            return super().faults(allowed, servers)
        except Forbidden:
            return []


@dataclass(frozen=True)
class Restart(Step):
    """Crash the servers of `role` at once, and restart them before anyone misses them."""

    role: Role

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        return allowed.restarts(self.role.among(servers))

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.begin(faults)
        cluster.wait(MOMENT / 4)
        cluster.end(faults)
        cluster.wait(MOMENT / 4)


@dataclass(frozen=True)
class Kill(Step):
    """Crash the server of `role` for good."""

    role: Role

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        return [allowed.last_crash(self.role.among(servers)[0])]


class PauseLeader(Step):
    """Pause `OLD` until `Resume`, or for as long as the user's faults allow."""

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        return [allowed.pause(servers[0])]

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.run.nemesis.hold(faults[0], cluster.run.cluster.declared.pause_max_ns)


class Resume(Step):
    """End the pause of `OLD`."""

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.end([Pause(cluster.servers[0])])


# -- calls; an election has no clients, and skips them ---------------------------------------------


@dataclass(frozen=True)
class Write(Step):
    """Try the servers `among` until a write has succeeded. For a lock, that is a new grant."""

    among: Role
    patience: float | None = None

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        if cluster.service.writers:
            cluster.write(cluster[self.among], self.patience or cluster.patience)


@dataclass(frozen=True)
class SendWrite(Step):
    """Send a write to a server of `role`, and go on at once, or when it `is_answered`."""

    role: Role
    is_answered: bool = False

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        if not cluster.service.writers:
            return
        server = cluster[self.role][0]
        writer = cluster.call(cluster.service.writers, server)
        if self.is_answered and cluster.service.readers:
            route = cluster.run.route(server, writer.name)
            responses = route.sent
            cluster.wait(1, lambda: route.sent > responses)
        elif self.is_answered:
            cluster.wait(1, lambda: cluster.service.has_written(cluster.run.world, writer, server))


@dataclass(frozen=True)
class Read(Step):
    """Read at each server of `role`, and wait up to `patience` for each response."""

    role: Role
    patience: float = 1

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        if not cluster.service.readers:
            return
        for server in cluster[self.role]:
            reader = cluster.call(cluster.service.readers, server)
            cluster.wait(self.patience, partial(cluster.is_idle, reader))


class ReleaseLate(Step):
    """Hold the release of a lock back until its lease has ended, and another client has it."""

    def faults(self, allowed: AllowedFaults, servers: Sequence[str]) -> list[Fault]:
        return [allowed.delay(WRITERS[0], servers[0])]

    def take(self, cluster: Cluster, faults: list[Fault]) -> None:
        cluster.begin(faults)
        cluster.call(cluster.service.writers[:1], cluster.servers[0])
        cluster.write(cluster[Role.OLD], cluster.patience, releases=False)
        # Once more, because after denials it is not known when a lease has begun.
        cluster.write(cluster[Role.OLD], cluster.patience)
        cluster.end(faults)
