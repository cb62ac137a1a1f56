"""Leader election in Kubernetes' client-go, with its default durations. Timers only.

Sources: https://github.com/kubernetes/kubernetes/issues/44887, and the fix in
https://github.com/kubernetes/kubernetes/pull/65094

A leader must stop if it cannot renew its lease within the renew deadline. That deadline was checked
only between attempts, and a request could hang for a minute. The fix interrupts the attempt.

Why the fix is safe: the answer to a leader's update arrives within 0.5 s. The leader stops a retry
period plus the renew deadline later, 12.62 s in all on a slow clock, unless another update
succeeds. A rival replaces a version only 15 s after it first saw it, 14.85 s on a fast clock, and
the API server rejects that if the version has changed.
"""

from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, always, durable, message, on
from happysim.faults import Partition

BUG = "renewal_outlasts_deadline"
NAMES = ("m1", "m2", "m3")
LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD, JITTER, REQUEST_TIMEOUT = 15.0, 10.0, 2.0, 1.2, 60.0


@message
class Request:
    serial: int
    replaces: int | None  # The version to update, or None to get the record.


@message
class Record:
    serial: int
    holder: str | None
    version: int
    is_updated: bool


class ApiServer(Node):
    holder: str | None = durable(None)
    version: int = durable(0)

    @on(Request)
    def serve(self, host, sender, msg):
        if is_updated := msg.replaces == self.version:
            self.holder, self.version = sender, self.version + 1
        host.reply(Record(msg.serial, self.holder, self.version, is_updated))


class Manager(Node):
    buggy: bool
    serial: int = durable(0)
    call: str | None = None
    observed: int = 0
    is_expired: bool = False
    is_leader: bool = False
    is_overdue: bool = False

    def on_start(self, host):
        self.attempt(host)

    @on.timer("retry")
    def attempt(self, host):
        self.request(host, "get", None)

    def request(self, host, call, replaces):
        self.call, self.serial = call, self.serial + 1
        host.send("api", Request(self.serial, replaces))
        host.set_timer("request", seconds=REQUEST_TIMEOUT if self.buggy else RENEW_DEADLINE)

    @on(Record)
    def receive(self, host, sender, msg):
        if self.call is None or msg.serial != self.serial:
            return
        if msg.version != self.observed:
            self.observed, self.is_expired = msg.version, False
            host.set_timer("lease", seconds=LEASE_DURATION)
        if self.call == "get" and (msg.holder in (None, host.name) or self.is_expired):
            self.request(host, "update", msg.version)
            return
        if msg.is_updated:
            self.is_leader, self.is_overdue = True, False
            host.set_timer("deadline", seconds=RETRY_PERIOD + RENEW_DEADLINE)
        self.end_attempt(host)

    @on.timer("request")
    def end_attempt(self, host):
        self.call = None
        host.cancel_timer("request")
        if self.is_overdue:
            self.is_leader = self.is_overdue = False
        jitter = 0 if self.is_leader else JITTER
        host.set_timer("retry", seconds=(RETRY_PERIOD, RETRY_PERIOD * (1 + jitter)))

    @on.timer("lease")
    def expire(self, host):
        self.is_expired = True

    @on.timer("deadline")
    def miss_deadline(self, host):
        self.is_overdue = True
        if self.call is None or not self.buggy:
            self.end_attempt(host)


def cluster(buggy=False):
    return World.of(
        ApiServer("api"),
        *(Manager(name, buggy) for name in NAMES),
        faults=Faults(crashes=1, partitions=2),
        timing=Timing(latency=(0, 0.5), drift=0.01),
    )


@always(cluster)
def one_leader(world):
    leaders = [name for name in NAMES if world[name].is_leader]
    return len(leaders) <= 1 or f"{' and '.join(leaders)} both run the controllers"


CORRECT = one_leader


def witness(prop, seed):
    """Cut the leader off from the API server."""
    run = simulation_of(prop, seed).run(5)
    Partition([run.world["api"].holder], ["api"]).begin(run)
    return run.run(40)
