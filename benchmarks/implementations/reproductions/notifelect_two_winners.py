"""notifelect 0.0.3, without happysim: a winner that was stopped goes on beside its successor.

The argument is the DSN of an empty scratch database.
"""

import asyncio
import multiprocessing
import os
import signal
import sys
import time
from datetime import timedelta

import asyncpg
from notifelect.election_manager import Coordinator


async def work(wins):
    db = await asyncpg.connect(sys.argv[1])
    await db.execute("create sequence if not exists seq_notifelect")
    async with Coordinator(db, "", timedelta(seconds=2), timedelta(seconds=0.5)) as outcome:
        while True:
            wins.value = outcome.winner
            await asyncio.sleep(0.01)


def run(wins):
    asyncio.run(work(wins))


if __name__ == "__main__":
    flags = [multiprocessing.Value("b", 0, lock=False) for _ in range(2)]
    workers = [multiprocessing.Process(target=run, args=[each], daemon=True) for each in flags]
    for each in workers:
        each.start()
        time.sleep(0.5)
    while [each.value for each in flags] != [0, 1]:
        time.sleep(0.01)
    os.kill(workers[1].pid, signal.SIGSTOP)
    while not flags[0].value:
        time.sleep(0.01)
    os.kill(workers[1].pid, signal.SIGCONT)
    flags[1].value = 0  # The worker must write it again.
    time.sleep(0.2)
    print("winners:", [bool(each.value) for each in flags])
