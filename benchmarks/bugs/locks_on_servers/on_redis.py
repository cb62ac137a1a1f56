"""Locks on Redis, correct and with one planted bug each."""

import time
import uuid  # noqa: TID251 - code under test
from functools import partial

import redis
import redis.asyncio
from redis.backoff import NoBackoff
from redis.lock import Lock
from redis.retry import Retry

from happysim import redis_server, suites

store = redis.Redis(host="redis.example")
on_redis = partial(suites.server_lock, redis_server("db"))
DELETE_OWN = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end"
RENEW_OWN = (
    "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2])"
)


class BlindRelease(Lock):
    def do_release(self, expected_token):
        self.redis.delete(self.name)


class TwoStepRelease(Lock):
    def do_release(self, expected_token):
        if self.redis.get(self.name) == expected_token:
            self.redis.delete(self.name)


def library_lock(kind, timeout):
    lock = store.lock("lock", timeout=timeout, lock_class=kind)
    return lock.acquire() and lock


def with_library(kind=Lock, timeout=10, **options):
    acquire = partial(library_lock, kind, timeout)
    return on_redis(acquire=acquire, release=kind.release, expiry=timeout, **options)


async def async_lock():
    lock = redis.asyncio.Redis(host="redis.example").lock("lock", timeout=10)
    return await lock.acquire() and lock


def set_nx():
    owner = uuid.uuid4().hex
    return store.set("lock", owner, nx=True, ex=5) and {"owner": owner}


def setnx_then_expire():
    owner = uuid.uuid4().hex
    return store.setnx("lock", owner) and store.expire("lock", 5) and {"owner": owner}


def get_then_set():
    owner = uuid.uuid4().hex
    return not store.get("lock") and store.set("lock", owner, ex=5) and {"owner": owner}


def token_from_incr():
    return (grant := set_nx()) and grant | {"token": store.incr("token")}


def token_before_lock():
    token = store.incr("token")
    while not (grant := set_nx()):
        time.sleep(1)
    return grant | {"token": token}


def token_from_get_and_set():
    if grant := set_nx():
        grant["token"] = int(store.get("token") or 0) + 1
        store.set("token", grant["token"])
    return grant


def delete_own(grant):
    store.eval(DELETE_OWN, 1, "lock", grant["owner"])


class Leader:
    """Renews a lease of 3 s every second, and ends if a reply takes a second."""

    leads = False

    def connect(self):
        return redis.Redis(host="redis.example", socket_timeout=1, retry=Retry(NoBackoff(), 0))

    def run(self, name):
        store = self.connect()
        while True:
            self.leads = bool(
                self.renew(store, name) or store.set("leader", name, nx=True, px=3000)
            )
            time.sleep(1)

    def renew(self, store, name):
        return store.eval(RENEW_OWN, 1, "leader", name, 3000)


class WaitsTooLong(Leader):
    """The driver's default timeout and retries outlast the lease."""

    def connect(self):
        return redis.Redis(host="redis.example")


class NeverRenews(Leader):
    def renew(self, store, name):
        return self.leads


by_hand = partial(on_redis, release=delete_own, expiry=5)
CORRECT = {
    "redis_py": with_library,
    "redis_py_async": partial(
        on_redis, acquire=async_lock, release=redis.asyncio.lock.Lock.release, expiry=10
    ),
    "set_nx": partial(by_hand, acquire=set_nx),
    "token_from_incr": partial(by_hand, acquire=token_from_incr, token="token"),
    "renewing_leader": partial(on_redis, worker=Leader, holds="app.leads", expiry=3),
}
BUGS = {
    "blind_release": partial(with_library, BlindRelease),
    "two_step_release": partial(with_library, TwoStepRelease),
    "no_timeout": partial(with_library, timeout=None),
    "setnx_then_expire": partial(by_hand, acquire=setnx_then_expire),
    "get_then_set": partial(by_hand, acquire=get_then_set),
    "token_before_lock": partial(by_hand, acquire=token_before_lock, token="token"),
    "token_from_get_and_set": partial(by_hand, acquire=token_from_get_and_set, token="token"),
    "waits_too_long": partial(on_redis, worker=WaitsTooLong, holds="app.leads", expiry=3),
    "never_renews": partial(on_redis, worker=NeverRenews, holds="app.leads", expiry=3),
}
