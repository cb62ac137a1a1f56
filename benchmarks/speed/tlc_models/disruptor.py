"""The LMAX Disruptor with two producers and three consumers, for `tlc.py`.

It has the states, the bound and the two invariants of `Disruptor_MPMC` in tlaplus/Examples. That
specification also records who is using each slot, which follows from the other variables.
"""

from __future__ import annotations

from happysim import Host, Node, World, action, always, bounded

CAPACITY, LAST_TICKET = 4, 10
PRODUCERS, CONSUMERS = range(2), range(3)


class Ring(Node):
    """A producer draws a ticket, which names a slot. Each consumer takes every ticket in turn."""

    tickets: int = 0
    cells: list[int | None] = [None] * CAPACITY
    # A slot's flag flips each time that it is published, so it gives the parity of the lap.
    flags: list[bool] = [False] * CAPACITY
    ticket_of: list[int] = [-1] * len(PRODUCERS)
    producing: set[int] = set()
    done: list[int] = [0] * len(CONSUMERS)
    consuming: set[int] = set()
    received: list[list[int | None]] = [[] for _ in CONSUMERS]

    def may_claim(self, producer: int) -> bool:
        return producer not in self.producing and self.tickets < min(self.done) + CAPACITY

    @action(over=PRODUCERS, when=may_claim)
    def claim(self, host: Host, producer: int) -> None:
        ticket = self.ticket_of[producer] = self.tickets
        self.cells[ticket % CAPACITY] = ticket
        self.tickets += 1
        self.producing.add(producer)

    @action(over=lambda self: self.producing)
    def publish(self, host: Host, producer: int) -> None:
        slot = self.ticket_of[producer] % CAPACITY
        self.flags[slot] = not self.flags[slot]
        self.producing.remove(producer)

    def may_take(self, consumer: int) -> bool:
        lap, slot = divmod(self.done[consumer], CAPACITY)
        return consumer not in self.consuming and self.flags[slot] == (lap % 2 == 0)

    @action(over=CONSUMERS, when=may_take)
    def take(self, host: Host, consumer: int) -> None:
        self.received[consumer].append(self.cells[self.done[consumer] % CAPACITY])
        self.consuming.add(consumer)

    @action(over=lambda self: self.consuming)
    def release(self, host: Host, consumer: int) -> None:
        self.done[consumer] += 1
        self.consuming.remove(consumer)


@bounded(within=lambda world: world["ring"].tickets <= LAST_TICKET)
def scenario() -> World:
    """An empty ring."""
    return World.of(Ring("ring"))


@always(scenario)
def no_slot_is_shared_with_a_producer(world: World) -> bool:
    """A slot that is being written has no other producer and no consumer."""
    ring = world["ring"]
    written = [ring.ticket_of[each] % CAPACITY for each in ring.producing]
    read = {ring.done[each] % CAPACITY for each in ring.consuming}
    return len(set(written)) == len(written) and read.isdisjoint(written)


@always(scenario)
def types_are_right(world: World) -> bool:
    """It reads every field, so no cache helps it."""
    ring = world["ring"]
    numbers = [ring.tickets, *ring.done, *(each for row in ring.received for each in row)]
    return (
        all(isinstance(each, int) and each >= 0 for each in numbers)
        and all(each is None or isinstance(each, int) for each in (*ring.cells, *ring.ticket_of))
        and all(isinstance(each, bool) for each in ring.flags)
        and ring.producing.issubset(PRODUCERS)
        and ring.consuming.issubset(CONSUMERS)
    )


PROPERTIES = no_slot_is_shared_with_a_producer, types_are_right
