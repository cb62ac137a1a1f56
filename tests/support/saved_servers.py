"""Clients of which traces are saved in `tests/trace/saved_servers`: their lines must stay."""

import asyncio
from contextlib import suppress

import asyncpg
import psycopg
import redis

from happysim import Faults, World, postgres_server, program, quiescent, redis_server

URL = "postgresql://db/postgres"
SCHEMA = "create table n as select 0 as n; create table log (id serial, who text)"


def adds(name):
    with psycopg.connect(URL, autocommit=True) as db:
        for _ in range(3):
            db.execute("insert into log (who) values (%s)", [name])
        (old,) = db.execute("table n").fetchone()
        db.execute(f"update n set n = {old + 1}")
        db.execute("delete from log where who = %s", [name])


async def bills():
    for _ in range(2):
        with suppress(OSError, asyncpg.PostgresError, asyncpg.InterfaceError):
            db = await asyncpg.connect(URL)
            await db.execute("update n set n = n + $1", 2)
            return
        await asyncio.sleep(1)


def counting() -> World:
    workers = (program(name, adds, name) for name in ("ann", "bob"))
    return World.of(postgres_server("db", setup=SCHEMA), *workers)


def billing() -> World:
    server = postgres_server("db", setup=SCHEMA)
    return World.of(server, program("ann", bills), faults=Faults(drops=1))


@quiescent(counting)
def both_are_counted(world):
    return world["db"].query("table n") == [(2,)]


billed_once = both_are_counted.over(billing)


def queues_jobs():
    store = redis.Redis(host="cache")
    store.mset({f"job:{each}": 1 for each in "abc"})
    store.sadd("workers", "ann", "bob")


def takes_a_job():
    store = redis.Redis(host="cache")
    store.smembers("workers")
    list(store.scan_iter("job:*", count=2))
    job = store.keys("job:*")[0]
    store.delete(job)
    store.sadd("done", job)


def taking() -> World:
    workers = (program(name, takes_a_job) for name in ("ann", "bob"))
    return World.of(redis_server("cache", setup=queues_jobs), *workers)


@quiescent(taking)
def two_jobs_are_done(world):
    return world["cache"].query("SCARD", "done") == 2
