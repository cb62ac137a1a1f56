"""coverage.py runs inside the threads of a program, and must not change its steps or states."""

from __future__ import annotations

import asyncio
import queue
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from happysim import World, bfs, explore, no_deadlock, program
from tests.support.tables import slow_case

coverage = pytest.importorskip("coverage")


def locks():
    lock = threading.Lock()

    def transfer():
        with lock:
            pass

    other = threading.Thread(target=transfer)
    other.start()
    transfer()
    other.join()
    assert threading.active_count() == 1


def pool():
    box = queue.Queue()
    with ThreadPoolExecutor(1) as executor:
        executor.submit(box.put, time.monotonic())
        box.get()


async def tasks():
    async def wait(items):
        await asyncio.sleep(1)
        del items
        await asyncio.to_thread(int)

    await asyncio.gather(wait([1]), asyncio.sleep(1))


def states(main):
    ends = no_deadlock(lambda: World.of(program("app", main)))
    report = explore(ends.scenario, ends, by=bfs())
    assert report.verdicts[ends].holds
    return report.worlds


@pytest.mark.parametrize("main", [locks, slow_case(pool), slow_case(tasks)])
@pytest.mark.parametrize("core", ["ctrace", slow_case("pytrace"), "sysmon"])
def test_a_search_is_the_same_under_each_tracer(core, main, monkeypatch):
    if core == "sysmon" and sys.version_info < (3, 12):
        pytest.skip("sys.monitoring needs Python 3.12")
    monkeypatch.setenv("COVERAGE_CORE", core)
    expected = states(main)
    measurement = coverage.Coverage(data_file=None, config_file=False, include=[__file__])
    with measurement.collect():
        found = states(main)
    assert found == expected
    assert measurement.get_data().lines(__file__)
