"""Small protocols that break only if a node crashes inside a handler."""

from __future__ import annotations

from typing import Any

from happysim import (
    Faults,
    Host,
    Node,
    Read,
    Script,
    World,
    Write,
    action,
    always,
    call,
    duplicating,
    durable,
    message,
    on,
    ordered,
    quiescent,
    unordered,
)

NETWORKS = {"unordered": unordered, "ordered": ordered, "duplicating": duplicating}


class Bank(Node):
    """Moves a coin in two writes."""

    left: int = durable(1)
    right: int = durable(0)

    @action(when=lambda self: self.left > 0)
    def move(self, host: Host) -> None:
        self.left -= 1
        host.sync()
        self.right += 1
        host.sync()


class AtomicBank(Bank):
    def move(self, host: Host) -> None:
        self.left -= 1
        self.right += 1
        host.sync()


def bank(kind: type[Bank] = Bank, **faults: Any) -> World:
    return World.of(kind("bank"), faults=Faults(**{"crashes": 1, **faults}))


@always(bank)
def money_stays(world: World) -> bool:
    return bool(world["bank"].left + world["bank"].right == 1)


class Eager(Node):
    """A register that answers before it syncs."""

    value: int | None = durable(None)

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        host.respond(None)
        self.value = request.value
        host.sync()

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.respond(self.value)


class Careful(Eager):
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.value = request.value
        host.sync()
        host.respond(None)


def user() -> Any:
    yield call("s", Write(1))
    yield call("s", Read())


def register(kind: type[Eager] = Eager, network: str = "unordered", loss: bool = True) -> World:
    faults = Faults(crashes=1, unsynced_loss=loss)
    return World.of(kind("s"), Script("u", user), faults=faults, network=NETWORKS[network]())


@message
class Ask: ...


@message
class News: ...


class Listener(Node):
    asks: bool = False
    has_heard: bool = False

    def on_start(self, host: Host) -> None:
        if self.asks:
            host.send("s", Ask())

    @on(News)
    def hear(self, host: Host, sender: str, news: News) -> None:
        self.has_heard = True


class Promiser(Node):
    """Notifies its listeners, and then syncs that it has."""

    has_told: bool = durable(False)

    @on(Ask)
    def tell(self, host: Host, sender: str, ask: Ask) -> None:
        host.broadcast(News(), to=("a", "b"))
        self.has_told = True
        host.sync()


class Announcer(Promiser):
    """Syncs first. Only a partial broadcast leaves a listener out."""

    def tell(self, host: Host, sender: str, ask: Ask) -> None:
        self.has_told = True
        host.sync()
        host.broadcast(News(), to=("a", "b"))


def news(kind: type[Promiser] = Promiser, network: str = "unordered", **faults: Any) -> World:
    nodes = kind("s"), Listener("a"), Listener("b"), Listener("c", asks=True)
    declared = Faults(**{"crashes": 1, "crashable": ("s",), "unsynced_loss": True, **faults})
    return World.of(*nodes, faults=declared, network=NETWORKS[network](), symmetric=("a", "b"))


@always(news)
def news_is_on_disk(world: World) -> bool:
    return bool(world["s"].has_told or not (world["a"].has_heard or world["b"].has_heard))


@quiescent(news, kind=Announcer, partial_sends=1)
def all_hear_or_none(world: World) -> bool:
    return bool(world["a"].has_heard == world["b"].has_heard)
