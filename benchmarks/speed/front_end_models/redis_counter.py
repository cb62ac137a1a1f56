"""Two programs that count on a private Redis server. `SIZE` adds scenarios."""

import redis

from happysim import World, program, quiescent, redis_server

SIZE = 1


def counting(key):
    def add():
        redis.Redis(host="cache").incr(key)

    return World.of(redis_server("cache"), program("ann", add), program("bob", add))


def counts_both(key):
    def both_count(world):
        return world["cache"].query("GET", key) == "2"

    return quiescent(counting, key=key)(both_count)


for number in range(SIZE):
    globals()[f"both_count_{number}"] = counts_both(f"key{number}")
