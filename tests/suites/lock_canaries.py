"""Locks on Redis with one bug each, written once and run as sync code, async code or workers."""

import asyncio
import time
from functools import partial

import redis
import redis.asyncio
from redis.asyncio.retry import Retry as AsyncRetry
from redis.backoff import NoBackoff
from redis.retry import Retry

from happysim import redis_server, suites

LEASE = 3
IF_OWN = "return redis.call('get', 'lock') == ARGV[1] and redis.call(unpack(ARGV, 2))"
OPTIONS = {"host": "redis.example", "socket_timeout": None, "decode_responses": True}
store = redis.Redis(**OPTIONS, retry=Retry(NoBackoff(), 0))
async_store = redis.asyncio.Redis(**OPTIONS, retry=AsyncRetry(NoBackoff(), 0))


class Lease:
    """A correct lock. If it is not `is_async`, its coroutines block and are never suspended."""

    expiry, token = LEASE, None

    def __init__(self, name, is_async):
        self.name, self.is_async = name, is_async

    async def ask(self, *command):
        if self.is_async:
            return await async_store.execute_command(*command)
        return store.execute_command(*command)

    async def sleep(self, seconds):
        return await asyncio.sleep(seconds) if self.is_async else time.sleep(seconds)

    async def take(self):
        return await self.ask("SET", "lock", self.name, "NX", "EX", LEASE)

    async def renew(self):
        return await self.ask("EVAL", IF_OWN, 0, self.name, "expire", "lock", LEASE)

    async def keep(self, worker):
        """Return whether `worker` still leads. A timeout ends it."""
        async with asyncio.timeout(1):
            return await self.renew()

    async def free(self):
        await self.ask("EVAL", IF_OWN, 0, self.name, "del", "lock")


class Fenced(Lease):
    """A correct lock with tokens."""

    async def take(self):
        self.token = await super().take() and await self.ask("INCR", "token")
        return self.token


class Waking(Lease):
    """A correct lock without expiry, whose waiters sleep until a release wakes one."""

    expiry = None

    async def take(self):
        while not await self.ask("SETNX", "lock", self.name):
            await self.ask("BLPOP", "wake", 0)
        return True

    async def free(self):
        await self.ask("DEL", "lock")
        await self.ask("RPUSH", "wake", 1)


class LeftToLapse(Lease):
    """A correct but slow lock, which each holder keeps for a whole lease."""

    async def free(self):
        pass


class TidiesWakeUp(Waking):
    async def free(self):
        await super().free()
        await self.ask("DEL", "wake")


class WakesOnlyOnce(Waking):
    async def free(self):
        if await self.ask("INCR", "releases") == 1:
            await super().free()


class NeverGranted(Lease):
    async def take(self):
        return await self.ask("SET", "lock", self.name, "XX", "EX", LEASE)


class GetsThenSets(Lease):
    async def take(self):
        is_free = not await self.ask("GET", "lock")
        return is_free and await self.ask("SET", "lock", self.name, "EX", LEASE)


class StaggersItsRace(GetsThenSets):
    """No two contenders ask at the same instant, which helps only if requests take no time."""

    async def take(self):
        await self.sleep(int(self.name[1]) / 1000)
        return await super().take()


class DrawsTokenFirst(Lease):
    async def take(self):
        self.token = await self.ask("INCR", "token")
        while not await super().take():
            await self.sleep(1)
        return True


class LetsCounterExpire(Fenced):
    async def free(self):
        await self.ask("EXPIRE", "token", 365 * 24 * 3600)
        await super().free()


class SavesTokenLate(Lease):
    async def take(self):
        self.token = await super().take() and int(await self.ask("GET", "token") or 0) + 1
        return self.token

    async def free(self):
        await self.ask("SET", "token", self.token)
        await super().free()


class CountsInTwoSteps(Lease):
    async def take(self):
        if not await super().take():
            return False
        self.token = int(await self.ask("GET", "token") or 0) + 1
        return await self.ask("SET", "token", self.token)


class RereadsToken(Fenced):
    """A leader that has lost its lease takes the token of its successor."""

    async def renew(self):
        self.token = int(await self.ask("GET", "token"))
        return await super().renew()


class NeverRenews(Lease):
    async def renew(self):
        return True


class RenewsWithoutTimeout(Lease):
    async def keep(self, worker):
        return await self.renew()


class BelievesLateReply(Lease):
    """Its worker steps down in time, but leads again when the reply comes."""

    async def keep(self, worker):
        watchdog = asyncio.get_running_loop().call_later(1, setattr, worker, "leads", False)
        is_renewed = await self.renew()
        watchdog.cancel()
        return is_renewed


class UsesWholeLease(Lease):
    """A correct lock, whose worker leads until exactly a lease after its last request."""

    async def take(self):
        self.asked = time.monotonic()
        return await super().take()

    async def keep(self, worker):
        deadline = self.asked + LEASE
        self.asked = time.monotonic()
        async with asyncio.timeout(deadline - self.asked):
            return await self.renew()


class ResumesWithoutToken(Fenced):
    """After a restart it finds its own name, and goes on with the token 0."""

    async def take(self):
        self.token = 0
        return await self.ask("GET", "lock") == self.name or await super().take()


class SetsExpiryLater(Lease):
    async def take(self):
        await self.ask("INCR", "attempts")
        return await self.ask("SETNX", "lock", self.name) and await self.ask(
            "EXPIRE", "lock", LEASE
        )


class LapsesEarly(Lease):
    """Its key lives for only half of the lease."""

    async def take(self):
        return await self.ask("SET", "lock", self.name, "NX", "PX", 500 * LEASE)


class FreesAnyLock(Lease):
    async def free(self):
        await self.ask("DEL", "lock")


class FreesInTwoSteps(Lease):
    async def free(self):
        if await self.ask("GET", "lock") == self.name:
            await self.ask("DEL", "lock")


class FreesInFourSteps(FreesInTwoSteps, SetsExpiryLater):
    """It has so many requests that their latency can change the order of the contenders."""

    async def free(self):
        await self.ask("INCR", "releases")
        if await self.ask("EXISTS", "lock"):
            await super().free()


class SleepsThroughExpiry(Lease):
    async def take(self):
        while not await super().take():
            await self.ask("BLPOP", "wake", 0)
        return True

    async def free(self):
        await super().free()
        await self.ask("RPUSH", "wake", 1)


class BreaksStaleLock(Lease):
    """Two contenders can both find the holder dead, and the second deletes the first one's lock."""

    async def take(self):
        if await self.ask("MGET", "lock", "alive") == ["held", None]:
            await self.ask("DEL", "lock")
        script = "return redis.call('set', 'lock', 'held', 'NX') and redis.call(unpack(ARGV))"
        return await self.ask("EVAL", script, 0, "set", "alive", 1, "EX", LEASE)

    async def free(self):
        await self.ask("DEL", "lock", "alive")


class CleansUpAfterRestart(Lease):
    has_started = False

    async def take(self):
        if not self.has_started and await self.ask("INCR", f"starts:{self.name}") > 1:
            await self.ask("DEL", "lock")
        self.has_started = True
        return await super().take()


class FailsOpen(Lease):
    async def take(self):
        try:
            return await super().take()
        except redis.ConnectionError:
            return True


def blocking(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a sync lock was suspended")


async def acquire(kind, is_async, name):
    lock = kind(name, is_async)
    return await lock.take() and lock


async def release(lock):
    await lock.free()


class Worker:
    kind, leads = Lease, False

    async def run(self, name):
        self.lock = lock = self.kind(name, True)
        while True:
            self.leads = bool(await (lock.keep(self) if self.leads else lock.take()))
            await lock.sleep(1)


def suite(kind, style, has_token=False, **options):
    """Return the suite for the lock `kind` in the `style` "sync", "async" or "worker"."""
    if style == "worker":
        worker = type("Worker", (Worker,), {"kind": kind})
        options |= {"worker": worker, "holds": "app.leads"}
    elif style == "async":
        options |= {"acquire": partial(acquire, kind, True), "release": release}
    else:
        options["acquire"] = lambda name: blocking(acquire(kind, False, name))
        options["release"] = lambda lock: blocking(release(lock))
    if has_token:
        options["token"] = "app.lock.token" if style == "worker" else "token"
    return suites.server_lock(redis_server("db"), expiry=kind.expiry, **options)
