"""Celery's solo pool, with late acknowledgements. It restores a job after a visibility timeout."""

from celery import Celery

from queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
# A worker looks for such jobs when it starts, and then every 100 seconds.
PATIENCE = 120
app = Celery("jobs", broker=URL)
app.conf.task_acks_late = True
app.conf.broker_transport_options = {"visibility_timeout": 5, "polling_interval": 30}
submit = app.task(run, name="run").delay


def work():
    quiet = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
    app.Worker(pool="solo", quiet=True, redirect_stdouts=False, **quiet).start()
