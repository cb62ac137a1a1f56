"""Locks on PostgreSQL, correct and with one planted bug each."""

import asyncio
import time
from functools import partial

import asyncpg
import psycopg

from happysim import postgres_server, suites

SCHEMA = """
create table lease (owner text, until timestamptz, token int);
insert into lease values (null, '-infinity', 0)
"""
TAKE = "update lease set owner = %s, until = now() + interval '5 s', token = token + 1"
FREE = "update lease set until = '-infinity'"
on_postgres = partial(suites.server_lock, postgres_server("db", setup=SCHEMA))


def connect():
    return psycopg.connect("host=db.example", autocommit=True)


def advisory(function):
    db = connect()
    db.execute(f"select {function}(1)")
    return db


def unlock(db):
    db.execute("select pg_advisory_unlock(1)")


async def try_advisory():
    db = await asyncpg.connect(host="db.example")
    return db if await db.fetchval("select pg_try_advisory_lock(1)") else await db.close()


def take_lease(name):
    with connect() as db:
        return db.execute(f"{TAKE} where until < now() returning token", [name]).fetchone()


def read_then_take(name):
    with connect() as db:
        is_free = db.execute("select until < now() from lease").fetchone()[0]
        return is_free and db.execute(f"{TAKE} returning token", [name]).fetchone()


def free_own(row):
    with connect() as db:
        db.execute(f"{FREE} where token = %s", row)


def free_any(row):
    with connect() as db:
        db.execute(FREE)


class Leader:
    """Leads for as long as its session has an advisory lock."""

    leads = False

    def run(self):
        db = connect()
        while not self.tries(db):
            time.sleep(1)
        self.leads = True
        while db.execute("select 1"):
            time.sleep(1)

    def tries(self, db):
        return db.execute("select pg_try_advisory_lock(1)").fetchone()[0]


class FlagInRow(Leader):
    def tries(self, db):
        return db.execute("update lease set owner = 'me' where owner is null").rowcount


class LeaseLeader:
    """Renews a lease of 5 s every 2 s, and stops leading if a reply takes `timeout` seconds."""

    leads = False
    timeout = 2

    async def run(self, name):
        db = await asyncpg.connect(host="db.example")
        take = f"{TAKE % '$1'} where until < now() or owner = $1 returning true"
        while True:
            self.leads = bool(await db.fetchval(take, name, timeout=self.timeout))
            await asyncio.sleep(2)


class NoTimeout(LeaseLeader):
    timeout = None


session = partial(on_postgres, release=unlock, expiry=None)
lease = partial(on_postgres, token=lambda row: row[0], expiry=5)
leader = partial(on_postgres, holds="app.leads", expiry=None)
CORRECT = {
    "advisory": partial(session, acquire=partial(advisory, "pg_advisory_lock"), pauses=True),
    "advisory_async": partial(session, acquire=try_advisory, release=asyncpg.Connection.close),
    "lease_row": partial(lease, acquire=take_lease, release=free_own),
    "advisory_leader": partial(leader, worker=Leader),
    "lease_leader": partial(leader, worker=LeaseLeader, expiry=5),
}
BUGS = {
    "advisory_in_autocommit": partial(session, acquire=partial(advisory, "pg_advisory_xact_lock")),
    "read_then_take": partial(lease, acquire=read_then_take, release=free_own),
    "frees_any_lease": partial(lease, acquire=take_lease, release=free_any),
    "flag_in_row": partial(leader, worker=FlagInRow),
    "renewal_hangs": partial(leader, worker=NoTimeout, expiry=5),
}
