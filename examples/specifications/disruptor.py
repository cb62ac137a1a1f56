"""The LMAX Disruptor: a ring buffer with several writers, whose every reader sees every item.

After Disruptor_MPMC in tlaplus/Examples (Disruptor), by Nicholas Schultz-Møller. A writer claims a
sequence number and fills its slot. Then it flips the slot's flag, whose meaning alternates by lap.
"""

from happysim import Host, Node, World, action, always, bounded, eventually_always, unfair

SLOTS, WRITERS, ITEMS = 4, range(2), 10


class Buffer(Node):
    positions: list[int]  # by reader, the next sequence number
    consumed: list[list[int | None]]
    slots: list[int | None] = [None] * SLOTS
    flags: list[bool] = [False] * SLOTS
    claims: list[int] = [-1] * len(WRITERS)
    next_claim: int = 0
    writing: set[int] = set()
    reading: set[int] = set()

    def is_published(self, number: int) -> bool:
        lap, slot = divmod(number, SLOTS)
        return self.flags[slot] == (lap % 2 == 0)

    def idle_writers(self) -> list[int]:
        return [each for each in WRITERS if each not in self.writing]

    @action(over=idle_writers, when=lambda self: self.next_claim < min(self.positions) + SLOTS)
    def claim(self, host: Host, writer: int) -> None:
        self.claims[writer] = self.slots[self.next_claim % SLOTS] = self.next_claim
        self.next_claim += 1
        self.writing.add(writer)

    @action(over=lambda self: self.writing)
    def publish(self, host: Host, writer: int) -> None:
        self.writing.remove(writer)
        self.flags[self.claims[writer] % SLOTS] ^= True

    def idle_readers(self) -> list[int]:
        return [each for each in range(len(self.positions)) if each not in self.reading]

    @action(over=idle_readers, when=lambda self, reader: self.is_published(self.positions[reader]))
    def read(self, host: Host, reader: int) -> None:
        self.reading.add(reader)
        self.consumed[reader].append(self.slots[self.positions[reader] % SLOTS])

    @action(over=lambda self: self.reading)
    def advance(self, host: Host, reader: int) -> None:
        self.reading.remove(reader)
        self.positions[reader] += 1


@bounded(within=lambda world: world["buffer"].next_claim <= ITEMS)
def buffer(readers: int = 3) -> World:
    return World.of(Buffer("buffer", [0] * readers, [[] for _ in range(readers)]))


@always(buffer)
def no_data_race(world: World) -> bool:
    buffer = world["buffer"]
    written = [buffer.claims[each] % SLOTS for each in buffer.writing]
    read = {buffer.positions[each] % SLOTS for each in buffer.reading}
    return len({*written}) == len(written) and read.isdisjoint(written)


@eventually_always(buffer, readers=2, fair=unfair("claim", "publish"))
def readers_catch_up(world: World) -> bool:
    """Each reader gets all items before the first that is not published, in order."""
    buffer = world["buffer"]
    count = min((buffer.claims[each] for each in buffer.writing), default=buffer.next_claim)
    return all(items == [*range(count)] for items in buffer.consumed)
