"""A thread is preempted inside a line only where CPython can: after a call, before a store."""

import threading

import pytest

from happysim import World, bfs, check, no_deadlock, program

pytestmark = pytest.mark.usefixtures("finer_steps")


class Counter:
    def __init__(self):
        self.hits = {"k": 0}
        self.lock = threading.Lock()
        self.is_plain = True

    def by_call(self):
        return self.hits.get("k")

    def by_item(self):
        return self.hits["k"]

    def by_method(self):
        return self.by_item()


def get_and_store(counter):
    counter.hits["k"] = counter.hits.get("k", 0) + 1


def add_result(counter):
    counter.hits["k"] += abs(-1)


def stale_operand(counter):
    counter.hits["k"] = counter.hits["k"] + abs(-1)


def call_in_getter(counter):
    counter.hits["k"] = counter.by_call() + 1


def under_lock(counter):
    with counter.lock:
        counter.hits["k"] = counter.hits.get("k", 0) + 1


def without_call(counter):
    counter.hits["k"] += 1


def call_before_read(counter):
    counter.hits["k"] = abs(-1) + counter.hits["k"]


def call_not_made(counter):
    counter.hits["k"] += 1 if counter.is_plain else abs(-1)


def plain_getter(counter):
    counter.hits["k"] = counter.by_method() + 1


def twice(add):
    counter = Counter()
    thread = threading.Thread(target=add, args=(counter,))
    thread.start()
    add(counter)
    thread.join()
    assert counter.hits["k"] == 2


def verdict_of(add, **options):
    return check(no_deadlock(lambda: World.of(program("main", twice, add, **options))), by=bfs())


@pytest.mark.parametrize("add", [get_and_store, add_result, stale_operand, call_in_getter])
def test_an_update_is_lost_after_a_call(add):
    assert verdict_of(add).broken


@pytest.mark.parametrize(
    "add", [under_lock, without_call, call_before_read, call_not_made, plain_getter]
)
def test_an_update_that_cpython_cannot_lose_is_proved(add):
    assert verdict_of(add).holds


def test_a_written_preemption_proves_no_more_than_the_default():
    assert verdict_of(get_and_store, preemptions=1).broken
    assert verdict_of(under_lock, preemptions=1).holds
    assert verdict_of(get_and_store, preemptions=0).holds
