"""Anti-entropy that runs once a day: deltas are pushed once, and a modulus picks the full sync.

Each replica counts minutes, and sends its whole set at its own minute of the day. A lost delta is
missing until then. The sets are durable and only grow, and each replica reaches its minute within
1,440 ticks of its last restart, so every replica gets every item.
"""

import happysim as hs

MINUTES_PER_DAY = 24 * 60


@hs.message
class Items:
    items: frozenset[str]


class Replica(hs.Node):
    sync_minute: int
    items: frozenset[str] = hs.durable(frozenset())
    uptime_minutes: int = 0

    def on_start(self, host):
        host.set_timer("minute", seconds=60)

    @hs.action(when=lambda self: self.name not in self.items)
    def write(self, host):
        self.items |= {self.name}
        host.sync()
        host.broadcast(Items(frozenset({self.name})))

    @hs.on.timer("minute")
    def minute(self, host):
        self.uptime_minutes += 1
        if self.uptime_minutes % MINUTES_PER_DAY == self.sync_minute:
            host.broadcast(Items(self.items))
        host.set_timer("minute", seconds=60)

    @hs.on(Items)
    def merge(self, host, sender, update):
        self.items |= update.items
        host.sync()


@hs.bounded(max_worlds=20_000, unknown_passes=True)
def replicas():
    nodes = Replica("a", 613), Replica("b", 997), Replica("c", 1301)
    return hs.World.of(*nodes, faults=hs.Faults(drops=2, crashes=1))


@hs.eventually(replicas, fair=hs.eventual_synchrony())
def all_have_everything(world):
    return all(node.items == {"a", "b", "c"} for node in world.nodes())


PROPERTIES = [all_have_everything]
