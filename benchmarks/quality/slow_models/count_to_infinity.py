"""Distance-vector routing without split horizon, which counts to an infinity of 1,024.

The line is origin - a - b. If the origin dies, a and b route through each other, and each
advertisement raises the metric by one until both reach infinity. If the origin lives, its
advertisements come three times per expiry. Links are FIFO and advertisements are periodic, so this
is Bellman-Ford, which converges from any state.
"""

import happysim as hs
from happysim.networks import ordered

INFINITY = 1024


@hs.message
class Advertisement:
    metric: int


class Origin(hs.Node):
    def on_start(self, host):
        self.advertise(host)

    @hs.on.timer("advertise")
    def advertise(self, host):
        host.send("a", Advertisement(0))
        host.set_timer("advertise", seconds=30)


class Router(hs.Node):
    is_attached: bool = False
    neighbor_metric: int = INFINITY

    def metric(self):
        return 1 if self.is_attached else min(INFINITY, self.neighbor_metric + 1)

    def on_start(self, host):
        host.set_timer("advertise", seconds=30)

    @hs.on.timer("advertise")
    def advertise(self, host):
        host.broadcast(Advertisement(self.metric()))
        host.set_timer("advertise", seconds=30)

    @hs.on(Advertisement)
    def learn(self, host, sender, advertisement):
        if sender == "origin":
            self.is_attached = True
            host.set_timer("expiry", seconds=100)
        else:
            self.neighbor_metric = advertisement.metric

    @hs.on.timer("expiry")
    def expire(self, host):
        self.is_attached = False


@hs.bounded(max_worlds=20_000, unknown_passes=True)
def line():
    faults = hs.Faults(crashes=1, restarts=0, crashable=("origin",), drops=1)
    return hs.World.of(Origin("origin"), Router("a"), Router("b"), faults=faults, network=ordered())


@hs.eventually_always(line, fair=hs.eventual_synchrony())
def metrics_are_right(world):
    expected = (1, 2) if world["origin"].is_up else (INFINITY, INFINITY)
    return (world["a"].metric(), world["b"].metric()) == expected


PROPERTIES = [metrics_are_right]
