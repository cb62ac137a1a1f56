"""Epoch-based leases: a Raft leader serves its range only while a liveness service hears it."""

from benchmarks.planted.stuck_bugs.raft import NAMES, Server
from happysim import Faults, Node, World, eventual_synchrony, eventually_always, message, on


@message
class Probe:
    live: tuple[str, ...]


@message
class Alive: ...


class Liveness(Node):
    live: set[str] = set(NAMES)

    def on_start(self, host):
        for name in NAMES:
            host.set_timer("expiry", name, seconds=1.5)
        self.probe(host)

    @on.timer("probe")
    def probe(self, host):
        host.broadcast(Probe(tuple(sorted(self.live))), to=NAMES)
        host.set_timer("probe", seconds=0.5)

    @on(Alive)
    def alive(self, host, sender, msg):
        self.live.add(sender)
        host.set_timer("expiry", sender, seconds=1.5)

    @on.timer("expiry")
    def expire(self, host, name):
        self.live.discard(name)


class Replica(Server):
    @on(Probe)
    def probe(self, host, sender, msg):
        host.reply(Alive())
        if host.name in msg.live and self.leader not in (None, *msg.live):
            self.replace_leader(host)

    def replace_leader(self, host):
        self.campaign(host)


class WaitsForTheLeader(Replica):
    """Leaves the lease to the Raft leader, even if that is not live and so cannot acquire it.

    The leader's heartbeats still arrive, so no follower starts an election.

    Source: https://github.com/cockroachdb/cockroach/pull/87244
    """

    def replace_leader(self, host):
        pass


def one_range(kind):
    return World.of(*map(kind, NAMES), Liveness("liveness"), faults=Faults(cuts=2, mends=0))


def has_leaseholder(world):
    return any(world[name].is_working() for name in sorted(world["liveness"].live))


BUGS = {
    "leader_is_not_live": (
        eventually_always(one_range, fair=eventual_synchrony(), kind=Replica)(has_leaseholder),
        WaitsForTheLeader,
    ),
}
