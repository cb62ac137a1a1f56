"""BGP route flap damping: a penalty with a half-life of 15 minutes, decayed every 2 s.

Each restart of the neighbor adds 1,000. Above 1,500 the route is suppressed, until the penalty is
below 750. Restarts are finite and each is counted once, so the penalty then only decays, and the
route is used again after about 640 ticks for two restarts, or 900 for three.
"""

import happysim as hs
from happysim.networks import ordered

DECAY = 0.5 ** (2 / 900)


@hs.message
class Announce:
    boot: int


class Neighbor(hs.Node):
    boot: int = hs.durable(0)

    def on_start(self, host):
        self.boot += 1
        host.sync()
        self.announce(host)

    @hs.on.timer("announce")
    def announce(self, host):
        host.send("router", Announce(self.boot))
        host.set_timer("announce", seconds=30)


class Router(hs.Node):
    boot: int = 0
    penalty: float = 0.0
    suppressed: bool = False

    def on_start(self, host):
        host.set_timer("decay", seconds=2)

    @hs.on(Announce)
    def learn(self, host, sender, announce):
        if announce.boot > self.boot:
            self.penalty += 1000 * (announce.boot - max(self.boot, 1))
            self.boot = announce.boot
            self.suppressed |= self.penalty > 1500

    @hs.on.timer("decay")
    def decay(self, host):
        self.penalty = self.penalty * DECAY if self.penalty > 375 else 0.0
        self.suppressed &= self.penalty >= 750
        host.set_timer("decay", seconds=2)


@hs.bounded(max_worlds=8_000, unknown_passes=True)
def peering():
    faults = hs.Faults(crashes=3, crashable=("neighbor",))
    return hs.World.of(Neighbor("neighbor"), Router("router"), faults=faults, network=ordered())


@hs.eventually(peering, fair=hs.eventual_synchrony())
def route_is_used(world):
    router = world["router"]
    return router.boot == world["neighbor"].boot and not router.suppressed


PROPERTIES = [route_is_used]
