"""A single lock server with leases as a node, checked by `suites.fenced_lock`.

The disk has a history of revisions, which is compacted in the background. The fencing token is
the revision of the grant. Each witness takes the class of the server, and returns True if the
harm occurs.
"""

from functools import partial

from happysim import Faults, Node, Script, World, call, durable, message, on, suites


@message
class Acquire:
    client: str
    serial: int


@message
class Release:
    token: int


@message
class Outcome:
    token: int | None


@message
class Record:
    revision: int
    holder: Acquire | None  # None is a tombstone


class LockServer(Node):
    history: tuple = durable(())
    compacted: int = durable(0)
    revision: int = 0
    serials: dict = {}

    def on_start(self, host):
        self.revision = self.recover_revision()
        self.resume_lease(host)
        if self.history:
            host.set_timer("compact", seconds=0.5)

    def recover_revision(self):
        return max([self.compacted, *(record.revision for record in self.history)])

    def resume_lease(self, host):
        if self.holder():
            host.set_timer("lease", seconds=2)

    def holder(self):
        return self.history[-1].holder if self.history else None

    def append(self, host, holder):
        self.revision += 1
        self.history += (Record(self.revision, holder),)
        host.sync()
        host.set_timer("compact", seconds=0.5)
        if holder:
            host.set_timer("lease", seconds=2)
        else:
            host.cancel_timer("lease")

    @on(Acquire)
    def acquire(self, host, sender, m):
        if m.serial < self.serials.get(m.client, 0):
            return host.respond(Outcome(None))
        self.serials[m.client] = m.serial
        holder = self.holder()
        if holder is None or (holder.client == m.client and holder.serial < m.serial):
            self.append(host, m)
        host.respond(Outcome(self.history[-1].revision if self.holder() == m else None))

    @on(Release)
    def release(self, host, sender, m):
        if self.holder() and self.history[-1].revision == m.token:
            self.append(host, None)
        host.respond(Outcome(None))

    @on.timer("lease")
    def expire(self, host):
        if self.holder():
            self.append(host, None)

    @on.timer("compact")
    def compact(self, host):
        self.compacted = self.revision
        host.sync()
        self.history = self.history[-1:] if self.holder() else ()
        host.sync()


class RevisionFromHistoryOnly(LockServer):
    """A restart takes the revision from the history, which compaction may have emptied.

    Modelled on https://github.com/etcd-io/etcd/pull/6633
    """

    def recover_revision(self):
        return max((record.revision for record in self.history), default=0)


class RestoredLockNeverExpires(LockServer):
    """A restart restores the holder without a timer, so the lock of a dead client stays forever.

    Modelled on the symptom in https://github.com/rustfs/rustfs/issues/5939
    """

    def resume_lease(self, host):
        pass


def request(op):
    return Acquire(op.client, op.serial) if op.kind == "acquire" else Release(op.value)


def suite(kind):
    return suites.fenced_lock(kind, request=request, token="token", nodes=1)


def play(world, steps):
    """Take each of the comma-separated `steps`, or skip it if it is not enabled."""
    for step in map(str.strip, steps.split(",")):
        enabled = [choice for choice in world.choices() if str(choice).startswith(step)]
        if enabled:
            world = world.after(enabled[0])
    return world


def client(name):
    yield call("n1", Acquire(name, 1))


def tokens(kind, between):
    """Return the tokens of two clients that never release, with the steps `between` them."""
    clients = [Script(name, client, name) for name in "ab"]
    world = World.of(kind("n1"), *clients, faults=Faults(crashes=1))
    first, second = (f"invoke {name}, deliver {name} -> n1, deliver n1 -> {name}" for name in "ab")
    world = play(world, f"{first}, {between}, {second}")
    return [world.history.of(name)[0].result.token for name in "ab"]


def token_is_granted_twice(kind=RevisionFromHistoryOnly):
    first, second = tokens(kind, "fire n1 lease, fire n1 compact, crash n1, restart n1")
    return second <= first


def lock_outlasts_all_timers(kind=RestoredLockNeverExpires):
    return tokens(kind, "crash n1, restart n1" + ", fire n1" * 10)[1] is None


CORRECT = partial(suite, LockServer)
BUGS = {
    "revision_from_history_only": partial(suite, RevisionFromHistoryOnly),
    "restored_lock_never_expires": partial(suite, RestoredLockNeverExpires),
}
WITNESSES = {
    "revision_from_history_only": token_is_granted_twice,
    "restored_lock_never_expires": lock_outlasts_all_timers,
}
