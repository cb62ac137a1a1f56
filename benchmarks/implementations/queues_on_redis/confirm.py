"""Repeats a worker's crash without happysim: real processes, real Redis, `kill -9`.

    python -m benchmarks.implementations.queues_on_redis.confirm NAME [--crash job|delivery|never]

It starts a private `redis-server` on loopback, submits two jobs, kills the worker while the first
one runs, and starts another. With `--crash delivery`, the worker is frozen while it waits for a
job, and so dies before it has read the server's reply. After the queue's `PATIENCE`, it prints
which jobs were lost.

The queues must be on `PYTHONPATH`; `job_queues.py` prints their folder if it finds a violation.
"""

import argparse
import importlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress

import redis

from benchmarks.harness import ROOT

JOBS = "mail", "bill"
# A real process needs longer to start than the recipe allows for.
SPARE_SECONDS = 30


@contextmanager
def running(*command):
    """Run `command` during the block, and then end it with SIGKILL."""
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_for(condition, seconds):
    """Return whether `condition()` becomes true within `seconds`."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with suppress(redis.ConnectionError):
            if condition():
                return True
        time.sleep(0.05)
    return False


def lost_jobs(module, crash):
    """Return the jobs that the queue in `module` never finishes."""
    queue = importlib.import_module(module)
    store, worker = queue.store, (sys.executable, "-c", f"import {module}; {module}.work()")
    assert wait_for(store.ping, SPARE_SECONDS), "the server did not start"
    with ExitStack() as stack:
        if crash == "delivery":
            first = stack.enter_context(running(*worker))
            assert wait_for(lambda: store.info()["blocked_clients"], SPARE_SECONDS), (
                "it never waits"
            )
            first.send_signal(signal.SIGSTOP)
        for name in JOBS:
            queue.submit(name)
    if crash == "job":
        with running(*worker):
            assert wait_for(lambda: store.exists("running"), SPARE_SECONDS), "no job began"

    def left():
        return [name for name in JOBS if not store.exists(f"done:{name}")]

    with running(*worker):
        wait_for(lambda: not left(), queue.PATIENCE + SPARE_SECONDS)
    return left()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name")
    parser.add_argument("--crash", choices=["job", "delivery", "never"], default="job")
    options = parser.parse_args()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    os.environ |= {"QUEUE_URL": f"redis://127.0.0.1:{port}", "JOB_SECONDS": "1"}
    with (
        tempfile.TemporaryDirectory() as folder,
        running("redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", folder),
    ):
        lost = lost_jobs(f"{__package__}.with_{options.name}", options.crash)
    print(f"{options.name}: lost {', '.join(lost) or 'nothing'}")


if __name__ == "__main__":
    main()
