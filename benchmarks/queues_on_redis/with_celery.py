"""Celery's solo pool, with late acknowledgements. It restores a job after a visibility timeout."""

import importlib

from celery import Celery

from queues_on_redis.job import URL, run, store

__all__ = ["store", "submit", "work"]
# A worker looks for such jobs when it starts, and then every 100 seconds.
PATIENCE = 120
# A run starts again after each module that it is the first to import, which is slow.
LAZY = """celery.apps.worker celery.app.amqp celery.app.log celery.app.control celery.app.events
celery.app.builtins celery.backends.base celery.concurrency.solo celery.loaders.app celery.events
celery.worker.autoscale celery.worker.components celery.worker.consumer celery.worker.strategy
celery.worker.consumer.delayed_delivery billiard.pool kombu.transport.redis encodings.idna"""
for module in LAZY.split():
    importlib.import_module(module)
app = Celery("jobs", broker=URL)
app.conf.task_acks_late = True
app.conf.broker_transport_options = {"visibility_timeout": 5, "polling_interval": 30}
submit = app.task(run, name="run").delay


def work():
    quiet = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
    app.Worker(pool="solo", quiet=True, redirect_stdouts=False, **quiet).start()
