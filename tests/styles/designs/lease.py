"""A server lends a lock for 10 s. A holder trusts it for `trust` seconds from its request."""

from happysim import Node, Timing, World, action, leads_to, message, on, remote
from happysim.invariants import mutual_exclusion

LEASE = 10
TIMING = Timing(latency=(0, 2))


class Server(Node):
    is_lent: bool = False


class Holder(Node):
    trust: float = 9
    phase: str = "idle"

    @property
    def holds(self):
        return self.phase == "holding"


# -- plain handlers -------------------------------------------------------------------------------


@message
class Ask: ...


@message
class Grant: ...


class PlainServer(Server):
    @on(Ask)
    def lend(self, host, sender, ask):
        if not self.is_lent:
            self.is_lent = True
            host.set_timer("expire", seconds=LEASE)
            host.reply(Grant())

    @on.timer("expire")
    def expire(self, host):
        self.is_lent = False


class PlainHolder(Holder):
    @action(when=lambda self: self.phase == "idle")
    def ask(self, host):
        self.phase = "asking"
        host.set_timer("let_go", seconds=self.trust)
        host.send("server", Ask())

    @on(Grant)
    def hold(self, host, sender, grant):
        if self.phase == "asking":
            self.phase = "holding"

    @on.timer("let_go")
    def let_go(self, host):
        self.phase = "done"


# -- calls ----------------------------------------------------------------------------------------


class CallingServer(Server):
    @remote
    def lend(self, host):
        if self.is_lent:
            return False
        self.is_lent = True
        host.start(self.expire(host))
        return True

    async def expire(self, host):
        await host.sleep(LEASE)
        self.is_lent = False


class CallingHolder(Holder):
    @action(when=lambda self: self.phase == "idle")
    async def ask(self, host):
        self.phase = "asking"
        host.start(self.let_go(host))
        if await host.call("server", CallingServer.lend()) and self.phase == "asking":
            self.phase = "holding"

    async def let_go(self, host):
        await host.sleep(self.trust)
        self.phase = "done"


# -- the scenario and its properties --------------------------------------------------------------


def lease(style="plain", trust=9, timing=TIMING, **options):
    server = PlainServer if style == "plain" else CallingServer
    holder = PlainHolder if style == "plain" else CallingHolder
    nodes = server("server"), holder("a", trust), holder("b", trust)
    return World.of(*nodes, timing=timing, **options)


one_holder = mutual_exclusion(lease, holds="holds")


@leads_to(lease, when=lambda world: world["server"].is_lent)
def is_freed(world):
    return not world["server"].is_lent
