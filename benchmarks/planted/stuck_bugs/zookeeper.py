"""ZooKeeper's lock recipe. One node stands for the ensemble, and polls replace watches."""

from happysim import Faults, Node, World, durable, eventual_synchrony, leads_to, message, on

WORKERS = ("w1", "w2")


@message
class Request:
    session: int
    xid: int
    operation: str  # "create", "delete" or "list"
    znode: int | None


@message
class Response:
    xid: int
    created: int | None
    children: tuple[tuple[int, str], ...]  # the number and the owner of each ephemeral znode


@message
class Expired:
    session: int


class Ensemble(Node):
    sessions: dict[str, int] = durable({})  # a worker's lowest session that has not expired
    xids: dict[str, int] = durable({})
    children: tuple[tuple[int, str], ...] = durable(())
    sequence: int = durable(0)

    def on_start(self, host):
        for name in sorted(self.sessions):
            host.set_timer("session", name, seconds=4.0)

    @on(Request)
    def request(self, host, sender, msg):
        if msg.session < self.sessions.setdefault(sender, msg.session):
            host.reply(Expired(msg.session))
        elif msg.xid > self.xids.get(sender, 0):  # Otherwise its connection has been replaced.
            self.xids[sender], created = msg.xid, None
            host.set_timer("session", sender, seconds=4.0)
            if msg.operation == "create":
                created = self.sequence = self.sequence + 1
                self.children += ((created, sender),)
            elif msg.operation == "delete":
                self.children = tuple(each for each in self.children if each[0] != msg.znode)
            host.reply(Response(msg.xid, created, self.children))

    @on.timer("session")
    def expire(self, host, name):
        self.sessions[name] += 1
        self.children = tuple(each for each in self.children if each[1] != name)


class Worker(Node):
    """Takes the lock again and again. After a connection loss, it first looks for its own znode."""

    session: int = 0
    xid: int = 0
    state: str = "idle"
    znode: int | None = None
    is_awaiting: bool = False

    def on_start(self, host):
        host.set_timer("work", seconds=(0.5, 1.5))
        host.set_timer("poll", seconds=0.3)

    def ask(self, host, operation):
        self.xid, self.is_awaiting = self.xid + 1, True
        host.send("zk", Request(self.session, self.xid, operation, self.znode))
        host.set_timer("poll", seconds=1.0)

    @on.timer("work")
    def work(self, host):
        if self.state == "idle":
            self.state = "waiting"
            self.ask(host, "create")
        elif self.state == "holding":
            self.state = "releasing"
            self.ask(host, "delete")

    @on.timer("poll")
    def poll(self, host):
        if self.is_awaiting and self.state == "waiting" and self.znode is None:
            self.recover_create(host)
        else:
            self.ask(host, "delete" if self.state == "releasing" else "list")

    def recover_create(self, host):
        self.ask(host, "list")

    @on(Response)
    def response(self, host, sender, msg):
        if msg.xid != self.xid or not self.is_awaiting:
            return
        self.is_awaiting = False
        host.set_timer("poll", seconds=0.3)
        if self.state == "releasing":
            self.rest(host)
        elif self.state == "waiting":
            own = (number for number, owner in msg.children if owner == host.name)
            self.znode = self.znode or msg.created or next(own, None)
            if self.znode is None:
                self.ask(host, "create")
            elif msg.children[0][0] == self.znode:
                self.state = "holding"
                host.set_timer("work", seconds=0.2)

    def rest(self, host):
        self.state, self.znode = "idle", None
        host.set_timer("work", seconds=(0.5, 1.5))

    @on(Expired)
    def expired(self, host, sender, msg):
        if msg.session == self.session:
            self.session, self.znode = self.session + 1, None
            if self.state != "waiting":
                self.rest(host)
            self.ask(host, "create" if self.state == "waiting" else "list")


class CreatesAgain(Worker):
    """Starts over after a connection loss. Its first znode lives as long as the session does.

    Source: https://github.com/samuel/go-zookeeper/issues/229, and its pull request 237.
    """

    def recover_create(self, host):
        self.ask(host, "create")


def service(kind):
    faults = Faults(crashes=1, crashable=("zk",), drops=2)
    return World.of(Ensemble("zk"), *map(kind, WORKERS), faults=faults)


def waits(world):
    return world["w1"].state == "waiting"


def holds(world):
    return world["w1"].state == "holding"


BUGS = {
    "orphan_lock_node": (
        leads_to(service, when=waits, fair=eventual_synchrony(), kind=Worker)(holds),
        CreatesAgain,
    ),
}
