"""Programs that lose an update while they wait inside comprehensions.

Saved traces hold the line numbers of this file.
"""

import asyncio
import threading
import time

from happysim import World, always, program


class Threads:
    sold = finished = 0

    def run(self):
        threads = [threading.Thread(target=self.sell) for _ in range(2)]
        for thread in threads:
            thread.start()
        self.finished = len({thread.join() or thread.name for thread in threads})

    def sell(self):
        seat, item = 7, "hidden"
        seen = {row: [time.sleep(1) or item for item in [self.sold]] for row in "a"}
        self.sold = seen["a"][0] + bool(seat and item)


class Tasks:
    sold = finished = 0

    async def run(self):
        self.finished = len(await asyncio.gather(self.sell(), self.sell()))

    async def sell(self):
        price = 1
        (seen,) = [await asyncio.sleep(1, sold) for sold in [self.sold]]
        self.sold = seen + price


def shop(kind):
    return World.of(program("shop", {"threads": Threads, "tasks": Tasks}[kind]()))


@always(shop, kind="threads")
def all_are_counted(world):
    return world["shop"].app.sold >= world["shop"].app.finished


# A saved trace replays only with arguments that a property declares.
with_tasks = all_are_counted.over(shop, kind="tasks")
