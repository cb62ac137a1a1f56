"""The job that every queue runs, and the server that it reports to."""

import os
import time

import redis

# `confirm.py` sets these for real processes.
URL = os.environ.get("QUEUE_URL", "redis://redis.example")
SECONDS = float(os.environ.get("JOB_SECONDS", "0.1"))
store = redis.Redis.from_url(URL, decode_responses=True, socket_timeout=None)


def run(name, waits=5):
    store.set("running", name)
    for _ in range(waits):  # A program crashes only while it waits.
        time.sleep(SECONDS / waits)
    store.pipeline().delete("running").rpush(f"done:{name}", 1).execute()
