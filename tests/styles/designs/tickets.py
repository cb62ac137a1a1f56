"""A server hands out rising fencing tokens, which it logs on its disk. A client takes some.

With `mirrored`, the server also asks a second node for a token, and hands out the higher one. So
it survives the faults of its own disk.

Bugs:
    forgets: The server clears its log when it starts.
    never syncs: It does not sync its log.
    ignores a full disk: It answers although the sync has failed.
"""

from contextlib import suppress

from happysim import (
    DiskFull,
    Faults,
    Node,
    Script,
    World,
    call,
    durable,
    message,
    on,
    remote,
    sleep,
)
from happysim.invariants import fencing_monotonic


class Server(Node):
    bug: str = ""
    mirrored: bool = False
    issued: list[int] = durable([])

    def on_start(self, host):
        if self.bug == "forgets":
            self.issued = []

    def issue(self, host, least=0):
        token = max(least, self.issued[-1] + 1 if self.issued else 1)
        self.issued.append(token)
        if self.bug == "ignores a full disk":
            with suppress(DiskFull):
                host.sync()
        elif self.bug != "never syncs":
            host.sync()
        return token


class Renamed:
    """Makes the next version of a server, which keeps only its last token."""

    def on_start(self, host):
        pass

    def issue(self, host, least=0):
        self.last += 1
        host.sync()
        return self.last


def migrate(cls, fields):
    return {"last": len(fields["issued"])}


# -- scripts and plain handlers -------------------------------------------------------------------


@message
class Take: ...


@message
class AskMirror:
    operation: object


@message
class Mirrored:
    operation: object
    token: int


class PlainServer(Server):
    @on(Take)
    def take(self, host, sender, request):
        if self.mirrored:
            host.send("mirror", AskMirror(host.operation))
        else:
            host.respond(self.issue(host))

    @on(AskMirror)
    def mirror(self, host, sender, ask):
        host.reply(Mirrored(ask.operation, self.issue(host)))

    @on(Mirrored)
    def answer(self, host, sender, mirrored):
        host.respond(self.issue(host, mirrored.token), to=mirrored.operation)


class PlainV2(Renamed, Node):
    last: int = durable(0)

    @on(Take)
    def take(self, host, sender, request):
        host.respond(self.issue(host))


class MigratingPlainV2(PlainV2):
    migrate = classmethod(migrate)


def client(count, timeout):
    for _ in range(count):
        yield call("server", Take(), timeout=timeout)
        if timeout:
            yield sleep(1)


# -- calls ----------------------------------------------------------------------------------------


class CallingServer(Server):
    @remote
    async def take(self, host):
        least = 0
        if self.mirrored:
            least = await host.call("mirror", CallingServer.mirror())
        return self.issue(host, least)

    @remote
    def mirror(self, host):
        return self.issue(host)


class CallingV2(Renamed, Node):
    last: int = durable(0)

    @remote
    def take(self, host):
        return self.issue(host)


class MigratingCallingV2(CallingV2):
    migrate = classmethod(migrate)


class Client(Node, client=True):
    count: int
    timeout: float | None

    async def on_start(self, host):
        for _ in range(self.count):
            with suppress(TimeoutError):
                await host.call("server", CallingServer.take(), timeout=self.timeout)
            if self.timeout:
                await host.sleep(1)


# -- the scenario and its property ----------------------------------------------------------------


def next_version(style, migrates):
    if style == "plain":
        return MigratingPlainV2 if migrates else PlainV2
    return MigratingCallingV2 if migrates else CallingV2


def tickets(style="plain", bug="", mirrored=False, count=2, timeout=None, **options):
    kind = PlainServer if style == "plain" else CallingServer
    nodes = [kind("server", bug, mirrored)]
    if mirrored:
        nodes.append(kind("mirror"))
    if style == "plain":
        return World.of(*nodes, Script("client", client, count, timeout), **options)
    return World.of(*nodes, Client("client", count, timeout), **options)


def upgraded(style="plain", migrates=True, ignores_unknown=False, **arguments):
    upgrades = (("server", next_version(style, migrates)),)
    faults = Faults(
        crashes=1, crashable=["server"], upgrades=upgrades, ignores_unknown=ignores_unknown
    )
    return tickets(style, faults=faults, **arguments)


tokens_rise = fencing_monotonic(tickets, token=lambda token: token)
tokens_rise_across_versions = tokens_rise.over(upgraded)
