"""A Redis lock does not protect a write if its holder stalls past the lease. A fencing token does.

Two workers each add 10 to a balance under redis-py's lock, against a real Redis server. This needs
`redis-server` and the package `redis`.
"""

import os
import sys
from contextlib import suppress

import redis
from redis.exceptions import LockNotOwnedError

from happysim import Faults, World, check, program, quiescent, redis_server, show

WORKERS = ("ann", "bob")
FENCED_SET = """
if redis.call('get', KEYS[1]) ~= ARGV[1] then return false end
return redis.call('set', KEYS[2], ARGV[2])
"""


def connect() -> redis.Redis:
    return redis.Redis.from_url(os.environ["REDIS_URL"])


def deposit(fenced: bool) -> bool:
    """Return whether the deposit was made."""
    store, is_made = connect(), False
    with suppress(LockNotOwnedError), store.lock("lock", timeout=1, sleep=0.6):
        token = store.incr("token") if fenced else 0
        balance = int(store.get("balance") or 0) + 10
        if fenced:
            is_made = bool(store.eval(FENCED_SET, 2, "token", "balance", token, balance))
        else:
            is_made = bool(store.set("balance", balance))
    return is_made


def bank(fenced: bool = False) -> World:
    workers = [program(name, deposit, fenced) for name in WORKERS]
    return World.of(redis_server("store"), *workers, faults=Faults(pauses=1))


@quiescent(bank)
def no_deposit_is_lost(world: World) -> bool | str:
    made = sum(world[name].result for name in WORKERS)
    balance = int(world["store"].query("GET", "balance"))
    return balance == 10 * made or f"{made} deposits of 10 made a balance of {balance}"


def main() -> None:
    unfenced = check(no_deposit_is_lost)
    print("With the lock alone:", show(unfenced), sep="\n")

    fenced = check(no_deposit_is_lost.over(bank, fenced=True))
    print("With a fencing token:", fenced)

    if not (unfenced.broken and fenced.holds):
        sys.exit("expected a counterexample without fencing, and none with it")


if __name__ == "__main__":
    main()
