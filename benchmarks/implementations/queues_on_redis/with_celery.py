"""Celery's solo pool, with late acknowledgements. It restores a job after a visibility timeout."""

from celery import Celery

from benchmarks.implementations.queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
PATIENCE = 20
# The search's budget. It also sets the number of random steps, which are slow in so large a heap.
STATES = 16
app = Celery("jobs", broker=URL)
app.conf.task_acks_late = True
# A worker looks for such jobs every 17 seconds, unless a dead one still holds the mutex for that.
app.conf.broker_transport_options = {
    "visibility_timeout": 2,
    "unacked_restore_interval": 17,
    "unacked_restore_throttle": 1,
    "unacked_mutex_expire": 2,
    "polling_interval": 30,
}
task = app.task(run, name="run")


def submit(name):
    # Starting a worker takes many steps, so few crashes would strike during a job of few steps.
    task.delay(name, waits=30)


def work():
    quiet = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
    app.Worker(pool="solo", quiet=True, redirect_stdouts=False, **quiet).start()
