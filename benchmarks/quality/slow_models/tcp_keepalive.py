"""TCP keepalive with the defaults of Linux: 7,200 s of idleness, then 9 probes 75 s apart.

A server that restarts forgets the connection, and the idle client does not notice. Its count-down
always reaches 0. The probe then gets a reset, or all probes go unanswered, and in both cases the
client sends a SYN every second until the server accepts it.
"""

from happysim import Faults, Node, World, bounded, eventual_synchrony, eventually, message, on
from happysim.networks import ordered

IDLE, INTERVAL, PROBES = 7200, 75, 9


@message
class Segment:
    flag: str


class Server(Node):
    established: bool = False

    @on(Segment)
    def receive(self, host, sender, segment):
        if segment.flag == "syn":
            self.established = True
        host.reply(Segment("ack" if self.established else "rst"))


class Client(Node):
    established: bool = False
    seconds_left: int = 0
    probes: int = 0

    def on_start(self, host):
        self.second(host)

    @on.timer("second")
    def second(self, host):
        host.set_timer("second", seconds=1.0)
        if not self.established:
            host.send("server", Segment("syn"))
        elif self.seconds_left:
            self.seconds_left -= 1
        elif self.probes < PROBES:
            self.probes, self.seconds_left = self.probes + 1, INTERVAL
            host.send("server", Segment("probe"))
        else:
            self.established = False

    @on(Segment)
    def receive(self, host, sender, segment):
        self.established = segment.flag == "ack"
        self.seconds_left, self.probes = IDLE, 0


@bounded(max_worlds=8_000, unknown_passes=True)
def connection():
    faults = Faults(crashes=1, crashable=("server",), drops=1)
    return World.of(Client("client"), Server("server"), faults=faults, network=ordered())


@eventually(connection, fair=eventual_synchrony())
def reconnects(world):
    return world["client"].established and world["server"].established


PROPERTIES = [reconnects]
