"""Foolscap's rule that a server has one connection to each client, and its `Reconnector`."""

from happysim import Faults, Node, World, eventual_synchrony, eventually_always, message, on
from happysim.networks import Disconnected, tcp


@message
class Offer: ...


@message
class Decision: ...


class Client(Node):
    is_connected: bool = False

    def on_start(self, host):
        self.connect(host)

    @on.timer("retry")
    def connect(self, host):
        host.send("server", Offer())

    @on(Decision)
    def accept(self, host, server, decision):
        self.is_connected = True

    @on(Disconnected)
    def retry_later(self, host, server, notice):
        self.is_connected = False
        host.set_timer("retry", seconds=1)


class Server(Node):
    connections: dict[str, int] = {}

    @on(Offer)
    def negotiate(self, host, client, offer):
        if client in self.connections:
            if self.keeps(self.connections[client], host.connection):
                host.disconnect(client, host.connection)
                return
            host.disconnect(client, self.connections[client])
        self.connections[client] = host.connection
        host.reply(Decision())

    def keeps(self, existing, offered):
        return existing > offered

    @on(Disconnected)
    def forget(self, host, client, notice):
        if self.connections.get(client) == host.connection:
            del self.connections[client]


class RejectsDuplicates(Server):
    """Keeps a half-open connection, and so hangs up on a client that has rebooted.

    Source: https://github.com/foolscap-trac/test-foolscap-import-4/issues/31
    """

    def keeps(self, existing, offered):
        return True


def two_clients(kind):
    faults = Faults(crashes=1, resets=1, crashable=("c1", "c2"))
    return World.of(kind("server"), Client("c1"), Client("c2"), network=tcp(), faults=faults)


def all_are_connected(world):
    return all(client.is_connected for client in world.nodes(Client))


BUGS = {
    "rejects_duplicates": (
        eventually_always(two_clients, fair=eventual_synchrony(), kind=Server)(all_are_connected),
        RejectsDuplicates,
    ),
}
