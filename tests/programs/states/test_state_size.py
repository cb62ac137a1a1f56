"""The default budget counts more for the steps of a large state, and the same on every Python."""

from __future__ import annotations

import asyncio
import threading
import time
from dataclasses import dataclass

import pytest

from happysim import World, bfs, check, no_deadlock, program
from happysim.search.runs.work import budget_of_programs


@dataclass
class Table:
    rows: list[int]


def filled_queue(size: int) -> asyncio.Queue[int]:
    queue = asyncio.Queue[int]()
    for number in range(size):
        queue.put_nowait(number)
    return queue


DATA = {
    "list": lambda size: [*range(size)],
    "nested": lambda size: {"rows": [(number,) for number in range(size // 2)]},
    "object": lambda size: Table([*range(size)]),
    "queue": filled_queue,
    "bytes": lambda size: bytes(100 * size),
}


async def hold(kind: str, size: int) -> object:
    data = DATA[kind](size)
    await asyncio.sleep(1)
    return data is None


def work_of(function, *arguments) -> int:
    prop = no_deadlock(lambda: World.of(program("main", function, *arguments)))
    assert check(prop, by=bfs()).holds
    return budget_of_programs(prop.scenario.tables)


def test_a_step_costs_at_least_half_a_unit_for_each_item() -> None:
    assert work_of(hold, "list", 10_000) > 5000


@pytest.mark.slow
@pytest.mark.parametrize("kind", DATA)
def test_a_large_state_costs_more(kind) -> None:
    assert work_of(hold, kind, 4000) > work_of(hold, kind, 0) + 2000


class Worker(threading.Thread):
    """Its base class has other attributes on each Python, and its comprehension other frames."""

    def run(self) -> None:
        rows = [[1, 2], [3]]
        self.naps = [time.sleep(len(row)) for row in rows]


def run_worker() -> None:
    worker = Worker()
    worker.start()
    worker.join()


@pytest.mark.slow
def test_the_work_is_what_python_3_11_counted() -> None:
    assert work_of(run_worker) == 10_349
