"""Leader leases and leadership transfer in raft-rs, with TiKV's durations. Timers only.

Source: https://github.com/tikv/raft-rs/issues/234

A leader suspends its lease while it transfers leadership, and aborts the transfer after an election
timeout. Its TimeoutNow may still be in flight, and starts an election that overrides the followers'
loyalty. The fix is one of the two that the report proposes: an abort starts a new election.

Why the fix is safe: a lease ends 9 s after a heartbeat was sent, and the follower that acknowledged
it is loyal for 10 s after receiving it, which covers the drift. The first leader of a later term
needs that follower or the leaseholder, which loses its lease if it votes. Only a transfer by the
leaseholder overrides the loyalty, and after one it never uses a lease of that term again.
"""

from benchmarks.planted.timed_bugs.election import NAMES, Server, leaders, others
from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Timing, World, action, always, message, on
from happysim.faults import Clog, Partition

BUG = "aborted_transfer_resumes_lease"
HEARTBEAT, ELECTION, LEASE = 2.0, 10.0, 9.0


@message
class TimeoutNow:
    term: int


class Peer(Server):
    # Rounds of heartbeats: the last that was sent, that was acknowledged, and whose lease ended.
    sent: int = 0
    acknowledged: int = 0
    expired: int = 0
    transferee: str | None = None

    def has_lease(self):
        return self.acknowledged > self.expired and self.transferee is None

    def stamp(self, host):
        self.sent += 1
        host.set_timer("lease", self.sent, seconds=LEASE)
        return self.sent

    def on_acknowledged(self, stamp):
        self.acknowledged = max(self.acknowledged, stamp)

    @on.timer("lease")
    def expire(self, host, stamp):
        self.expired = max(self.expired, stamp)

    def on_deposed(self, host):
        self.acknowledged, self.transferee = 0, None
        host.cancel_timer("abort")

    @action(when=lambda self: self.has_lease())
    def transfer(self, host):
        self.transferee = host.choose(host.peers)
        host.send(self.transferee, TimeoutNow(self.term))
        host.set_timer("abort", seconds=ELECTION)

    @on(TimeoutNow)
    def take_over(self, host, sender, msg):
        if msg.term == self.term:
            self.campaign(host, is_transfer=True)

    @on.timer("abort")
    def abort(self, host):
        if self.buggy:
            self.transferee = None
        else:
            self.campaign(host, is_transfer=False)


def cluster(buggy=False):
    peers = [Peer(name, HEARTBEAT, ELECTION, buggy) for name in NAMES]
    return World.of(*peers, faults=Faults(crashes=1, partitions=2), timing=Timing(drift=0.01))


@always(cluster)
def one_lease(world):
    holders = [name for name in NAMES if world[name].has_lease()]
    return len(holders) <= 1 or f"{' and '.join(holders)} both serve reads under a lease"


CORRECT = one_lease


def witness(prop, seed):
    """Delay the TimeoutNow until the abort, and then isolate the old leader."""
    run = simulation_of(prop, seed)
    run.run_until(lambda world: any(world[name].has_lease() for name in NAMES), within=60)
    (leader,) = leaders(run.world)
    release = Clog(leader, others(leader)[0]).begin(run)
    run.run_until(lambda world: world[leader].transferee is not None, within=60)
    run.run_until(lambda world: world[leader].transferee is None, within=60)
    Partition(others(leader), [leader], one_way=True).begin(run)
    release()
    return run.run(30)
