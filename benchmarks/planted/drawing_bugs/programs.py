"""Ten programs with a rare bug each, which depends on their random draws.

`quality/added_draws.py` replaces each comment `# Unrelated.` by a draw. All keep their findings
in `wrong`.
"""

# ruff: noqa: TID251 - these programs are about their random draws

from __future__ import annotations

import asyncio
import os
import random
import secrets
import threading
import time
import uuid

from happysim import Timing, World, always, bounded, program, rpc, simulated

wrong: list[str] = []
rng = random.Random()


def jitter():
    return random.random()


async def book(owners, delay):
    """Take the seat, with a check and a write that are 20 ms apart."""
    await asyncio.sleep(delay)
    if not owners:
        await asyncio.sleep(0.02)
        owners.append(delay)
    if len(owners) > 1:
        wrong.append("the seat was sold twice")


async def double_booking():
    owners = []

    async def customer():
        # Unrelated.
        await book(owners, random.uniform(0, 4))

    await asyncio.gather(customer(), customer())


async def own_generator():
    rng = random.Random()
    # Unrelated.
    owners, delays = [], [rng.expovariate(0.5) for _ in range(2)]
    await asyncio.gather(*(book(owners, delay) for delay in delays))


async def global_generator():
    owners = []
    # Unrelated.
    first = rng.randrange(4000) / 1000
    # Unrelated.
    second = rng.randrange(4000) / 1000
    await asyncio.gather(book(owners, first), book(owners, second))


async def shared_helper():
    owners = []
    # Unrelated.
    await asyncio.gather(book(owners, 4 * jitter()), book(owners, 4 * jitter()))


def lost_update():
    account = {"balance": 0}

    def deposit():
        # Unrelated.
        time.sleep(4 * random.random())
        balance = account["balance"]
        time.sleep(0.02)
        account["balance"] = balance + 1

    threads = [threading.Thread(target=deposit) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if account["balance"] != 2:
        wrong.append("a deposit was lost")


async def falsy_shard():
    for _ in range(20):
        # Unrelated.
        shard = uuid.uuid4().int % 8
        if random.randrange(200) == 0 and not shard:
            wrong.append("a refund for shard 0 was taken to have no shard")
        await asyncio.sleep(0.1)


async def escaped_token():
    for _ in range(20):
        # Unrelated.
        token = os.urandom(4)
        if secrets.randbelow(9) == secrets.randbelow(9) == 0 and token[0] < 32:
            wrong.append("a token with a control character was logged")
        await asyncio.sleep(0.1)


async def migration_order():
    steps = ["create", "copy", "index", "rename", "drop"]
    # Unrelated.
    random.shuffle(steps)
    await asyncio.sleep(0.1)
    if steps == ["create", "index", "drop", "copy", "rename"]:
        wrong.append("the table was dropped before its copy")


class Cache:
    """A store whose `delete` leaves a value in its cache."""

    def __init__(self):
        self.stored, self.cached = {}, {}

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def handle(self, kind, key):
        if kind == "put":
            self.stored[key] = self.cached[key] = 1
        if kind == "delete":
            self.stored.pop(key, None)
        if kind == "get" and key in self.cached and key not in self.stored:
            wrong.append("a deleted key was read")


async def cache_client():
    for _ in range(5):
        # Unrelated.
        kind, key = random.choice(["put", "get", "delete"]), random.choice("abcd")
        await rpc.call("cache", "handle", kind, key, timeout=1)


class Candidate:
    """Leads if its peer does not, and takes no account of a peer that is asking too."""

    leads = False

    async def run(self, peer):
        rpc.serve(self)
        # Unrelated.
        await asyncio.sleep(random.uniform(1, 4))
        self.leads = not await rpc.call(peer, "is_leader", timeout=1)
        await asyncio.sleep(0.1)
        if self.leads and await rpc.call(peer, "is_leader", timeout=1):
            wrong.append("both lead")
        await asyncio.Event().wait()

    def is_leader(self):
        return self.leads


ALONE = {
    main.__name__: main
    for main in (
        *(double_booking, own_generator, global_generator, shared_helper, lost_update),
        *(falsy_shard, escaped_token, migration_order),
    )
}
BUGS = [*ALONE, "stale_cache", "split_brain"]


@bounded(by=simulated(runs=3, until=8), unknown_passes=True)
def running(bug: str) -> World:
    if bug in ALONE:
        return World.of(program("p", ALONE[bug]))
    if bug == "stale_cache":
        programs = program("cache", Cache(), daemon=True), program("client", cache_client)
    else:
        programs = program("a", Candidate(), "b"), program("b", Candidate(), "a")
    return World.of(*programs, timing=Timing(latency=(0.005, 0.02), loses=False))


@always(running, bug=BUGS[0])
def nothing_is_wrong(world):
    found = [node.read(lambda: wrong[:1]) for node in world.nodes() if node.is_up or node.is_done]
    return next((texts[0] for texts in found if texts), True)
