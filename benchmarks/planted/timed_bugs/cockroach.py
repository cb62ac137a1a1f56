"""CockroachDB's expiration-based range leases and their transfer. Handlers read the clock.

Sources: https://github.com/cockroachdb/cockroach/issues/7996, and the fix in
https://github.com/cockroachdb/cockroach/pull/10420

A replica stops using its lease once it proposes a transfer, but kept that promise only in memory.
After a quick restart it used the rest of the lease. The fix uses no lease from before a restart.
Here one node stands for the range's Raft log, and leases are ordered by number, not by timestamp.

Why the fix is safe: the log replaces a lease only if the proposal names it. An extension never
shortens a lease. A holder that proposes a transfer does not use that lease again, even after a
crash. Any other replica waits for the expiration on its own clock, and the holder stops the maximum
clock offset before it.
"""

from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, action, durable, message, on, step_always
from happysim.faults import Crash, Partition

BUG = "restart_forgets_transfer"
NAMES = ("n1", "n2", "n3")
DURATION, RENEWAL, MAX_OFFSET, REQUEST_EVERY = 9.0, 4.5, 0.5, (0.5, 2.0)


@message
class Lease:
    number: int
    holder: str | None
    expiration: float


NO_LEASE = Lease(0, None, 0.0)


class Log(Node):
    lease: Lease = durable(NO_LEASE)

    @on(Lease)
    def propose(self, host, sender, msg):
        if msg.number == self.lease.number + 1:
            self.lease = msg
            host.broadcast(msg, to=NAMES)
        else:
            host.reply(self.lease)


class Replica(Node):
    buggy: bool
    lease: Lease = durable(NO_LEASE)
    proscribed: int = 0  # Leases up to this number must not be used.
    served: int = durable(0)
    served_under: int = durable(0)

    def on_start(self, host):
        if not self.buggy:
            self.proscribed = self.lease.number
        host.set_timer("request", seconds=REQUEST_EVERY)

    def is_holder(self):
        return self.lease.holder == self.name and self.lease.number > self.proscribed

    @on.timer("request")
    def serve(self, host):
        """Handle a client's request, which also acquires or extends the lease if necessary."""
        host.set_timer("request", seconds=REQUEST_EVERY)
        left = self.lease.expiration - host.now_seconds
        if self.is_holder() and left > MAX_OFFSET:
            self.served, self.served_under = self.served + 1, self.lease.number
        is_own = self.lease.holder == host.name
        if left < 0 or (is_own and (left < RENEWAL or not self.is_holder())):
            self.propose(host, host.name)

    def propose(self, host, holder):
        expiration = max(self.lease.expiration, host.now_seconds + DURATION)
        host.send("log", Lease(self.lease.number + 1, holder, expiration))

    @action(when=lambda self: self.is_holder())
    def transfer(self, host):
        self.proscribed = self.lease.number
        self.propose(host, host.choose(host.peers))

    @on(Lease)
    def apply(self, host, sender, msg):
        if msg.number > self.lease.number:
            self.lease = msg


def cluster(buggy=False):
    return World.of(
        Log("log"),
        *(Replica(name, buggy) for name in NAMES),
        faults=Faults(crashes=1, partitions=1, crashable=NAMES),
        timing=Timing(offset=(0, MAX_OFFSET)),
    )


@step_always(cluster)
def reads_are_current(before, after):
    for name in NAMES:
        if after[name].served > before[name].served:
            for other in NAMES:
                if after[other].served_under > after[name].served_under and other != name:
                    return f"{name} serves under an older lease than {other} has used"
    return True


CORRECT = reads_are_current


def witness(prop, seed):
    """Isolate a replica once its transfer is in the log, and restart it."""
    run = simulation_of(prop, seed)
    run.run_until(lambda world: world["log"].lease.number == 1, within=10)
    holder = run.world["log"].lease.holder
    run.run_until(lambda world: world["log"].lease.number == 2, within=10)
    Partition([holder], ["log"]).begin(run)
    Crash(holder).begin(run)()
    return run.run(20)
