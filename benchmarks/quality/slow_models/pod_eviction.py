"""A model in one node of how Kubernetes moves a pod off a dead machine, in three stages.

A machine is tainted after 40 s of silence, its pod is evicted 300 s later, and the new pod pulls
its image for 420 s. A crash of the controller forgets the taints, which only starts that wait
again. At most two of the three machines fail, the clock always advances, and the scheduler skips
tainted machines, so the pod ends on a live one.
"""

import happysim as hs

MACHINES = ("m1", "m2", "m3")
GRACE, TOLERATION, IMAGE_PULL = 40, 300, 420


class Cluster(hs.Node):
    now: int = hs.durable(0)
    dead_since: dict[str, int] = hs.durable({})
    placed_on: str = hs.durable("m1")
    ready_at: int = hs.durable(0)
    tainted_at: dict[str, int] = {}

    def is_serving(self):
        return self.placed_on not in self.dead_since and self.now >= self.ready_at

    @hs.action(over=MACHINES[:2], when=lambda self, machine: machine not in self.dead_since)
    def fail(self, host, machine):
        self.dead_since[machine] = self.now

    @hs.action(when=lambda self: not self.is_serving())
    def second_passes(self, host):
        self.now += 1
        for machine, since in self.dead_since.items():
            if self.now - since > GRACE:
                self.tainted_at.setdefault(machine, self.now)

    @hs.action(
        when=lambda self: self.now - self.tainted_at.get(self.placed_on, self.now) > TOLERATION
    )
    def evict(self, host):
        self.placed_on = host.choose([each for each in MACHINES if each not in self.tainted_at])
        self.ready_at = self.now + IMAGE_PULL


@hs.bounded(max_worlds=10_000, unknown_passes=True)
def cluster():
    return hs.World.of(Cluster("cluster"), faults=hs.Faults(crashes=1))


@hs.eventually_always(cluster, fair=hs.eventual_synchrony())
def serves_again(world):
    return world["cluster"].is_serving()


PROPERTIES = [serves_again]
