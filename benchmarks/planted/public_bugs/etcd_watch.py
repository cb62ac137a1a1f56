"""An etcd client that resumes its watch after each lost connection.

The server confirms a watch with its present revision, and then streams the events from the
requested one on. A watch without a start revision begins after the confirmed one.

Source of the bug: https://github.com/etcd-io/etcd/pull/7795
"""

from happysim import Faults, Node, World, action, always, durable, message, on
from happysim.networks import Disconnected, tcp

FROM_NOW = 0


@message
class CreateWatch:
    start_revision: int


@message
class WatchCreated:
    header_revision: int


@message
class Put:
    revision: int


class Server(Node):
    revision: int = durable(1)
    streams: dict[str, int] = {}

    @action
    def put(self, host):
        self.revision += 1
        for client, connection in self.streams.items():
            if host.connection_to(client) == connection:
                host.send(client, Put(self.revision))

    @on(CreateWatch)
    def create_watch(self, host, client, request):
        self.streams[client] = max(host.connection, self.streams.get(client, 0))
        host.reply(WatchCreated(self.revision))
        if request.start_revision != FROM_NOW:
            for revision in range(request.start_revision, self.revision + 1):
                host.reply(Put(revision))


class Watcher(Node):
    next_revision: int = FROM_NOW
    delivered: tuple[int, ...] = ()

    def on_start(self, host):
        host.send("server", CreateWatch(self.next_revision))

    @on(Disconnected)
    def resume(self, host, server, notice):
        host.send(server, CreateWatch(self.next_revision))

    @on(WatchCreated)
    def confirm(self, host, server, response):
        if self.next_revision == FROM_NOW:
            self.next_revision = response.header_revision + 1

    @on(Put)
    def deliver(self, host, server, put):
        self.delivered += (put.revision,)
        self.next_revision = put.revision + 1


class ResumesFromTheHeader(Watcher):
    """Takes the confirmed revision for its position also when a backlog is still to come."""

    def confirm(self, host, server, response):
        self.next_revision = response.header_revision + 1


def one_watch(watcher=Watcher):
    return World.of(Server("server"), watcher("watcher"), network=tcp(), faults=Faults(resets=2))


@always(one_watch)
def events_have_no_gap(world):
    delivered = world["watcher"].delivered
    assert not delivered or delivered == tuple(range(delivered[0], delivered[-1] + 1))


CORRECT = events_have_no_gap
BUGS = {"resumes_from_the_header": CORRECT.over(one_watch, watcher=ResumesFromTheHeader)}
