"""Viewstamped Replication, with whole logs in messages and a client that pings for the view."""

from happysim import (
    Faults,
    Node,
    Script,
    World,
    call,
    eventual_synchrony,
    every_call_is_answered,
    message,
    on,
)

NAMES = ("r1", "r2", "r3")


@message
class Submit:
    number: int


@message
class Request:
    view: int
    number: int


@message
class Reply:
    number: int


@message
class Ping: ...


@message
class Pong:
    view: int


@message
class Prepare:
    """Also starts a view, and is the primary's heartbeat."""

    view: int
    log: tuple[int, ...]


@message
class PrepareOk:
    view: int
    length: int


@message
class ViewChange:
    view: int
    log_view: int
    log: tuple[int, ...]


class Replica(Node):
    view: int = 0
    log_view: int = 0  # the last view with the status normal
    log: tuple[int, ...] = ()
    commit: int = 0

    def is_normal(self):
        return self.log_view == self.view

    def is_primary(self, host):
        return host.name == NAMES[self.view % len(NAMES)]

    def on_start(self, host):
        if self.is_primary(host):
            self.replicate(host)
        else:
            host.set_timer("view", seconds=(0.5, 0.7))

    @on(Ping)
    def ping(self, host, sender, msg):
        if self.is_normal():
            host.reply(Pong(self.view))

    @on(Request)
    def request(self, host, sender, msg):
        if msg.view > self.view or not (self.is_normal() and self.is_primary(host)):
            return
        if msg.number in self.log[: self.commit]:
            host.reply(Reply(msg.number))
        elif msg.number not in self.log:
            self.log += (msg.number,)
            self.replicate(host)

    @on.timer("heartbeat")
    def replicate(self, host):
        host.broadcast(Prepare(self.view, self.log))
        host.set_timer("heartbeat", seconds=0.15)

    @on(Prepare)
    def prepare(self, host, sender, msg):
        if msg.view >= self.view:
            if (msg.view, len(msg.log)) > (self.log_view, len(self.log)):
                self.view, self.log_view, self.log = msg.view, msg.view, msg.log
            host.cancel_timer("heartbeat")
            host.set_timer("view", seconds=(0.5, 0.7))
            host.reply(PrepareOk(self.view, len(self.log)))

    @on(PrepareOk)
    def prepare_ok(self, host, sender, msg):
        if msg.view == self.view and msg.length > self.commit:
            self.commit = msg.length
            host.send("client", Reply(self.log[self.commit - 1]))

    @on.timer("view")
    def time_out(self, host):
        self.change_view(host, self.view + 1)

    def change_view(self, host, view):
        self.view = view
        host.cancel_timer("heartbeat")
        host.set_timer("view", seconds=(0.5, 0.7))
        host.broadcast(ViewChange(view, self.log_view, self.log))

    @on(ViewChange)
    def view_change(self, host, sender, msg):
        if msg.view > self.view:
            self.change_view(host, msg.view)
        if msg.view == self.view and self.is_primary(host) and not self.is_normal():
            if (msg.log_view, len(msg.log)) > (self.log_view, len(self.log)):
                self.log = msg.log
            self.log_view = self.view
            host.cancel_timer("view")
            self.replicate(host)


class PongsInAnyStatus(Replica):
    """Reports a view that no quorum has entered. The others then ignore the client's requests.

    Source: https://github.com/tigerbeetle/viewstamped-replication-made-famous/issues/7
    """

    def ping(self, host, sender, msg):
        host.reply(Pong(self.view))


class Client(Node):
    view: int = 0
    pending: tuple | None = None  # the number of the request, and the call that awaits it

    def on_start(self, host):
        host.set_timer("ping", seconds=1.0)

    @on.timer("ping")
    def ping(self, host):
        host.broadcast(Ping(), to=NAMES)
        host.set_timer("ping", seconds=1.0)

    @on(Pong)
    def pong(self, host, sender, msg):
        self.view = max(self.view, msg.view)

    @on(Submit)
    def submit(self, host, sender, msg):
        self.pending = msg.number, host.operation
        host.send(NAMES[self.view % len(NAMES)], Request(self.view, msg.number))
        host.set_timer("retry", seconds=0.5)

    @on.timer("retry")
    def retry(self, host):
        host.broadcast(Request(self.view, self.pending[0]), to=NAMES)
        host.set_timer("retry", seconds=0.5)

    @on(Reply)
    def reply(self, host, sender, msg):
        if self.pending and self.pending[0] == msg.number:
            host.respond(None, to=self.pending[1])
            host.cancel_timer("retry")
            self.pending = None


def application():
    for number in (1, 2):
        yield call("client", Submit(number))


def cluster(kind):
    faults = Faults(crashes=1, restarts=0, crashable=NAMES, drops=2, droppable=(*NAMES, "client"))
    return World.of(*map(kind, NAMES), Client("client"), Script("app", application), faults=faults)


BUGS = {
    "client_trusts_any_pong": (
        every_call_is_answered(cluster, fair=eventual_synchrony(), kind=Replica),
        PongsInAnyStatus,
    ),
}
