"""A lock whose second holder goes on in the step that frees it, in the files of 0.10.0."""

from happysim import Host, Node, Timing, World, always, remote


class Lock(Node):
    holder: str | None = None
    token: int = 0

    @remote
    async def acquire(self, host: Host):
        await host.until(lambda: self.holder is None)
        self.holder = host.sender
        self.token += host.choose([1, 2])
        host.start(self.expire(host))

    async def expire(self, host: Host):
        await host.sleep(10)
        self.holder = None


class User(Node):
    holds: bool = False

    async def on_start(self, host: Host):
        await host.gather(self.acquire(host))

    async def acquire(self, host: Host):
        await host.call("lock", Lock.acquire())
        self.holds = True


def untimed():
    return World.of(Lock("lock"), User("a"), User("b"))


def timed():
    return World.of(Lock("lock"), User("a"), User("b"), timing=Timing(latency=(0, 1)))


def one_holder(world):
    return not (world["a"].holds and world["b"].holds)


searched = always(untimed)(one_holder)
in_time = always(timed)(one_holder)
