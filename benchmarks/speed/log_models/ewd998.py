"""Safra's termination detection (EWD998), for `EWD998ChanTrace.ndjson` of tlaplus/Examples."""

from happysim import Node, World, action, always, message, on
from happysim.logs import Event, log_mapping

NAMES = [str(number) for number in range(5)]


@message
class Token:
    q: int
    color: str


@message
class Work:
    pass


@message
class Stop:
    pass


class Worker(Node):
    token: Token | None = None
    active: bool = True
    color: str = "white"
    balance: int = 0
    announced: bool = False

    @action(over=NAMES, when=lambda s, to: s.active and to != s.name)
    def send(self, host, to):
        self.balance += 1
        host.send(to, Work())

    @on(Work)
    def work(self, host, sender, work):
        self.active, self.color, self.balance = True, "black", self.balance - 1

    @action(when=lambda s: s.active)
    def rest(self, host):
        self.active = False

    @on(Token)
    def take(self, host, sender, token):
        self.token = token

    @action(over=lambda s: [(s.token.q, s.token.color)] if s.token else [])
    def inspect(self, host, q, color):
        """Look at the token again, which the implementation logs as another receipt."""

    def is_done(self):
        is_clean = self.token == Token(-self.balance, "white") and self.color == "white"
        return self.name == "0" and is_clean and not self.active

    @action(when=lambda s: s.token and (not s.is_done() if s.name == "0" else not s.active))
    def forward(self, host):
        color = "black" if self.color == "black" else self.token.color
        token = Token(0, "white") if self.name == "0" else Token(self.token.q + self.balance, color)
        host.send(NAMES[int(self.name) - 1], token)
        self.token, self.color = None, "white"

    @action(over=NAMES, when=is_done)
    def announce(self, host, to):
        self.announced = True
        host.send(to, Stop())

    @on(Stop)
    def stop(self, host, sender, stop):
        pass


def ring():
    return World.of(Worker("0", Token(0, "black")), *map(Worker, NAMES[1:]))


@always(ring)
def only_termination_is_announced(world):
    is_busy = any(e.active for e in world.nodes()) or sum(e.balance for e in world.nodes())
    return not (world["0"].announced and is_busy)


# The lines are shuffled. The sum of a vector clock grows along every causal chain.
@log_mapping(ring, order=lambda line: sum(line["pkt"]["vc"].values()))
def ewd998_log(line):
    if "event" not in line:
        return None
    node, packet = str(line["node"]), line["pkt"]
    if line["event"] == "d":
        return Event(node, "rest")
    fields = dict(packet["msg"])
    kind, to = fields.pop("type"), str(packet["rcv"])
    if line["event"] == ">" and kind == "tok":
        return Event(node, "forward", sent=[{"target": to, "arguments": fields}])
    if line["event"] == ">":
        return Event(node, "send" if kind == "pl" else "announce", arguments={"to": to})
    if kind == "tok":
        return Event(node, ("Token", "inspect"), arguments=fields)
    return Event(node, "Work" if kind == "pl" else "Stop", source=str(packet["snd"]))
