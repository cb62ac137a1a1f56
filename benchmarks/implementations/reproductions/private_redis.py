"""A real `redis-server` on loopback, and real processes, for the reproductions beside this file."""

import multiprocessing
import socket
import subprocess
import tempfile
import time
from contextlib import contextmanager

HOST = "127.0.0.1"
forking = multiprocessing.get_context("fork")


@contextmanager
def private_redis():
    """Run an empty server during the block, and yield its port."""
    with socket.create_server((HOST, 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        command = "redis-server", "--bind", HOST, "--port", str(port), "--dir", folder
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
            try:
                if not any("Ready to accept connections" in line for line in server.stdout):
                    raise RuntimeError("redis-server did not start")
                yield port
            finally:
                server.kill()


@contextmanager
def process(function, *arguments):
    """Run `function` in a process during the block, and then end it with SIGKILL."""
    child = forking.Process(target=function, args=arguments)
    child.start()
    try:
        yield child
    finally:
        child.kill()
        child.join()


def after_a_dead_holder(acquire, seconds):
    """Kill a lock's holder while another process waits, and say what became of the waiter."""

    def hold(has_lock):
        lock = acquire()
        has_lock.set()
        time.sleep(3600)
        lock.release()

    first, second = forking.Event(), forking.Event()
    with process(hold, first) as holder:
        assert first.wait(10), "the first process did not get a free lock"
        with process(hold, second) as waiter:
            time.sleep(0.1)
            holder.kill()
            began = time.monotonic()
            if second.wait(seconds):
                return f"the waiter has the lock after {time.monotonic() - began:.1f} s"
            return f"after {seconds} s the waiter " + (
                "waits" if waiter.is_alive() else "has raised"
            )
