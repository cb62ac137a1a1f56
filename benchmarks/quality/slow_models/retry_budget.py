"""Retries that are limited by a token bucket, which gains a token in about 770 ticks.

An uploader sends three chunks in turn. A first attempt is free, and a retry costs a token. The
bucket refills at a constant rate up to a capacity above that cost, so there is always another
retry, and the store acknowledges each copy.
"""

from dataclasses import dataclass

import happysim as hs

CHUNKS = 3


@dataclass
class Bucket:
    tokens: float = 1.0
    capacity: float = 2.0
    per_second: float = 0.013

    def refill(self, seconds):
        self.tokens = min(self.capacity, self.tokens + self.per_second * seconds)

    def take(self):
        if self.tokens < 1:
            return False
        self.tokens -= 1
        return True


@hs.message
class Chunk:
    number: int


class Store(hs.Node):
    @hs.on(Chunk)
    def acknowledge(self, host, sender, chunk):
        host.reply(chunk)


class Uploader(hs.Node):
    budget: Bucket
    acknowledged: int = 0

    def on_start(self, host):
        host.send("store", Chunk(0))
        host.set_timer("poll", seconds=0.1)

    @hs.on.timer("poll")
    def poll(self, host):
        self.budget.refill(0.1)
        if self.acknowledged < CHUNKS:
            if self.budget.take():
                host.send("store", Chunk(self.acknowledged))
            host.set_timer("poll", seconds=0.1)

    @hs.on(Chunk)
    def advance(self, host, sender, chunk):
        if chunk.number == self.acknowledged:
            self.acknowledged += 1
            if self.acknowledged < CHUNKS:
                host.send("store", Chunk(self.acknowledged))


@hs.bounded(max_worlds=20_000, unknown_passes=True)
def upload():
    return hs.World.of(Uploader("uploader", Bucket()), Store("store"), faults=hs.Faults(drops=3))


@hs.eventually(upload, fair=hs.eventual_synchrony())
def finishes(world):
    return world["uploader"].acknowledged == CHUNKS


@hs.recovers(upload)
def can_finish(world):
    return world["uploader"].acknowledged == CHUNKS


PROPERTIES = [finishes, can_finish]
