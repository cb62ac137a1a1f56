"""Workers in new interpreters, for a process that must not fork.

They are not started by `multiprocessing`, which would run the user's script again: that may have no
`if __name__ == "__main__"` guard. The script's classes and functions are sent by value instead.
"""

from __future__ import annotations

import os
import pickle
import queue
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, BinaryIO, NamedTuple

from happysim.cluster.errors import ClusterError
from happysim.cluster.module_digests import digests, modules_under_test
from happysim.cluster.shipping import Shipment, packed
from happysim.cluster.worker import Ended, Raised, work
from happysim.sandbox.outside_reads import (
    FirstRead,
    Keyed,
    ReadObserver,
    current_observer,
    record_read,
)
from happysim.sandbox.watchdog import budget_left

_START = f"import sys; sys.path[:] = sys.argv[1:]; from {__name__} import main; main()"
# How many results a worker may be ahead of the search.
_AHEAD_MAX = 64
_CLOSED = object()


class _Begun:
    """A worker's first message. If the worker ends after it, the job has ended it."""


class _Loaded(NamedTuple):
    """Precedes a worker's first result, with the `digests` of the modules that it has used."""

    modules: dict[str, bytes]


class _WithRead(NamedTuple):
    """The `result` of a job that has made a `read` of outside data."""

    result: Any
    read: str


def _run_observed(job: Callable[[int], Any], keyed: Keyed, number: int) -> Any:
    read = FirstRead()
    result = ReadObserver(keyed, read).run(job, number)
    return _WithRead(result, str(read)) if read else result


def sendable(job: Callable[[int], Any], without: Any = None) -> bytes:
    """Return `job` serialized for a `SpawnedWorker`, as by `packed`, or raise `ClusterError`."""
    if not sys.executable or getattr(sys, "frozen", False):
        raise ClusterError("this program has no Python interpreter to start")
    for name in modules_under_test():
        if getattr(sys.modules[name].__spec__, "_initializing", False):
            raise ClusterError(f"a worker would start the search again when it imports {name}")
    if (observer := current_observer()) is not None:
        job = partial(_run_observed, job, observer.keyed)
    return packed(job, without=without)


class SpawnedWorker:
    """A new interpreter that calls the job in `data` on each of `numbers`; see `LocalWorker`."""

    def __init__(self, data: bytes, numbers: range) -> None:
        order = data, numbers, budget_left(), time.time(), sys.getrecursionlimit()  # noqa: TID251
        self._process = subprocess.Popen(
            [sys.executable, *["-O"] * sys.flags.optimize, "-c", _START, *map(str, sys.path)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        self._messages: queue.Queue[Any] = queue.Queue(_AHEAD_MAX)
        self._has_begun = self._has_loaded = False
        # A thread, because Windows cannot wait for a pipe with a timeout.
        self._relay = threading.Thread(target=self._exchange, args=(order,), daemon=True)
        try:
            self._relay.start()
        except RuntimeError as error:
            self.stop()
            raise ClusterError(str(error)) from error

    def _exchange(self, order: object) -> None:
        process: Any = self._process
        try:
            pickle.dump(order, process.stdin)
            process.stdin.flush()
            while True:
                self._messages.put(pickle.load(process.stdout))
        except (EOFError, OSError):
            self._messages.put(_CLOSED)
        except Exception as error:  # Unpickling can raise anything.
            self._messages.put(Raised(repr(error)))

    def receive(self, seconds: float) -> Any:
        try:
            message = self._messages.get(timeout=seconds)
        except queue.Empty:
            raise TimeoutError from None
        if isinstance(message, _Begun):
            self._has_begun = True
            return self.receive(seconds)
        if isinstance(message, _Loaded):
            self._has_loaded = True
            for name, digest in digests(message.modules).items():
                if digest != message.modules[name]:
                    raise ClusterError(f"{name} has changed since it was imported")
            return self.receive(seconds)
        if isinstance(message, _WithRead):
            record_read(message.read)
            return message.result
        if message is _CLOSED and (self._has_begun or self._process.wait() < 0):
            raise EOFError
        if message is _CLOSED or (isinstance(message, Raised) and not self._has_loaded):
            why = "it did not start" if message is _CLOSED else message
            raise ClusterError(f"a new interpreter cannot make the runs: {why}")
        return message

    def interrupt(self) -> bool:
        self._process.terminate()
        return True

    def stop(self) -> int | None:
        process: Any = self._process
        process.kill()
        process.wait()
        while self._relay.is_alive():
            with suppress(queue.Empty):
                self._messages.get(timeout=0.001)
        with suppress(OSError):  # It may not have read its order.
            process.stdin.close()
        process.stdout.close()
        return self._process.returncode


def main() -> None:
    """Run as a worker: read an order from stdin, and write its results to stdout."""
    # The parent handles Ctrl-C, and kills this process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    orders, answers = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    for descriptor in (0, 1):  # The user's code must not touch the pipes.
        os.dup2(os.open(os.devnull, os.O_RDWR), descriptor)
    data, numbers, limits, sent_at, recursion_limit = pickle.load(orders)
    threading.Thread(target=_end_with_parent, args=(orders,), daemon=True).start()
    sys.setrecursionlimit(recursion_limit)
    has_loaded = False

    def write(message: object) -> None:
        answers.write(pickle.dumps(message))
        answers.flush()

    def send(made: object) -> None:
        nonlocal has_loaded
        if not has_loaded and not isinstance(made, Raised | Ended):
            write(_Loaded(digests(modules_under_test())))
            has_loaded = True
        write(made)

    try:
        shipment = Shipment(data)
    except ClusterError as error:
        write(Raised(repr(error.__cause__)))
    else:
        write(_Begun())
        seconds = limits.seconds and limits.seconds - (time.time() - sent_at)  # noqa: TID251
        with shipment.installed():
            work(shipment.job, numbers, limits._replace(seconds=seconds), send)
    os._exit(0)


def _end_with_parent(orders: BinaryIO) -> None:
    orders.read()
    os._exit(1)
