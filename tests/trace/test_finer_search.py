"""A replay calls its search exhaustive only after the second search of programs."""

import threading

import pytest

from happysim import World, no_deadlock, program
from happysim.trace.whole_scenario_search import search_worlds

pytestmark = pytest.mark.usefixtures("finer_steps")

counter = {"value": 0}


def increment(lock):
    with lock:
        value = counter["value"]
        counter["value"] = value + 1


def counts(shares_lock):
    lock = threading.Lock()
    thread = threading.Thread(target=increment, args=[lock])
    thread.start()
    increment(lock if shares_lock else threading.RLock())
    thread.join()
    assert counter["value"] == 2


def counting(shares_lock):
    return World.of(program("counter", counts, shares_lock, latency=0))


def test_a_data_race_that_is_left_is_found():
    (result,) = search_worlds([no_deadlock(counting, shares_lock=False)], 1000, 1)
    assert result.found is not None
    assert result.found.broken


def test_the_repaired_program_is_searched_to_its_end():
    (result,) = search_worlds([no_deadlock(counting, shares_lock=True)], 1000, 1)
    assert result.found is None
    assert result.is_complete
