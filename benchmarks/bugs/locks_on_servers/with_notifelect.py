"""notifelect 0.0.3 from PyPI: leader election through LISTEN and NOTIFY of PostgreSQL."""

import asyncio
from functools import partial

import asyncpg
from notifelect.election_manager import Coordinator, Outcome

from happysim import postgres_server, suites


class Worker:
    outcome = Outcome()

    async def run(self):
        async with Coordinator(await asyncpg.connect(host="db.example")) as self.outcome:
            await asyncio.Event().wait()


db = postgres_server("db", setup="CREATE SEQUENCE seq_notifelect START 1")
election = partial(suites.server_lock, db, worker=Worker, holds="app.outcome.winner", expiry=25)
CORRECT = {}
BUGS = {"notifelect_paused": partial(election, pauses=True, partitions=False)}
