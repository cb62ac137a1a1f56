"""The digest of a program's state by the native walk, beside the walk in Python.

    python benchmarks/digest.py

The state is that of twenty tasks which wait for a queue, with and without data that they hold.
"""

from __future__ import annotations

import asyncio
import time
import timeit
from dataclasses import dataclass
from unittest.mock import patch

from happysim.programs.heap import fingerprint as content
from happysim.sandbox.intercept import watch


@dataclass
class Order:
    number: int
    items: dict[str, int]


async def work(queue: asyncio.Queue[Order], orders: list[Order]) -> None:
    async with asyncio.timeout(60):
        orders.append(await queue.get())


def seconds(tasks: object) -> float:
    return (
        min(timeit.repeat(lambda: content.digest(tasks), timer=time.process_time, number=20)) / 20
    )


async def compare(count: int) -> None:
    queue, orders = asyncio.Queue[Order](), [Order(at, {"pear": at}) for at in range(count)]
    tasks = [asyncio.create_task(work(queue, orders)) for _ in range(20)]
    await asyncio.sleep(0)
    native, text = seconds(tasks), content.digest(tasks)[0]
    with patch.object(content, "_NativeWalk", None):
        python = seconds(tasks)
        assert content.digest(tasks)[0] == text
    print(f"{count:>4} orders: {1e3 * native:.2f} ms, {python / native:.1f} times as fast")


if __name__ == "__main__":
    watch()  # as in a search
    for each in (0, 200):
        asyncio.run(compare(each))
