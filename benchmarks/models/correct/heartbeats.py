"""A leader that sends heartbeats forever, and followers that count them."""

from happysim import (
    Faults,
    Node,
    World,
    always,
    durable,
    eventually,
    message,
    monitor,
    on,
    weakly_fair,
)


@message
class Beat:
    pass


class Leader(Node):
    def on_start(self, host):
        host.set_timer("beat")

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Beat(), to=["a", "b", "c"])
        host.set_timer("beat")


class Follower(Node):
    heard: int = durable(0)

    @on(Beat)
    def hear(self, host, sender, beat):
        self.heard += 1


def cluster():
    return World.of(Leader("leader"), *map(Follower, "abc"), faults=Faults(drops=1))


@always(cluster)
def counts_grow(world):
    return all(each.heard >= 0 for each in world.nodes(Follower))


@monitor(cluster)
class never_forgets:
    most = 0

    def __call__(self, world, choice):
        before, self.most = self.most, world["a"].heard
        return self.most >= before


@eventually(cluster, fair=weakly_fair("deliver", "fire"))
def is_heard(world):
    return all(each.heard >= 3 for each in world.nodes(Follower))
