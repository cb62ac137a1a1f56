"""Failover by an exponentially weighted moving average of heartbeats, in a connected object.

Each tick of the standby averages in whether it has heard the primary. If the primary is down, the
average decays to 0, and falls below 0.05 after about 1,500 ticks: the standby takes over. If the
primary is up, most ticks have a heartbeat, so the average rises above 0.5 and stays there.
"""

from happysim import Faults, World, bounded, eventual_synchrony, eventually_always
from happysim.sans_io import connect


class Balancer:
    ALPHA = 0.002

    def __init__(self, name, broadcast):
        self.broadcast = broadcast
        self.is_primary = self.active = name == "primary"
        self.health, self.heard = 1.0, False

    def tick(self):
        if self.is_primary:
            self.broadcast("alive")
            return
        self.health += self.ALPHA * (self.heard - self.health)
        self.heard = False
        if self.health < 0.05:
            self.active = True
        elif self.health > 0.5:
            self.active = False

    def receive(self, message):
        self.heard = True


Server = connect(Balancer, receive="receive", tick="tick", seconds=0.1)


@bounded(max_worlds=5_000, unknown_passes=True)
def pair():
    faults = Faults(crashes=1, restarts=0, crashable=("primary",), drops=1)
    return World.of(Server("primary"), Server("standby"), faults=faults)


@eventually_always(pair, fair=eventual_synchrony())
def one_is_active(world):
    return sum(node.impl.active for node in world.nodes() if node.is_up) == 1


PROPERTIES = [one_is_active]
