"""Models in which `a` is bound to raise, before `b` counts too far."""

import asyncio

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    durable,
    ghost,
    message,
    on,
    ordered,
    program,
)
from happysim.sans_io import connect


@message
class Hello: ...


@message
class Grant: ...


class Fragile(Node):
    """Greets `b`, and raises in its timer after a write, a sync and a send."""

    greetings: int = 0
    written: int = durable(default=0)
    grants: int = ghost(default=0)
    starts: int = ghost(default=0)

    def on_start(self, host):
        self.starts += 1
        self.greetings += 1
        host.send("b", Hello())
        host.set_timer("slip", seconds=0.1)

    @on.timer("slip")
    def slip(self, host):
        self.written += 1
        self.grants += 1
        host.sync()
        host.send("b", Grant())
        raise KeyError("the slip")


class Counter(Node):
    count: int = 0
    heard: int = 0
    is_granted: bool = False

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.count += 1
        if self.count < 5:
            host.set_timer("tick", seconds=1)

    @on(Hello)
    def hello(self, host, sender, hello):
        self.heard = 1

    @on(Grant)
    def grant(self, host, sender, grant):
        self.is_granted = True


def nodes(timed=False, is_ordered=False, **faults):
    return World.of(
        Fragile("a"),
        Counter("b"),
        faults=Faults(**faults),
        network=ordered() if is_ordered else None,
        timing=Timing(latency=(0.001, 0.01)) if timed else None,
    )


class Ticker:
    def __init__(self, name):
        self.name, self.count, self.outbox = name, 0, []

    def receive(self, sender, message): ...

    def tick(self):
        self.count = min(self.count + 1, 5)
        if self.name == "a":
            raise KeyError("the slip")


Connected = connect(
    lambda name, peers: Ticker(name), receive="receive", outbox="outbox", tick="tick"
)


def objects(timed=False):
    return World.of(Connected("a"), Connected("b"), timing=Timing() if timed else None)


class App:
    count = 0

    async def run(self, slips):
        self.count = 1
        await asyncio.sleep(0.1)
        if slips:
            raise KeyError("the slip")
        while self.count < 5:
            await asyncio.sleep(1)
            self.count += 1


def programs(timed=False, beside_node=False):
    return World.of(
        program("a", App(), True),
        program("b", App(), False),
        *([Counter("c")] if beside_node else []),
        timing=Timing(latency=(0.001, 0.01)) if timed else None,
    )


def count_of(node):
    if hasattr(type(node), "app"):
        return node.app.count
    return (node.impl.count if node.impl else 0) if hasattr(node, "impl") else node.count


def below_three(world):
    return count_of(world["b"]) < 3 or "b has counted to three"
