"""The watchdog, which interrupts code that checks no budget."""

import ctypes
import math
import os
import signal
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

import pytest

from happysim import bfs
from happysim.kernel.memory import used_mib
from happysim.model.adoption.adopted_outside import STOPPED
from happysim.sandbox.cap import Cap, CutShort
from happysim.sandbox.intercept import here
from happysim.sandbox.set_reads import sorting_sets
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, capped, interruptible, limit_reached
from happysim.search.stages.stopped_clocks import StoppedClocks
from happysim.spec.scenario import Bounds

_LATE = """
import os, signal
from happysim.sandbox.cap import Cap, CutShort
from happysim.sandbox.watchdog import capped, limit_reached, OutOfBudget, Watchdog
from happysim.sandbox.watchdog import Watchdog

with Watchdog(60, None):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    os.kill(os.getpid(), signal.SIGALRM)
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGALRM])
print("still here")
"""


@pytest.mark.skipif(not hasattr(signal, "setitimer"), reason="the system has no such timer")
def test_a_signal_after_the_watchdog_has_stopped_is_harmless() -> None:
    made = subprocess.run(
        [sys.executable, "-c", _LATE], env=os.environ, capture_output=True, text=True, check=False
    )
    assert (made.returncode, made.stdout, made.stderr) == (0, "still here\n", "")


_TRACED = """
import sys, threading
from happysim.sandbox import watchdog as watch

def spin(seconds):  # In Python 3.13.0 a loop's jump back lies outside the `try` around it.
    while not seconds:
        pass

def watched(seconds):
    try:
        with watch.Watchdog(seconds, None), watch.interruptible():
            spin(seconds)
    except watch.OutOfBudget:
        print("ended")

for seconds in (60, 0):
    thread = threading.Thread(target=watched, args=[seconds])
    thread.start()
    thread.join()

def called():
    print("traced")

sys.settrace(lambda frame, event, argument: None)
called()
"""


@pytest.mark.slow
def test_code_is_traced_after_a_thread_was_watched() -> None:
    """Python 3.11 hangs in a traced call if an asynchronous exception was cancelled."""
    made = subprocess.run(
        [sys.executable, "-c", _TRACED], capture_output=True, text=True, check=False, timeout=60
    )
    assert (made.returncode, made.stdout, made.stderr) == (0, "ended\ntraced\n", "")


def test_a_slow_set_up_does_not_use_up_the_grace_period(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 0
    monkeypatch.setattr(time, "perf_counter", lambda: now)
    watchdog, interrupts = Watchdog(1, None), []
    monkeypatch.setattr("happysim.sandbox.watchdog._HERE.watch", watchdog)
    for now, patience in [(2, math.inf), (10, 5), (14, 5), (15, 5)]:
        with interruptible(patience):
            if watchdog.poll(None):
                interrupts.append(now)
    assert interrupts == [15]


def test_memory_is_read_without_an_encoding(monkeypatch: pytest.MonkeyPatch) -> None:
    """A signal may read it while Python is still importing a codec, which then cannot be found."""
    monkeypatch.setattr(Path, "read_text", None)
    assert used_mib() > 0


def spin():
    while True:
        pass


def test_an_inner_cap_ends_only_its_own_block():
    with capped(Cap()):
        with pytest.raises(CutShort), capped(Cap(0.0)):
            spin()
        assert limit_reached() is None


def test_a_capped_block_keeps_the_time_limit_around_it():
    with pytest.raises(OutOfBudget), Watchdog(0.01, None), capped(Cap()):
        spin()


@pytest.mark.skipif(not hasattr(signal, "setitimer"), reason="it needs SIGALRM")
@pytest.mark.parametrize(
    ("manager", "is_inside"),
    [
        (lambda: StoppedClocks(Bounds(by=bfs()), None, tuple), lambda: STOPPED.is_wanted),
        (sorting_sets, lambda: here.sorts_sets),
    ],
    ids=["class", "generator"],
)
def test_a_cap_does_not_keep_a_block_from_restoring_its_state(manager, is_inside):
    class Garbage:
        # Like a large search, it is freed without running Python code. The next poll ends that.
        __del__ = staticmethod(partial(ctypes.PyDLL(None).sleep, 2))

    def search():
        garbage = Garbage()  # noqa: F841 - it is freed at the return
        assert is_inside()
        cap.seconds = 0.0

    def run():
        with manager():
            search()
        spin()

    cap = Cap()
    # The exception keeps an unfinished generator alive.
    with pytest.raises(CutShort) as _raised, capped(cap):
        run()
    assert not is_inside()
