"""Small designs, each of which loses a run if one rule of the lowering for retries is left out."""

from asyncio import CancelledError
from contextlib import suppress

from happysim import Faults, Node, World, action, message, on, remote


class Server(Node):
    log: str = ""

    def note(self, letter):
        self.log = (self.log + letter)[:3]

    @remote
    async def serve(self, host):
        await host.sleep(1)


class Retrier(Node):
    async def on_start(self, host):
        while True:
            with suppress(TimeoutError):
                return await host.call("server", Server.serve(), timeout=1)


def retried(server, *others, **options):
    return World.of(server("server"), Retrier("client"), *others, **options)


class TwoSleeps(Server):
    """A member goes from one crowd to the next."""

    async def serve(self, host):
        await host.sleep(1)
        await host.sleep(1)
        self.note("e")


class TwoBlocks(Server):
    """A member gets the lock between the two blocks of a single run."""

    async def on_start(self, host):
        async with host.lock():
            await host.sleep(1)
            self.note("a")
        async with host.lock():
            self.note("b")

    async def serve(self, host):
        async with host.lock():
            self.note("m")


class Signal(Server):
    """A member takes the signal for which a single run waits too."""

    is_on: bool = False

    async def on_start(self, host):
        await self.take(host, "s")

    async def serve(self, host):
        if not self.is_on:
            await self.take(host, "m")

    async def take(self, host, letter):
        await host.until(lambda: self.is_on)
        self.is_on = False
        self.note(letter)

    @action(when=lambda self: not self.log)
    def give(self, host):
        self.is_on = True


class Echo(Node):
    @remote
    def echo(self, host):
        return None


class LateGather(Server):
    """A member that was started holds up the parts of a `gather`, which then see a later state."""

    is_enough: bool = False

    def serve(self, host):
        host.start(self.work(host))

    async def work(self, host):
        self.note("")

    @action(when=lambda self: not (self.log or self.is_enough))
    async def ask(self, host):
        call = host.call_all(["echo"], Echo.echo(), quorum=lambda answers: self.is_enough)
        (answers,) = await host.gather(call)
        self.note(str(len(answers)))

    @action
    def relax(self, host):
        self.is_enough = True


class Cancelling(Server):
    """A cancellation runs code in each member."""

    has_stopped: bool = False

    async def serve(self, host):
        try:
            await host.sleep(1)
        except CancelledError:
            self.note("c")

    @action(when=lambda self: not self.has_stopped)
    def stop(self, host):
        self.has_stopped = True
        host.cancel(self.serve)


class Consuming(Server):
    """A condition takes the token within the step that adds it, and its waiter goes on there."""

    tokens: list = []

    async def serve(self, host):
        await host.until(lambda: self.tokens and self.tokens.pop())
        self.note("m")

    @action(when=lambda self: not (self.log or self.tokens))
    def add(self, host):
        self.tokens.append(True)
        self.note("a")


@message
class Count:
    pass


class Numbers(Server):
    """It counts each call once, by its number."""

    last: object = None

    @on(Count)
    def count(self, host, sender, request):
        number = host.operation.number % 2
        if number != self.last:
            self.note("n")
        self.last = number


class CountingClient(Node):
    async def on_start(self, host):
        while True:
            with suppress(TimeoutError):
                await host.call("server", Count(), timeout=1)


class TwoReaders(Server):
    """Two tasks wait for the same request, and either may get its answer first."""

    def on_start(self, host):
        host.start(self.read(host, "a"))
        host.start(self.read(host, "b"))

    async def read(self, host, letter):
        await host.call("echo", Echo.echo())
        self.note(letter)


class Started(Node):
    is_running: bool = False

    def on_start(self, host):
        self.is_running = True


def two_sleeps(**options):
    return retried(TwoSleeps, **options)


def two_blocks(**options):
    return retried(TwoBlocks, **options)


def signal(**options):
    return retried(Signal, **options)


def late_gather(**options):
    return retried(LateGather, Echo("echo"), **options)


def cancelling(**options):
    return retried(Cancelling, **options)


def consuming(**options):
    return retried(Consuming, **options)


def numbers(**options):
    return World.of(Numbers("server"), CountingClient("client"), **options)


def two_readers(**options):
    return World.of(TwoReaders("server"), Echo("echo"), **options)


def crashing(**options):
    return retried(TwoSleeps, Started("other"), faults=Faults(crashes=1), **options)
