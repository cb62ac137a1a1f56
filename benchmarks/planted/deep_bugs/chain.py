"""Chain replication (van Renesse and Schneider 2004), with a master that edits the chain.

The master may remove a server that is only slow, and may add a spare server as the new tail.
"""

from dataclasses import dataclass

from happysim import Node, World, action, on, ordered, quiescent

SERVERS = ("s1", "s2", "s3", "s4")


@dataclass(frozen=True)
class Config:
    epoch: int = 0
    chain: tuple[str, ...] = SERVERS[:3]


@dataclass(frozen=True)
class Link:
    config: Config
    length: int


@dataclass(frozen=True)
class Update:
    epoch: int
    number: int
    value: str


@dataclass(frozen=True)
class Ack:
    number: int


class Master(Node):
    config: Config = Config()
    spares: list[str] = ["s4"]

    def publish(self, host, chain):
        self.config = Config(self.config.epoch + 1, tuple(chain))
        host.broadcast(self.config, to=chain)

    @action(when=lambda self: len(self.config.chain) > 2)
    def remove(self, host):
        suspect = host.choose(self.config.chain)
        self.publish(host, [name for name in self.config.chain if name != suspect])

    @action(when=lambda self: self.spares)
    def extend(self, host):
        self.publish(host, [*self.config.chain, self.spares.pop()])


class Server(Node):
    config: Config = Config()
    is_linked: bool = True
    history: list[str] = []
    acked: int = 0

    def neighbour(self, offset):
        chain = self.config.chain
        return dict(enumerate(chain)).get(chain.index(self.name) + offset)

    @on(Config)
    def configure(self, host, sender, config):
        if config.epoch > self.config.epoch:
            self.config, self.is_linked = config, False
            if self.neighbour(-1):
                host.send(self.neighbour(-1), Link(config, len(self.history)))

    @on(Link)
    def link(self, host, sender, link):
        self.configure(host, sender, link.config)
        if link.config == self.config:
            self.is_linked = True
            for index in range(self.first_to_resend(link), len(self.history)):
                host.reply(Update(self.config.epoch, index + 1, self.history[index]))

    def first_to_resend(self, link):
        return link.length

    @action(when=lambda self: self.config.chain[0] == self.name and len(self.history) < 3)
    def write(self, host):
        self.apply(host, f"{self.name}:{len(self.history) + 1}")

    @on(Update)
    def update(self, host, sender, update):
        if update.epoch == self.config.epoch and update.number == len(self.history) + 1:
            self.apply(host, update.value)

    def apply(self, host, value):
        self.history.append(value)
        if self.neighbour(1) is None:
            self.ack(host, self.name, Ack(len(self.history)))
        elif self.is_linked:
            host.send(self.neighbour(1), Update(self.config.epoch, len(self.history), value))

    @on(Ack)
    def ack(self, host, sender, ack):
        if ack.number > self.acked:
            self.acked = ack.number
            if self.neighbour(-1):
                host.send(self.neighbour(-1), ack)


class ResendsOnlyUnacked(Server):
    """Assumes that a successor with any updates has all acknowledged ones.

    That is false for a new tail whose state transfer was interrupted.
    """

    def first_to_resend(self, link):
        return max(link.length, self.acked) if link.length else 0


def chain(server=Server):
    return World.of(Master("master"), *map(server, SERVERS), network=ordered())


@quiescent(chain)
def replicas_converge(world):
    head, *others = (world[name] for name in world["master"].config.chain)
    for server in others:
        assert server.history == head.history


CORRECT = replicas_converge
BUGS = {"resends_only_unacked": CORRECT.over(chain, server=ResendsOnlyUnacked)}
