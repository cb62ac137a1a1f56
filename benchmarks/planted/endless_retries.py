"""A client retries forever, because nothing makes its server restart or its partition heal."""

from __future__ import annotations

from typing import Any

from happysim import (
    Faults,
    Host,
    Node,
    World,
    eventually,
    message,
    on,
    patient,
    unordered,
)


@message
class Ask: ...


class Echo(Node):
    @on(Ask)
    def answer(self, host: Host, sender: str, ask: Ask) -> None:
        host.reply(ask)


class Asker(Node):
    is_done: bool = False

    def on_start(self, host: Host) -> None:
        self.ask(host)

    @on.timer("retry")
    def ask(self, host: Host) -> None:
        host.send("b", Ask())
        host.set_timer("retry")

    @on(Ask)
    def finish(self, host: Host, sender: str, ask: Ask) -> None:
        self.is_done = True
        host.cancel_timer("retry")


def durable_queue() -> Any:
    """Return a network on which the retries pile up, because no outage loses them."""
    return unordered(loses=False)


def pair(is_cut: bool = False, network: Any = durable_queue) -> World:
    crash = Faults(crashes=2, restarts=2, crashable=("b",))
    faults = Faults(partitions=1, heals=1) if is_cut else crash
    return World.of(Asker("a"), Echo("b"), network=network(), faults=faults)


@eventually(pair, fair=patient())
def answered(world: World) -> bool:
    return bool(world["a"].is_done)


def are_few(world: World) -> bool:
    return len(world.in_flight) <= 3
