"""A controller that upgrades replicas one by one, and then has them convert their data.

If a replica does not confirm its upgrade in time, all are rolled back. That must not happen once
the conversion has begun, because the old version cannot read the new format. The bug is that the
controller does not write that beginning to its disk, so a restart repeats the last upgrade.

That takes three rare things in a row: a long rollout in which nothing times out, a crash during the
conversion, and a timeout after the restart.
"""

from happysim import Faults, Node, Timing, World, always, durable, message, on

REPLICAS = tuple("abcdefg")
TIMEOUT = 10.0
RESEND_EVERY = 10.0
# How long an upgraded replica is observed before the next step.
OBSERVATION = 30.0


@message
class Upgrade:
    pass


@message
class Upgraded:
    pass


@message
class RollBack:
    pass


@message
class Convert:
    pass


@message
class Converted:
    pass


class Replica(Node):
    is_upgraded: bool = durable(False)
    is_converted: bool = durable(False)

    @on(Upgrade)
    def upgrade(self, host, sender, upgrade):
        self.is_upgraded = True
        host.reply(Upgraded())

    @on(RollBack)
    def roll_back(self, host, sender, roll_back):
        self.is_upgraded = False

    @on(Convert)
    def convert(self, host, sender, convert):
        self.is_converted = True
        host.reply(Converted())


class Controller(Node):
    saves_conversion: bool = False
    phase: str = durable("upgrading")
    current: int = durable(0)
    is_waiting: bool = False
    is_converting: bool = False
    converted: frozenset = frozenset()

    def on_start(self, host):
        self.is_converting = self.phase == "converting"
        self.send_conversions(host)
        if self.phase == "upgrading":
            self.upgrade(host)

    def upgrade(self, host):
        self.is_waiting = True
        host.send(REPLICAS[self.current], Upgrade())
        host.set_timer("timeout", seconds=TIMEOUT)

    @on(Upgraded)
    def observe(self, host, sender, upgraded):
        if self.is_waiting and sender == REPLICAS[self.current]:
            self.is_waiting = False
            host.cancel_timer("timeout")
            host.set_timer("observed", seconds=OBSERVATION)

    @on.timer("timeout")
    def roll_back(self, host):
        self.is_waiting = False
        self.phase = "rolled back"
        host.broadcast(RollBack(), to=REPLICAS)

    @on.timer("observed")
    def proceed(self, host):
        if self.current + 1 < len(REPLICAS):
            self.current += 1
            self.upgrade(host)
            return
        if self.saves_conversion:
            self.phase = "converting"
        self.is_converting = True
        self.send_conversions(host)

    @on.timer("resend")
    def send_conversions(self, host):
        host.set_timer("resend", seconds=RESEND_EVERY)
        if self.is_converting:
            host.broadcast(Convert(), to=[name for name in REPLICAS if name not in self.converted])

    @on(Converted)
    def finish(self, host, sender, converted):
        self.converted |= {sender}
        if len(self.converted) == len(REPLICAS):
            self.phase = "done"


def cluster(saves_conversion=False):
    return World.of(
        Controller("controller", saves_conversion=saves_conversion),
        *(Replica(name) for name in REPLICAS),
        faults=Faults(crashes=1),
        timing=Timing(),
    )


@always(cluster)
def data_is_readable(world):
    return all(replica.is_upgraded for replica in world.nodes(Replica) if replica.is_converted)


fixed = data_is_readable.over(cluster, saves_conversion=True)
