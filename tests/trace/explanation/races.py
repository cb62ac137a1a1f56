"""Three textbook races between two clients of a store, written with messages."""

from __future__ import annotations

from happysim import Node, World, message, on


@message
class Get: ...


@message
class Value:
    count: int


@message
class Put:
    count: int


@message
class Decrement: ...


class Store(Node):
    count: int = 0
    writes: int = 0

    @on(Get)
    def get(self, host, sender, get):
        host.reply(Value(self.count))

    @on(Put)
    def put(self, host, sender, put):
        self.count = put.count
        self.writes += 1

    @on(Decrement)
    def decrement(self, host, sender, decrement):
        self.count -= 1


class Adder(Node):
    def on_start(self, host):
        host.send("store", Get())

    @on(Value)
    def add(self, host, sender, value):
        host.reply(Put(value.count + 1))


def lost_update():
    return World.of(Store("store"), Adder("a"), Adder("b"))


def nothing_is_lost(world):
    return world["store"].count == world["store"].writes


class Buyer(Node):
    def on_start(self, host):
        host.send("store", Get())

    @on(Value)
    def buy(self, host, sender, value):
        if value.count > 0:
            host.reply(Decrement())


def check_then_act():
    return World.of(Store("store", count=1), Buyer("a"), Buyer("b"))


def nothing_is_oversold(world):
    return world["store"].count >= 0


class Doctor(Node):
    """Goes off call, in a row of its own, if the other's row says that it is on call."""

    own: str
    other: str

    def on_start(self, host):
        host.send(self.other, Get())

    @on(Value)
    def leave(self, host, sender, value):
        if value.count:
            host.send(self.own, Put(0))


def write_skew():
    rows = Store("x", count=1), Store("y", count=1)
    return World.of(*rows, Doctor("a", "x", "y"), Doctor("b", "y", "x"))


def one_is_on_call(world):
    return world["x"].count + world["y"].count > 0
