"""Log shipping from a fixed primary that compacts at every commit, and so cannot resend entries.

Each server keeps only its last entry, as the head of a snapshot. A replica that misses an entry
rejects all later ones until the primary ships a snapshot, which it does every 400 ticks. The
primary always restarts and links are FIFO, so after that snapshot a replica misses nothing.
"""

from happysim import Faults, Node, durable, message, on, suites
from happysim.networks import ordered

PRIMARY = "n1"
SNAPSHOT_TICKS = 400


@message
class Submit:
    command: str


@message
class Ship:
    index: int
    command: str
    is_snapshot: bool = False


class Server(Node):
    head: tuple[int, str] = durable((-1, ""))
    ticks: int = 0

    def committed(self):
        index, command = self.head
        return {index: command} if index >= 0 else {}

    def on_start(self, host):
        if self.name == PRIMARY:
            host.set_timer("tick", seconds=0.1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks = (self.ticks + 1) % SNAPSHOT_TICKS
        if self.ticks == 0:
            host.broadcast(Ship(*self.head, is_snapshot=True))
        host.set_timer("tick", seconds=0.1)

    @on(Submit)
    def submit(self, host, sender, request):
        if self.name == PRIMARY:
            self.head = (self.head[0] + 1, request.command)
            host.sync()
            host.broadcast(Ship(*self.head))

    @on(Ship)
    def apply(self, host, sender, ship):
        ahead = ship.index - self.head[0]
        if ahead == 1 or (ahead > 1 and ship.is_snapshot):
            self.head = (ship.index, ship.command)
            host.sync()


log = suites.replicated_log(
    Server,
    request=Submit,
    committed="committed",
    nodes=3,
    network=ordered(),
    faults=Faults(crashes=1, drops=2, partitions=1),
)

PROPERTIES = [log["never_stuck[given_faults]"], log["replicas_catch_up[given_faults]"]]
