"""A client that fails only after each kind of step which handlers that wait add to a trace."""

from contextlib import suppress

from happysim import Node, World, always, message, on, remote


class Missing(Exception):
    def __init__(self, key):
        super().__init__(key)
        self.is_final = True


@message
class Count: ...


class Store(Node):
    puts: int = 0
    kept: object = None

    @remote(raises=Missing)
    def get(self, host, key):
        raise Missing(key)

    @remote
    def put(self, host, key, values):
        self.puts = min(self.puts + 1, 2)

    @on(Count)
    def count(self, host, sender, request):
        self.kept = host.operation
        host.respond(self.puts)


class Client(Node):
    seen: int = 0

    async def on_start(self, host):
        wanted = "k"
        with suppress(Missing):
            await host.call("store", Store.get(wanted))
        await host.call("store", Store.put(wanted, frozenset({1})), resend=1)
        counts = await host.call_all(["store"], Count())
        await host.gather(self.nap(host), self.nap(host))
        with suppress(TimeoutError):
            await host.until(lambda: self.seen, timeout=1)
        try:
            await host.call("store", Store.get(wanted), timeout=1)
        except TimeoutError:
            self.seen = counts["store"]
        except Missing:
            pass

    async def nap(self, host):
        await host.sleep(1)


def cluster():
    return World.of(Store("store"), Client("client"))


@always(cluster)
def is_put_once(world):
    return world["client"].seen < 2
