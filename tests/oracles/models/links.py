"""Models that need FIFO links: mutual exclusion and the alternating bit protocol."""

from __future__ import annotations

from collections.abc import Callable

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bounded,
    message,
    on,
    ordered,
    unlimited,
)


@message
class Request:
    clock: int


@message
class Ack: ...


@message
class Release: ...


class Process(Node):
    """A process that repeatedly requests the critical section.

    **Source**: Lamport, "Time, clocks, and the ordering of events in a distributed system", 1978,
    in the form of the TLA+ examples: an acknowledgement is empty and moves no clock.
    """

    clock: int = 1
    requests: dict[str, int] = {"p1": 0, "p2": 0, "p3": 0}  # the key order is fixed; 0 means none
    acknowledged: set[str] = set()
    critical: bool = False

    @action(when=lambda self: not self.requests[self.name])
    def ask(self, host: Host) -> None:
        self.requests[self.name], self.acknowledged = self.clock, {self.name}
        host.broadcast(Request(self.clock))

    @on(Request)
    def note(self, host: Host, sender: str, request: Request) -> None:
        self.requests[sender] = request.clock
        self.clock = max(self.clock, request.clock) + 1
        host.reply(Ack())

    @on(Ack)
    def count(self, host: Host, sender: str, ack: Ack) -> None:
        self.acknowledged.add(sender)

    def _is_first(self) -> bool:
        waiting = [(clock, name) for name, clock in self.requests.items() if clock]
        return len(self.acknowledged) == len(self.requests) and min(waiting)[1] == self.name

    @action(when=_is_first)
    def enter(self, host: Host) -> None:
        self.critical = True  # also enabled while already in the critical section

    @action(when=lambda self: self.critical)
    def leave(self, host: Host) -> None:
        self.critical, self.requests[self.name], self.acknowledged = False, 0, set()
        host.broadcast(Release())

    @on(Release)
    def forget(self, host: Host, sender: str, release: Release) -> None:
        self.requests[sender] = 0


def clocks_at_most(largest: int) -> Callable[[World], bool]:
    return lambda world: all(each.clock <= largest for each in world.nodes(Process))


@bounded(within=clocks_at_most(3))
def mutual_exclusion() -> World:
    return World.of(*map(Process, ("p1", "p2", "p3")), network=ordered())


@always(mutual_exclusion)
def one_at_a_time(world: World) -> bool:
    return sum(each.critical for each in world.nodes(Process)) <= 1


@message
class Data:
    bit: int
    value: str


@message
class Echo:
    bit: int


class Sender(Node):
    """Sends a value until its bit comes back, then the next with the other bit.

    **Source**: Bartlett, Scantlebury and Wilkinson, "A note on reliable full-duplex transmission
    over half-duplex links", 1969.
    """

    bit: int
    value: str
    echoed: int = 0

    def on_start(self, host: Host) -> None:
        self.echoed = self.bit

    @action(when=lambda self: self.echoed == self.bit)
    def send_next(self, host: Host) -> None:
        self.bit, self.value = 1 - self.bit, host.choose(["a", "b"])
        host.send("receiver", Data(self.bit, self.value))

    @action(when=lambda self: self.echoed != self.bit)
    def send_again(self, host: Host) -> None:
        host.send("receiver", Data(self.bit, self.value))

    @on(Echo)
    def hear(self, host: Host, sender: str, echo: Echo) -> None:
        self.echoed = echo.bit


class Receiver(Node):
    bit: int
    value: str

    @on(Data)
    def take(self, host: Host, sender: str, data: Data) -> None:
        self.bit, self.value = data.bit, data.value

    @action
    def echo(self, host: Host) -> None:
        host.send("sender", Echo(self.bit))


def alternating_bit() -> dict[str, World]:
    """Return an initial state for each bit and value, on lossy links. Callers bound the links."""
    starts = [(bit, sent, taken) for bit in (0, 1) for sent in "ab" for taken in "ab"]
    return {
        f"bit {bit}, sent {sent}, taken {taken}": World.of(
            Sender("sender", bit, sent),
            Receiver("receiver", bit, taken),
            network=ordered(),
            faults=Faults(drops=unlimited),
        )
        for bit, sent, taken in starts
    }


def links_at_most(longest: int) -> Callable[[World], bool]:
    def within(world: World) -> bool:
        to = [letter.target for letter in world.in_flight]
        return max(to.count("sender"), to.count("receiver")) <= longest

    return within
