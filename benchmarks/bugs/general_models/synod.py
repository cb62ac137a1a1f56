"""Single-decree Paxos as a node, checked by `suites.consensus`.

A proposer reaches its own acceptor through the network, like any other.
Each witness takes the class of the server, and returns True if two decisions differ.
"""

from functools import partial

from happysim import Faults, Node, Script, World, durable, message, on, suites
from happysim.clients import post


@message
class Propose:
    value: str


@message
class Prepare:
    ballot: tuple


@message
class Promise:
    ballot: tuple
    accepted: tuple


@message
class Accept:
    ballot: tuple
    value: str


@message
class Accepted:
    ballot: tuple


@message
class Preempted:
    ballot: tuple


@message
class Chosen:
    value: str


class Synod(Node):
    promised: tuple = durable((0, ""))
    accepted: tuple = durable(((0, ""), None))
    counter: int = durable(0)
    decided: str | None = None
    value: str | None = None
    ballot: tuple = ()
    phase: str = "idle"
    replies: dict = {}

    def to_all(self, host, m):
        host.broadcast(m, to=[self.name, *host.peers])

    def has_quorum(self, host):
        return 2 * len(self.replies) > len(host.peers) + 1

    @on(Propose)
    def propose(self, host, sender, m):
        if self.value is None and self.decided is None:
            self.value = m.value
            self.retry(host)

    @on.timer("retry")
    def retry(self, host):
        host.set_timer("retry", seconds=(1, 2))
        if self.decided is not None:
            return host.broadcast(Chosen(self.decided))
        self.counter += 1
        host.sync()
        self.ballot, self.phase, self.replies = (self.counter, self.name), "prepare", {}
        self.to_all(host, Prepare(self.ballot))

    @on(Prepare)
    def prepare(self, host, sender, m):
        if m.ballot < self.promised:
            return host.reply(Preempted(self.promised))
        self.promised = m.ballot
        host.sync()
        host.reply(Promise(m.ballot, self.accepted))

    @on(Promise)
    def promise(self, host, sender, m):
        if self.phase != "prepare" or m.ballot != self.ballot:
            return
        self.replies[sender] = m.accepted
        if self.has_quorum(host):
            _, value = max(self.replies.values(), key=lambda accepted: accepted[0])
            self.value, self.phase, self.replies = value or self.value, "accept", {}
            self.to_all(host, Accept(self.ballot, self.value))

    @on(Accept)
    def accept(self, host, sender, m):
        if m.ballot < self.promised:
            return host.reply(Preempted(self.promised))
        self.store(m)
        host.sync()
        host.reply(Accepted(m.ballot))

    def store(self, m):
        self.promised = m.ballot
        self.accepted = (m.ballot, m.value)

    @on(Accepted)
    def count(self, host, sender, m):
        if self.phase == "accept" and m.ballot == self.ballot:
            self.replies[sender] = None
            if self.has_quorum(host):
                self.decided, self.phase = self.value, "idle"
                host.broadcast(Chosen(self.value))

    @on(Preempted)
    def preempted(self, host, sender, m):
        self.counter = max(self.counter, m.ballot[0])

    @on(Chosen)
    def learn(self, host, sender, m):
        self.decided, self.phase = m.value, "idle"
        host.set_timer("retry", seconds=(1, 2))


class AcceptKeepsPromise(Synod):
    """Accepting a ballot does not raise the promise, so a lower ballot can overwrite it.

    Modelled on
    https://stackoverflow.com/questions/29880949/contradiction-in-lamports-paxos-made-simple-paper
    """

    def store(self, m):
        self.accepted = (m.ballot, m.value)


class ReusesBallot(Synod):
    """A proposer counts from zero after a restart, so one ballot can carry two values.

    Modelled on the scenario of https://github.com/Tencent/phxpaxos/issues/145
    """

    def on_start(self, host):
        self.counter = 0


def suite(kind):
    return suites.consensus(kind, request=Propose, decided="decided")


def play(world, steps):
    """Take each of the comma-separated `steps`, or skip it if it is not enabled."""
    for step in map(str.strip, steps.split(",")):
        enabled = [choice for choice in world.choices() if str(choice).startswith(step)]
        if enabled:
            world = world.after(enabled[0])
    return world


def client(server, value):
    yield post(server, Propose(value))


def cluster(kind):
    requests = {"a": "n1", "b": "n2", "c": "n3", "d": "n1"}
    clients = [Script(name, client, server, name) for name, server in requests.items()]
    return World.of(*map(kind, ["n1", "n2", "n3"]), *clients, faults=Faults(crashes=1))


def trips(proposer, acceptors, request, reply):
    return ", ".join(
        f"deliver {proposer} -> {name} {request}, deliver {name} -> {proposer} {reply}"
        for name in acceptors.split()
    )


def disagree(world):
    return len({world[name].decided for name in ["n1", "n2", "n3"]} - {None}) > 1


def late_accept_overwrites(kind=AcceptKeepsPromise):
    steps = [
        "invoke a, deliver a -> n1",
        trips("n1", "n1 n2", "Prepare", "Promise"),
        "invoke b, deliver b -> n2",
        trips("n2", "n1 n2", "Prepare", "Promise"),
        trips("n2", "n2 n3", "Accept(", "Accepted"),
        "deliver n1 -> n3 Accept(, invoke c, deliver c -> n3",
        trips("n3", "n1 n3", "Prepare", "Promise"),
        trips("n3", "n1 n3", "Accept(", "Accepted"),
    ]
    return disagree(play(cluster(kind), ", ".join(steps)))


def one_ballot_has_two_values(kind=ReusesBallot):
    steps = [
        "invoke a, deliver a -> n1",
        trips("n1", "n1 n2", "Prepare", "Promise"),
        "deliver n1 -> n3 Accept(, crash n1, restart n1, invoke d, deliver d -> n1",
        trips("n1", "n1 n2", "Prepare", "Promise"),
        "deliver n1 -> n1 Accept(, deliver n1 -> n2 Accept(",
        trips("n1", "n1 n2", "Accept(", "Accepted"),
        "invoke c, deliver c -> n3",
        trips("n3", "n3 n2", "Prepare", "Promise"),
        trips("n3", "n3 n2", "Accept(", "Accepted"),
    ]
    return disagree(play(cluster(kind), ", ".join(steps)))


CORRECT = partial(suite, Synod)
BUGS = {
    "accept_keeps_promise": partial(suite, AcceptKeepsPromise),
    "reuses_ballot": partial(suite, ReusesBallot),
}
WITNESSES = {
    "accept_keeps_promise": late_accept_overwrites,
    "reuses_ballot": one_ballot_has_two_values,
}
