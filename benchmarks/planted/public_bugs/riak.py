"""One key of Riak KV: dotted version vectors, sloppy quorums, hinted handoff and tombstones.

Any of three primaries coordinates a write, and answers once two vnodes have it. A fallback stands
in for a primary that is slow. Anti-entropy spreads the object, and reaps a tombstone that all
primaries have.

Source of the bug: basho/riak_kv issue 679, and the "doomstone" of pull request 1094.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, always, durable, message, on

PRIMARIES = ("a", "b", "c")
TOMBSTONE = 0

Dot = tuple[str, int]


@dataclass(frozen=True)
class Object:
    clock: tuple[Dot, ...] = ()
    siblings: frozenset[tuple[Dot, int]] = frozenset()

    def counter(self, actor):
        return dict(self.clock).get(actor, 0)

    def unseen_by(self, other):
        return {(dot, value) for dot, value in self.siblings if dot[1] > other.counter(dot[0])}

    def merged(self, other):
        clock = dict(sorted(self.clock + other.clock))
        kept = self.siblings & other.siblings | self.unseen_by(other) | other.unseen_by(self)
        return Object(tuple(clock.items()), kept)

    def values(self):
        return {value for _, value in self.siblings}


@message
class Put:
    request: int
    value: int
    context: tuple[Dot, ...]


@message
class Done:
    request: int
    context: tuple[Dot, ...]


@message
class Replicate:
    request: int
    object: Object
    owner: str


@message
class Stored:
    request: int


@message
class Handoff:
    object: Object


@message
class HandedOff:
    object: Object


@message
class Exchange:
    object: Object


@message
class Exchanged:
    object: Object


@message
class Reap:
    object: Object


class Primary(Node):
    object: Object = durable(Object())
    epoch: int = durable(0)
    request: int = 0
    written: Object = Object()
    silent: tuple[str, ...] = ()
    is_answered: bool = True
    agreeing: frozenset[str] = frozenset()

    def on_start(self, host):
        host.set_timer("exchange")

    def actor(self):
        return f"{self.name}{self.epoch}"

    def store(self, other):
        if (merged := self.object.merged(other)) != self.object:
            self.object, self.agreeing = merged, frozenset()

    @on(Put)
    def put(self, host, sender, m):
        if m.request < self.request:
            return
        base = self.object.merged(Object(m.context))
        dot = self.actor(), base.counter(self.actor()) + 1
        clock = tuple(dict(sorted((*base.clock, dot))).items())
        self.store(Object(clock, base.siblings | {(dot, m.value)}))
        self.request, self.written = m.request, self.object
        self.silent, self.is_answered = tuple(host.peers), False
        for peer in host.peers:
            host.send(peer, Replicate(m.request, self.written, peer))
        host.set_timer("slow")

    @on.timer("slow")
    def use_fallback(self, host):
        host.send("fallback", Replicate(self.request, self.written, self.silent[0]))

    @on(Replicate)
    def replicate(self, host, sender, m):
        self.store(m.object)
        host.reply(Stored(m.request))

    @on(Stored)
    def stored(self, host, sender, m):
        if m.request != self.request:
            return
        self.silent = tuple(name for name in self.silent if name != sender)
        if not self.silent:
            host.cancel_timer("slow")
        if not self.is_answered:
            self.is_answered = True
            host.send("client", Done(m.request, self.written.clock))

    @on(Handoff)
    def handoff(self, host, sender, m):
        self.store(m.object)
        host.reply(HandedOff(m.object))

    @on.timer("exchange")
    def start_exchange(self, host):
        if self.object.siblings:
            host.broadcast(Exchange(self.object))
        host.set_timer("exchange")

    @on(Exchange)
    def exchange(self, host, sender, m):
        self.store(m.object)
        host.reply(Exchanged(self.object))

    @on(Exchanged)
    def exchanged(self, host, sender, m):
        self.store(m.object)
        if m.object == self.object and m.object.values() == {TOMBSTONE}:
            self.agreeing |= {sender}
            if len(self.agreeing) == len(host.peers):
                host.broadcast(Reap(m.object))
                self.reap(host, sender, m)

    @on(Reap)
    def reap(self, host, sender, m):
        if m.object == self.object:
            self.object, self.agreeing, self.epoch = Object(), frozenset(), self.epoch + 1


class ReusesDots(Primary):
    """Counts from 1 again after a reap, so a stray tombstone supersedes a later write."""

    def actor(self):
        return self.name


class Fallback(Node):
    hints: dict[str, Object] = durable({})

    def on_start(self, host):
        if self.hints:
            host.set_timer("handoff")

    @on(Replicate)
    def replicate(self, host, sender, m):
        self.hints[m.owner] = self.hints.get(m.owner, Object()).merged(m.object)
        host.reply(Stored(m.request))
        host.set_timer("handoff")

    @on.timer("handoff")
    def hand_off(self, host):
        for owner, hint in self.hints.items():
            host.send(owner, Handoff(hint))
            host.set_timer("handoff")

    @on(HandedOff)
    def handed_off(self, host, sender, m):
        if self.hints.get(sender) == m.object:
            del self.hints[sender]


class Client(Node):
    request: int = 0
    value: int = TOMBSTONE
    context: tuple[Dot, ...] = ()
    is_waiting: bool = False

    @action(when=lambda self: not self.is_waiting)
    def put(self, host):
        self.begin(host, self.request + 1)

    @action(when=lambda self: not self.is_waiting and self.value != TOMBSTONE)
    def delete(self, host):
        self.begin(host, TOMBSTONE)

    def begin(self, host, value):
        self.request, self.value, self.is_waiting = self.request + 1, value, True
        self.send(host)

    @on.timer("retry")
    def send(self, host):
        host.send(host.choose(PRIMARIES), Put(self.request, self.value, self.context))
        host.set_timer("retry")

    @on(Done)
    def done(self, host, sender, m):
        if self.is_waiting and m.request == self.request:
            self.is_waiting = False
            self.context = () if self.value == TOMBSTONE else m.context
            host.cancel_timer("retry")


def ring(primary=Primary):
    nodes = *map(primary, PRIMARIES), Fallback("fallback"), Client("client")
    return World.of(*nodes, faults=Faults(crashes=1, crashable=(*PRIMARIES, "fallback"), drops=1))


@always(ring)
def the_last_write_is_stored(world):
    client = world["client"]
    if not client.is_waiting and client.value != TOMBSTONE:
        assert any(client.value in each.object.values() for each in world.nodes(Primary))


CORRECT = the_last_write_is_stored
BUGS = {"reuses_dots": CORRECT.over(ring, primary=ReusesDots)}
