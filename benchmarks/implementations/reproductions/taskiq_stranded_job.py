"""taskiq-redis 1.2.4, without happysim: a dead worker's job waits until another job arrives.

`RedisStreamBroker.listen` claims unacknowledged jobs only after it has read a new one.
"""

import asyncio
import time

from private_redis import HOST, private_redis, process
from redis import Redis
from taskiq.api import run_receiver_task
from taskiq_redis import RedisStreamBroker

IDLE_SECONDS, WAIT_SECONDS = 2, 30


def queue(port):
    broker = RedisStreamBroker(f"redis://{HOST}:{port}", idle_timeout=1000 * IDLE_SECONDS)

    @broker.task(task_name="job")
    async def job(name):
        Redis(HOST, port).rpush("begun", name)
        await asyncio.sleep(1)
        Redis(HOST, port).rpush("done", name)

    return broker, job


def work(port):
    asyncio.run(run_receiver_task(queue(port)[0], run_startup=True))


async def submit(port, name):
    broker, job = queue(port)
    await broker.startup()
    await job.kiq(name)
    await broker.shutdown()


with private_redis() as port:
    store = Redis(HOST, port, decode_responses=True, socket_timeout=None)
    asyncio.run(submit(port, "first"))
    with process(work, port):
        assert store.blpop("begun", WAIT_SECONDS), "the job did not begin"
    with process(work, port):
        time.sleep(WAIT_SECONDS)
        print(f"done {WAIT_SECONDS} s after the crash:", store.lrange("done", 0, -1))
        asyncio.run(submit(port, "second"))
        time.sleep(5)
        print("done 5 s after another job:", store.lrange("done", 0, -1))
