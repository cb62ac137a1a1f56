from happysim import Node, World, always, remote
from happysim.objects import Read


class Store(Node):
    reads: int = 0

    @remote
    def read(self, host):
        self.reads += 1


class Reader(Node):
    async def on_start(self, host):
        for _ in range(2):
            host.invoke(Read())
            host.complete(await host.call("store", Store.read()))


def pair():
    return World.of(Store("store"), Reader("reader"))


@always(pair)
def reads_once(world):
    return world["store"].reads <= 1
