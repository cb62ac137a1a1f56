"""Changes outside a node's fields that a comparison of plain values at the end would miss."""

from __future__ import annotations

import queue
import threading

import pytest

from happysim import Node, World, action, always, check
from happysim.errors import DeterminismError


def check_with(write, read):
    """Check that a reader sees nothing, although it may run after a writer."""

    class Reader(Node):
        seen: int = -1

        @action(when=lambda self: self.seen < 0)
        def look(self, host):
            self.seen = int(read())

    class Writer(Node):
        steps: int = 0

        @action(when=lambda self: self.steps < 2)
        def work(self, host):
            self.steps += 1
            write(self.steps)

    def pair():
        return World.of(Reader("reader"), Writer("writer"))

    return check(always(pair)(lambda world: world["reader"].seen < 1))


def test_a_change_that_a_later_step_undoes_is_an_error():
    held = set()

    def lock_and_unlock(step):
        if step == 1:
            held.add("writer")
        else:
            held.discard("writer")

    with pytest.raises(DeterminismError, match="changes `held`"):
        check_with(lock_and_unlock, lambda: len(held))


def follow():
    return 0


def lead():
    return 1


def test_a_variable_that_gets_another_function_is_an_error():
    mode = follow

    def promote(step):
        nonlocal mode
        mode = lead

    with pytest.raises(DeterminismError, match="changes `mode`"):
        check_with(promote, lambda: mode() > 0)


def test_a_table_that_gets_another_function_is_an_error():
    modes = {"a": follow}
    with pytest.raises(DeterminismError, match="changes `modes`"):
        check_with(lambda step: modes.update(a=lead), lambda: modes["a"]() > 0)


def test_a_function_may_be_loaded_lazily():
    loaded = None

    def load(step):
        nonlocal loaded
        loaded = lead

    assert check_with(load, follow).holds


@pytest.mark.parametrize(
    ("make", "write", "read"),
    [
        (queue.Queue, lambda shared: shared.put(1), lambda shared: shared.qsize()),
        (queue.SimpleQueue, lambda shared: shared.put(1), lambda shared: shared.qsize()),
        (threading.Event, lambda shared: shared.set(), lambda shared: shared.is_set()),
        (threading.Lock, lambda shared: shared.acquire(False), lambda shared: shared.locked()),
    ],
)
def test_a_shared_queue_event_or_lock_that_changes_a_step_is_an_error(make, write, read):
    shared = make()
    with pytest.raises(DeterminismError, match="state outside its fields"):
        check_with(lambda step: write(shared), lambda: read(shared))


def test_a_lock_that_each_step_releases_is_no_state():
    lock = threading.Lock()

    def work(step):
        with lock:
            pass

    assert check_with(work, lock.locked).holds
