"""Python's own selector loop, with a clock that skips the time in which nothing happens."""

from __future__ import annotations

import asyncio
import selectors
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress


class _Jobs(ThreadPoolExecutor):
    """Tracks the jobs whose results have not yet reached the loop."""

    def __init__(self):
        super().__init__(8)
        self.open = set()

    def track(self, future, loop):
        self.open.add(future)
        # After the callback of `wrap_future`, so the result is on its way by then.
        future.add_done_callback(lambda _: loop.call_soon_threadsafe(self.open.discard, future))


class _Selector(selectors.DefaultSelector):
    loop: SkippingLoop

    def select(self, timeout=None):
        loop = self.loop
        if not timeout or loop.jobs.open:
            return super().select(None if timeout else timeout)
        events = super().select(loop.settle)
        if not events:
            loop.skipped += max(0, loop._scheduled[0].when() - loop.time()) + loop.overshoot()
        return events


class SkippingLoop(asyncio.SelectorEventLoop):
    """Waits for jobs, and for `settle` seconds for packets, before it skips to the next timer.

    The real time still runs, so two readings differ. `overshoot()` is how late a timer fires.
    """

    def __init__(self, settle, overshoot):
        self.settle, self.overshoot, self.skipped, self.jobs = settle, overshoot, 0.0, _Jobs()
        self.tasks = []
        selector = _Selector()
        selector.loop = self
        super().__init__(selector)

    def time(self):
        return time.monotonic() + self.skipped

    def create_task(self, *args, **how):
        self.tasks.append(super().create_task(*args, **how))
        return self.tasks[-1]

    def run_in_executor(self, executor, function, *args):
        job = self.jobs.submit(function, *args)
        future = asyncio.wrap_future(job, loop=self)
        self.jobs.track(job, self)
        return future

    def finish(self):
        """Cancel the remaining tasks, and close. A deadlocked task may ignore cancellation."""
        self.set_exception_handler(lambda loop, context: None)
        for _ in range(30):
            left = [each for each in self.tasks if not each.done()]
            if not left:
                break
            for each in left:
                each.cancel()
            self.run_until_complete(asyncio.sleep(0))
        for each in left * 5:
            with suppress(Exception):
                each.get_coro().close()
        while self.jobs.open:  # A job may need the loop.
            self.run_until_complete(asyncio.sleep(0))
        self.jobs.shutdown()
        self.close()
