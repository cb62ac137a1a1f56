"""The model of `beating.checkpoint`, a whole search by 0.4.0, which delivered no ignored beat."""

from happysim import Node, World, always, bounded, message, on


@message
class Beat: ...


class Sender(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("beat")

    @on.timer("beat")
    def beat(self, host):
        self.count += 1
        host.send("receiver", Beat())
        host.set_timer("beat")


class Receiver(Node):
    @on(Beat)
    def ignore(self, host, sender, beat): ...


@bounded(within=lambda world: len(world.in_flight) <= 2)
def beats():
    return World.of(Sender("sender"), Receiver("receiver"))


@always(beats)
def few_beats(world):
    return world["sender"].count < 5
