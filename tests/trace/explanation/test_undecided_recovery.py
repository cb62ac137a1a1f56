"""A run whose recovery is undecided is not evidence of a need."""

from happysim import (
    Node,
    Timing,
    World,
    action,
    bfs,
    bounded,
    check,
    durable,
    message,
    on,
    recovers,
    shrink,
)
from happysim.networks import Network, datacenter_network, duplicating
from happysim.search.verdict_run import run_of
from happysim.trace.explanation.explain import explain


@message
class Ping:
    value: int


@message
class Ack:
    value: int


class Peer(Node):
    value: int = durable(0)
    flag: bool = durable(False)
    log: list[int] = durable([])
    turns: int = durable(0)
    done: int = 0

    @action(when=lambda self: not self.turns)
    def work(self, host):
        self.turns = 1
        host.broadcast(Ping(self.value))
        self.value = min(self.value + 1, 2)

    @on(Ping)
    def ping(self, host, sender, got):
        self.flag = host.random.randint(0, 1) == 1
        host.reply(Ack(self.value))
        if len(self.log) < 2:
            self.log.append(self.value)
        self.done = min(self.done + 1, 2)

    @on(Ack)
    def ack(self, host, sender, got):
        self.value = got.value
        self.value = min(self.value + 1, 2)
        host.sync()


@bounded(by=bfs(), max_worlds=400)
def cluster():
    return World.of(
        Peer("a"),
        Peer("b"),
        network=Network(default=datacenter_network(), delivery=duplicating()),
        timing=Timing(offset=(0, 0.5), latency=(0, 0.1)),
    )


@recovers(cluster, calm_worlds=100)
def pinged_once(world):
    return all(peer.done < 2 for peer in world.nodes(Peer))


def test_only_the_copy_is_a_need():
    verdict = shrink(check(pinged_once))
    explanation = explain(verdict, run_of(verdict))
    assert len(explanation.needed_faults) == 1
    assert explanation.orderings == []
