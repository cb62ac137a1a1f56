"""Carts that hold one item or none, with many ways to write it."""

from happysim import Faults, Node, World, action, message, on, remote


@message
class Added:
    pass


@message
class Write:
    pass


@message
class Done:
    pass


class Cart(Node):
    """Tells the other cart of its item once. Nothing makes up for a loss."""

    has_item: bool = False

    def put(self, host):
        if not self.has_item:
            self.has_item = True
            self.tell(host)

    def tell(self, host):
        host.send(self.other, Added())

    @property
    def other(self):
        return "b" if self.name == "a" else "a"

    @remote
    def add(self, host):
        self.put(host)

    @remote
    def read(self, host):
        return self.has_item

    @on(Write)
    def write_and_reply(self, host, sender, write):
        self.put(host)
        host.reply(Done())

    @on(Added)
    def added(self, host, sender, added):
        self.has_item = True


# -- nodes that write and are not replicas ---------------------------------------------------------


class Calling(Node):
    async def on_start(self, host):
        while True:
            await host.call(host.choose("ab"), Cart.add())


class CallingTwice(Node):
    async def on_start(self, host):
        await host.call("a", Cart.add())
        await host.call("b", Cart.add())


class Declared(Node, client=True):
    async def on_start(self, host):
        await host.call("a", Cart.add())
        await host.call("b", Cart.add())


class Sending(Node):
    def on_start(self, host):
        host.send("a", Write())

    @on(Done)
    def done(self, host, sender, done):
        if sender == "a":
            host.send("b", Write())


class Sleeping(Node):
    def on_start(self, host):
        host.start(self.shop(host))

    async def shop(self, host):
        for name in "ab":
            await host.sleep(1)
            await host.call(name, Cart.add())


# -- replicas that write ---------------------------------------------------------------------------


class Acting(Cart):
    @action(when=lambda self: not self.has_item)
    def buy(self, host):
        self.put(host)


class AfterSleep(Cart):
    def on_start(self, host):
        host.start(self.buy(host))

    async def buy(self, host):
        await host.sleep(1)
        self.put(host)


class UnderLock(AfterSleep):
    def on_start(self, host):
        host.start(self.rest(host))
        host.start(self.buy(host))

    async def rest(self, host):
        async with host.lock():
            await host.sleep(1)

    async def buy(self, host):
        await host.sleep(1)
        async with host.lock():
            self.put(host)


class StartedByTimer(Cart):
    def on_start(self, host):
        host.set_timer("buy")

    @on.timer("buy")
    def buy(self, host):
        host.start(self.put_later(host))

    async def put_later(self, host):
        self.put(host)


class WokenByTimer(Cart):
    wants_item: bool = False

    async def on_start(self, host):
        host.set_timer("buy")
        await host.until(lambda: self.wants_item)
        self.put(host)

    @on.timer("buy")
    def buy(self, host):
        self.wants_item = True


class AfterCall(Cart):
    async def on_start(self, host):
        await self.buy(host)

    async def buy(self, host):
        await host.sleep(1)
        await host.call(self.name, Cart.read())
        self.put(host)


class AsyncAction(Cart):
    @action(when=lambda self: not self.has_item)
    async def buy(self, host):
        await host.sleep(1)
        self.put(host)


class CallingReplica(Cart):
    """Its loop of writes never sleeps."""

    async def on_start(self, host):
        while self.name == "a":
            await host.call(host.choose("ab"), Cart.add())


class SendingReplica(Cart):
    def on_start(self, host):
        if self.name == "a":
            host.send("a", Write())

    @on(Done)
    def done(self, host, sender, done):
        if sender == "a":
            host.send("b", Write())


def shop(cart=Cart, user=None, drops=1):
    """Return two carts, and a `user`. Only the messages between the carts can be lost."""
    users = [user("user")] if user else []
    faults = Faults(drops=drops, droppable=["a", "b"])
    return World.of(cart("a"), cart("b"), *users, faults=faults)
