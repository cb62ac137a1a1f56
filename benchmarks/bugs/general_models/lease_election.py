"""A diskless election by majority leases as a sans-I/O class, checked by `suites.leader_election`.

A server lends its vote to one candidate at a time. A leader counts its lease from its request, and
trusts it for less than the voters do, which covers one tick and the drift of the clocks.
Each witness takes the class of the server, and returns True if two servers lead at once.
"""

import time
from dataclasses import dataclass
from functools import partial

from happysim import Timing, suites
from happysim.sans_io import connect

TICK, RENEW, TRUST, LEASE = 0.1, 0.2, 0.8, 1.0


@dataclass(frozen=True)
class Ask:
    sent: float


@dataclass(frozen=True)
class Grant:
    sent: float


class Elector:
    def __init__(self, name, peers):
        self.name, self.peers = name, peers
        self.stagger = TICK * sorted([name, *peers]).index(name)
        self.lent_to, self.lent_until = None, 0.0
        self.leads, self.leads_until, self.checked = False, 0.0, 0.0
        self.asked, self.grants = None, set()

    def start(self, now):
        """Withhold the vote for one lease, because it may have been lent before a crash."""
        self.lent_until = now + LEASE

    def lend(self, candidate, now):
        if self.lent_to != candidate and now < self.lent_until:
            return False
        self.lent_to, self.lent_until = candidate, now + LEASE
        return True

    def check_lease(self, now):
        self.checked = now
        if now >= self.leads_until:
            self.leads = False

    def tick(self, now):
        self.check_lease(now)
        if self.asked is not None and now < self.asked + RENEW:
            return []
        if not self.leads and now < self.lent_until + self.stagger:
            return []
        self.asked, self.grants = now, {self.name}
        return [(peer, Ask(now)) for peer in self.peers]

    def receive(self, sender, message, now):
        if isinstance(message, Ask):
            return self.on_ask(sender, message, now)
        return self.on_grant(sender, message, now)

    def on_ask(self, sender, ask, now):
        return [(sender, Grant(ask.sent))] if self.lend(sender, now) else []

    def on_grant(self, sender, grant, now):
        if grant.sent == self.asked and now < grant.sent + TRUST:
            self.grants.add(sender)
            if 2 * len(self.grants) > len(self.peers) + 1 and self.lend(self.name, now):
                self.leads, self.leads_until = True, grant.sent + TRUST
        return []


class VotesRightAfterRestart(Elector):
    """A restarted server votes at once, although the lease that it granted may still run.

    Modelled on https://github.com/tikv/tikv/issues/15035
    """

    def start(self, now):
        self.lent_until = now


class ChecksLeaseRarely(Elector):
    """The leader checks its lease only twice in a lease period, so it can step down too late.

    Modelled on https://github.com/sofastack/sofa-jraft/pull/34
    """

    def check_lease(self, now):
        if now >= self.checked + LEASE / 2:
            super().check_lease(now)


def suite(kind):
    server = connect(
        kind,
        start=lambda it: it.start(time.monotonic()),
        receive=lambda it, sender, message: it.receive(sender, message, time.monotonic()),
        tick=lambda it: it.tick(time.monotonic()),
        seconds=TICK,
        returns=True,
    )
    timing = Timing(latency=(0, 0.05), drift=0.01)
    return suites.leader_election(server, leads="impl.leads", exclusive=True, timing=timing)


def overlaps(kind, cut_at, cut, restart_at=None):
    """Run 60 ticks with instant messages, fail the links `cut`, and restart the server c."""

    def started(name, now):
        server = kind(name, [peer for peer in "abc" if peer != name])
        server.start(now)
        return server

    servers = {name: started(name, 0.0) for name in "abc"}
    for tick in range(1, 60):
        now = tick * TICK
        if tick == restart_at:
            servers["c"] = started("c", now)
        for name, server in servers.items():
            for to, ask in server.tick(now):
                if tick < cut_at or "".join(sorted(name + to)) not in cut:
                    for _, grant in servers[to].receive(name, ask, now):
                        server.receive(to, grant, now)
        if sum(server.leads for server in servers.values()) > 1:
            return True
    return False


def restarted_voter_elects_a_rival(kind=VotesRightAfterRestart):
    return overlaps(kind, cut_at=15, cut=["ab"], restart_at=30)


def isolated_leader_outlasts_its_lease(kind=ChecksLeaseRarely):
    return overlaps(kind, cut_at=20, cut=["ab", "ac"])


CORRECT = partial(suite, Elector)
BUGS = {
    "votes_right_after_restart": partial(suite, VotesRightAfterRestart),
    "checks_lease_rarely": partial(suite, ChecksLeaseRarely),
}
WITNESSES = {
    "votes_right_after_restart": restarted_voter_elects_a_rival,
    "checks_lease_rarely": isolated_leader_outlasts_its_lease,
}
