"""Ctrl-C and SIGTERM end a check, wherever they arrive."""

import signal
import time

import pytest

from happysim import Node, World, explore, simulated
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.signals import ctrl_c_noted, sigterm_as_ctrl_c


class InterruptedInFinalizer:
    def __del__(self):
        signal.raise_signal(signal.SIGTERM)


def go_on_after_a_finalizer():
    InterruptedInFinalizer()
    for _ in range(500):
        time.sleep(0.01)


def test_an_interrupt_that_a_finalizer_swallows_is_raised_again():
    with pytest.raises(KeyboardInterrupt), sigterm_as_ctrl_c():
        go_on_after_a_finalizer()


def test_an_interrupt_is_not_dropped_with_the_errors_of_a_discarded_run():
    with pytest.raises(KeyboardInterrupt), sigterm_as_ctrl_c(), FINALIZERS.discarding():
        go_on_after_a_finalizer()


def test_a_check_ends_at_a_ctrl_c_that_a_finalizer_swallows():
    class Dying:
        def __del__(self):
            signal.raise_signal(signal.SIGINT)

    def progress(counts):
        Dying()
        for _ in range(500):
            time.sleep(0.01)
        pytest.fail("the interrupt was lost")

    with ctrl_c_noted() as ctrl_c:
        report = explore(World.of(Node("n")), by=simulated(runs=1, until=1), progress=progress)
    assert report.stopped == "interrupt"
    assert ctrl_c.is_pressed
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
