"""An etcd lease across a change of leader, with etcd's default Raft durations. Timers only.

Source: https://github.com/etcd-io/etcd/pull/4778

Only the leader tracks a lease's expiry, and it renews a lease without a quorum. A new leader gave
each lease one TTL, although the old leader may go on renewing it until CheckQuorum deposes it. The
fix adds an election timeout. In this model a renewal never shortens that first period, and a
keep-alive for an expired lease grants it again.

Why the fix is safe: an old leader steps down at most two election timeouts after it last heard from
a follower, which stays loyal for one, or one election timeout after a vote if it heard no more. So
its last renewal is at most an election timeout plus one latency after a successor's election. The
client counts the TTL from its request, less a margin that exceeds the latency.
"""

from benchmarks.planted.timed_bugs.election import NAMES, Server, leaders, others
from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, durable, message, on, step_always
from happysim.faults import Partition

BUG = "new_leader_expires_lease_early"
HEARTBEAT, ELECTION, TTL, RETRY, MARGIN = 0.1, 1.0, 5.0, 0.5, 0.1


@message
class KeepAlive:
    serial: int


@message
class Renewed:
    serial: int


class Member(Server):
    periods: set[str] = set()  # The lease lives while either is running: "first" or "renewed".
    expiries: int = durable(0)

    def on_elected(self, host):
        self.periods = {"first"}
        host.set_timer("lease", "first", seconds=TTL if self.buggy else TTL + ELECTION)

    def on_deposed(self, host):
        self.periods = set()
        host.cancel_timer("lease")

    @on(KeepAlive)
    def renew(self, host, sender, msg):
        if self.role == "leader":
            self.periods.add("renewed")
            host.set_timer("lease", "renewed", seconds=TTL)
            host.reply(Renewed(msg.serial))

    @on.timer("lease")
    def expire(self, host, period):
        self.periods.remove(period)
        self.expiries += not self.periods


class Client(Node):
    member: int = 0
    # Keep-alives: the last that was sent, that was confirmed, and whose TTL has passed.
    sent: int = 0
    confirmed: int = 0
    expired: int = 0

    def on_start(self, host):
        self.keep_alive(host)

    @on.timer("keep_alive")
    def keep_alive(self, host):
        if self.confirmed < self.sent:
            self.member = (self.member + 1) % len(NAMES)
        self.sent += 1
        host.send(NAMES[self.member], KeepAlive(self.sent))
        host.set_timer("ttl", self.sent, seconds=TTL - MARGIN)
        host.set_timer("keep_alive", seconds=RETRY)

    @on(Renewed)
    def confirm(self, host, sender, msg):
        self.confirmed = max(self.confirmed, msg.serial)
        host.set_timer("keep_alive", seconds=TTL / 3)

    @on.timer("ttl")
    def expire(self, host, serial):
        self.expired = serial


def cluster(buggy=False):
    return World.of(
        *(Member(name, HEARTBEAT, ELECTION, buggy) for name in NAMES),
        Client("client"),
        faults=Faults(crashes=1, partitions=2, crashable=NAMES),
        timing=Timing(latency=(0, 0.05)),
    )


@step_always(cluster)
def lease_lasts_its_ttl(before, after):
    for name in NAMES:
        # A leader can commit the revocation unless both others have moved to a later term.
        if (
            after[name].expiries > before[name].expiries
            and any(after[other].term <= after[name].term for other in others(name))
            and after["client"].confirmed > after["client"].expired
        ):
            return f"{name} revokes the lease while the client relies on it"
    return True


CORRECT = lease_lasts_its_ttl


def witness(prop, seed):
    """Isolate the leader with the client, just after a follower has answered for the next check."""
    run = simulation_of(prop, seed)
    run.run_until(lambda world: world["client"].confirmed > 0, within=60)
    (leader,) = leaders(run.world)
    run.run_until(lambda world: not world[leader].has_quorum, within=2 * ELECTION)
    run.run_until(lambda world: world[leader].has_quorum, within=ELECTION)
    Partition([leader, "client"], others(leader)).begin(run)
    return run.run(10)
