"""An etcd server that is restored from a snapshot, and a Kubernetes informer that caches its keys.

The informer lists the keys, and then watches from the revision that it has. It lists again if that
revision is compacted. A restore takes the revision back, so new writes reuse revisions that the
informer has passed, and its cache stays wrong. The fix restores with `--bump-revision` and
`--mark-compacted`. A node cannot tell a restore from a restart, so here each restart does that.

Source of the bug: etcd-io/etcd issue 16028, and kubernetes/kubernetes issue 118501.
"""

from happysim import Faults, Node, World, action, always, durable, ghost, message, on

KEYS = ("pod", "service")


@message
class List: ...


@message
class Listed:
    revision: int
    items: tuple[tuple[str, int], ...]


@message
class Watch:
    after: int


@message
class Events:
    after: int
    events: tuple[tuple[int, str, int], ...]


@message
class Compacted:
    after: int


class Etcd(Node):
    revision: int = durable(0)
    compacted: int = durable(0)
    data: dict[str, int] = durable({})
    events: list[tuple[int, str, int]] = durable([])
    # The operator knows a bound on the revisions that were in use.
    highest: int = ghost(0)

    def on_start(self, host):
        if self.highest:
            self.revision = self.highest = self.highest + 1
            self.compact(host)

    @action
    def put(self, host):
        key = host.choose(KEYS)
        self.revision += 1
        self.highest = max(self.highest, self.revision)
        self.data[key] = self.data.get(key, 0) + 1
        self.events.append((self.revision, key, self.data[key]))
        host.sync()

    @action(when=lambda self: bool(self.events))
    def compact(self, host):
        self.compacted = self.revision
        self.events = []
        host.sync()

    @on(List)
    def list_keys(self, host, sender, m):
        host.reply(Listed(self.revision, tuple(sorted(self.data.items()))))

    @on(Watch)
    def watch(self, host, sender, m):
        if m.after < self.compacted:
            host.reply(Compacted(m.after))
        elif m.after < self.revision:
            host.reply(Events(m.after, tuple(self.events[m.after - self.compacted :])))


class ReusesRevisions(Etcd):
    def on_start(self, host):
        pass


class Informer(Node):
    revision: int | None = None
    cache: dict[str, int] = {}

    def on_start(self, host):
        self.ask(host)

    @on.timer("ask")
    def ask(self, host):
        host.send("etcd", List() if self.revision is None else Watch(self.revision))
        host.set_timer("ask", 1.0)

    @on(Listed)
    def listed(self, host, sender, m):
        if self.revision is None:
            self.revision = m.revision
            self.cache = dict(m.items)

    @on(Events)
    def changed(self, host, sender, m):
        if m.after == self.revision:
            for revision, key, value in m.events:
                self.revision = revision
                self.cache[key] = value

    @on(Compacted)
    def expired(self, host, sender, m):
        if m.after == self.revision:
            self.revision = None


def control_plane(server=Etcd):
    faults = Faults(crashes=1, restores=1, crashable=("etcd",))
    return World.of(server("etcd"), Informer("informer"), faults=faults)


@always(control_plane)
def a_current_cache_is_right(world):
    etcd = world["etcd"]
    informer = world["informer"]
    return informer.revision != etcd.revision or informer.cache == etcd.data


CORRECT = a_current_cache_is_right
BUGS = {"reuses_revisions": CORRECT.over(control_plane, server=ReusesRevisions)}
