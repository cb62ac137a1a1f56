"""sherlock 0.4.1, without happysim: a `RedisLock` with `expire=None` excludes no other client."""

from private_redis import HOST, private_redis
from redis import Redis
from sherlock import RedisLock


def acquire_twice(port, expire):
    locks = [RedisLock(f"{expire}", client=Redis(HOST, port), expire=expire) for _ in range(2)]
    return [each.acquire(blocking=False) for each in locks]


with private_redis() as port:
    for expire in (60, None):
        print(f"expire={expire}: acquired", acquire_twice(port, expire))
