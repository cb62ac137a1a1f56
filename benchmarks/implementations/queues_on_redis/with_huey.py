"""huey, with one worker thread. It takes a job off its list before it runs it."""

from huey import RedisHuey

from benchmarks.implementations.queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
PATIENCE = 2
queue = RedisHuey("jobs", url=URL, results=False)
submit = queue.task(retries=1)(run)


def work():
    queue.create_consumer(workers=1, periodic=False).run()
