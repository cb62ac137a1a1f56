"""A shard of a key-value store that a controller moves between servers while clients use it.

A server forwards a request if it does not own the shard. The old owner keeps its copy until the
controller confirms the move.
"""

from dataclasses import dataclass

from happysim import Faults, Node, Script, World, action, call, linearizable, on
from happysim.objects import Get, KeyValue, Put

SERVERS = ("g1", "g2", "g3")


@dataclass(frozen=True)
class Move:
    version: int
    to: str


@dataclass(frozen=True)
class Install:
    version: int
    data: tuple
    results: tuple


@dataclass(frozen=True)
class Installed:
    version: int


@dataclass(frozen=True)
class Discard:
    version: int


@dataclass(frozen=True)
class Forward:
    operation: object
    request: Get | Put


class Controller(Node):
    version: int = 0
    owner: str = "g1"
    target: str | None = None

    @action(when=lambda self: self.target is None)
    def rebalance(self, host):
        self.version += 1
        self.target = host.choose([name for name in SERVERS if name != self.owner])
        host.send(self.owner, Move(self.version, self.target))

    @on(Installed)
    def installed(self, host, sender, msg):
        if self.target and msg.version == self.version:
            host.send(self.owner, Discard(msg.version))
            self.owner, self.target = self.target, None


class Server(Node):
    version: int = 0
    owner: str = "g1"
    data: dict = {}
    results: dict = {}

    @on(Get)
    @on(Put)
    def request(self, host, sender, request):
        self.serve(host, sender, Forward(host.operation, request))

    @on(Forward)
    def serve(self, host, sender, msg):
        if self.owner != self.name:
            host.send(self.owner, msg)
            return
        if msg.operation not in self.results:
            match msg.request:
                case Put(key, value):
                    self.data[key], self.results[msg.operation] = value, None
                case Get(key):
                    self.results[msg.operation] = self.data.get(key)
        host.respond(self.results[msg.operation], to=msg.operation)

    @on(Move)
    def move(self, host, sender, msg):
        if msg.version > self.version:
            self.version, self.owner = msg.version, msg.to
            host.send(
                msg.to, Install(msg.version, tuple(self.data.items()), self.results_to_move())
            )

    def results_to_move(self):
        return tuple(self.results.items())

    @on(Install)
    def install(self, host, sender, msg):
        if msg.version > self.version:
            self.version, self.owner = msg.version, self.name
            self.data, self.results = dict(msg.data), dict(msg.results)
            host.send("controller", Installed(msg.version))

    @on(Discard)
    def discard(self, host, sender, msg):
        if msg.version == self.version:
            self.data = {}


class DropsInheritedResults(Server):
    """Hands over only the results that it computed, so after two moves a duplicate runs again."""

    inherited: tuple = ()

    def install(self, host, sender, msg):
        if msg.version > self.version:
            self.inherited = msg.results
        super().install(host, sender, msg)

    def results_to_move(self):
        return tuple(each for each in self.results.items() if each not in self.inherited)


class LateDiscard(Server):
    """Deletes its copy when an old move is confirmed, even if the shard has come back."""

    def discard(self, host, sender, msg):
        self.data = {}


def client():
    yield call("g1", Put("x", 1))
    yield call("g2", Put("x", 2))
    yield call("g3", Get("x"))


def store(server=Server):
    nodes = Controller("controller"), *map(server, SERVERS), Script("client", client)
    return World.of(*nodes, faults=Faults(duplicates=1))


CORRECT = linearizable(store, KeyValue())
BUGS = {
    "drops_inherited_results": CORRECT.over(store, server=DropsInheritedResults),
    "late_discard": CORRECT.over(store, server=LateDiscard),
}
