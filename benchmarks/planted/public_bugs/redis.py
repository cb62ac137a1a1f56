"""Redis replication with partial resynchronization (PSYNC2), snapshots, and one Sentinel.

A replication ID and an offset name a state of the data. A promoted replica remembers its previous
ID, so that others can continue from its backlog. A master has no backlog until a replica connects,
and its offset stands still until then. Replication is asynchronous, so a failover may lose writes.

Source of the bug: case 1 of redis/redis issue 4316.
"""

from happysim import Faults, Node, World, action, always, durable, message, on, ordered

NAMES = ("a", "b", "c")


@message
class Snapshot:
    history: str
    offset: int
    data: tuple[str, ...]


@message
class Psync:
    link: str
    history: str
    offset: int


@message
class FullResync:
    link: str
    snapshot: Snapshot


@message
class Continue:
    link: str
    history: str
    writes: tuple[str, ...]


@message
class Feed:
    link: str
    writes: tuple[str, ...]


@message
class Info:
    pass


@message
class Role:
    master: str


@message
class ReplicaOf:
    master: str


class Instance(Node):
    master: str = durable("a")
    saved: Snapshot | None = durable(None)
    ids: int = durable(0)
    data: tuple[str, ...] = ()
    history: str = ""
    offset: int = 0
    previous: tuple[str, int] = ("", -1)
    backlog: tuple[str, ...] | None = None
    links: dict[str, str] = {}
    link: str = ""
    is_synced: bool = False

    def on_start(self, host):
        self.history = self.new_id()
        if self.saved:
            self.data = self.saved.data
            if self.resumes_history():
                self.history, self.offset = self.saved.history, self.saved.offset
        self.take_role(host)

    def resumes_history(self):
        return not self.is_master()

    def new_id(self):
        self.ids += 1
        return f"{self.name}{self.ids}"

    def is_master(self):
        return self.master == self.name

    def snapshot(self):
        return Snapshot(self.history, self.offset, self.data)

    def take_role(self, host):
        self.links, self.link, self.is_synced = {}, "", False
        if self.is_master():
            host.cancel_timer("timeout")
            host.set_timer("ping")
        else:
            host.cancel_timer("ping")
            self.connect(host)

    def apply(self, writes):
        self.data += writes
        if self.backlog is not None:
            self.backlog += writes
            self.offset += len(writes)

    def feed(self, host, writes):
        self.apply(writes)
        for replica, link in self.links.items():
            host.send(replica, Feed(link, writes))

    @action(when=lambda self: self.is_master())
    def write(self, host):
        self.feed(host, (self.new_id(),))

    @action(when=lambda self: self.saved != self.snapshot())
    def save(self, host):
        self.saved = self.snapshot()

    @on.timer("ping")
    def ping(self, host):
        self.feed(host, ())
        host.set_timer("ping")

    @on.timer("timeout")
    def connect(self, host):
        self.link, self.is_synced = self.new_id(), False
        host.send(self.master, Psync(self.link, self.history, self.offset))
        host.set_timer("timeout")

    @on(Psync)
    def psync(self, host, sender, m):
        if not self.is_master():
            return
        self.links[sender] = m.link
        shared = dict([self.previous, (self.history, self.offset)]).get(m.history, -1)
        missing = self.offset - m.offset
        if self.backlog is None:
            self.history, self.previous, self.backlog = self.new_id(), ("", -1), ()
        elif m.offset <= shared and missing <= len(self.backlog):
            host.reply(Continue(m.link, self.history, self.backlog[len(self.backlog) - missing :]))
            return
        host.reply(FullResync(m.link, self.snapshot()))

    @on(FullResync)
    def full_resync(self, host, sender, m):
        if m.link == self.link:
            self.history, self.offset = m.snapshot.history, m.snapshot.offset
            self.data, self.previous, self.backlog = m.snapshot.data, ("", -1), ()
            self.is_synced = True
            host.set_timer("timeout")

    @on(Continue)
    def resume(self, host, sender, m):
        if m.link == self.link:
            if m.history != self.history:
                self.previous, self.history = (self.history, self.offset), m.history
            self.backlog, self.is_synced = self.backlog or (), True
            self.fed(host, sender, m)

    @on(Feed)
    def fed(self, host, sender, m):
        if m.link == self.link and self.is_synced:
            self.apply(m.writes)
            host.set_timer("timeout")

    @on(Info)
    def info(self, host, sender, m):
        host.reply(Role(self.master))

    @on(ReplicaOf)
    def replica_of(self, host, sender, m):
        if m.master != self.master:
            self.master = m.master
            if self.is_master():
                self.previous, self.history = (self.history, self.offset), self.new_id()
            self.take_role(host)
        host.reply(Role(self.master))


class MasterResumesHistory(Instance):
    """Restarts as a master with the ID and offset of its snapshot, which its writes then keep."""

    def resumes_history(self):
        return True


class Sentinel(Node):
    master: str = "a"
    is_failing_over: bool = False
    candidate: str | None = None

    def on_start(self, host):
        host.set_timer("poll")
        host.set_timer("down")

    @on.timer("poll")
    def poll(self, host):
        host.broadcast(Info(), to=NAMES)
        host.set_timer("poll")

    @on.timer("down")
    def fail_over(self, host):
        self.is_failing_over, self.candidate = True, None
        host.set_timer("down")
        self.poll(host)

    @on(Role)
    def role(self, host, sender, m):
        if not self.is_failing_over:
            if m.master != self.master:
                host.reply(ReplicaOf(self.master))
            elif sender == self.master:
                host.set_timer("down")
        elif not self.candidate and sender != self.master:
            self.candidate = sender
            host.reply(ReplicaOf(sender))
        elif sender == self.candidate == m.master:
            self.master, self.is_failing_over, self.candidate = sender, False, None
            host.broadcast(ReplicaOf(sender), to=[name for name in NAMES if name != sender])
            host.set_timer("down")


def group(instance=Instance):
    nodes = *map(instance, NAMES), Sentinel("sentinel")
    return World.of(*nodes, network=ordered(), faults=Faults(crashes=1, crashable=NAMES))


@always(group)
def replicas_have_a_prefix_of_their_master(world):
    for replica in world.nodes(Instance):
        master = world[replica.master]
        if replica.is_synced and master.links.get(replica.name) == replica.link:
            assert replica.data == master.data[: len(replica.data)]


CORRECT = replicas_have_a_prefix_of_their_master
BUGS = {"master_resumes_history": CORRECT.over(group, instance=MasterResumesHistory)}
