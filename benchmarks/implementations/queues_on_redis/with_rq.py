"""rq's `SimpleWorker`. It retries an abandoned job a minute after that job's timeout."""

import redis
from rq import Queue, Retry, SimpleWorker

from benchmarks.implementations.queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
PATIENCE = 150
connection = redis.Redis.from_url(URL, socket_timeout=None)


def submit(name):
    Queue(connection=connection).enqueue(run, name, retry=Retry(max=1), job_timeout=5)


def work():
    SimpleWorker(["default"], connection=connection, worker_ttl=50, maintenance_interval=10).work()
