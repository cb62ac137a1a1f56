"""TiKV's local reads at a leader, with its default durations. Handlers read the clock.

Source: https://github.com/tikv/tikv/issues/964

A leader served reads as long as CheckQuorum had not deposed it. That check counts ticks, so it is
late if the Raft thread blocks, and even without a pause it can take two election timeouts. The fix
compares the monotonic clock with the end of a lease, which starts when a request is sent (discussed
in https://github.com/tikv/tikv/pull/1301).

Why the fix is safe: a read needs an acknowledged heartbeat that was sent less than 9 s ago, by a
clock that runs during a pause. The follower that acknowledged it is loyal for 10 s after receiving
it, which covers the drift, and a pause or a restart only prolongs that. A leader of a later term
needs that follower or the reader, which loses its lease if it votes.
"""

from benchmarks.planted.timed_bugs.election import NAMES, Server, leaders
from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, durable, message, on, step_always
from happysim.faults import Partition, Pause

BUG = "lease_counts_ticks"
HEARTBEAT, ELECTION, LEASE, THINK = 2.0, 10.0, 9.0, (1.0, 3.0)


@message
class Get: ...


@message
class Result:
    is_served: bool


class Store(Server):
    lease_end: float | None = None
    reads: int = durable(0)

    def stamp(self, host):
        return 0 if self.buggy else host.now_seconds

    def on_acknowledged(self, stamp):
        self.lease_end = max(self.lease_end or 0, stamp + LEASE)

    def on_deposed(self, host):
        self.lease_end = None

    @on(Get)
    def read(self, host, sender, msg):
        is_served = self.lease_end is not None and (self.buggy or host.now_seconds < self.lease_end)
        self.reads += is_served
        host.reply(Result(is_served))


class Client(Node):
    """Reads from one store, and moves to the next after an error or a timeout."""

    store: int = 0
    is_served: bool = True

    def on_start(self, host):
        host.set_timer("get", seconds=THINK)

    @on.timer("get")
    def get(self, host):
        if not self.is_served:
            self.store = (self.store + 1) % len(NAMES)
        self.is_served = False
        host.send(NAMES[self.store], Get())
        host.set_timer("get", seconds=THINK)

    @on(Result)
    def receive(self, host, sender, msg):
        if sender == NAMES[self.store]:
            self.is_served = msg.is_served


def cluster(buggy=False):
    return World.of(
        *(Store(name, HEARTBEAT, ELECTION, buggy) for name in NAMES),
        Client("client"),
        faults=Faults(crashes=1, partitions=1, pauses=1, pause_max=30, crashable=NAMES),
        timing=Timing(latency=(0, 0.1), drift=0.001),
    )


@step_always(cluster)
def reads_are_current(before, after):
    for name in NAMES:
        if after[name].reads > before[name].reads:
            for leader in leaders(after):
                if after[leader].term > after[name].term:
                    return f"{name} served a read after {leader} had replaced it"
    return True


CORRECT = reads_are_current


def witness(prop, seed):
    """Pause the leader, with a read in its queue, until it has a successor."""
    run = simulation_of(prop, seed)
    run.run_until(lambda world: any(world[name].reads for name in NAMES), within=60)
    (leader,) = leaders(run.world)
    Partition([leader], [name for name in NAMES if name != leader]).begin(run)
    resume = Pause(leader).begin(run)
    run.run_until(lambda world: len(leaders(world)) == 2, within=29)
    run.event_queue.at(run.now, lambda *_: resume())  # As an event, so a violation ends the run.
    return run.run(30)
