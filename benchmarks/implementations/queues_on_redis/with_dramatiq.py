"""dramatiq, with one worker thread. It requeues the jobs of a worker whose heartbeat is old."""

import threading

import dramatiq
from dramatiq.brokers.redis import RedisBroker

from benchmarks.implementations.queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
PATIENCE = 8
# Every request looks for dead workers.
broker = RedisBroker(url=URL, heartbeat_timeout=2000, maintenance_chance=1_000_000)
submit = dramatiq.actor(run, broker=broker).send


def work():
    broker.emit_after("process_boot")
    dramatiq.Worker(broker, worker_threads=1).start()
    threading.Event().wait()
