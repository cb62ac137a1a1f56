"""Small protocols that get stuck, or only seem to. A counter in each keeps cycles from closing."""

from __future__ import annotations

from happysim import Faults, Node, World, durable, message, on


@message
class Ask:
    attempt: int


@message
class Grant: ...


@message
class Beat:
    number: int = 0


class Server(Node):
    """Grants each request. If it `forgets_retries`, a lost grant is never sent again."""

    forgets_retries: bool = False
    has_granted: bool = durable(False)

    @on(Ask)
    def grant(self, host, sender, ask):
        if not (self.has_granted and self.forgets_retries):
            host.reply(Grant())
        self.has_granted = True


class Client(Node):
    """Asks until it is granted. Each delay is `growth` times the last."""

    growth: int = 1
    attempt: int = 0
    is_done: bool = False

    def on_start(self, host):
        self.ask(host)

    @on.timer("retry")
    def ask(self, host):
        self.attempt += 1
        host.send("server", Ask(self.attempt))
        host.set_timer("retry", seconds=0.5 * self.growth**self.attempt)

    @on(Grant)
    def finish(self, host, sender, grant):
        self.is_done = True
        host.cancel_timer("retry")


def retries(forgets=True, growth=1, network=None, faults=None):
    server, client = Server("server", forgets_retries=forgets), Client("client", growth=growth)
    return World.of(client, server, faults=faults or Faults(drops=1), network=network)


def is_granted(world):
    return world["client"].is_done or "the client still waits"


class Beating(Node):
    """Sends heartbeats, so that a run is busy while it waits for something else."""

    listener: str = "waiter"
    seconds: float | None = 0.1

    def on_start(self, host):
        self.beat(host)

    @on.timer("beat")
    def beat(self, host):
        host.send(self.listener, Beat())
        host.set_timer("beat", *[self.seconds] * (self.seconds is not None))


class Waiting(Node):
    """The base of nodes that are done after a long wait, unless they `never` are."""

    never: bool = False
    is_done: bool = False

    def on_start(self, host):
        self.wait(host)

    @on(Beat)
    def hear(self, host, sender, beat): ...

    @on.timer("wait")
    def wake(self, host):
        self.is_done = self.is_ready(host) and not self.never
        if not self.is_done:
            self.wait(host)


class LongLease(Waiting):
    expiries: int = 0

    def wait(self, host):
        host.set_timer("wait", seconds=86_400)

    def is_ready(self, host):
        self.expiries = min(3, self.expiries + 1)
        return self.expiries == 3


class BackOff(Waiting):
    delay: float = 0.01

    def wait(self, host):
        host.set_timer("wait", seconds=self.delay)

    def is_ready(self, host):
        self.delay *= 2
        return self.delay > 1e6


class Lucky(Waiting):
    def wait(self, host):
        host.set_timer("wait", seconds=(0.1, 0.2))

    def is_ready(self, host):
        return host.choose(range(15)) == host.choose(range(15)) == 0


class CountsUp(Waiting):
    ticks: int = 0

    def wait(self, host):
        host.set_timer("wait", seconds=0.1)

    def is_ready(self, host):
        self.ticks += 1
        return self.ticks == 500_000


class CountsDown(CountsUp):
    ticks: int = 123_456

    def is_ready(self, host):
        self.ticks -= 1
        return self.ticks == 0


class CountsPeriods(CountsUp):
    """Its heartbeats carry the counter, whose period is not a round number."""

    def is_ready(self, host):
        self.ticks += 1
        host.send(self.name, Beat(self.ticks))
        return self.ticks % 7777 == 0


class CountsMinutes(CountsUp):
    minutes: int = 0

    def is_ready(self, host):
        self.ticks = 0 if self.ticks == 22 else self.ticks + 1
        self.minutes += not self.ticks
        return self.minutes == 4321


def waits(kind, never=False):
    return World.of(kind("waiter", never=never), Beating("pulse"))


def is_done(world):
    return world["waiter"].is_done


class Detector(Node):
    """Suspects its peer if no heartbeat comes in `seconds`."""

    seconds: float | None = None
    suspects: bool = False

    def on_start(self, host):
        self.trust(host, "", None)

    @on(Beat)
    def trust(self, host, sender, beat):
        self.suspects = False
        host.set_timer("silence", *[self.seconds] * (self.seconds is not None))

    @on.timer("silence")
    def suspect(self, host):
        self.suspects = True


def detection(beat=None, timeout=None):
    return World.of(
        Detector("detector", seconds=timeout), Beating("pulse", listener="detector", seconds=beat)
    )


def trusts(world):
    return not world["detector"].suspects


class Rival(Node):
    """Claims a turn each second, and wins if no rival has claimed one in the next 0.3 s."""

    number: int = 0
    has_won: bool = False

    def on_start(self, host):
        host.set_timer("claim", seconds=1)

    @on.timer("claim")
    def claim(self, host):
        self.number += 1
        host.broadcast(Beat(self.number))
        host.set_timer("win", seconds=0.3)
        host.set_timer("claim", seconds=1)

    @on(Beat)
    def give_way(self, host, sender, beat):
        host.cancel_timer("win")

    @on.timer("win")
    def win(self, host):
        self.has_won = True


def rivals():
    return World.of(Rival("a"), Rival("b"))


def both_win(world):
    return all(each.has_won for each in world.nodes(Rival))
