"""python-redis-lock 4.0.1, without happysim: a waiter never replaces a dead holder.

The waiter's `BLPOP` lasts for `expire`. If that exceeds the socket timeout, which is 5 s by default
in redis-py 8, the driver repeats the `BLPOP` and then raises, so the lock is never tried again.
"""

from functools import partial

from private_redis import HOST, after_a_dead_holder, private_redis
from redis import Redis
from redis_lock import Lock


def acquire(port, options):
    lock = Lock(Redis(HOST, port, **options), f"{options}", expire=10, auto_renewal=True)
    lock.acquire()
    return lock


with private_redis() as port:
    for options in ({"socket_timeout": None}, {}):
        print(f"{options}:", after_a_dead_holder(partial(acquire, port, options), seconds=90))
