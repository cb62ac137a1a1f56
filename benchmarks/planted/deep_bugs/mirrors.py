"""A mirrored queue with endless publishing, whose mirrors apply the primary's operations in order.

A mirror buffers an operation that arrives early. It can also ask for a snapshot, which replaces
its queue and the operations that the snapshot covers.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, always, durable, on

MIRRORS = ("m1", "m2")


@dataclass(frozen=True)
class Job:
    number: int
    topic: str


@dataclass(frozen=True)
class Op:
    index: int
    job: Job | None  # None takes the first job.


@dataclass(frozen=True)
class Fetch:
    pass


@dataclass(frozen=True)
class Snapshot:
    index: int
    jobs: tuple[Job, ...]


def after(jobs, op):
    if op.job is None:
        return jobs[1:]
    return (*jobs, op.job)


class Primary(Node):
    jobs: tuple[Job, ...] = durable(())
    log: list[Op] = durable([])

    @action(over=("mail", "bill"))
    def publish(self, host, topic):
        self.append(host, Job(len(self.log), topic))

    @action(when=lambda self: bool(self.jobs))
    def take(self, host):
        self.append(host, None)

    def append(self, host, job):
        op = Op(len(self.log) + 1, job)
        self.log.append(op)
        self.jobs = after(self.jobs, op)
        host.broadcast(op, to=MIRRORS)

    @on(Fetch)
    def fetch(self, host, sender, request):
        host.reply(Snapshot(len(self.log), self.jobs))


class Mirror(Node):
    jobs: tuple[Job, ...] = durable(())
    applied: int = durable(0)
    early: dict[int, Op] = durable({})
    is_recovering: bool = False

    def on_start(self, host):
        self.is_recovering = bool(self.early)

    @action(when=lambda self: bool(self.early))
    def catch_up(self, host):
        host.send("p", Fetch())

    @on(Op)
    def receive(self, host, sender, op):
        if op.index > self.applied:
            self.early[op.index] = op
            self.apply()

    @on(Snapshot)
    def install(self, host, sender, snapshot):
        if self.accepts(snapshot):
            self.jobs = snapshot.jobs
            self.applied = max(self.applied, snapshot.index)
            self.early = {index: op for index, op in self.early.items() if index > self.applied}
            self.is_recovering = False
            self.apply()

    def accepts(self, snapshot):
        return snapshot.index > self.applied

    def apply(self):
        while self.applied + 1 in self.early:
            self.applied += 1
            self.jobs = after(self.jobs, self.early.pop(self.applied))


class TrustsOldSnapshot(Mirror):
    """Installs any snapshot if it has restarted with a gap, even one that it has since passed."""

    def accepts(self, snapshot):
        return self.is_recovering or super().accepts(snapshot)


def cluster(mirror=Mirror):
    return World.of(Primary("p"), *map(mirror, MIRRORS), faults=Faults(crashes=1, drops=1))


@always(cluster)
def mirrors_agree(world):
    one, other = world.nodes(Mirror)
    return one.applied != other.applied or one.jobs == other.jobs


CORRECT = mirrors_agree
BUGS = {"trusts_old_snapshot": CORRECT.over(cluster, mirror=TrustsOldSnapshot)}
