"""walrus 0.9.8, without happysim: with a `ttl` below 1 s, a waiter never replaces a dead holder."""

from functools import partial

from private_redis import HOST, after_a_dead_holder, private_redis
from walrus import Database


def acquire(port, ttl):
    lock = Database(HOST, port, socket_timeout=None).lock(f"{ttl}", ttl=ttl)
    lock.acquire()
    return lock


with private_redis() as port:
    for ttl in (1000, 900):
        print(f"ttl={ttl}:", after_a_dead_holder(partial(acquire, port, ttl), seconds=20))
